//! Recovery on a simulated disk: of any segment file, and of a crashed log with damaged files.
//! Recovery may refuse a log, but must not panic or hang, and what it opens must serve only
//! intact batches.

use std::error::Error;
use std::path::Path;
use std::sync::{Arc, LazyLock};

use ringlane_batch::{
    BatchBuilder, BatchFields, BatchView, Codec, EndMarker, LeaderEpoch, Offset, ProducerEpoch,
    ProducerId, Sequence, TimestampMs, batches, peek_len, stamp,
};
use ringlane_reactor::Reactor;
use ringlane_reactor::sim::{CrashKind, Options};
use ringlane_storage::journal::BLOCK_BYTES;
use ringlane_storage::{
    Log, LogManager, Origin, PartitionDirectory, Recovered, replay, replay_salvaged,
};

use crate::storage::{self, EPOCH, KEY};

/// No batch of [`history`] has a later one.
const LAST_EPOCH: LeaderEpoch = LeaderEpoch(100);

/// A path and its content.
type File = (String, Vec<u8>);

/// The input is a log's only segment. Its batches get the checksums that a fuzzer cannot guess.
pub(crate) fn check_segment(input: &[u8]) -> bool {
    let mut segment = input.to_vec();
    let mut rest = &mut segment[..];
    while let Some((batch, after)) = peek_len(rest).and_then(|len| rest.split_at_mut_checked(len)) {
        crate::batch::seal(batch);
        rest = after;
    }
    let metadata = crashed_log().iter().find(|(path, _)| path.ends_with("partition.metadata"));
    let path = format!("{}/{:020}.log", storage::dir().display(), 0);
    recover(&[metadata.expect("every log has it").clone(), (path, segment)])
}

pub(crate) fn segment_seeds() -> Vec<Vec<u8>> {
    [1, 5, 10].map(|count| history()[..count].concat()).into()
}

/// The input is a list of edits to the files of [`crashed_log`].
pub(crate) fn check_crashed_log(edits: &[u8]) -> bool {
    let mut files = crashed_log().to_vec();
    for edit in edits.as_chunks().0.iter().take(16) {
        apply(*edit, &mut files);
    }
    recover(&files)
}

/// One edit for each file, which changes nothing yet.
pub(crate) fn edit_seeds() -> Vec<Vec<u8>> {
    (0..crashed_log().len())
        .map(|file| [file as u8, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0].into())
        .collect()
}

fn apply([file, kind, high, low, operand @ ..]: [u8; 12], files: &mut Vec<File>) {
    let Some(index) = usize::from(file).checked_rem(files.len()) else { return };
    let bytes = &mut files[index].1;
    let at = usize::from(u16::from_be_bytes([high, low])) % (bytes.len() + 1);
    let (rest, count) = (&mut bytes[at..], usize::from(operand[0]) * 16);
    match kind % 8 {
        0 | 1 => rest.iter_mut().zip(operand).for_each(|(byte, mask)| *byte ^= mask),
        2 => rest.iter_mut().zip(operand).for_each(|(byte, new)| *byte = new),
        3 => rest.iter_mut().take(count).for_each(|byte| *byte = operand[1]),
        4 => bytes.truncate(at),
        5 => bytes.extend_from_within(at..),
        // A misdirected write of a block.
        6 => {
            let from = at - at % BLOCK_BYTES;
            let to = (usize::from(operand[0]) * BLOCK_BYTES).min(bytes.len());
            let len = BLOCK_BYTES.min(bytes.len() - from.max(to));
            bytes.copy_within(from..from + len, to);
        }
        _ => drop(files.remove(index)),
    }
}

/// Returns a partition's batches: plain, idempotent, and in committed and aborted transactions.
fn history() -> Vec<Vec<u8>> {
    let (mut history, mut next) = (Vec::new(), Offset(0));
    for round in 0..6 {
        let now = TimestampMs(1000 * i64::from(round));
        let records = |id: Option<i64>, is_transactional| {
            let producer = id.map(|id| (ProducerId(id), ProducerEpoch(0), Sequence(round)));
            let mut builder = BatchBuilder::new(Codec::None);
            builder.append(now, Some(b"key"), Some(&[b'v'; 100]), &[]);
            builder
                .finish(&BatchFields { producer, is_transactional, ..BatchFields::default() })
                .to_vec()
        };
        let marker = EndMarker { committed: round % 2 == 1, coordinator_epoch: 0 };
        let marker = marker.encode(ProducerId(2), ProducerEpoch(0), now);
        let plain = || records(None, false);
        for mut batch in [plain(), records(Some(1), false), records(Some(2), true), plain(), marker]
        {
            stamp(&mut batch, next, LeaderEpoch(EPOCH.0 + round / 2));
            next = BatchView::parse(&batch).expect("a batch").next_offset();
            history.push(batch);
        }
    }
    history
}

/// Returns the files of a log of several segments after a crash. Its last batches are only in the
/// journal.
pub(crate) fn crashed_log() -> &'static [File] {
    static FILES: LazyLock<Vec<File>> = LazyLock::new(|| {
        let (mut simulation, host) = storage::world(Options::seed(1));
        simulation.block_on(host, |reactor| async move {
            let log = storage::create(&reactor, storage::small()).await;
            for (index, mut batch) in history().into_iter().enumerate() {
                log.append(&mut batch, LAST_EPOCH, Origin::Replication, 0)
                    .await
                    .expect("a good disk");
                if index % 4 == 1 {
                    storage::durable(&log).await;
                }
                if index == 17 {
                    log.checkpoint().await.expect("a good disk");
                }
            }
        });
        simulation.crash(host, CrashKind::Process);
        let read = |path: String| (path.clone(), simulation.read_file(host, path).expect("a file"));
        simulation.files(host).into_iter().map(read).collect()
    });
    &FILES
}

/// Returns whether the log opens, serves all that it has, and takes an append.
fn recover(files: &[File]) -> bool {
    let (mut simulation, host) = storage::world(Options::seed(1));
    simulation.create_dir(host, storage::dir()).expect("an empty disk");
    for (path, bytes) in files {
        simulation.write_file(host, path, bytes).expect("a good disk");
    }
    simulation.block_on(host, |reactor| async move {
        let Ok(log) = open(&reactor).await else { return false };
        let is_readable = read(&log).await;
        let appended = log.append(&mut storage::batch(9000), LAST_EPOCH, Origin::Client, 0).await;
        log.close().await.is_ok() && appended.is_ok() && is_readable
    })
}

/// Does what a broker does at startup.
async fn open(reactor: &Reactor) -> Result<Log, Box<dyn Error>> {
    let (disk, data, path) = (reactor.disk(), Path::new("/data"), storage::dir());
    let (topic, (topic_id, partition)) = ("orders".to_owned(), KEY);
    let partitions = [PartitionDirectory { topic, partition, path, topic_id: Some(topic_id) }];
    let mut recovered = Recovered::read(&disk, data).await?;
    for journal in recovered.journals_for(0, 1, false) {
        let replayed = replay(reactor, data, &recovered, &partitions, journal, 3).await?;
        recovered.merge(replayed);
    }
    replay_salvaged(&disk, &mut recovered, &partitions).await?;
    let manager = LogManager::new(
        reactor,
        data,
        Arc::new(recovered),
        storage::manager_config(),
        Default::default(),
    );
    let (log, _) = Log::open(&manager, &storage::dir(), KEY, storage::small()).await?;
    manager.checkpoint_recovered_logs().await?;
    manager.open_journal().await?;
    Ok(log)
}

/// Returns whether the log has batches, and all of them can be read.
async fn read(log: &Log) -> bool {
    let (start, end) = (log.log_start().offset(), log.log_end().offset());
    assert!(start <= end);
    let _ = log.offset_for_timestamp(TimestampMs(2500)).await;
    let _ = log.max_timestamp().await;
    let _ = log.checked_aborted_transactions(start, end).await;
    let mut next = start;
    while next < end {
        let Ok(fetched) = log.read(next, 500, end, true).await else { return false };
        assert!(fetched.next_offset > next, "a read at {next} makes progress");
        for batch in batches(&fetched.batches.concat()) {
            let batch = batch.expect("a read returns whole batches");
            assert!(batch.crc_is_valid(), "a read at {next} returns a damaged batch");
            assert!(batch.next_offset() > next, "offsets ascend");
            next = batch.next_offset();
        }
        next = fetched.next_offset;
    }
    start < end
}
