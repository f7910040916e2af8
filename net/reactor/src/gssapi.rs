//! Kerberos through MIT's GSS-API library, which is loaded on first use so that neither a build
//! nor a broker without Kerberos needs it. Calls may read files and wait for the KDC: make them
//! inside [`crate::Reactor::blocking`].

mod context;
mod library;

pub use context::{Context, Identity, default_realm};
pub use library::Error;
