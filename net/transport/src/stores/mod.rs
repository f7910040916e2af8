//! Key stores and trust stores. PEM, PKCS#12, JKS and JCEKS are recognised by their content.

mod contents;
mod encrypted;
mod identity;
mod jks;
mod pem;
mod pkcs12;
mod signer;
mod source;

pub use source::TlsSource;
