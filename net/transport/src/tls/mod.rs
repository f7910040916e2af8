//! TLS 1.2 and 1.3 with rustls: configuration, certificate checks and the handshake.

mod acceptor;
mod context;
mod handshake;
mod session;
mod settings;
mod turns;
mod verifier;

pub use acceptor::{Accepted, Acceptor, ClientChain};
pub use context::{TlsContext, TlsRole};
pub(crate) use handshake::connect;
pub(crate) use session::Session;
