//! GSSAPI with Kerberos V5 (RFC 4752), and the rules that map principals to user names.

mod exchange;
mod rules;

pub use exchange::{Client, Server, ServerStep, identity};
pub use rules::Rules;
