//! The client and server sides of Kafka's SASL mechanisms, and the JAAS syntax that configures
//! them. Tokens go in and out as bytes. The caller supplies sockets, time, randomness and stored
//! credentials. Only [`kerberos`] reaches further, through the system's GSS-API library.

mod error;
mod gs2;
pub mod jaas;
pub mod kerberos;
mod mechanism;
pub mod oauth;
pub mod plain;
pub mod scram;

pub use error::{ClientError, Rejection, SyntaxError};
pub use mechanism::Mechanism;

#[cfg(test)]
mod fuzz;
