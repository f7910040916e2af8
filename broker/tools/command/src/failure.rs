//! How a command ends that does not do what it was asked: a sentence and an exit code.

use std::fmt;
use std::io;
use std::process::ExitCode;

use ringlane_client::{Error, ErrorResponse, RecordFault};
use ringlane_storage::StorageError;
use ringlane_wire::{ApiKey, ErrorCode};

use crate::output::eprint_line;

/// Why a command ended early.
#[derive(Debug)]
pub enum Failure {
    /// It could not be done: exit code 1.
    Failed(String),
    /// The same, in several lines. A line break in any other message is escaped.
    Lines(Vec<String>),
    /// The same, because the cluster has nothing of this name. A hint may be added to it.
    #[expect(missing_docs, reason = "the names say it")]
    Unknown { kind: Named, name: String, sentence: String },
    /// It was asked wrongly: exit code 2.
    Usage(String),
    /// A dry run has found changes to make: exit code 3.
    Drift,
    /// Nobody reads the output any more: a quiet end.
    Unread,
}

/// What a name stands for.
#[derive(Clone, Copy, Debug)]
pub enum Named {
    /// A topic.
    Topic,
    /// A group.
    Group,
}

impl Failure {
    /// Tells the reason on standard error; the code to exit with.
    pub fn report(&self) -> ExitCode {
        match self {
            Self::Unread => ExitCode::SUCCESS,
            Self::Drift => ExitCode::from(3),
            Self::Failed(_) | Self::Unknown { .. } => {
                eprint_line(format!("ringlane: {self}"));
                ExitCode::FAILURE
            }
            Self::Lines(lines) => {
                for (index, line) in lines.iter().enumerate() {
                    eprint_line(format!("{}{line}", if index == 0 { "ringlane: " } else { "" }));
                }
                ExitCode::FAILURE
            }
            Self::Usage(_) => {
                eprint_line(format!("ringlane: {self} (see --help)"));
                ExitCode::from(2)
            }
        }
    }

    /// The same, with another sentence behind it if it has any words.
    pub fn and(self, sentence: &str) -> Self {
        match self {
            _ if sentence.is_empty() => self,
            Self::Failed(first) | Self::Unknown { sentence: first, .. } => {
                Self::Lines(vec![first, sentence.to_owned()])
            }
            Self::Lines(lines) => Self::Lines([lines, vec![sentence.to_owned()]].concat()),
            Self::Usage(_) | Self::Drift | Self::Unread => self,
        }
    }

    /// A failure to write the output.
    pub fn output(error: &io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::BrokenPipe => Self::Unread,
            _ => Self::Failed(format!("cannot write the output: {error}")),
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Failed(sentence) | Self::Unknown { sentence, .. } | Self::Usage(sentence) => {
                f.write_str(sentence)
            }
            Self::Lines(lines) => f.write_str(&lines.join("; ")),
            Self::Drift => f.write_str("the cluster differs from the files"),
            Self::Unread => f.write_str("the output pipe was closed"),
        }
    }
}

impl std::error::Error for Failure {}

impl From<String> for Failure {
    fn from(sentence: String) -> Self {
        Self::Failed(sentence)
    }
}

impl From<StorageError> for Failure {
    fn from(error: StorageError) -> Self {
        Self::Failed(error.to_string())
    }
}

/// The sentence of an error of the client, with what to do about it where that is known.
impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match &error {
            Error::Invalid(_) => Self::Usage(error.to_string()),
            Error::Refused(ErrorResponse { api_key: ApiKey::Metadata, code, subject, .. })
                if *code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION =>
            {
                let (name, advice) = (code.name(), advice_on(*code));
                let sentence = format!("there is no topic {subject} ({name}){advice}");
                Self::Unknown { kind: Named::Topic, name: subject.clone(), sentence }
            }
            Error::Refused(ErrorResponse { code, subject, .. })
                if *code == ErrorCode::GROUP_ID_NOT_FOUND =>
            {
                let sentence = format!("{error}{}", advice(&error));
                Self::Unknown { kind: Named::Group, name: subject.clone(), sentence }
            }
            _ => Self::Failed(format!("{error}{}", advice(&error))),
        }
    }
}

fn advice(error: &Error) -> &'static str {
    match error {
        Error::NotDelivered { last: Some(last), .. } => advice(last),
        Error::Resolve { .. } => "; correct the name, or add it to the DNS or /etc/hosts",
        Error::Connect { .. } => {
            "; start a broker there with `ringlane start`, or name another with --bootstrap \
             HOST:PORT"
        }
        Error::Advertised { .. } => {
            "; start that broker if it is down, else set its advertised.listeners to an address \
             that can be reached from here"
        }
        _ if error.is_tls_failure() => " (see --command-config)",
        Error::Protocol { .. } => "; --bootstrap must name a broker's listener",
        Error::Disconnected { .. } => {
            "; the broker's log says why; a listener for TLS or SASL needs --command-config FILE"
        }
        Error::TimedOut { api_key: ApiKey::ApiVersions, .. } => {
            "; perhaps no Kafka broker listens there: name another with --bootstrap HOST:PORT"
        }
        Error::TimedOut { .. } => "; check the broker's log for the cause of the delay",
        Error::Data { .. } => {
            "; `ringlane log verify` checks the broker's files, and --from OFFSET continues after \
             the damage"
        }
        Error::Unsupported { .. } => "; the broker is too old for this command",
        Error::Refused(refusal) => match refusal.record_fault() {
            Some(RecordFault::MissingKey) => {
                "; a compacted topic takes only records with a key: see --key-separator"
            }
            Some(RecordFault::MissingSchema) => {
                "; encode records with a registered schema: see --schema and --key-schema"
            }
            _ => advice_on(refusal.code),
        },
        _ => "",
    }
}

fn advice_on(code: ErrorCode) -> &'static str {
    match code {
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => {
            "; `ringlane topic list` shows the topics, `ringlane topic create NAME` makes one"
        }
        ErrorCode::MESSAGE_TOO_LARGE => {
            "; raise the topic's limit with `ringlane topic alter NAME --set \
             max.message.bytes=BYTES`"
        }
        ErrorCode::TOPIC_ALREADY_EXISTS => "; choose another name, or delete it first",
        ErrorCode::INVALID_TOPIC_EXCEPTION => {
            "; a name has at most 249 letters, digits, '.', '_' and '-'"
        }
        ErrorCode::INVALID_REPLICATION_FACTOR => {
            "; the replication factor cannot exceed the number of brokers: see --replication-factor"
        }
        ErrorCode::NOT_ENOUGH_REPLICAS | ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND => {
            "; start the brokers that are missing, or lower the topic's min.insync.replicas: \
             `ringlane topic describe NAME` shows both"
        }
        ErrorCode::OFFSET_OUT_OF_RANGE => {
            "; `ringlane topic describe NAME` shows the valid offsets: see --from"
        }
        ErrorCode::TRANSACTIONAL_ID_NOT_FOUND => "; `ringlane transaction list` shows the ids",
        ErrorCode::LOG_DIR_NOT_FOUND => "; `ringlane broker disks` shows the directories",
        ErrorCode::DELEGATION_TOKEN_AUTH_DISABLED => "; set delegation.token.secret.key",
        ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED => {
            "; log in as a user, not with a token: see --command-config"
        }
        ErrorCode::GROUP_ID_NOT_FOUND => "; `ringlane group list` shows the groups",
        ErrorCode::NON_EMPTY_GROUP | ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC => {
            "; stop the group's members first: `ringlane group describe GROUP` shows them"
        }
        ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::ILLEGAL_GENERATION => {
            "; this member was removed from the group, so other members will read its last \
             records again"
        }
        ErrorCode::INCONSISTENT_GROUP_PROTOCOL => {
            "; the group's members use a different assignor or protocol: choose another --group"
        }
        ErrorCode::SASL_AUTHENTICATION_FAILED | ErrorCode::UNSUPPORTED_SASL_MECHANISM => {
            "; check sasl.mechanism and sasl.jaas.config in --command-config"
        }
        ErrorCode::KAFKA_STORAGE_ERROR => {
            "; a disk of the broker has failed or is full: see the broker's log"
        }
        ErrorCode::TOPIC_AUTHORIZATION_FAILED
        | ErrorCode::GROUP_AUTHORIZATION_FAILED
        | ErrorCode::CLUSTER_AUTHORIZATION_FAILED => {
            "; add an ACL for the user in --command-config, or for User:ANONYMOUS if you do not \
             authenticate"
        }
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advice_on_an_invalid_record_fits_its_cause() {
        let advice = |message: &str| {
            advice(&Error::Refused(ErrorResponse {
                address: "broker:9092".into(),
                api_key: ApiKey::Produce,
                subject: "orders-0".into(),
                code: ErrorCode::INVALID_RECORD,
                message: Some(message.into()),
            }))
        };
        assert!(advice("The value has no schema id, which orders requires.").contains("--schema"));
        assert!(advice("The schema 7 of the key is not registered under x").contains("--schema"));
        let keyless = advice("Compacted topic cannot accept message without key");
        assert!(keyless.contains("--key-separator"));
        assert_eq!(advice("record 1 has the offset delta 3: deltas must count from 0"), "");
    }
}
