//! What can go wrong between a client and a cluster, and who is at fault: the caller, the network, the broker, or what a
//! broker stores.

use std::fmt;
use std::ops::RangeInclusive;
use std::rc::Rc;
use std::time::Duration;

use ringlane_wire::{ApiKey, ErrorCode};

/// Why a call failed. Cheap to clone: one failed batch tells all its records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Error {
    /// The caller asked for what cannot be; the sentence says what to change.
    Invalid(String),
    /// The name in an address has no address.
    Resolve {
        /// `host:port` as it was given.
        address: Rc<str>,
        /// What the resolver said.
        reason: String,
    },
    /// No connection to a broker could be made.
    Connect {
        /// `host:port` of the broker.
        address: Rc<str>,
        /// What the network said.
        reason: String,
    },
    /// A broker cannot be reached at the address that the cluster tells clients (`advertised.listeners`).
    Advertised {
        /// The broker's id.
        node: i32,
        /// `Connect` or `Resolve`.
        source: Rc<Error>,
    },
    /// A connection ended before the answer arrived: whether the request was carried out is unknown.
    Disconnected {
        /// `host:port` of the broker.
        address: Rc<str>,
        /// Who ended it, and why.
        reason: String,
    },
    /// A broker did not answer in time: whether the request was carried out is unknown.
    TimedOut {
        /// `host:port` of the broker.
        address: Rc<str>,
        /// What was asked.
        api_key: ApiKey,
        /// How long it was waited for.
        after: Duration,
    },
    /// A broker's bytes are not the Kafka protocol, or [TLS failed](Error::is_tls_failure).
    Protocol {
        /// `host:port` of the broker.
        address: Rc<str>,
        /// What is wrong with them.
        reason: String,
    },
    /// A broker has no version of an API that this client speaks.
    Unsupported {
        /// `host:port` of the broker.
        address: Rc<str>,
        /// The API.
        api_key: ApiKey,
        /// The broker's versions, if it has the API at all.
        theirs: Option<RangeInclusive<i16>>,
    },
    /// The broker refuses.
    Refused(ErrorResponse),
    /// A batch was not acknowledged within its delivery timeout.
    NotDelivered {
        /// The delivery timeout.
        within: Duration,
        /// What stood in the way last, if anything was tried.
        last: Option<Rc<Error>>,
    },
    /// What a broker stores is no valid record batch.
    Data {
        /// Where: `topic-partition`.
        place: String,
        /// What is wrong with it.
        reason: String,
    },
}

/// A broker's answer that is an error code.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ErrorResponse {
    /// `host:port` of the broker.
    pub address: Rc<str>,
    /// What was asked.
    pub api_key: ApiKey,
    /// About what: a topic, a partition, a group; empty for the request as a whole.
    pub subject: String,
    /// The code.
    pub code: ErrorCode,
    /// The broker's own words, where it has any.
    pub message: Option<String>,
}

/// Why a broker responded with `INVALID_RECORD`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordFault {
    /// The topic is compacted, and a record has no key.
    MissingKey,
    /// The topic validates schemas, and a record has no registered one.
    MissingSchema,
}

impl ErrorResponse {
    /// Returns why a record was invalid, if the broker's message tells. The protocol has one error
    /// code for all causes.
    pub fn record_fault(&self) -> Option<RecordFault> {
        const PHRASES: [(&str, RecordFault); 3] = [
            ("cannot accept message without key", RecordFault::MissingKey),
            (" has no schema id", RecordFault::MissingSchema),
            (" is not registered under ", RecordFault::MissingSchema),
        ];
        let message = self.message.as_deref().filter(|_| self.code == ErrorCode::INVALID_RECORD)?;
        PHRASES.into_iter().find(|(phrase, _)| message.contains(phrase)).map(|(_, fault)| fault)
    }

    /// Returns the broker's reason. Of Kafka's list of invalid records, that is the first one's.
    pub fn reason(&self) -> &str {
        let own = self.message.as_deref().filter(|message| !message.is_empty());
        let first = own.and_then(|all| {
            let (_, first) = all.split_once("RecordError(batchIndex=")?;
            Some(first.split_once(", message='")?.1.split_once("')")?.0)
        });
        first.or(own).unwrap_or(self.code.message())
    }
}

impl Error {
    /// Whether the same request may succeed later, perhaps at another broker.
    pub fn is_retriable(&self) -> bool {
        match self {
            Self::Connect { .. }
            | Self::Resolve { .. }
            | Self::Advertised { .. }
            | Self::Disconnected { .. }
            | Self::TimedOut { .. } => true,
            Self::Refused(refusal) => refusal.code.is_retriable(),
            Self::Invalid(_)
            | Self::Protocol { .. }
            | Self::Unsupported { .. }
            | Self::NotDelivered { .. }
            | Self::Data { .. } => false,
        }
    }

    /// Whether the broker lacks the API or the call, as Kafka or an older release may.
    pub fn is_unsupported(&self) -> bool {
        matches!(self, Self::Unsupported { .. })
            || self.code() == Some(ErrorCode::UNSUPPORTED_VERSION)
    }

    /// Whether one side rejected the other's certificate or TLS settings.
    pub fn is_tls_failure(&self) -> bool {
        matches!(self, Self::Protocol { reason, .. } if reason.starts_with("TLS handshake failed"))
    }

    /// Whether nobody was reached at all.
    pub(crate) fn is_unreachable(&self) -> bool {
        matches!(self, Self::Connect { .. } | Self::Resolve { .. } | Self::Advertised { .. })
    }

    /// Says that the address is the one that the cluster gives for `node`, if nobody is there.
    pub(crate) fn advertised_by(self, node: i32) -> Self {
        match self {
            Self::Connect { .. } | Self::Resolve { .. } => {
                Self::Advertised { node, source: Rc::new(self) }
            }
            other => other,
        }
    }

    /// The broker's error code, where it gave one.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Refused(refusal) => Some(refusal.code),
            Self::NotDelivered { last: Some(last), .. } => last.code(),
            _ => None,
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Invalid(sentence) => f.write_str(sentence),
            Self::Resolve { address, reason } => {
                write!(f, "cannot resolve the host name in {address}: {reason}")
            }
            Self::Connect { address, reason } => {
                write!(f, "no broker can be reached at {address}: {reason}")
            }
            Self::Advertised { node, source } => {
                write!(
                    f,
                    "{source}; this is the address that the cluster advertises for broker \
                    {node}"
                )
            }
            Self::Disconnected { address, reason } => {
                write!(f, "the connection to {address} closed before a response arrived: {reason}")
            }
            Self::TimedOut { address, api_key, after } => {
                write!(f, "{address} did not respond to {} within {after:?}", api_key.name())
            }
            Self::Protocol { address, reason } if self.is_tls_failure() => {
                write!(f, "{address}: {reason}")
            }
            Self::Protocol { address, reason } => {
                write!(f, "{address} does not speak the Kafka protocol: {reason}")
            }
            Self::Unsupported { address, api_key, theirs: Some(theirs) } => write!(
                f,
                "{address} supports only {} versions {} to {}, which this client does not support",
                api_key.name(),
                theirs.start(),
                theirs.end()
            ),
            Self::Unsupported { address, api_key, theirs: None } => {
                write!(f, "{address} does not support the API {}", api_key.name())
            }
            Self::Refused(refusal) => refusal.fmt(f),
            Self::NotDelivered { within, last: None } => {
                write!(f, "not acknowledged within {within:?}")
            }
            Self::NotDelivered { within, last: Some(last) } => {
                write!(f, "not acknowledged within {within:?}: {last}")
            }
            Self::Data { place, reason } => {
                write!(f, "the data in {place} cannot be read: {reason}")
            }
        }
    }
}

impl fmt::Display for ErrorResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { address, api_key, subject, code, message } = self;
        let separator = if subject.is_empty() { "" } else { " of " };
        write!(f, "{address} refuses {}{separator}{subject}: {}", api_key.name(), code.name())?;
        match message.as_deref().filter(|message| !message.is_empty()) {
            Some(message) => write!(f, " ({message})"),
            None => write!(f, " ({})", code.message()),
        }
    }
}

impl std::error::Error for Error {}
