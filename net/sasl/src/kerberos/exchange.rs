//! Both sides of RFC 4752: establish a security context, then agree to use no security layer.
//! Every step may read files or wait for the KDC, so none may run on a shard.

use ringlane_reactor::gssapi::{Context, Error, Identity};

use crate::error::{ClientError, Rejection};
use crate::jaas::Module;

/// The bit for "no security layer", and a buffer size of 0. Kafka encrypts with TLS only.
const NO_SECURITY_LAYER: [u8; 4] = [1, 0, 0, 0];

/// Returns the identity that the options of a `Krb5LoginModule` describe.
pub fn identity(module: &Module) -> Identity {
    let option = |key: &str| module.option(key).map(str::to_owned);
    let path = |key: &str| Some(module.option(key)?.trim_start_matches("file:").to_owned());
    Identity {
        principal: option("principal").filter(|name| name != "*"),
        keytab: path("keyTab").filter(|_| module.is_enabled("useKeyTab")),
        ticket_cache: path("ticketCache"),
    }
}

/// The server's side of one login.
pub struct Server {
    context: Context,
    has_offered_layers: bool,
}

/// The result of a server's step.
pub enum ServerStep {
    /// Send these bytes, and pass the response to this server.
    Challenge(Server, Vec<u8>),
    /// The client is this Kerberos principal.
    Complete(String),
}

impl Server {
    /// Returns a server that accepts tickets for `identity`.
    ///
    /// # Errors
    /// If the library is missing, or the keytab has no key for the principal.
    pub fn new(identity: &Identity) -> Result<Self, Error> {
        Ok(Self { context: Context::acceptor(identity)?, has_offered_layers: false })
    }

    /// Processes the client's next token.
    ///
    /// # Errors
    /// If the ticket is invalid, or the client demands a security layer.
    pub fn step(mut self, token: &[u8]) -> Result<ServerStep, Rejection> {
        if self.has_offered_layers {
            // An authorization id may follow. Kafka ignores it, and so does this server.
            let [1, _, _, _, ..] = self.context.unwrap(token)?[..] else {
                return Err(Rejection::Malformed("a security layer is not supported"));
            };
            return Ok(ServerStep::Complete(self.context.initiator_name()?));
        }
        if !self.context.is_established() {
            if token.is_empty() {
                return Err(Rejection::Malformed("no Kerberos ticket"));
            }
            let output = self.context.step(token)?;
            if !output.is_empty() || !self.context.is_established() {
                return Ok(ServerStep::Challenge(self, output));
            }
        }
        self.has_offered_layers = true;
        let offer = self.context.wrap(&NO_SECURITY_LAYER)?;
        Ok(ServerStep::Challenge(self, offer))
    }
}

/// The client's side of one login.
pub struct Client(Context);

impl Client {
    /// Gets a ticket for `service` on `host`, and returns the client and its first token.
    ///
    /// # Errors
    /// If the library is missing, or the KDC issues no ticket.
    pub fn start(
        identity: &Identity,
        service: &str,
        host: &str,
    ) -> Result<(Self, Vec<u8>), ClientError> {
        let (context, token) = Context::initiator(identity, service, host)?;
        Ok((Self(context), token))
    }

    /// Responds to the server's token. Also returns the client, unless this response is its last.
    ///
    /// # Errors
    /// If the server fails to prove its identity, or demands a security layer.
    pub fn step(mut self, token: &[u8]) -> Result<(Option<Self>, Vec<u8>), ClientError> {
        if !self.0.is_established() {
            let output = self.0.step(token)?;
            return Ok((Some(self), output));
        }
        match self.0.unwrap(token)?[..] {
            [layers, _, _, _] if layers & 1 == 1 => Ok((None, self.0.wrap(&NO_SECURITY_LAYER)?)),
            _ => Err(ClientError::Server("demands a GSSAPI security layer")),
        }
    }
}

impl From<Error> for Rejection {
    fn from(error: Error) -> Self {
        Self::Kerberos(error.to_string())
    }
}

impl From<Error> for ClientError {
    fn from(error: Error) -> Self {
        let text = format!("Kerberos: {error}");
        if error.is_kdc_unreachable() { Self::Unavailable(text) } else { Self::Rejected(text) }
    }
}
