//! A client's SASL credentials, from Java's or librdkafka's property names. Gives the mechanisms
//! of `ringlane_sasl` their randomness, threads and tokens.

mod bearer;
mod grant;

use std::cell::RefCell;
use std::io;
use std::rc::Rc;

use ringlane_properties::{Properties, PropertyError, Secret};
use ringlane_reactor::Reactor;
use ringlane_reactor::gssapi::Identity;
use ringlane_sasl::jaas::{self, Module};
use ringlane_sasl::scram::{self, Challenge, Hash, Nonce, ServerSignature};
use ringlane_sasl::{ClientError, Mechanism, kerberos, oauth, plain};

use bearer::Bearer;

const MECHANISM: &str = "sasl.mechanism";
const JAAS: &str = "sasl.jaas.config";

/// What a client logs in with.
pub(crate) enum Credentials {
    Plain(Password),
    Scram(Hash, Rc<Password>),
    OAuth(Box<Bearer>),
    Token(Secret),
    Kerberos { identity: Identity, service: String },
}

pub(crate) struct Password {
    user: String,
    password: Secret,
    is_token: bool,
    /// All brokers send the same salt, so one PBKDF2 serves all connections.
    cache: RefCell<Option<Salted>>,
}

struct Salted {
    salt: Vec<u8>,
    iterations: u32,
    password: Vec<u8>,
}

/// What a login expects from the server next.
pub(crate) enum Exchange {
    ScramChallenge(scram::Client, Rc<Password>),
    ScramSignature(ServerSignature),
    Kerberos(kerberos::Client),
    /// An empty token.
    Confirmation,
}

impl Credentials {
    pub(crate) async fn load(
        reactor: &Reactor,
        properties: &Properties,
    ) -> Result<Self, PropertyError> {
        let name = properties.non_empty(MECHANISM).or(properties.non_empty("sasl.mechanisms"));
        let mechanism = name.unwrap_or("GSSAPI").parse::<Mechanism>();
        let mechanism = mechanism.map_err(|error| properties.error(MECHANISM, error))?;
        let module = login_module(properties)?;
        Ok(match mechanism {
            Mechanism::Plain => Self::Plain(Password::load(properties, &module)?),
            Mechanism::Scram(hash) => {
                Self::Scram(hash, Password::load(properties, &module)?.into())
            }
            Mechanism::OAuthBearer => {
                Self::OAuth(Bearer::load(reactor, properties, &module).await?.into())
            }
            Mechanism::Gssapi => Self::kerberos(properties, &module)?,
        })
    }

    pub(crate) fn password(scram: Option<Hash>, user: &str, password: &str) -> Self {
        let (user, password) = (user.to_owned(), Secret::new(password));
        let login = Password { user, password, is_token: false, cache: RefCell::default() };
        match scram {
            Some(hash) => Self::Scram(hash, login.into()),
            None => Self::Plain(login),
        }
    }

    fn kerberos(properties: &Properties, module: &Module) -> Result<Self, PropertyError> {
        if module.option("password").or(properties.non_empty("sasl.password")).is_some() {
            let problem = "GSSAPI, the default, takes no password; choose PLAIN, SCRAM-SHA-256 or \
                           SCRAM-SHA-512";
            return Err(properties.error(MECHANISM, problem));
        }
        let setting =
            |name: &str| Some(properties.non_empty(&format!("sasl.kerberos.{name}"))?.to_owned());
        let mut identity = kerberos::identity(module);
        identity.principal = identity.principal.or_else(|| setting("principal"));
        identity.keytab = identity.keytab.or_else(|| setting("keytab"));
        let service = module.option("serviceName").map(str::to_owned);
        let service = service.or_else(|| setting("service.name")).unwrap_or_else(|| "kafka".into());
        Ok(Self::Kerberos { identity, service })
    }

    pub(crate) fn mechanism(&self) -> &'static str {
        Mechanism::name(match self {
            Self::Plain(_) => Mechanism::Plain,
            Self::Scram(hash, _) => Mechanism::Scram(*hash),
            Self::OAuth(_) | Self::Token(_) => Mechanism::OAuthBearer,
            Self::Kerberos { .. } => Mechanism::Gssapi,
        })
    }

    /// Returns the names that a broker's usual rules give to this login.
    pub(crate) async fn likely_users(&self, reactor: &Reactor) -> Result<Vec<String>, ClientError> {
        let named =
            |login: &Password| Vec::from_iter((!login.is_token).then(|| login.user.clone()));
        let subjects = |token: &str| {
            let claims = ["sub", "preferred_username"].into_iter();
            claims.filter_map(|claim| oauth::unverified_subject(token, claim)).collect()
        };
        Ok(match self {
            Self::Plain(login) => named(login),
            Self::Scram(_, login) => named(login),
            Self::Token(token) => subjects(token.expose()),
            Self::OAuth(bearer) => {
                let message = bearer.message(reactor).await?;
                oauth::Message::parse(&message).map(|it| subjects(&it.token)).unwrap_or_default()
            }
            Self::Kerberos { identity, .. } => {
                let first = identity.principal.iter().filter_map(|it| it.split(['/', '@']).next());
                first.map(str::to_owned).collect()
            }
        })
    }

    /// Starts a login to `host`, and returns the first token.
    pub(crate) async fn start(
        &self,
        reactor: &Reactor,
        host: &str,
    ) -> Result<(Exchange, Vec<u8>), ClientError> {
        Ok(match self {
            Self::Plain(Password { user, password, .. }) => {
                (Exchange::Confirmation, plain::client_message(user, password.expose()))
            }
            Self::Token(token) => {
                (Exchange::Confirmation, oauth::client_message(token.expose(), &[]))
            }
            Self::Scram(hash, login) => {
                let mut nonce = Nonce::default();
                reactor.fill_secure(&mut nonce);
                let (client, token) =
                    scram::Client::start(*hash, &login.user, login.is_token, &nonce);
                (Exchange::ScramChallenge(client, login.clone()), token)
            }
            Self::OAuth(bearer) => (Exchange::Confirmation, bearer.message(reactor).await?),
            Self::Kerberos { identity, service } => {
                let (identity, service, host) =
                    (identity.clone(), service.clone(), host.to_owned());
                let start = move || kerberos::Client::start(&identity, &service, &host);
                let (client, token) = reactor.blocking(start).await.map_err(no_thread)??;
                (Exchange::Kerberos(client), token)
            }
        })
    }
}

impl Exchange {
    /// Processes the server's token. Returns the next one to send, or `None` after success.
    pub(crate) async fn step(
        &mut self,
        reactor: &Reactor,
        token: &[u8],
    ) -> Result<Option<Vec<u8>>, ClientError> {
        match std::mem::replace(self, Self::Confirmation) {
            Self::ScramChallenge(client, password) => {
                let challenge = client.receive(token)?;
                let salted = password.salt(reactor, &challenge).await.map_err(no_thread)?;
                let (signature, proof) = challenge.prove(&salted);
                *self = Self::ScramSignature(signature);
                Ok(Some(proof))
            }
            Self::ScramSignature(signature) => signature.verify(token).map(|()| None),
            Self::Kerberos(client) => {
                let token = token.to_vec();
                let stepped = reactor.blocking(move || client.step(&token)).await;
                let (client, response) = stepped.map_err(no_thread)??;
                *self = client.map_or(Self::Confirmation, Self::Kerberos);
                Ok(Some(response))
            }
            Self::Confirmation if token.is_empty() => Ok(None),
            // Kafka reports an invalid bearer token in a challenge (RFC 7628, section 3.2.2).
            Self::Confirmation => {
                let text = String::from_utf8_lossy(&token[..token.len().min(256)]);
                Err(ClientError::Rejected(text.replace(char::is_control, " ")))
            }
        }
    }
}

impl Password {
    fn load(properties: &Properties, module: &Module) -> Result<Self, PropertyError> {
        let required = |name: &str| {
            let value = module.option(name).or(properties.non_empty(&format!("sasl.{name}")));
            value.ok_or_else(|| properties.error(JAAS, format!("needs {name}=\"...\"")))
        };
        Ok(Self {
            user: required("username")?.to_owned(),
            password: Secret::new(required("password")?),
            is_token: module.is_enabled("tokenauth"),
            cache: RefCell::default(),
        })
    }

    async fn salt(&self, reactor: &Reactor, challenge: &Challenge) -> io::Result<Vec<u8>> {
        let (hash, salt, iterations) =
            (challenge.hash, challenge.salt.clone(), challenge.iterations);
        if let Some(cached) = &*self.cache.borrow()
            && (&cached.salt, cached.iterations) == (&salt, iterations)
        {
            return Ok(cached.password.clone());
        }
        let secret = self.password.clone();
        let derive = move || {
            let password = hash.salt_password(secret.expose(), &salt, iterations);
            Salted { salt, iterations, password }
        };
        let salted = reactor.compute(derive).await?;
        Ok(self.cache.borrow_mut().insert(salted).password.clone())
    }
}

/// Returns a module without options if there is no JAAS configuration.
fn login_module(properties: &Properties) -> Result<Module, PropertyError> {
    let Some(text) = properties.non_empty(JAAS) else { return Ok(Module::default()) };
    match &jaas::parse_config(text).map_err(|error| properties.error(JAAS, error))?[..] {
        [module] if Mechanism::ALL.into_iter().any(|one| module.is_for(one)) => Ok(module.clone()),
        _ => Err(properties.error(JAAS, "needs exactly one of Kafka's standard login modules")),
    }
}

fn no_thread(error: io::Error) -> ClientError {
    ClientError::Unavailable(format!("cannot start a thread for the login: {error}"))
}
