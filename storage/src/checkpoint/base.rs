//! Keeps the records of quiet logs out of the shard's file, so that a checkpoint costs what has
//! changed. They go to a *base*, `journal/shard-<n>-<id>.base`, which is never changed. The shard's
//! file names its base, and which of the base's records still count.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::{Arc, Weak};

use ringlane_reactor::{Disk, Reactor};

use super::shard_file::{
    BaseReference, CheckpointRecord, ShardCheckpoint, base_path, parse_base_name, path,
};
use crate::journal::journal_directory;
use crate::types::LogKey;

/// Writing fewer bytes again costs less than the syncs of a base.
const QUIET_BYTES_MIN: usize = 256 << 10;

type Records = BTreeMap<LogKey, Arc<CheckpointRecord>>;

/// The records of a file, in its order. Those that were replaced since are freed.
#[derive(Default)]
struct Written(Vec<(LogKey, Weak<CheckpointRecord>)>);

impl Written {
    fn of(records: &Records) -> Self {
        Self(records.iter().map(|(key, record)| (*key, Arc::downgrade(record))).collect())
    }

    /// Returns, for each record, whether `records` still has it.
    fn unchanged_in<'a>(&'a self, records: &'a Records) -> impl Iterator<Item = bool> + 'a {
        self.0.iter().map(|(key, old)| records.get(key).map(Arc::as_ptr) == Some(old.as_ptr()))
    }

    fn unchanged_records(&self, records: &Records) -> Records {
        let keys = self.0.iter().zip(self.unchanged_in(records)).filter(|(_, is_same)| *is_same);
        keys.map(|((key, _), _)| (*key, records[key].clone())).collect()
    }
}

fn bytes_of(records: &Records) -> usize {
    records.values().map(|record| record.estimated_len()).sum()
}

struct Base {
    id: u64,
    records: Written,
    bytes: usize,
}

/// Writes the checkpoints of one shard. The default has no base, and is always a valid state.
#[derive(Default)]
pub(crate) struct CheckpointWriter {
    base: Option<Base>,
    last: Written,
    /// The bytes of unchanged records that were written again since the last base.
    repeated_bytes: usize,
    has_stale_bases: bool,
}

impl CheckpointWriter {
    /// Replaces the shard's file. Unless it `may_have_base`, earlier releases can read it.
    pub(crate) async fn write(
        &mut self,
        reactor: &Reactor,
        (directory, shard): (&Path, u16),
        mut checkpoint: ShardCheckpoint,
        may_have_base: bool,
    ) -> io::Result<()> {
        let (disk, records) = (reactor.disk(), &mut checkpoint.records);
        if !may_have_base || bytes_of(records) < QUIET_BYTES_MIN {
            let has_stale_bases = self.has_stale_bases || self.base.is_some();
            *self = Self { has_stale_bases, ..Self::default() };
        } else if let Some(records) = self.next_base(records) {
            let (id, bytes) = (reactor.random_u64(), bytes_of(&records));
            let file = ShardCheckpoint { records, ..ShardCheckpoint::default() };
            self.has_stale_bases = true;
            // Without space for it, the records stay where they are.
            if disk.replace(&base_path(directory, shard, id), &file.encode(shard)).await.is_ok() {
                self.base = Some(Base { id, records: Written::of(&file.records), bytes });
            } else {
                let path = base_path(directory, shard, id);
                _ = disk.remove_file(&path.with_extension("base.tmp")).await;
            }
        }
        let reference = self.base.as_ref().map(|base| {
            let counts = Vec::from_iter(base.records.unchanged_in(records));
            for ((key, _), _) in base.records.0.iter().zip(&counts).filter(|(_, it)| **it) {
                records.remove(key);
            }
            BaseReference { id: base.id, counts }
        });
        let bytes = checkpoint.encode_with(shard, reference.as_ref());
        drop(checkpoint);
        // This also works without a free inode: rounds are what frees the journal.
        disk.replace_and_keep_spare(&path(directory, shard), &bytes).await?;
        if self.has_stale_bases {
            let current = reference.map(|it| it.id);
            self.has_stale_bases = remove_bases(&disk, directory, shard, current).await.is_err();
        }
        Ok(())
    }

    /// Returns the records of a new base, once writing them again has cost as much as it does.
    /// Gives up a base that is mostly outdated.
    fn next_base(&mut self, records: &Records) -> Option<Records> {
        let quiet = self.last.unchanged_records(records);
        self.last = Written::of(records);
        let counted = |base: &Base| bytes_of(&base.records.unchanged_records(records));
        self.has_stale_bases |= self.base.take_if(|it| counted(it) < it.bytes / 2).is_some();
        let quiet_bytes = bytes_of(&quiet);
        self.repeated_bytes += quiet_bytes.saturating_sub(self.base.as_ref().map_or(0, counted));
        let is_due = (QUIET_BYTES_MIN..=self.repeated_bytes).contains(&quiet_bytes);
        is_due.then(|| {
            self.repeated_bytes = 0;
            quiet
        })
    }
}

async fn remove_bases(
    disk: &Disk,
    directory: &Path,
    shard: u16,
    except: Option<u64>,
) -> io::Result<()> {
    let directory = journal_directory(directory);
    for entry in disk.list(&directory).await? {
        if parse_base_name(&entry.name).is_some_and(|it| it.0 == shard && Some(it.1) != except) {
            disk.remove_file(&directory.join(entry.name)).await?;
        }
    }
    Ok(())
}
