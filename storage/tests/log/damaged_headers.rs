//! Tests flipped bits in batch headers. Searches follow the headers without their checksum, which
//! does not cover the base offset, the length and the leader epoch anyway.

use ringlane_batch::{
    BatchBuilder, BatchFields, BatchHeader, Codec, HighWatermark, LeaderEpoch, Offset, TimestampMs,
};
use ringlane_reactor::{OpenOptions, Reactor};
use ringlane_storage::{Log, LogConfig, Origin, ReadError};

use crate::common::*;

/// A power of two, so that a flipped bit of a length can lead to another batch.
const BATCH_BYTES: usize = 256;
const RECORDS: usize = 4;
/// Of each segment.
const BATCHES: usize = 6;
const FIRST_SEGMENT: &str = "00000000000000000000.log";

fn config(index_interval_bytes: u32) -> LogConfig {
    let segment_bytes = (BATCHES * BATCH_BYTES) as u64;
    LogConfig { segment_bytes, index_interval_bytes, retention_ms: 3_600_000, ..small() }
}

/// Writes and closes a log of two segments and a batch. In the first segment, the batches before
/// `unexpired` are past retention. Returns the bytes of that segment.
async fn write_log(reactor: &Reactor, config: LogConfig, unexpired: usize) -> Vec<u8> {
    let log = create(reactor, LogConfig { segment_ms: i64::MAX, ..config }).await;
    for n in 0..=2 * BATCHES {
        let timestamp = if n < unexpired { 1 } else { reactor.wall_clock_ms() };
        let mut sized = (0..).map(|len| padded_batch(timestamp, len));
        append(&log, sized.find(|batch| batch.len() == BATCH_BYTES).expect("it fits")).await;
    }
    log.close().await.expect("a good disk");
    reactor.disk().read(&dir().join(FIRST_SEGMENT), 4096).await.expect("it exists")
}

fn padded_batch(timestamp: i64, padding: usize) -> Vec<u8> {
    let mut builder = BatchBuilder::new(Codec::None);
    for len in [40, 40, 40, padding] {
        builder.append(TimestampMs(timestamp), None, Some(&vec![7; len]), &[]);
    }
    builder.finish(&BatchFields::default()).into()
}

/// Returns the position and the mask of the low bits of each field of the batch at `index`.
fn flips(index: usize) -> impl Iterator<Item = (usize, u8)> {
    let fields = [
        (BatchHeader::BASE_OFFSET + 7, 6),
        (BatchHeader::LENGTH + 2, 2),
        (BatchHeader::LEADER_EPOCH + 3, 2),
        (BatchHeader::LAST_OFFSET_DELTA + 3, 4),
        (BatchHeader::MAX_TIMESTAMP + 2, 1),
    ];
    let bits = move |(byte, bits)| (0..bits).map(move |bit| (index * BATCH_BYTES + byte, 1 << bit));
    fields.into_iter().flat_map(bits)
}

async fn open_flipped(
    reactor: &Reactor,
    config: LogConfig,
    intact: &[u8],
    (position, mask): (usize, u8),
) -> Log {
    let mut bytes = intact.to_vec();
    bytes[position] ^= mask;
    let file = reactor.disk().open(&dir().join(FIRST_SEGMENT), OpenOptions::WRITE).await;
    file.and_then(|file| file.write_at(&bytes, 0)).expect("a good disk");
    open(reactor, config).await
}

#[test]
fn a_read_returns_the_batches_as_they_were_written_or_reports_damage() {
    for (interval, damaged) in [0, 4096].into_iter().flat_map(|it| [0, 2, 5].map(|n| (it, n))) {
        run(move |reactor| async move {
            let intact = write_log(&reactor, config(interval), 0).await;
            let first = damaged * RECORDS;
            let froms = [0, first, first + RECORDS - 1, first + RECORDS];
            let froms = froms.into_iter().filter(|from| *from < BATCHES * RECORDS);
            for (flip, from) in flips(damaged).flat_map(|it| froms.clone().map(move |n| (it, n))) {
                let log = open_flipped(&reactor, config(interval), &intact, flip).await;
                let (offset, end) = (Offset(from as i64), log.log_end().offset());
                for max_bytes in [1, 4096] {
                    let case = format!("{flip:?}, from {from}, interval {interval}");
                    match log.read(offset, max_bytes, end, true).await {
                        Ok(read) => {
                            let (bytes, at) = (read.batches.concat(), from / RECORDS * BATCH_BYTES);
                            assert!(
                                !bytes.is_empty() && intact[at..].starts_with(&bytes),
                                "{case}"
                            );
                        }
                        Err(error) => assert!(matches!(error, ReadError::Damaged(_)), "{case}"),
                    }
                }
                log.close().await.expect("a good disk");
            }
        });
    }
}

#[test]
fn retention_keeps_a_segment_whose_unexpired_batches_are_hidden_by_damage() {
    for interval in [0, 4096] {
        for (damaged, unexpired) in [(0, 1), (2, 3), (5, 5)] {
            run(move |reactor| async move {
                let intact = write_log(&reactor, config(interval), unexpired).await;
                for flip in flips(damaged) {
                    let log = open_flipped(&reactor, config(interval), &intact, flip).await;
                    let removed = log.enforce_retention(HighWatermark(log.log_end().0)).await;
                    assert_eq!(removed.expect("a good disk"), 0, "{flip:?}, interval {interval}");
                    log.close().await.expect("a good disk");
                }
            });
        }
    }
}

#[test]
fn a_truncation_does_not_adopt_a_wrong_offset_or_epoch_of_its_last_batch() {
    let last = 2 * BATCH_BYTES;
    for byte in [BatchHeader::BASE_OFFSET + 6, BatchHeader::LEADER_EPOCH + 2] {
        run(move |reactor| async move {
            let intact = write_log(&reactor, config(0), 0).await;
            let log = open_flipped(&reactor, config(0), &intact, (last + byte, 1)).await;
            let end = Offset(3 * RECORDS as i64);
            assert!(log.truncate_to(end).await.is_err(), "byte {byte}");
        });
    }
}

#[test]
fn a_truncation_does_not_adopt_a_wrong_epoch_below_that_of_its_last_batch() {
    run(|reactor| async move {
        let log = create(&reactor, config(0)).await;
        let len = batch(0).len();
        for epoch in [0, 0, 0, 4, 4, 4] {
            log.append(&mut batch(0), LeaderEpoch(epoch), Origin::Client, 0).await.unwrap();
        }
        log.close().await.expect("a good disk");
        let path = dir().join(FIRST_SEGMENT);
        let intact = reactor.disk().read(&path, 4096).await.expect("it exists");
        let flip = (len + BatchHeader::LEADER_EPOCH + 3, 4);
        let log = open_flipped(&reactor, config(0), &intact, flip).await;
        log.truncate_to(Offset(5)).await.expect("a good disk");
        assert_eq!(log.epochs(), [(LeaderEpoch(0), Offset(0)), (LeaderEpoch(4), Offset(3))]);
        assert_eq!(read_all(&log).await, intact[..5 * len]);
    });
}
