//! Kafka's four security protocols on the reactor.
//!
//! A [`Stream`] is plain TCP or TLS. A server gets one from an [`Acceptor`]. A client gets one from
//! a [`Dialer`], which also logs in with SASL. Both take their keys from a [`TlsContext`], which
//! can be replaced while they run.
//!
//! rustls sees only the reactor's bytes and clock, so TLS runs in the simulation. Its random
//! numbers come from the kernel even there. A seed still replays if the keys have signatures of
//! fixed length (Ed25519, RSA), because only lengths affect the simulated network.

mod ber;
mod certificate;
mod credentials;
mod diagnosis;
mod dialer;
mod error;
pub mod http1;
mod java_options;
mod java_security;
mod login;
mod pkix;
mod principal_rules;
mod protocol;
mod provider;
pub mod proxy;
mod stores;
mod stream;
pub mod tcp;
mod tls;

pub use certificate::CertificateSummary;
pub use dialer::{Connector, Dialer};
pub use error::Error;
pub use java_options::JavaOptions;
pub use login::{LOGIN_CORRELATION_ID, explain_frame_error};
pub use protocol::SecurityProtocol;
pub use provider::{ProviderEndpoint, strimzi};
pub use stores::TlsSource;
pub use stream::{Chunk, DetachedStream, Stream};
pub use tls::{Accepted, Acceptor, ClientChain, TlsContext, TlsRole};
