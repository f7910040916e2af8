//! The callers that are logged in, each with a client of their own.
//!
//! A request names its session with a token from [`Sessions::log_in`], or carries credentials in
//! its Authorization header. The token is no cookie, because browsers send cookies to every port
//! of a host. Sessions live in this broker's memory.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::rc::{Rc, Weak};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::hmac;
use ringlane_client::Client;
use ringlane_http::http::header::AUTHORIZATION;
use ringlane_http::{Peer, Request};
use ringlane_reactor::{Instant, Queue, Reactor, Task};
use ringlane_transport::Dialer;
use tracing::{info, warn};

use crate::cluster::{Cluster, Credentials, LoginError};

/// The request header that carries a session's token.
pub(crate) const SESSION_HEADER: &str = "x-ringlane-session";

const SESSIONS_MAX: usize = 64;
const SESSIONS_PER_USER_MAX: usize = 16;
const SESSION_AGE_MAX: Duration = Duration::from_secs(12 * 3600);
const SESSION_IDLE_MAX: Duration = Duration::from_secs(3600);

/// Each login hashes a password.
const CONCURRENT_LOGINS_MAX: usize = 8;
const CONCURRENT_LOGINS_PER_ADDRESS_MAX: usize = 4;

/// How long a request waits while too many logins are in progress, and how often it tries.
const LOGIN_WAIT: Duration = Duration::from_secs(5);
const LOGIN_BACKOFF: Duration = Duration::from_millis(20);

/// A client is dropped at this age, with its connections and metadata. The next request logs in
/// again, which also ends the session of a token that its provider has revoked.
const CLIENT_AGE_MAX: Duration = Duration::from_secs(120);
const SWEEP_INTERVAL: Duration = Duration::from_secs(30);

/// The sessions of one service.
pub struct Sessions {
    cluster: Cluster,
    /// Sessions are found by a keyed digest, so the time of a lookup reveals no secret.
    key: hmac::Key,
    table: Rc<Table>,
    /// The addresses of the logins in progress, each of which holds its own.
    logins: RefCell<Vec<Weak<Option<IpAddr>>>>,
    _sweeper: Task<()>,
}

type Table = RefCell<BTreeMap<Vec<u8>, Rc<Entry>>>;

struct Entry {
    user: Option<String>,
    principal: Rc<OnceCell<String>>,
    dialer: Dialer,
    /// With the time of its login.
    client: RefCell<Option<(Instant, Client)>>,
    /// The user's [`Cluster::password_stamp`] from before that login.
    stamp: RefCell<Vec<u8>>,
    started_at: Instant,
    /// That of its token, by the wall clock.
    expires_ms: Option<i64>,
    used_at: Cell<Instant>,
}

/// The caller of a request.
pub struct Session {
    /// The name that came with a password, or the subject of a token.
    pub user: Option<String>,
    /// Acts with the caller's ACLs.
    pub client: Client,
    /// The principal of its login, for a service that has asked a broker. It lasts for the session.
    pub principal: Rc<OnceCell<String>>,
}

impl Sessions {
    /// Starts without sessions and without connections.
    pub fn new(cluster: Cluster) -> Self {
        let (reactor, table) = (&cluster.reactor, Rc::<Table>::default());
        let key = hmac::Key::new(hmac::HMAC_SHA256, &random(reactor));
        let task = reactor.spawn(Queue::Background, sweep(reactor.clone(), Rc::downgrade(&table)));
        Self { cluster, key, table, logins: RefCell::default(), _sweeper: task }
    }

    /// The listener that callers log in to.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// Starts a session for the sender of `request`, and returns its token.
    ///
    /// # Errors
    /// If the cluster does not accept `credentials` now.
    pub async fn log_in(
        &self,
        request: &Request,
        credentials: &Credentials,
    ) -> Result<String, LoginError> {
        let token = URL_SAFE_NO_PAD.encode(random(&self.cluster.reactor));
        self.start(self.digest(token.as_bytes()), request, credentials).await?;
        Ok(token)
    }

    /// Ends the session of `request`.
    pub fn log_out(&self, request: &Request) {
        self.table.borrow_mut().remove(&self.id_of(request));
    }

    /// Returns the caller of `request`.
    ///
    /// # Errors
    /// If it has neither a session nor valid credentials, or the cluster is unavailable.
    pub async fn authenticate(&self, request: &Request) -> Result<Session, LoginError> {
        let id = self.id_of(request);
        let entry = self.table.borrow().get(&id).cloned();
        // Only the broker decides whether an expired token is still accepted.
        let has_expired = |at| at <= self.cluster.reactor.wall_clock_ms();
        let Some(entry) = entry.filter(|entry| !entry.expires_ms.is_some_and(has_expired)) else {
            let credentials = self.credentials_of(request).ok_or(LoginError::Required)?;
            return self.start(id, request, &credentials).await;
        };
        let resumed = self.resume(&entry).await;
        if matches!(resumed, Err(LoginError::Rejected)) {
            self.log_out(request);
        }
        Ok(Session {
            user: entry.user.clone(),
            client: resumed?,
            principal: entry.principal.clone(),
        })
    }

    /// Like [`Self::authenticate`], but waits a while if too many logins are in progress. The
    /// clients of an application start together, and many do not retry.
    ///
    /// # Errors
    /// As [`Self::authenticate`].
    pub async fn authenticate_in_turn(&self, request: &Request) -> Result<Session, LoginError> {
        let reactor = &self.cluster.reactor;
        let deadline = reactor.now() + LOGIN_WAIT;
        loop {
            match self.authenticate(request).await {
                Err(LoginError::Busy) if reactor.now() < deadline => {}
                result => return result,
            }
            reactor.sleep(LOGIN_BACKOFF).await;
        }
    }

    fn digest(&self, secret: &[u8]) -> Vec<u8> {
        hmac::sign(&self.key, secret).as_ref().to_vec()
    }

    /// All anonymous callers share the empty id.
    fn id_of(&self, request: &Request) -> Vec<u8> {
        let headers = request.headers();
        let secret = headers.get(SESSION_HEADER).or(headers.get(AUTHORIZATION));
        let secret = secret.filter(|_| self.cluster.needs_login());
        secret.map(|secret| self.digest(secret.as_bytes())).unwrap_or_default()
    }

    fn credentials_of(&self, request: &Request) -> Option<Credentials> {
        if !self.cluster.needs_login() {
            return Some(Credentials::Anonymous);
        }
        // Otherwise the caller could choose the token of a new session.
        if request.headers().contains_key(SESSION_HEADER) {
            return None;
        }
        Credentials::from_header(request.headers().get(AUTHORIZATION)?.to_str().ok()?)
    }

    async fn resume(&self, entry: &Entry) -> Result<Client, LoginError> {
        let now = self.cluster.reactor.now();
        entry.used_at.set(now);
        let stamp = self.cluster.stamp_of(entry.user.as_deref());
        if *entry.stamp.borrow() == stamp
            && let Some((_, client)) = entry.client.borrow().clone()
        {
            return Ok(client);
        }
        let client = self.cluster.connect(entry.dialer.clone()).await?;
        entry.client.replace(Some((now, client.clone())));
        entry.stamp.replace(stamp);
        Ok(client)
    }

    async fn start(
        &self,
        id: Vec<u8>,
        request: &Request,
        credentials: &Credentials,
    ) -> Result<Session, LoginError> {
        let address = request.extensions().get::<Peer>().map(|peer| peer.address.ip());
        let _in_progress = self.admit_login(address).await?;
        let user = credentials.user(&self.cluster.subject_claim);
        let stamp = RefCell::new(self.cluster.stamp_of(user.as_deref()));
        let client = Box::pin(self.cluster.log_in(credentials)).await;
        if let Some(address) = address {
            self.log(address, user.as_deref(), client.as_ref().err());
        }
        let (client, now) = (client?, self.cluster.reactor.now());
        let principal = Rc::<OnceCell<String>>::default();
        let entry = Entry {
            principal: principal.clone(),
            user: user.clone(),
            dialer: client.dialer().clone(),
            client: RefCell::new(Some((now, client.clone()))),
            stamp,
            started_at: now,
            expires_ms: credentials.expiry_ms(),
            used_at: Cell::new(now),
        };
        self.make_room(user.as_deref());
        self.table.borrow_mut().insert(id, Rc::new(entry));
        Ok(Session { user, client, principal })
    }

    /// The login is in progress until the result is dropped.
    async fn admit_login(&self, address: Option<IpAddr>) -> Result<Rc<Option<IpAddr>>, LoginError> {
        let in_progress = Rc::new(address);
        if !self.cluster.needs_login() {
            return Ok(in_progress);
        }
        {
            let mut logins = self.logins.borrow_mut();
            logins.retain(|login| login.strong_count() > 0);
            let own = logins.iter().filter_map(Weak::upgrade).filter(|it| **it == address).count();
            if logins.len() >= CONCURRENT_LOGINS_MAX || own >= CONCURRENT_LOGINS_PER_ADDRESS_MAX {
                return Err(LoginError::Busy);
            }
            logins.push(Rc::downgrade(&in_progress));
        }
        match self.cluster.login_quota.as_ref().zip(address) {
            Some((admit, address)) if !admit(address).await => Err(LoginError::Busy),
            _ => Ok(in_progress),
        }
    }

    /// The audit log sees only the broker's address, so the caller's is logged here.
    fn log(&self, peer: IpAddr, user: Option<&str>, error: Option<&LoginError>) {
        let (service, user) = (&self.cluster.config.client_id, user.map(|it| format!("{it:.100}")));
        match error {
            Some(error) => warn!(service, %peer, user, "HTTP login failed: {error}"),
            None if self.cluster.needs_login() => info!(service, %peer, user, "HTTP login"),
            None => {}
        }
    }

    /// Ends the least recently used session at a limit. One user cannot displace all others.
    fn make_room(&self, user: Option<&str>) {
        let mut table = self.table.borrow_mut();
        let is_own = |entry: &Entry| entry.user.as_deref() == user;
        let has_many = table.values().filter(|it| is_own(it)).count() >= SESSIONS_PER_USER_MAX;
        let is_full = table.len() >= SESSIONS_MAX;
        let candidates = table.iter().filter(|(_, it)| if has_many { is_own(it) } else { is_full });
        let oldest = candidates.min_by_key(|(_, it)| it.used_at.get()).map(|(id, _)| id.clone());
        if let Some(id) = oldest {
            table.remove(&id);
        }
    }
}

fn random(reactor: &Reactor) -> [u8; 32] {
    let mut bytes = [0; 32];
    reactor.fill_secure(&mut bytes);
    bytes
}

async fn sweep(reactor: Reactor, table: Weak<Table>) {
    loop {
        reactor.sleep(SWEEP_INTERVAL).await;
        let Some(table) = table.upgrade() else { return };
        let now = reactor.now();
        table.borrow_mut().retain(|_, entry| {
            entry.client.borrow_mut().take_if(|(since, _)| now - *since >= CLIENT_AGE_MAX);
            now - entry.started_at < SESSION_AGE_MAX && now - entry.used_at.get() < SESSION_IDLE_MAX
        });
    }
}
