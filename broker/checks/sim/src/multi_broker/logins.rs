//! A workload that creates, rotates and revokes SCRAM passwords and delegation tokens. Once the
//! cluster has healed, every broker must accept the valid ones and refuse the others, and no
//! connection of a revoked one may be open.
//!
//! A request that failed may take effect at any later time. A failed creation is therefore
//! abandoned, and each credential changes only once, by a request that is safe to repeat.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ringlane_properties::Properties;
use ringlane_reactor::{Reactor, Rng};
use ringlane_sasl::scram::{Hash, ITERATIONS_MIN};
use ringlane_transport::{Dialer, Error, Stream};
use ringlane_wire::ErrorCode;
use ringlane_wire::frame::encode_request;
use ringlane_wire::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
};
use ringlane_wire::messages::{
    ApiVersionsRequest, CreateDelegationTokenRequest, ExpireDelegationTokenRequest,
};

use super::secured::{SCRAM, Security};
use super::{Brokers, LOOK_INTERVAL};
use crate::client::{Client, Failure, check, decode};
use crate::credentials;
use crate::workload::{Work, pause, retry_after};

/// How long a broker of a healthy cluster may take to apply an acknowledged change.
pub(super) const LAG_MAX: Duration = Duration::from_secs(5);
const LOGIN_MAX: Duration = Duration::from_secs(10);
/// How long after the last fault a broker may take to catch up and close a connection.
const CLOSE_MAX: Duration = Duration::from_secs(120);
const PAUSE_MS_MAX: u64 = 3_000;
const YEAR_MS: i64 = 365 * 24 * 3_600_000;
const SALT: &[u8] = b"salt";

/// The JAAS options of the workload's logins, each with whether brokers must accept it.
#[derive(Clone, Default)]
pub(super) struct Logins(Rc<RefCell<Vec<(String, bool)>>>);

impl Logins {
    /// Starts the workload if the seed's clients use SASL.
    pub(super) fn start(brokers: &mut Brokers, work: &Work) -> Self {
        let (logins, seed) = (Self::default(), brokers.simulation.seed());
        if Security::of_seed(seed).is_some_and(|security| security.brokers.has_sasl()) {
            brokers.set("delegation.token.secret.key=lily");
            // A wall clock that jumps at random can drift by days.
            brokers.set(&format!("delegation.token.expiry.time.ms={YEAR_MS}"));
            brokers.set(&format!("delegation.token.max.lifetime.ms={YEAR_MS}"));
            let (logins, rng) = (logins.clone(), Rng::new(seed ^ 0x6c6f_6769_6e73_0000));
            let addresses: Rc<[_]> = brokers.members.iter().map(|member| member.address).collect();
            work.spawn(brokers, "logins".into(), rng, move |work, client, rng| {
                let (addresses, doomed) = (addresses.clone(), Vec::new());
                logins.clone().run(Admin { work, client, rng, addresses, doomed })
            });
        }
        logins
    }

    /// Makes each kind of change once, in random order.
    async fn run(self, mut admin: Admin) {
        let mut steps = [0, 1, 2];
        steps.sort_by_cached_key(|_| admin.rng.next_u64());
        for step in steps {
            let logins = match step {
                0 => admin.rotate_password().await,
                1 => admin.delete_user().await,
                _ => admin.replace_token().await,
            };
            self.0.borrow_mut().extend(logins);
        }
        admin.await_closes().await;
    }

    /// Tries every login on every broker. A broker may take `lag` to give the expected result.
    pub(super) fn audit(&self, brokers: &mut Brokers, lag: Duration) {
        let logins = self.0.borrow().clone();
        for (options, is_valid) in logins {
            tracing::info!(%options, is_valid, "trying a login");
            let addresses: Vec<_> = brokers.members.iter().map(|member| member.address).collect();
            brokers.client(move |client| async move {
                let reactor = client.reactor();
                let dialer = scram_dialer(reactor, addresses[0].port(), &options).await;
                for broker in addresses {
                    let deadline = reactor.now() + lag;
                    while accepts(reactor, &dialer, broker).await != is_valid {
                        let verb = if is_valid { "refuses" } else { "accepts" };
                        assert!(reactor.now() < deadline, "logins: {broker} {verb} {options}");
                        reactor.sleep(LOOK_INTERVAL).await;
                    }
                }
            });
        }
    }
}

/// The client that changes credentials.
struct Admin {
    work: Work,
    client: Client,
    rng: Rng,
    addresses: Rc<[SocketAddr]>,
    /// Connections whose credentials are revoked afterwards.
    doomed: Vec<Stream>,
}

impl Admin {
    /// Logs in to some broker, unless a fault prevents that.
    async fn open_doomed(&mut self, options: &str) {
        let broker = self.addresses[self.rng.below(self.addresses.len() as u64) as usize];
        let (reactor, host) = (self.client.reactor(), broker.ip().to_string());
        let dialer = scram_dialer(reactor, broker.port(), options).await;
        self.doomed.extend(dialer.connect(reactor, &host, broker.port(), LOGIN_MAX).await);
    }

    /// A broker that is cut off cannot know of a revocation, so this waits for the faults to end.
    async fn await_closes(&mut self) {
        while !self.work.is_stopping() {
            pause(&self.client, &mut self.rng, PAUSE_MS_MAX).await;
        }
        let reactor = self.client.reactor();
        for stream in &self.doomed {
            let deadline = reactor.now() + CLOSE_MAX;
            while serves(reactor, stream).await {
                assert!(reactor.now() < deadline, "logins: a revoked login is still served");
                reactor.sleep(LOGIN_MAX / 10).await;
            }
        }
    }

    async fn rotate_password(&mut self) -> Vec<(String, bool)> {
        let (user, salted) = (self.create_user().await, salt("second"));
        self.pause().await;
        self.open_doomed(&jaas(&user, "first", false)).await;
        while let Err(failure) = alter(&mut self.client, &user, Some(&salted)).await {
            self.back_off(&failure, "rotating a password").await;
        }
        vec![(jaas(&user, "first", false), false), (jaas(&user, "second", false), true)]
    }

    async fn delete_user(&mut self) -> Vec<(String, bool)> {
        let user = self.create_user().await;
        let (token, _) = self.create_token(Some(&user)).await;
        self.pause().await;
        self.open_doomed(&jaas(&user, "first", false)).await;
        self.open_doomed(&token).await;
        let mut is_retry = false;
        while let Err(failure) = alter(&mut self.client, &user, None).await {
            if is_retry && failure.code() == Some(ErrorCode::RESOURCE_NOT_FOUND) {
                break;
            }
            is_retry = true;
            self.back_off(&failure, "deleting a user").await;
        }
        vec![(jaas(&user, "first", false), false), (token, false)]
    }

    async fn replace_token(&mut self) -> Vec<(String, bool)> {
        let (old, hmac) = self.create_token(None).await;
        let (new, _) = self.create_token(None).await;
        self.pause().await;
        self.open_doomed(&old).await;
        let mut is_retry = false;
        while let Err(failure) = expire(&mut self.client, &hmac).await {
            if is_retry && failure.code() == Some(ErrorCode::DELEGATION_TOKEN_NOT_FOUND) {
                break;
            }
            is_retry = true;
            self.back_off(&failure, "expiring a token").await;
        }
        vec![(old, false), (new, true)]
    }

    /// Returns the name of a new user with the password `first`.
    async fn create_user(&mut self) -> String {
        self.pause().await;
        let salted = salt("first");
        loop {
            let user = format!("user-{:x}", self.rng.next_u64());
            match alter(&mut self.client, &user, Some(&salted)).await {
                Ok(()) => return user,
                Err(failure) => self.back_off(&failure, "creating a user").await,
            }
        }
    }

    /// Returns the JAAS options and the HMAC of a new token.
    async fn create_token(&mut self, owner: Option<&str>) -> (String, Vec<u8>) {
        self.pause().await;
        loop {
            match issue(&mut self.client, owner).await {
                Ok(token) => return token,
                Err(failure) => self.back_off(&failure, "creating a token").await,
            }
        }
    }

    /// Spreads the changes over the time in which faults are injected.
    async fn pause(&mut self) {
        if !self.work.is_stopping() {
            pause(&self.client, &mut self.rng, PAUSE_MS_MAX).await;
        }
    }

    async fn back_off(&mut self, failure: &Failure, doing: &str) {
        if failure.code() == Some(ErrorCode::UNSUPPORTED_VERSION) {
            // A new cluster raises its metadata level only once all of its nodes respond.
            self.client.back_off().await;
        } else {
            retry_after(&mut self.client, failure, doing).await;
        }
    }
}

fn salt(password: &str) -> Vec<u8> {
    Hash::Sha256.salt_password(password, SALT, ITERATIONS_MIN)
}

fn jaas(user: &str, password: &str, is_token: bool) -> String {
    format!(r#"username="{user}" password="{password}" tokenauth="{is_token}""#)
}

/// Sets a user's salted password, or deletes the user.
async fn alter(client: &mut Client, name: &str, salted: Option<&[u8]>) -> Result<(), Failure> {
    let mechanism = Hash::Sha256.code();
    let mut request = AlterUserScramCredentialsRequest::default();
    match salted {
        Some(salted_password) => request.upsertions.push(ScramCredentialUpsertion {
            name,
            mechanism,
            iterations: ITERATIONS_MIN.cast_signed(),
            salt: SALT,
            salted_password,
        }),
        None => request.deletions.push(ScramCredentialDeletion { name, mechanism }),
    }
    let frame = client.ask(&request).await?;
    check(decode::<AlterUserScramCredentialsRequest<'_>>(&frame).results[0].error_code)
}

async fn issue(client: &mut Client, owner: Option<&str>) -> Result<(String, Vec<u8>), Failure> {
    let request = CreateDelegationTokenRequest {
        owner_principal_type: Some("User"),
        owner_principal_name: owner,
        ..Default::default()
    };
    let frame = client.ask(&request).await?;
    let token = decode::<CreateDelegationTokenRequest<'_>>(&frame);
    check(token.error_code)?;
    Ok((jaas(token.token_id, &STANDARD.encode(token.hmac), true), token.hmac.to_vec()))
}

async fn expire(client: &mut Client, hmac: &[u8]) -> Result<(), Failure> {
    let request = ExpireDelegationTokenRequest { hmac, expiry_time_period_ms: -1 };
    let frame = client.ask(&request).await?;
    check(decode::<ExpireDelegationTokenRequest<'_>>(&frame).error_code)
}

async fn scram_dialer(reactor: &Reactor, port: u16, options: &str) -> Dialer {
    let properties = Properties::from_iter([
        ("sasl.mechanism", "SCRAM-SHA-256".to_owned()),
        ("sasl.jaas.config", format!("{SCRAM} {options};")),
    ]);
    let dialer = credentials::dialer(reactor, port).await.expect("valid keys");
    dialer.with_sasl(reactor, &properties).await.expect("valid options")
}

/// Returns whether a request gets a response. A broker that lost its power closes nothing.
async fn serves(reactor: &Reactor, stream: &Stream) -> bool {
    let request = encode_request(0, 0, None, &ApiVersionsRequest::default()).expect("valid");
    let exchange = async {
        stream.write_all(request).await.is_ok()
            && stream.read().await.is_ok_and(|it| !it.is_empty())
    };
    reactor.timeout(LOGIN_MAX, exchange).await.unwrap_or(false)
}

async fn accepts(reactor: &Reactor, dialer: &Dialer, broker: SocketAddr) -> bool {
    let socket = reactor.connect(broker).await.expect("the broker listens");
    match dialer.secure(reactor, socket, &broker.ip().to_string(), LOGIN_MAX).await {
        Ok(_) => true,
        Err(Error::Login { code: ErrorCode::SASL_AUTHENTICATION_FAILED, .. }) => false,
        Err(error) => panic!("logins: {broker} neither accepts nor refuses a login: {error}"),
    }
}
