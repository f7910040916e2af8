//! The values of the schema registry's settings.

use ringlane_controller::Topic;
use ringlane_registry::{Level, TOPIC};

use super::value::{Type, Value};

/// The topic setting that marks `_schemas` as the registry's own.
pub(crate) const PROTECTED: &str = "ringlane.registry.protected";

const PACKAGE: &str = "io.confluent.kafka.serializers.subject.";

/// Under which subject a topic's schemas are registered.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum SubjectStrategy {
    /// `TOPIC-key` or `TOPIC-value`.
    TopicName,
    /// `TOPIC-` and anything.
    TopicRecordName,
    /// Any subject.
    RecordName,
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
pub(crate) fn is_registrys(topic: &Topic) -> bool {
    topic.name == TOPIC
        && topic.configs.get(PROTECTED).is_some_and(|it| it.trim().eq_ignore_ascii_case("true"))
}

/// A compatibility level: a check for the rows of a settings table.
pub(super) fn level(text: &str) -> Result<(), String> {
    text.parse::<Level>().map(drop)
}
