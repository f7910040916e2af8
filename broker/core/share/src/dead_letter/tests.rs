//! What dead letters carry, and how they fit into a batch.

use super::*;

const ENVELOPE: Envelope = Envelope {
    group: "g",
    topic: "t",
    partition: PartitionIndex(3),
    copies_record: true,
    copies_headers: false,
    bytes_max: 1000,
    now: TimestampMs(5),
};

/// Gives up the offsets 1 to 3 of a log with `values`, in which `None` is a compacted record.
/// Returns the value and the headers of each dead letter in the first batch.
fn letters(envelope: Envelope, values: &[Option<&[u8]>]) -> Vec<(Option<Vec<u8>>, String)> {
    let mut source = BatchBuilder::new(Codec::Lz4);
    let headers = [&b"own"[..], b"__dlq.errors.topic"].map(|key| Header { key, value: Some(b"x") });
    for (delta, value) in (1..).zip(values).filter(|(_, value)| value.is_some()) {
        source.append_at(delta, TimestampMs(0), None, *value, &headers);
    }
    let source = source.finish(&BatchFields::default());
    let dead =
        GivenUp { offsets: Offset(1)..Offset(4), delivery_count: 2, reason: Reason::Rejected };
    let mut letters = DeadLetters::new(envelope, [dead].into());
    letters.copy_from(&BatchView::parse(&source).unwrap());
    let (batch, included) = letters.finish().unwrap();
    let view = BatchView::parse(&batch).unwrap();
    assert!(batch.len() <= envelope.bytes_max);
    assert_eq!(included, [Offset(1)..Offset(1).plus(view.record_count().into())]);
    let text = |it: Header| format!("{}={};", it.key_text(), it.value.unwrap().escape_ascii());
    let read = |it: Record| (it.value.map(<[u8]>::to_vec), it.headers.map(text).collect());
    view.records(1 << 20).unwrap().iter().flatten().map(read).collect()
}

#[test]
fn a_dead_letter_copies_only_what_the_settings_ask_for() {
    let context = "__dlq.errors.topic=t;__dlq.errors.partition=3;__dlq.errors.offset=1;\
        __dlq.errors.group=g;__dlq.errors.delivery.count=2;\
        __dlq.errors.message=Offset rejected by client.;";
    let first = |envelope| letters(envelope, &[Some(b"v")]).remove(0);
    assert_eq!(first(Envelope { copies_record: false, ..ENVELOPE }), (None, context.into()));
    assert_eq!(first(ENVELOPE), (Some(b"v".to_vec()), context.into()));
    assert_eq!(first(Envelope { copies_headers: true, ..ENVELOPE }).1, format!("own=x;{context}"));
}

#[test]
fn a_compacted_record_still_gets_its_dead_letter() {
    let all = letters(ENVELOPE, &[Some(b"a"), None, Some(b"c"), Some(b"alive")]);
    assert_eq!(all.len(), 3);
    assert!(all[1].0.is_none() && all[1].1.ends_with("not.copied=deleted;"));
}

#[test]
fn a_large_record_is_left_for_the_next_batch_compressed_or_not_copied() {
    assert_eq!(letters(ENVELOPE, &[Some(b"a"), Some(&[7; 5000]), Some(b"c")]).len(), 1);
    let compressed = letters(ENVELOPE, &[Some(&[7; 5000]), Some(b"b")]);
    assert_eq!((compressed.len(), compressed[0].0.as_deref()), (1, Some(&[7; 5000][..])));
    let noise = (1..5000_u64).map(|n| (n.pow(3).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 56) as u8);
    let omitted = letters(ENVELOPE, &[Some(&noise.collect::<Vec<_>>())]);
    assert!(omitted[0].1.ends_with("not.copied=too large;"));
}

#[test]
fn a_batch_that_cannot_be_decoded_holds_back_no_dead_letter() {
    let mut source = BatchBuilder::new(Codec::None);
    source.append(TimestampMs(0), None, Some(b"value"), &[]);
    let mut source = source.finish(&BatchFields::default()).to_vec();
    // The first byte after the header is the record's length.
    source[61] = 0x7e;
    let dead =
        GivenUp { offsets: Offset(0)..Offset(2), delivery_count: 1, reason: Reason::Rejected };
    let mut letters = DeadLetters::new(ENVELOPE, [dead].into());
    letters.copy_from(&BatchView::parse(&source).unwrap());
    assert_eq!(letters.next_offset(), Some(Offset(1)));
    let (batch, _) = letters.finish().unwrap();
    assert!(batch.ends_with(b"not.copied\x12malformed"));
}
