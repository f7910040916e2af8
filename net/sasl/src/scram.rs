//! SCRAM-SHA-256 and SCRAM-SHA-512 (RFC 5802). As in Kafka, passwords are UTF-8 without SASLprep,
//! and there is no channel binding.
//!
//! ```text
//! client-first  n,,n=USER,r=NONCE[,tokenauth=true]
//! server-first  r=NONCE+MORE,s=SALT,i=ITERATIONS
//! client-final  c=biws,r=NONCE+MORE,p=PROOF
//! server-final  v=SIGNATURE
//! ```

mod client;
mod keys;
mod server;

pub use client::{Challenge, Client, ServerSignature};
pub use keys::{Credential, Hash, ITERATIONS_MAX, ITERATIONS_MIN, Nonce};
pub use server::{ClientFirst, Server};

#[cfg(test)]
mod tests;
