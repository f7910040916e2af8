//! The errors of the REST API, with Confluent's codes.

use std::fmt::Display;

/// An error response.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    /// The `error_code`. Its first three digits are the HTTP status.
    pub code: u32,
    /// The sentence for the caller.
    pub message: String,
}

pub(crate) type Result<T> = std::result::Result<T, Error>;

pub(crate) const BAD_REQUEST: u32 = 400;
pub(crate) const UNAUTHENTICATED: u32 = 40101;
pub(crate) const FORBIDDEN: u32 = 40301;
pub(crate) const NO_ROUTE: u32 = 404;
pub(crate) const NO_SUBJECT: u32 = 40401;
pub(crate) const NO_VERSION: u32 = 40402;
pub(crate) const NO_SCHEMA: u32 = 40403;
pub(crate) const SUBJECT_IS_DELETED: u32 = 40404;
pub(crate) const SUBJECT_IS_LIVE: u32 = 40405;
pub(crate) const VERSION_IS_DELETED: u32 = 40406;
pub(crate) const VERSION_IS_LIVE: u32 = 40407;
pub(crate) const NO_CONFIG: u32 = 40408;
pub(crate) const NO_MODE: u32 = 40409;
pub(crate) const WRONG_METHOD: u32 = 405;
pub(crate) const INCOMPATIBLE: u32 = 409;
pub(crate) const WRONG_MEDIA_TYPE: u32 = 415;
pub(crate) const UNPROCESSABLE: u32 = 422;
pub(crate) const INVALID_SCHEMA: u32 = 42201;
pub(crate) const INVALID_VERSION: u32 = 42202;
pub(crate) const INVALID_LEVEL: u32 = 42203;
pub(crate) const INVALID_MODE: u32 = 42204;
pub(crate) const NOT_PERMITTED: u32 = 42205;
pub(crate) const IS_REFERENCED: u32 = 42206;
pub(crate) const INVALID_SUBJECT: u32 = 42208;
pub(crate) const CONTEXT_NOT_EMPTY: u32 = 42211;
pub(crate) const STORE_FAILED: u32 = 50001;
pub(crate) const TIMED_OUT: u32 = 50002;
pub(crate) const UNAVAILABLE: u32 = 503;

impl Error {
    pub(crate) fn new(code: u32, message: impl Display) -> Self {
        Self { code, message: message.to_string() }
    }

    /// The HTTP status.
    pub fn status(&self) -> u16 {
        (if self.code < 1000 { self.code } else { self.code / 100 }) as u16
    }

    pub(crate) fn no_subject(subject: &str) -> Self {
        Self::new(NO_SUBJECT, format!("Subject '{subject}' not found."))
    }

    pub(crate) fn no_version(version: impl Display) -> Self {
        Self::new(NO_VERSION, format!("Version {version} not found."))
    }

    pub(crate) fn invalid_schema(reason: impl Display) -> Self {
        Self::new(INVALID_SCHEMA, format!("Invalid schema: {reason}"))
    }

    /// For a part of Confluent's API that is absent.
    pub(crate) fn unsupported(what: impl Display) -> Self {
        Self::new(UNPROCESSABLE, format!("This registry does not support {what}."))
    }
}
