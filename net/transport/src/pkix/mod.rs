//! Validates certificates as Java's PKIX trust manager does: RFC 5280, section 6, without
//! revocation. webpki, the validator of rustls, implements the narrower profile of the public web,
//! and rejects many certificates of company CAs.
//!
//! Everything here is a plain function of the certificates and the time.

mod algorithms;
mod constraints;
mod defect;
mod extensions;
mod handshake;
mod host;
mod name;
mod path;
mod policy;
mod signature;
mod trust;

pub(crate) use constraints::Strictness;
pub(crate) use defect::Defect;
pub(crate) use extensions::Purpose;
pub(crate) use handshake::{HANDSHAKE_SCHEMES, handshake_scheme};
pub(crate) use name::Name;
pub(crate) use signature::{Curve, Hash, PublicKey, Scheme, with_hash};
pub(crate) use trust::{Restrictions, TrustStore};
