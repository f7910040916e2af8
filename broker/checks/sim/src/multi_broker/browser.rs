//! A user of the web console and the probes. In the seeds it browses during faults and shutdowns:
//! a request may fail, but must neither harm a broker nor return records out of order.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use ringlane_http::{ClientConfig, http};
use ringlane_reactor::{Reactor, Rng};
use serde_json::{Value, json};

use super::Brokers;
use crate::client::Client;
use crate::workload::{Work, pause};

const PAUSE_MS_MAX: u64 = 4_000;

/// Lets other hosts reach the console and the probes.
pub(super) fn enable(brokers: &mut Brokers) {
    brokers.set("ringlane.console.listener=0.0.0.0:9480");
    brokers.set("ringlane.metrics.listener=0.0.0.0:9404");
}

pub(super) struct Browser {
    pub(super) http: ringlane_http::Client,
    pub(super) base: String,
    pub(super) headers: BTreeMap<&'static str, String>,
}

impl Browser {
    pub(super) fn new(reactor: &Reactor, base: String) -> Self {
        let config =
            ClientConfig { request_timeout: Duration::from_secs(10), ..ClientConfig::default() };
        let headers = [("content-type", "application/json".to_owned())].into();
        Self { http: ringlane_http::Client::new(reactor, config), base, headers }
    }

    /// Returns the status, or 0 without a response, and the body as JSON or else as a string.
    pub(super) async fn call(&self, method: &str, path: &str, body: &Value) -> (u16, Value) {
        let request = http::Request::builder().method(method).uri(format!("{}{path}", self.base));
        let request =
            self.headers.iter().fold(request, |it, (name, value)| it.header(*name, value));
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let sent = self.http.send(request.body(body.into()).expect("a valid request")).await;
        let Ok(response) = sent else { return (0, Value::Null) };
        let text = || String::from_utf8_lossy(response.body()).into();
        let body = serde_json::from_slice(response.body()).unwrap_or_else(|_| text());
        (response.status().as_u16(), body)
    }

    pub(super) async fn get(&self, path: &str) -> (u16, Value) {
        self.call("GET", path, &Value::Null).await
    }
}

/// Starts the workload in a quarter of the seeds.
pub(super) fn start(brokers: &mut Brokers, work: &Work) {
    let mut rng = Rng::new(brokers.simulation.seed() ^ 0x6272_6f77_7365_7200);
    if rng.one_in(4) {
        tracing::info!("opening the console");
        enable(brokers);
        let hosts: Vec<IpAddr> = brokers.members.iter().map(|it| it.address.ip()).collect();
        let act = move |work, client, rng| browse(work, client, rng, hosts.clone());
        work.spawn(brokers, "browser".into(), rng, act);
    }
}

async fn browse(work: Work, client: Client, mut rng: Rng, hosts: Vec<IpAddr>) {
    const PROBES: [&str; 4] = ["live", "ready", "health", "metrics"];
    const PAGES: [&str; 9] = [
        "overview",
        "groups",
        "transactions",
        "moves",
        "load",
        "quorum",
        "quotas",
        "connections",
        "rules",
    ];
    let mut browser = Browser::new(client.reactor(), String::new());
    // client:tulip, for the secured seeds.
    browser.headers.insert("authorization", "Basic Y2xpZW50OnR1bGlw".into());
    while !work.is_stopping() {
        let host = hosts[rng.below(hosts.len() as u64) as usize];
        browser.base = format!("http://{host}:9404/");
        let (status, body) = browser.get(PROBES[rng.below(4) as usize]).await;
        assert!(matches!(status, 0 | 200 | 503), "console: a probe returned {status}: {body}");
        browser.base = format!("http://{host}:9480/api/");
        browser.get(PAGES[rng.below(PAGES.len() as u64) as usize]).await;
        let (_, topics) = browser.get("topics").await;
        let index = rng.below(topics.as_array().map_or(0, Vec::len) as u64) as usize;
        if let Some(topic) = topics[index]["name"].as_str() {
            browser.get(&format!("replicas?topic={topic}")).await;
            check_order(&browser, topic, rng.one_in(2)).await;
        }
        pause(&client, &mut rng, PAUSE_MS_MAX).await;
    }
}

async fn check_order(browser: &Browser, topic: &str, is_forward: bool) {
    let mut search = json!({ "from": if is_forward { "oldest" } else { "newest" } });
    let mut last_offsets = BTreeMap::new();
    for _ in 0..2 {
        let (_, page) = browser.call("POST", &format!("search?topic={topic}"), &search).await;
        let Some(rows) = page["rows"].as_array() else { return };
        for row in rows {
            let offset = row["offset"].as_i64();
            let last = last_offsets.insert(row["partition"].as_i64(), offset);
            let follows = |last| if is_forward { offset > last } else { offset < last };
            assert!(last.is_none_or(follows), "console: {topic} has {row} after {last:?}");
        }
        search["cursor"] = page["cursor"].clone();
    }
}
