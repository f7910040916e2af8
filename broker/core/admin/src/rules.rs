//! Rules for topics: how they are stored, and which of them hold for a topic.
//!
//! The broker that receives a request checks it, because only brokers know the defaults of
//! settings. A budget depends on other topics, and a change on the topic's other settings. So such
//! a command also raises the rule's revision, and the controller refuses it if another command has
//! done that first.

mod bounds;
mod screen;
mod shape;
#[cfg(test)]
mod tests;

use ringlane_client::rules::Rule;
use ringlane_controller::{ClusterImage, RecordChange, RecordKind, RecordValue};

pub use bounds::validate;
pub use screen::{Screen, Screened, concerns};

const KIND: RecordKind = RecordKind::TOPIC_RULES;
const REVISION_BYTES: usize = size_of::<u64>();

/// Returns all rules, in order of prefix.
pub fn all(image: &ClusterImage) -> Vec<Rule> {
    image.records(KIND).filter_map(|(_, value)| decode(value)).collect()
}

/// Returns the change that stores `rule`, or deletes it if it is empty.
pub fn store(image: &ClusterImage, rule: &Rule) -> RecordChange {
    let key = rule.prefix.clone().into_bytes();
    if rule.is_empty() {
        return RecordChange::delete(KIND, key);
    }
    let json = serde_json::to_vec(rule).expect("its maps have texts as keys");
    RecordChange::put(KIND, key, revised(image, &json))
}

/// Returns the change that fails if the rule of `prefix` has another revision than in `image`.
fn guard(image: &ClusterImage, prefix: &str) -> Option<RecordChange> {
    let current = image.record(KIND, prefix.as_bytes())?;
    let next = revised(image, current.bytes.get(REVISION_BYTES..)?);
    Some(RecordChange::put(KIND, prefix.into(), next).expecting(Some(current.clone())))
}

/// An image has only revisions below its version, so a revision never returns.
fn revised(image: &ClusterImage, json: &[u8]) -> RecordValue {
    RecordValue { version: 0, bytes: [&image.version().to_be_bytes(), json].concat() }
}

fn decode(value: &RecordValue) -> Option<Rule> {
    serde_json::from_slice(value.bytes.get(REVISION_BYTES..)?).ok()
}

/// Returns the prefixes of `name`, the longest first.
fn prefixes(name: &str) -> impl Iterator<Item = &str> {
    // No topic has a longer name, and a request may have any.
    const NAME_BYTES_MAX: usize = 249;
    (0..=name.len().min(NAME_BYTES_MAX)).rev().filter_map(|end| name.get(..end))
}
