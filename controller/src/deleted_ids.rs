//! The ids of the topics that were deleted last. They prove a deletion to a broker that was down:
//! a topic that is merely unknown may have been lost with the metadata, and its files must stay.

use ringlane_batch::TopicId;

use crate::record::{RecordKind, RecordValue, Records};

const KIND: RecordKind = RecordKind::DELETED_TOPIC_IDS;
/// Ids share records, so that a deletion copies little of the image.
const RECORD_BYTES: usize = 256 * size_of::<TopicId>();
const RECORDS_MAX: usize = 64;

/// Adds `topic`, and forgets the oldest ids beyond the limit.
pub(crate) fn add(records: &mut Records, topic: TopicId) {
    let number = |key: &[u8]| key.try_into().map_or(0, u64::from_be_bytes);
    let (number, mut bytes) = match records.of_kind(KIND).last() {
        Some((key, last)) if last.bytes.len() < RECORD_BYTES => (number(key), last.bytes.clone()),
        Some((key, _)) => (number(key) + 1, Vec::new()),
        None => (0, Vec::new()),
    };
    bytes.extend(topic.0);
    records.put(KIND, number.to_be_bytes().into(), RecordValue { version: 0, bytes });
    if let Some(oldest) = number.checked_sub(RECORDS_MAX as u64) {
        records.remove(KIND, &oldest.to_be_bytes());
    }
}

pub(crate) fn all(records: &Records) -> impl Iterator<Item = TopicId> {
    records.of_kind(KIND).flat_map(|(_, record)| record.bytes.as_chunks().0).copied().map(TopicId)
}

#[test]
fn the_oldest_ids_are_forgotten() {
    let mut records = Records::default();
    let id = |number: u128| TopicId(number.to_be_bytes());
    (0..16_385).for_each(|number| add(&mut records, id(number)));
    assert!(all(&records).eq((256..16_385).map(id)));
}
