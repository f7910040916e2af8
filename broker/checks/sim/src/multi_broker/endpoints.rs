//! An operator who creates, rotates and revokes a webhook endpoint, and a sender without a login.
//!
//! Invariants: no broker accepts a forged secret. In the end, every broker rejects the secrets that
//! were replaced or revoked, and none rejects the current one. `rest` checks the records.

use std::net::IpAddr;

use base64::prelude::{BASE64_STANDARD, Engine};
use ringlane_client::manage::Call;
use ringlane_client::webhooks::{CreateEndpoint, RevokeEndpoint, RotateEndpoint, Scheme, Secret};
use ringlane_reactor::Rng;
use ringlane_sasl::scram::Hash;
use serde_json::json;

use super::balancing::call;
use super::browser::Browser;
use crate::client::Client;
use crate::workload::{Work, pause};

const NAME: &str = "shop";
/// They are also base64, as Standard Webhooks needs.
const FIRST: &str = "whsec_first0123456789012345678";
const SECOND: &str = "whsec_second012345678901234567";
const FORGED: &str = "whsec_forged012345678901234567";
const SCHEMES: [Scheme; 5] =
    [Scheme::Url, Scheme::GitHub, Scheme::Bearer, Scheme::GitLab, Scheme::Standard];

pub(super) struct Sender<'a> {
    pub(super) client: Client,
    pub(super) hosts: &'a [IpAddr],
    pub(super) rng: Rng,
    /// Gets each value that was acknowledged, with its offset, or rejected, with `None`.
    pub(super) note: &'a dyn Fn(&str, Option<i64>),
}

impl Sender<'_> {
    pub(super) async fn run(mut self, work: &Work, topic: &str) {
        let scheme = SCHEMES[self.rng.below(SCHEMES.len() as u64) as usize];
        let Some(current) = self.operate(scheme, topic).await else { return };
        while !work.is_stopping() {
            pause(&self.client, &mut self.rng, 3_000).await;
        }
        for host in self.hosts {
            for secret in [FIRST, SECOND] {
                let wrong = if current == Some(secret) { 403 } else { 200 };
                while self.send(*host, scheme, secret).await == wrong {
                    pause(&self.client, &mut self.rng, 3_000).await;
                }
            }
        }
    }

    /// Returns the secret that is valid in the end, if any. The outer `None` means that it is
    /// unknown, because an attempt that has failed may still take effect after a later change.
    async fn operate(&mut self, scheme: Scheme, topic: &str) -> Option<Option<&'static str>> {
        let mut create = CreateEndpoint::default();
        (create.name, create.topic, create.scheme) = (NAME.into(), topic.into(), scheme);
        (create.principal, create.secret) = ("User:client".into(), Secret(FIRST.into()));
        let may_be_created_again = self.change(scheme, &create).await > 1;
        let mut rotate = RotateEndpoint::default();
        (rotate.name, rotate.secret) = (NAME.into(), Secret(SECOND.into()));
        self.change(scheme, &rotate).await;
        if self.rng.one_in(2) {
            return Some(Some(SECOND));
        }
        let revoke = RevokeEndpoint { name: NAME.into() };
        self.change(scheme, &revoke).await;
        (!may_be_created_again).then_some(None)
    }

    /// Makes the change, and then sends with all secrets. Returns how many attempts it took.
    async fn change(&mut self, scheme: Scheme, change: &impl Call) -> usize {
        let mut attempts = 1;
        while call(&mut self.client, change).await.is_err() {
            attempts += 1;
            self.client.back_off().await;
        }
        for secret in [FIRST, SECOND, FORGED].repeat(3) {
            pause(&self.client, &mut self.rng, 1_000).await;
            let host = self.hosts[self.rng.below(self.hosts.len() as u64) as usize];
            self.send(host, scheme, secret).await;
        }
        attempts
    }

    /// Returns the status, or 0 without a response.
    async fn send(&mut self, host: IpAddr, scheme: Scheme, secret: &str) -> u16 {
        let value = json!(self.rng.next_u64());
        let port = if self.rng.one_in(2) { 8082 } else { 8090 };
        let url = format!("http://{host}:{port}/endpoints/{NAME}");
        let mut browser = Browser::new(self.client.reactor(), url);
        if scheme == Scheme::Url {
            browser.base += &format!("/{secret}");
        }
        let now_s = self.client.reactor().wall_clock_ms() / 1_000;
        browser.headers.extend(proof(scheme, secret, &value.to_string(), now_s));
        let (status, response) = browser.call("POST", &format!("?key={value}"), &value).await;
        let is_expected =
            matches!(status, 0 | 403) || secret != FORGED && matches!(status, 200 | 404 | 503);
        assert!(is_expected, "endpoints: {secret} got {status} {response}");
        if matches!(status, 200 | 403) {
            (self.note)(&value.to_string(), response["offset"].as_i64());
        }
        // Clocks jump, and the broker says so only of a signature that is right.
        let is_expired = response["message"].as_str().is_some_and(|it| it.contains("clocks"));
        assert!(!is_expired || secret != FORGED, "endpoints: {secret} got {response}");
        if is_expired { 0 } else { status }
    }
}

/// Returns the headers with which a sender proves `secret`.
fn proof(scheme: Scheme, secret: &str, body: &str, now_s: i64) -> Vec<(&'static str, String)> {
    match scheme {
        Scheme::Bearer => vec![("authorization", format!("Bearer {secret}"))],
        Scheme::GitLab => vec![("x-gitlab-token", secret.into())],
        Scheme::GitHub => {
            let tag = Hash::Sha256.hmac(secret.as_bytes(), body.as_bytes());
            let hex: String = tag.iter().map(|byte| format!("{byte:02x}")).collect();
            vec![("x-hub-signature-256", format!("sha256={hex}"))]
        }
        Scheme::Standard => {
            let key = BASE64_STANDARD.decode(&secret["whsec_".len()..]).expect("base64");
            let tag = Hash::Sha256.hmac(&key, format!("id.{now_s}.{body}").as_bytes());
            vec![
                ("webhook-id", "id".into()),
                ("webhook-timestamp", now_s.to_string()),
                ("webhook-signature", format!("v1,{}", BASE64_STANDARD.encode(tag))),
            ]
        }
        _ => Vec::new(),
    }
}
