//! The values of the schema registry's settings.
//!
//! This crate does not import the registry, which needs the parsers of all schema languages. A test
//! in `broker/src/registry` checks that both accept the same values.

use ringlane_controller::Topic;

use super::value::{Type, Value};

/// The topic setting that marks `_schemas` as the registry's own.
pub const PROTECTED: &str = "ringlane.registry.protected";

/// The topic setting that names the context of its schemas.
const CONTEXT: &str = "confluent.schema.validation.context.name";

/// Confluent's value of [`CONTEXT`] for a topic that names none.
pub(super) const NO_CONTEXT: &str = "default";

const TOPIC: &str = "_schemas";
const CONTEXT_BYTES_MAX: usize = 255;
const LEVELS: [&str; 7] = [
    "NONE",
    "BACKWARD",
    "BACKWARD_TRANSITIVE",
    "FORWARD",
    "FORWARD_TRANSITIVE",
    "FULL",
    "FULL_TRANSITIVE",
];

const PACKAGE: &str = "io.confluent.kafka.serializers.subject.";

/// Under which subject a topic's schemas are registered.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SubjectStrategy {
    /// `TOPIC-key` or `TOPIC-value`.
    TopicName,
    /// `TOPIC-` and anything.
    TopicRecordName,
    /// Any subject.
    RecordName,
}

impl SubjectStrategy {
    /// Returns whether the schemas of `topic` may be under `subject`. `side` is `key` or `value`.
    pub fn allows(self, topic: &str, side: &str, subject: &str) -> bool {
        let suffix = subject.strip_prefix(topic).and_then(|rest| rest.strip_prefix('-'));
        match self {
            Self::TopicName => suffix == Some(side),
            Self::TopicRecordName => suffix.is_some(),
            Self::RecordName => true,
        }
    }

    /// Names the subjects that [`Self::allows`] accepts, for an error message.
    pub fn describe(self, topic: &str, side: &str) -> String {
        match self {
            Self::TopicName => format!("the subject {topic}-{side}"),
            Self::TopicRecordName => format!("a subject that begins with {topic}-"),
            Self::RecordName => "any subject".to_owned(),
        }
    }
}

impl Value for SubjectStrategy {
    const TYPE: Type = Type::String;

    fn parse(text: &str) -> Result<Self, String> {
        match text.strip_prefix(PACKAGE).unwrap_or(text) {
            "TopicNameStrategy" => Ok(Self::TopicName),
            "TopicRecordNameStrategy" => Ok(Self::TopicRecordName),
            "RecordNameStrategy" => Ok(Self::RecordName),
            _ => {
                Err("must be TopicNameStrategy, TopicRecordNameStrategy or RecordNameStrategy"
                    .into())
            }
        }
    }

    fn show(&self) -> String {
        format!("{PACKAGE}{self:?}Strategy")
    }
}

/// Returns whether only the registry may write to this topic.
pub fn is_registrys(topic: &Topic) -> bool {
    topic.name == TOPIC
        && topic.configs.get(PROTECTED).is_some_and(|it| it.trim().eq_ignore_ascii_case("true"))
}

/// Returns the context, such as `.prod`, that a value of the setting `CONTEXT` names.
pub fn context(value: &str) -> Option<String> {
    let value = Some(value.trim()).filter(|it| !it.is_empty() && *it != NO_CONTEXT)?;
    parse_context(value)
}

/// `prod`, `.prod` and `:.prod:` all name `.prod`.
fn parse_context(text: &str) -> Option<String> {
    let name = text.strip_prefix(':').unwrap_or(text);
    let name = name.strip_suffix(':').unwrap_or(name);
    let is_forbidden = |character: char| character == ':' || character.is_control();
    let is_valid = name.len() <= CONTEXT_BYTES_MAX && !name.contains(is_forbidden);
    is_valid.then(|| format!(".{}", name.strip_prefix('.').unwrap_or(name)))
}

/// Returns the context that a topic's settings name.
pub fn context_of(topic: &Topic) -> Option<String> {
    context(topic.configs.get(CONTEXT)?)
}

/// The name of a context: a check for the rows of a settings table.
pub(super) fn context_name(text: &str) -> Result<(), String> {
    let rule = "must have at most 255 bytes, and no colons or control characters";
    parse_context(text).map(drop).ok_or_else(|| rule.to_owned())
}

/// A compatibility level: a check for the rows of a settings table.
pub(super) fn level(text: &str) -> Result<(), String> {
    let is_known = LEVELS.iter().any(|level| level.eq_ignore_ascii_case(text));
    is_known.then_some(()).ok_or_else(|| format!("must be one of {}", LEVELS.join(", ")))
}
