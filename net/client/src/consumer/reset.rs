//! The notice that a consumer has moved a position by itself.

use std::fmt;
use std::rc::Rc;

/// A position that could not be kept. Its text is a sentence for a person.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PositionReset {
    /// The topic.
    pub topic: Rc<str>,
    /// The partition.
    pub partition: i32,
    /// Why.
    pub cause: ResetCause,
}

/// Why a position could not be kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResetCause {
    /// The topic has another id (KIP-516), and is read from its start.
    TopicRecreated,
    /// The log lacks this offset, and [`OffsetReset`](super::OffsetReset) applies.
    OutOfRange(i64),
}

impl fmt::Display for PositionReset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { topic, partition, cause } = self;
        match cause {
            ResetCause::TopicRecreated => write!(
                f,
                "the topic {topic} was deleted and created again: \
                 reading partition {partition} from its start"
            ),
            ResetCause::OutOfRange(offset) => write!(
                f,
                "{topic}-{partition} does not have offset {offset}: \
                 the position is reset, which may skip or repeat records"
            ),
        }
    }
}
