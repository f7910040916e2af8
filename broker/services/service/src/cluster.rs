//! Connects to one listener of the cluster with a caller's credentials.

use std::net::IpAddr;
use std::pin::Pin;
use std::rc::Rc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ringlane_client::{Client, ClientConfig};
use ringlane_reactor::Reactor;
use ringlane_sasl::{Mechanism, oauth};
use ringlane_transport::{Acceptor, Dialer};
use ringlane_wire::ErrorCode;

/// Counts a login from an address, and returns whether its quota allows it.
pub type LoginQuota = Rc<dyn Fn(IpAddr) -> Pin<Box<dyn Future<Output = bool>>>>;

/// Returns bytes that change whenever the valid passwords of a user do.
pub type PasswordStamp = Rc<dyn Fn(&str) -> Vec<u8>>;

/// The listener through which a service acts.
#[derive(Clone)]
pub struct Cluster {
    /// The shard that the service runs on.
    pub reactor: Reactor,
    /// The settings of each caller's client.
    pub config: ClientConfig,
    /// A plaintext dialer, with routes to this broker's own sockets.
    pub dialer: Dialer,
    /// The listener's TLS. The service trusts its certificate, and never presents it.
    pub tls: Option<Rc<Acceptor>>,
    /// The listener's SASL mechanisms. With none, callers are anonymous.
    pub mechanisms: Vec<Mechanism>,
    /// The claim in which the listener finds the user of an OAuth token.
    pub subject_claim: String,
    /// The broker sees only its own address in a login, so the service charges the caller's.
    pub login_quota: Option<LoginQuota>,
    /// A session logs in again when this changes, because a service does not ask a broker about
    /// every request.
    pub password_stamp: Option<PasswordStamp>,
}

/// What a caller logs in with. It has no `Debug`, to stay out of logs.
#[derive(Clone)]
pub enum Credentials {
    /// For a listener without SASL.
    Anonymous,
    /// A user name and a password, for SCRAM or PLAIN.
    Password(String, String),
    /// An OAuth access token.
    Token(String),
}

/// Why a caller has no client.
#[derive(Debug, thiserror::Error)]
pub enum LoginError {
    /// The request has no credentials, or its session has ended.
    #[error("Log in first.")]
    Required,
    /// The broker does not accept the credentials.
    #[error("The cluster rejected these credentials.")]
    Rejected,
    /// Too many logins are in progress.
    #[error("Too many logins are in progress. Try again.")]
    Busy,
    /// The broker cannot be reached.
    #[error("{0}")]
    Unavailable(String),
}

impl Credentials {
    /// Parses an Authorization header of the scheme Basic (RFC 7617) or Bearer (RFC 6750).
    pub(crate) fn from_header(value: &str) -> Option<Self> {
        let (scheme, rest) = value.split_once(' ')?;
        if scheme.eq_ignore_ascii_case("bearer") {
            return Some(Self::Token(rest.trim().to_owned()));
        }
        let pair = String::from_utf8(STANDARD.decode(rest.trim()).ok()?).ok()?;
        let (user, password) = pair.split_once(':')?;
        scheme.eq_ignore_ascii_case("basic").then(|| Self::Password(user.into(), password.into()))
    }

    /// Returns the user that these credentials claim to belong to.
    pub(crate) fn user(&self, subject_claim: &str) -> Option<String> {
        match self {
            Self::Anonymous => None,
            Self::Password(user, _) => Some(user.clone()),
            Self::Token(token) => oauth::unverified_subject(token, subject_claim),
        }
    }

    pub(crate) fn expiry_ms(&self) -> Option<i64> {
        if let Self::Token(token) = self { oauth::unverified_expiry_ms(token) } else { None }
    }

    /// SASL messages separate their fields with the bytes 0 and 1.
    fn is_well_formed(&self) -> bool {
        let is_field =
            |text: &str| (1..=16 << 10).contains(&text.len()) && !text.contains(['\0', '\x01']);
        match self {
            Self::Anonymous => true,
            Self::Password(user, password) => is_field(user) && is_field(password),
            Self::Token(token) => is_field(token),
        }
    }
}

impl Cluster {
    /// A plaintext listener at the bootstrap address of `config`.
    pub fn new(reactor: &Reactor, config: ClientConfig) -> Self {
        Self {
            reactor: reactor.clone(),
            dialer: Dialer::default().with_client_id(&config.client_id),
            config,
            tls: None,
            mechanisms: Vec::new(),
            subject_claim: "sub".to_owned(),
            login_quota: None,
            password_stamp: None,
        }
    }

    /// Whether callers must log in.
    pub fn needs_login(&self) -> bool {
        !self.mechanisms.is_empty()
    }

    /// Returns whether `user` has a SCRAM password in the cluster.
    pub fn has_password(&self, user: &str) -> bool {
        !self.stamp_of(Some(user)).is_empty()
    }

    pub(crate) fn stamp_of(&self, user: Option<&str>) -> Vec<u8> {
        self.password_stamp.as_ref().zip(user).map(|(stamp, user)| stamp(user)).unwrap_or_default()
    }

    /// Tries each mechanism that fits `credentials`: a user may exist for only one of them.
    pub(crate) async fn log_in(&self, credentials: &Credentials) -> Result<Client, LoginError> {
        if !credentials.is_well_formed() {
            return Err(LoginError::Rejected);
        }
        if !self.needs_login() {
            return self.connect(self.dialer.clone()).await;
        }
        for mechanism in &self.mechanisms {
            let dialer = self.dialer.clone();
            let dialer = match (credentials, mechanism) {
                (Credentials::Password(user, password), Mechanism::Plain) => {
                    dialer.with_password(None, user, password)
                }
                (Credentials::Password(user, password), Mechanism::Scram(hash)) => {
                    dialer.with_password(Some(*hash), user, password)
                }
                (Credentials::Token(token), Mechanism::OAuthBearer) => dialer.with_token(token),
                _ => continue,
            };
            match self.connect(dialer).await {
                Err(LoginError::Rejected) => {}
                connected => return connected,
            }
        }
        Err(LoginError::Rejected)
    }

    /// Connects with the login of `dialer` and the listener's current certificates.
    pub(crate) async fn connect(&self, mut dialer: Dialer) -> Result<Client, LoginError> {
        if let Some(acceptor) = &self.tls {
            let context = acceptor.context().anonymous_client(&self.reactor).await;
            dialer =
                dialer.with_tls(context.map_err(|it| LoginError::Unavailable(it.to_string()))?);
        }
        let connected = Client::connect_with(&self.reactor, self.config.clone(), dialer).await;
        connected.map_err(|error| match error.code() {
            Some(ErrorCode::SASL_AUTHENTICATION_FAILED) => LoginError::Rejected,
            _ => LoginError::Unavailable(error.to_string()),
        })
    }
}

#[test]
fn a_token_belongs_to_the_user_in_the_listeners_claim() {
    let claims =
        base64::engine::general_purpose::URL_SAFE_NO_PAD.encode(r#"{"sub":"7","azp":"a"}"#);
    let token = Credentials::Token(format!("e30.{claims}.c2ln"));
    assert_eq!(token.user("sub").as_deref(), Some("7"));
    assert_eq!(token.user("azp").as_deref(), Some("a"));
    assert_eq!(token.user("email"), None);
    assert_eq!(Credentials::Token("opaque".into()).user("sub"), None);
}
