//! Tests spans that are read only while they are sent: what they return, and what they check.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::{io, iter};

use ringlane_batch::{BatchBuilder, BatchFields, Codec, Offset, TimestampMs, stamp};
use ringlane_reactor::sim::Options;
use ringlane_reactor::{AddressReservation, OpenOptions, Reactor, Stream};
use ringlane_storage::{
    Log, LogConfig, LogManager, LogManagerConfig, NoSpan, Origin, ReadError, Recovered, SpanPiece,
    SpanReader,
};

use crate::common::*;

const END: Offset = Offset(i64::MAX);

/// Returns both ends of a simulated connection.
async fn connection(reactor: &Reactor) -> (Stream, Stream) {
    let here = AddressReservation::simulated(SocketAddr::from((Ipv4Addr::LOCALHOST, 9093)));
    let listener = reactor.listen(&here, 1).expect("listens");
    let client = reactor.connect(here.address()).await.expect("connects");
    (client, listener.accept().await.expect("accepts"))
}

/// Returns what a peer gets of `span`, which is sent in pieces of random sizes.
pub(crate) async fn sent(
    reactor: &Reactor,
    ends: &(Stream, Stream),
    span: SpanReader,
    zero_copy: bool,
) -> io::Result<Vec<u8>> {
    let mut got = Vec::new();
    send(reactor, ends, span, zero_copy, &mut got).await.map(|()| got)
}

/// Adds what the peer gets to `got`, also before a failure.
async fn send(
    reactor: &Reactor,
    (client, server): &(Stream, Stream),
    mut span: SpanReader,
    zero_copy: bool,
    got: &mut Vec<u8>,
) -> io::Result<()> {
    while !span.is_empty() {
        let (bytes_max, before) = (1 + reactor.random_u64() as usize % 400, got.len());
        match span.peek(reactor, bytes_max, zero_copy).await? {
            SpanPiece::Copied(bytes) => got.extend_from_slice(&bytes),
            SpanPiece::Cached(range) => {
                assert!(zero_copy);
                let end = before + client.write_cached(&range).await.expect("sends");
                while got.len() < end {
                    got.extend_from_slice(&server.read().await.expect("receives"));
                }
            }
        }
        span.advance(got.len() - before);
    }
    Ok(())
}

/// Makes a log of `segments` complete segments with ten batches each.
async fn written(reactor: &Reactor, open_logs_max: usize, segments: i64) -> Log {
    let (disk, data) = (reactor.disk(), Path::new("/data"));
    disk.create_dir_all(data).await.expect("a good disk");
    let recovered = Recovered::read(&disk, data).await.expect("a new directory");
    let config = LogManagerConfig { open_logs_max, ..manager_config() };
    let manager = LogManager::new(reactor, data, Arc::new(recovered), config, Default::default());
    let segment_bytes = 10 * batch(1).len() as u64;
    let config = LogConfig { segment_bytes, index_interval_bytes: 300, ..small() };
    let log = Log::create(&manager, &dir(), KEY, config).await.expect("a new log");
    begin(&manager).await;
    for timestamp in 0..=10 * segments {
        append(&log, batch(1 + timestamp)).await;
    }
    durable(&log).await;
    log.checkpoint().await.expect("a good disk");
    assert_eq!(log.segment_count() as i64, segments + 1);
    log
}

async fn whole_segment(log: &Log, base: i64) -> Result<SpanReader, NoSpan> {
    log.span_reader(Offset(base), 1..=1 << 20, END, false).await
}

#[test]
fn a_span_has_exactly_the_batches_of_a_read() {
    run(|reactor| async move {
        let (log, ends) = (written(&reactor, 100, 2).await, connection(&reactor).await);
        let len = batch(1).len();
        for (from, until) in (0..20).flat_map(|from| iter::repeat(from).zip([5, 9, 14, 20])) {
            for (max, at_least_one) in [(0, true), (len - 1, false), (4 * len, false), (9999, true)]
            {
                let (from, until) = (Offset(from), Offset(until));
                let read = log.read(from, max, until, at_least_one).await.expect("it is there");
                match log.span_reader(from, 1..=max, until, at_least_one).await {
                    Ok(span) => {
                        assert_eq!(span.next_offset(), read.next_offset);
                        let got = sent(&reactor, &ends, span, from.0 % 2 == 0).await.unwrap();
                        assert!(got == read.batches.concat(), "{from}..{until}, {max} bytes");
                    }
                    Err(why) => assert_eq!((why, read.next_offset), (NoSpan::Short, from)),
                }
            }
        }
    });
}

#[test]
fn a_followers_span_ends_before_a_gap() {
    run(|reactor| async move {
        let len = batch(1).len();
        let config = LogConfig { segment_bytes: 1 << 20, index_interval_bytes: 300, ..small() };
        let log = create(&reactor, config).await;
        for base in (0..40).step_by(2) {
            let mut bytes = batch(1);
            stamp(&mut bytes, Offset(base), EPOCH);
            log.append(&mut bytes, EPOCH, Origin::Replication, 0).await.expect("a good disk");
        }
        durable(&log).await;
        log.checkpoint().await.expect("a good disk");
        for count in 1..20 {
            let next = Offset(2 * count as i64 - 1);
            for (max, until) in [(count * len, END), (1 << 20, next)] {
                let span = SpanReader::for_follower(&log, Offset(0), 1..=max, until).await.unwrap();
                assert_eq!((span.len(), span.next_offset()), (count * len, next));
            }
        }
    });
}

#[test]
fn a_span_of_damaged_batches_never_ends_and_the_next_read_says_why() {
    let (len, mut failures) = (batch(1).len() as u64, 0);
    // Every byte of a batch in the middle of a segment, and of its last one.
    for position in (4 * len..5 * len).chain(9 * len..10 * len) {
        let (mut simulation, host) = world(Options::seed(position));
        let (log, intact) = simulation.block_on(host, |reactor| async move {
            let log = written(&reactor, 100, 1).await;
            let intact = read_all(&log).await;
            (log, intact)
        });
        simulation.corrupt(host, dir().join(format!("{:020}.log", 0)), position).unwrap();
        failures += simulation.block_on(host, move |reactor| async move {
            let ends = connection(&reactor).await;
            let Ok(span) = whole_segment(&log, 0).await else { return 0 };
            let mut got = Vec::new();
            let outcome = send(&reactor, &ends, span, false, &mut got).await;
            // kafka-go gives its application the records of a frame that is not complete yet.
            assert!(intact.starts_with(&got), "byte {position} was served");
            match outcome {
                Ok(()) => {}
                Err(error) => {
                    assert_eq!(error.kind(), io::ErrorKind::InvalidData, "{error}");
                    assert_eq!(whole_segment(&log, 0).await.err(), Some(NoSpan::Fault));
                    match log.read(Offset((position / len) as i64), 1, END, true).await {
                        // It has corrected the leader epoch.
                        Ok(_) => assert!((12..16).contains(&(position % len)), "byte {position}"),
                        Err(error) => assert!(matches!(error, ReadError::Damaged(_)), "{error}"),
                    }
                    return 1;
                }
            }
            0
        });
    }
    assert!(failures > len, "only {failures} spans failed");
}

#[test]
fn damage_that_the_page_cache_has_from_before_the_log_was_opened_is_not_sent() {
    let (mut simulation, host) = world(Options::seed(1));
    let path = dir().join(format!("{:020}.log", 0));
    let intact = simulation.block_on(host, |reactor| async move {
        let log = written(&reactor, 100, 1).await;
        let intact = read_all(&log).await;
        log.close().await.expect("a good disk");
        intact
    });
    simulation.corrupt(host, path.clone(), 5 * batch(1).len() as u64 - 1).unwrap();
    simulation.block_on(host, move |reactor| async move {
        let file = reactor.disk().open(&path, OpenOptions::READ).await.expect("it is there");
        file.read_at(vec![0; 10 * batch(1).len()], 0).await.expect("a good disk");
        let (log, ends) = (open(&reactor, small()).await, connection(&reactor).await);
        let (span, mut got) = (whole_segment(&log, 0).await.expect("a span"), Vec::new());
        assert!(send(&reactor, &ends, span, true, &mut got).await.is_err());
        assert!(intact.starts_with(&got));
    });
}

/// Takes all of `span` in the largest pieces, with zero copy.
async fn drain(reactor: &Reactor, mut span: SpanReader) -> io::Result<()> {
    while !span.is_empty() {
        let len = match span.peek(reactor, 1 << 20, true).await? {
            SpanPiece::Copied(bytes) => bytes.len(),
            SpanPiece::Cached(range) => range.len(),
        };
        span.advance(len);
    }
    Ok(())
}

/// A client's own check would not notice these, because the CRC leaves them out.
#[test]
fn a_damaged_offset_or_epoch_that_another_program_has_cached_fails_its_span() {
    // The last bytes of the base offset, which is 2, and of the leader epoch.
    let damages = [(7, 0), (7, 4), (15, 99)];
    // The headers of small batches are read together, and those of large ones singly.
    let cases = [10, 5000].into_iter().flat_map(|bytes| iter::repeat(bytes).zip(damages));
    // The seed decides which reads find their pages cached.
    for (seed, (value_bytes, (field, damage))) in (0..120).zip(cases.cycle()) {
        let (mut simulation, host) = world(Options::seed(seed));
        simulation.block_on(host, move |reactor| async move {
            let config = LogConfig { segment_bytes: 1 << 20, index_interval_bytes: 300, ..small() };
            let log = create(&reactor, config).await;
            let mut builder = BatchBuilder::new(Codec::None);
            builder.append(TimestampMs(1), None, Some(&vec![7; value_bytes]), &[]);
            let batch = builder.finish(&BatchFields::default()).to_vec();
            for _ in 0..8 {
                append(&log, batch.clone()).await;
            }
            durable(&log).await;
            log.checkpoint().await.expect("a good disk");
            let span = whole_segment(&log, 0).await.expect("a span");
            drain(&reactor, span).await.expect("a good disk");
            // To the log, a write is the same as a backup's read of a damaged block.
            let path = dir().join(format!("{:020}.log", 0));
            let file = reactor.disk().open(&path, OpenOptions::WRITE).await.expect("it is there");
            file.write_at(&[damage], 2 * batch.len() as u64 + field).expect("a good disk");
            let span = whole_segment(&log, 0).await.expect("its first batch is intact");
            let error = drain(&reactor, span).await.err().map(|error| error.kind());
            assert_eq!(error, Some(io::ErrorKind::InvalidData), "seed {seed}");
            assert_eq!(whole_segment(&log, 0).await.err(), Some(NoSpan::Fault));
        });
    }
}

#[test]
fn spans_outlive_the_truncation_and_the_deletion_of_their_segments() {
    for seed in 0..20 {
        let (mut simulation, host) = world(Options::seed(seed));
        simulation.block_on(host, move |reactor| async move {
            let (log, ends) = (written(&reactor, 100, 3).await, connection(&reactor).await);
            let before = read_all(&log).await;
            let mut spans = Vec::new();
            for base in [0, 10, 20] {
                spans.push(whole_segment(&log, base).await.expect("it is there"));
            }
            log.truncate_to(Offset(15)).await.expect("a good disk");
            for timestamp in 15..=30 {
                append(&log, batch(1000 + timestamp)).await;
            }
            durable(&log).await;
            log.checkpoint().await.expect("a good disk");
            reactor.disk().remove_file(&dir().join(format!("{:020}.log", 0))).await.unwrap();
            for (span, expected) in spans.into_iter().zip(before.chunks(10 * batch(1).len())) {
                assert!(sent(&reactor, &ends, span, seed % 2 == 0).await.unwrap() == expected);
            }
        });
    }
}

/// Each span has a file open that its log may close. Clients that do not read must not use up the
/// descriptors of others.
#[test]
fn spans_are_bounded_by_their_files_and_not_by_their_number() {
    run(|reactor| async move {
        let log = written(&reactor, 8, 3).await;
        let mut first = Vec::new();
        for _ in 0..1000 {
            first.push(whole_segment(&log, 0).await.expect("they share a file"));
        }
        let _second = whole_segment(&log, 10).await.expect("two files are allowed");
        assert_eq!(whole_segment(&log, 20).await.err(), Some(NoSpan::OpenFiles));
        drop(first);
        assert!(whole_segment(&log, 20).await.is_ok(), "those of one file have been sent");
    });
}

#[test]
fn readers_in_different_segments_keep_their_files_open() {
    let (mut simulation, host) = world(Options::seed(1));
    let read_each = async |log: Log| {
        for base in [0, 10, 20] {
            log.read(Offset(base), 1, END, true).await.expect("its files are open");
        }
        log
    };
    let log = simulation.block_on(host, move |reactor| async move {
        read_each(written(&reactor, 100, 3).await).await
    });
    let mut faults = simulation.disk_faults(host);
    faults.no_descriptors = true;
    simulation.set_disk_faults(host, faults);
    simulation.block_on(host, move |_| read_each(log));
}
