//! The log on the real ring and file system: what the simulation promises holds there. With
//! `RINGLANE_TEST_DIR` set the files stay in that directory, for Kafka's own tools to read.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::Duration;

use crate::common::{
    EPOCH, KEY, append, batch_of, begin, configured_manager_in, durable, manager_config,
    manager_in, read_all,
};
use ringlane_batch::{
    BatchBuilder, BatchFields, Codec, Offset, ProducerEpoch, ProducerId, Sequence, TimestampMs,
};
use ringlane_reactor::{
    File, LocalFuture, OpenOptions, Reactor, ShardConfig, reserve_address, run_shards,
};
use ringlane_storage::{
    Log, LogConfig, LogDirectory, LogManager, Origin, SharedResources, SpanPiece,
};

const NAME: &str = "orders-0";
const BATCHES: i32 = 100;
const CODECS: [Codec; 5] = [Codec::None, Codec::Gzip, Codec::Snappy, Codec::Lz4, Codec::Zstd];

fn compressed_batch(codec: Codec, sequence: i32) -> Vec<u8> {
    let mut builder = BatchBuilder::new(codec);
    for n in 0..20 {
        let value = format!("record {n} of batch {sequence}, long enough to be worth compressing");
        let timestamp = TimestampMs(1_700_000_000_000 + i64::from(sequence * 20 + n));
        builder.append(timestamp, Some(b"key"), Some(value.as_bytes()), &[]);
    }
    let producer = Some((ProducerId(5), ProducerEpoch(0), Sequence(sequence * 20)));
    builder.finish(&BatchFields { producer, ..BatchFields::default() }).to_vec()
}

fn config() -> LogConfig {
    LogConfig { segment_bytes: 20_000, index_interval_bytes: 1000, ..LogConfig::default() }
}

/// Appends, and ends as a process does that is killed: the log is not closed.
async fn write(reactor: Reactor, data: PathBuf) -> std::io::Result<()> {
    let _directory = LogDirectory::open(&reactor, &data, 1, None).await.expect("it is ours");
    let manager = manager_in(&reactor, &data, &[]).await;
    let log = Log::create(&manager, &data.join(NAME), KEY, config()).await.expect("a new log");
    begin(&manager).await;
    for n in 0..BATCHES {
        let mut bytes = compressed_batch(CODECS[n as usize % CODECS.len()], n);
        log.append(&mut bytes, EPOCH, Origin::Client, reactor.wall_clock_ms())
            .await
            .expect("the disk takes it");
    }
    durable(&log).await;
    assert!(log.segment_count() > 1, "{} segments", log.segment_count());
    // The end of a process would close the journal's files, for which the next start waits.
    manager.close().await;
    Ok(())
}

async fn read(reactor: Reactor, data: PathBuf, keep: bool) -> std::io::Result<()> {
    let directory = LogDirectory::open(&reactor, &data, 1, None).await.expect("it is ours");
    let path = data.join(NAME);
    let partitions = directory.partitions().await.expect("the disk reads");
    let manager = manager_in(&reactor, &data, &partitions).await;
    let (log, report) = Log::open(&manager, &path, KEY, config()).await.expect("it recovers");
    begin(&manager).await;
    assert_eq!((report.log_end.0, report.truncated_bytes), (20 * i64::from(BATCHES), 0));
    let before = read_all(&log).await;
    let found = log.offset_for_timestamp(TimestampMs(1_700_000_000_777)).await.expect("readable");
    assert_eq!(found.expect("there is one").offset, Offset(777));
    log.close().await.expect("the disk takes it");
    manager.close().await;
    directory.close().await.expect("the disk takes it");

    let directory = LogDirectory::open(&reactor, &data, 1, None).await.expect("it is ours");
    assert!(directory.was_left_cleanly());
    let manager = manager_in(&reactor, &data, &partitions).await;
    let (log, report) = Log::open(&manager, &path, KEY, config()).await.expect("it opens");
    begin(&manager).await;
    assert_eq!((report.scanned_bytes, report.fault), (0, None));
    assert_eq!(read_all(&log).await, before);
    if !keep {
        log.delete().await.expect("the disk takes it");
        manager.close().await;
        drop(directory);
        // The rest of the log is removed in the background.
        let disk = reactor.disk();
        while disk.list(&data).await?.iter().any(|entry| entry.name.ends_with("-delete")) {
            reactor.yield_now().await;
        }
        reactor.disk().remove_dir_all(&data).await?;
    }
    Ok(())
}

/// Runs a story on a shard of its own, to its end.
fn tell<F: Future<Output = std::io::Result<()>> + 'static>(
    story: impl Fn(Reactor) -> F + Clone + Send + 'static,
) {
    let (done, ended) = mpsc::channel();
    run_shards(&ShardConfig::single(), move |reactor| {
        let (story, done) = (story.clone(), done.clone());
        async move {
            let result = story(reactor).await;
            let _ = done.send(());
            result
        }
    })
    .expect("the shard runs");
    ended.recv().expect("the story was told to its end");
}

#[test]
fn a_log_on_the_real_file_system_survives_its_process() {
    let kept = std::env::var_os("RINGLANE_TEST_DIR");
    let keep = kept.is_some();
    let data = kept.map_or_else(
        || std::env::temp_dir().join(format!("ringlane-log-{}", std::process::id())),
        |dir| Path::new(&dir).to_path_buf(),
    );
    let written = data.clone();
    tell(move |reactor| write(reactor, written.clone()));
    tell(move |reactor| read(reactor, data.clone(), keep));
}

const MIB: u64 = 1 << 20;

/// A log of 48 batches of a little more than 1 MiB, of which only the last 8 MiB are cached.
struct History {
    reactor: Reactor,
    manager: LogManager,
    log: Log,
    file: File,
}

impl History {
    /// Runs `test`, unless the file system keeps its pages, or cannot tell which it has. Readers
    /// may fill `cold_bytes` of the page cache. The byte at `damaged` is wrong on the drive.
    fn run(
        name: &str,
        cold_bytes: u64,
        damaged: Option<u64>,
        test: fn(&Self) -> LocalFuture<'_, ()>,
    ) {
        let data = std::env::temp_dir().join(format!("ringlane-{name}-{}", std::process::id()));
        let run = move |reactor: Reactor, data: PathBuf| async move {
            let shared = SharedResources { cold_page_bytes: cold_bytes, ..Default::default() };
            let manager =
                configured_manager_in(&reactor, &data, &[], manager_config(), shared).await;
            let dir = data.join(NAME);
            let config = LogConfig { durable: false, ..LogConfig::default() };
            let log = Log::create(&manager, &dir, KEY, config).await.expect("a new log");
            begin(&manager).await;
            for _ in 0..48 {
                append(&log, batch_of(&[1], MIB as usize, None)).await;
            }
            let path = dir.join(format!("{:020}.log", 0));
            let file = reactor.disk().open(&path, OpenOptions::WRITE).await?;
            damaged.map_or(Ok(()), |position| file.write_at(&[0xff], position))?;
            file.sync_data().await?;
            file.drop_cached(0, 40 * MIB);
            let history = Self { reactor, manager, log, file };
            if history.leave_the_cache(0..40).await && history.is_cached(47) {
                test(&history).await;
            } else {
                ringlane_reactor::skip_test("needs a file system whose pages can be dropped");
            }
            history.manager.close().await;
            history.reactor.disk().remove_dir_all(&data).await
        };
        tell(move |reactor| run(reactor, data.clone()));
    }

    fn is_cached(&self, mib: u64) -> bool {
        self.file.has_page(mib * MIB)
    }

    async fn leave_the_cache(&self, mibs: std::ops::Range<u64>) -> bool {
        let deadline = self.reactor.now() + Duration::from_secs(5);
        let has_any = || mibs.clone().any(|mib| self.is_cached(mib));
        while has_any() && self.reactor.now() < deadline {
            self.reactor.sleep(Duration::from_millis(1)).await;
        }
        !has_any()
    }

    /// Goes through the batch at `offset` as a sender with zero copy does. Returns how many bytes
    /// that would have spliced.
    async fn send(&self, offset: i64) -> std::io::Result<u64> {
        let span = self.log.span_reader(Offset(offset), 1..=1, Offset(i64::MAX), true).await;
        let (mut span, mut spliced) = (span.expect("it is in its file"), 0);
        while !span.is_empty() {
            match span.peek(&self.reactor, 256 << 10, true).await? {
                SpanPiece::Copied(bytes) => span.advance(bytes.len()),
                SpanPiece::Cached(range) => {
                    spliced += range.len() as u64;
                    span.advance(range.len());
                }
            }
        }
        Ok(spliced)
    }
}

#[test]
fn a_cold_read_does_not_fill_the_page_cache() {
    History::run("cold", 16 * MIB, None, |history| {
        Box::pin(async {
            assert_eq!(read_all(&history.log).await.len() as u64, history.log.size_bytes());
            assert!(history.leave_the_cache(0..2).await, "the oldest reads are dropped");
            assert!((40..48).all(|mib| history.is_cached(mib)), "the tail stays");
        })
    });
}

#[test]
fn a_backlog_is_read_and_checked_once_and_spliced_for_every_reader() {
    History::run("once", 256 * MIB, None, |history| {
        Box::pin(async {
            let mut copied = Vec::new();
            for _ in 0..2 {
                let (before, mut spliced) = (copied_bytes(), 0);
                for offset in 0..40 {
                    spliced += history.send(offset).await.expect("a good disk");
                }
                assert!(spliced >= 40 * MIB, "{spliced} bytes");
                assert!((0..48).all(|mib| history.is_cached(mib)));
                copied.extend(
                    copied_bytes().zip(before).map(|(now, then)| (now - then) as u64 / MIB),
                );
            }
            // Reads through the ring are not counted.
            assert!(matches!(copied[..], [] | [..=41, 0]), "{copied:?} MiB were read");
        })
    });
}

#[test]
fn damage_from_the_drive_is_not_spliced_after_it_has_been_cached() {
    History::run("rot", 256 * MIB, Some(3 * MIB + 5000), |history| {
        Box::pin(async {
            history.send(0).await.expect("this batch is intact");
            // As the readahead for that batch might.
            history.file.read_at(vec![0; 16 * MIB as usize], 0).await.expect("a good disk");
            let error = history.send(3).await.expect_err("it is damaged");
            assert_eq!(error.kind(), std::io::ErrorKind::InvalidData);
        })
    });
}

#[test]
fn damage_in_the_readahead_of_another_program_is_not_spliced() {
    History::run("ahead", 256 * MIB, Some(5000), |history| {
        Box::pin(async {
            history.file.read_at(vec![0; 2 * MIB as usize], 0).await.expect("a good disk");
            history.file.drop_cached(4 * MIB, 36 * MIB);
            if history.leave_the_cache(5..6).await {
                history.send(0).await.expect_err("it is damaged");
            }
        })
    });
}

/// The log knows nothing of this socket, as after a restart.
#[test]
fn a_truncation_changes_no_byte_that_waits_in_a_socket() {
    History::run("socket", 256 * MIB, None, |History { reactor, log, file, .. }| {
        Box::pin(async move {
            let here = reserve_address((Ipv4Addr::LOCALHOST, 0).into()).expect("a port");
            let listener = reactor.listen(&here, 1).expect("it listens");
            let client = reactor.connect(here.address()).await.expect("it connects");
            let server = listener.accept().await.expect("it accepts");
            let cut = log.size_bytes() / 48 * 45;
            let expected = file.read_at(vec![0; 2000], cut - 1000).await.expect("a good disk");
            let range = file.range(cut - 1000, 2000).expect("a good disk").expect("it is cached");
            assert_eq!(server.write_cached(&range).await.expect("it has room"), 2000);
            log.truncate_to(Offset(45)).await.expect("a good disk");
            let mut received = Vec::new();
            while received.len() < expected.len() {
                received.extend_from_slice(&client.read().await.expect("it receives"));
            }
            assert!(received == expected);
        })
    });
}

/// Returns how many bytes the calling thread has read with system calls (proc_pid_io(5)).
fn copied_bytes() -> Option<usize> {
    let counters = ringlane_reactor::read_to_string("/proc/thread-self/io".as_ref()).ok()?;
    counters.lines().next()?.strip_prefix("rchar: ")?.parse().ok()
}

#[test]
fn a_read_copies_little_more_than_it_returns() {
    if copied_bytes().is_none() {
        return ringlane_reactor::skip_test("needs a kernel that counts a thread's reads");
    }
    tell(|reactor| async move {
        let data = std::env::temp_dir().join(format!("ringlane-reads-{}", std::process::id()));
        let manager = manager_in(&reactor, &data, &[]).await;
        let config = LogConfig { durable: false, ..LogConfig::default() };
        let log = Log::create(&manager, &data.join(NAME), KEY, config).await.expect("a new log");
        begin(&manager).await;
        for _ in 0..8 {
            append(&log, batch_of(&[1], 300_000, None)).await;
        }
        log.checkpoint().await.expect("the disk takes it");
        // The limit, whether the first batch may exceed it, the end, and the batches to return.
        let reads = [
            (290_000, false, 8, 0),
            (290_000, true, 8, 1),
            (890_000, false, 8, 2),
            (1 << 21, true, 3, 1),
        ];
        for (limit, at_least_one, until, count) in reads {
            let before = copied_bytes().unwrap();
            let read = log.read(Offset(2), limit, Offset(until), at_least_one).await.unwrap();
            let copied = copied_bytes().unwrap() - before;
            assert_eq!(read.next_offset, Offset(2 + count));
            assert!(copied < count as usize * 300_000 + 30_000, "{copied} within {limit}");
        }
        manager.close().await;
        reactor.disk().remove_dir_all(&data).await
    });
}
