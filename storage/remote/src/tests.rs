//! The archiver, the reader and the cache together, on a simulated disk that holds log and store.

mod scans;

use std::cell::{Cell, RefCell};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use ringlane_batch::{
    BatchBuilder, BatchFields, Codec, EndMarker, HighWatermark, LeaderEpoch, Offset,
    PartitionIndex, ProducerEpoch, ProducerId, Sequence, TimestampMs, TopicId, batches,
};
use ringlane_reactor::sim::{Options, Simulation};
use ringlane_reactor::{Instant, OpenOptions, Queue, Reactor};
use ringlane_storage::journal::JournalConfig;
use ringlane_storage::{
    Log, LogConfig, LogKey, LogManager, LogManagerConfig, Origin, Recovered, Retention,
    TransactionVersion, Verification,
};

use crate::format::{Directory, Entry, Manifest, ObjectId, SEGMENTS, TopicDescription};
use crate::verify::{Depth, Report};
use crate::*;

const KEY: LogKey = (TopicId([9; 16]), PartitionIndex(0));
const NO_LIMIT: Offset = Offset(i64::MAX);

pub(crate) fn simulate(test: impl AsyncFnOnce(Reactor) + 'static) {
    let mut simulation = Simulation::new(Options::seed(1));
    let host = simulation.host("host", Ipv4Addr::new(10, 0, 0, 1).into(), 1);
    simulation.block_on(host, |reactor| test(reactor));
}

fn topic() -> TopicDescription {
    let (name, configs) = ("t".to_owned(), Default::default());
    TopicDescription { name, partitions: 1, replication_factor: 1, configs }
}

/// A leader with a controller of its own.
struct Replica {
    log: Log,
    store: Store,
    archiver: Archiver,
    policy: Policy,
    epoch: LeaderEpoch,
    head: RefCell<Head>,
    fails_commits: Cell<bool>,
}

impl Leader for Replica {
    fn log(&self) -> &Log {
        &self.log
    }

    fn epoch(&self) -> LeaderEpoch {
        self.epoch
    }

    fn stable_end(&self) -> Offset {
        self.log.log_end().offset()
    }

    fn head(&self) -> Option<Rc<Head>> {
        Head::decode(&self.head.borrow().encode()).map(Rc::new)
    }

    fn confirm(&self) -> LocalFuture<'_, Result<(), Error>> {
        Box::pin(async { Ok(()) })
    }

    fn commit<'a>(
        &'a self,
        change: &'a dyn Fn(Head) -> Option<Head>,
    ) -> LocalFuture<'a, Result<(), Error>> {
        let new = change(self.head.borrow().clone()).filter(|_| !self.fails_commits.get());
        Box::pin(async { new.map(|new| drop(self.head.replace(new))).ok_or(Error::Fenced) })
    }
}

impl Replica {
    async fn new(reactor: &Reactor, segment_bytes: u64) -> Self {
        let (data, disk) = (Path::new("/data"), reactor.disk());
        disk.create_dir_all(&data.join("store")).await.unwrap();
        let recovered = Arc::new(Recovered::read(&disk, data).await.unwrap());
        let journal = JournalConfig { file_bytes: 32 << 10, files: 3, group_bytes_max: 8 << 10 };
        let config = LogManagerConfig { journal, ..LogManagerConfig::default() };
        let manager = LogManager::new(reactor, data, recovered, config, Default::default());
        manager.checkpoint_recovered_logs().await.unwrap();
        manager.open_journal().await.unwrap();
        let config = LogConfig { segment_bytes, durable: false, ..LogConfig::default() };
        let log = Log::create(&manager, &data.join("t-0"), KEY, config).await.unwrap();
        let store = Store::new(reactor, StoreConfig::new(Location::File(data.join("store"))));
        let archiver = Archiver::new(&Cache::new(&store, CacheConfig::default()));
        let (policy, head) = (Policy::new(topic()), RefCell::new(Head::empty("t", 0)));
        Self {
            log,
            store,
            archiver,
            policy,
            epoch: LeaderEpoch(0),
            head,
            fails_commits: false.into(),
        }
    }

    /// Appends a batch of two records for each timestamp, and closes the segment.
    async fn append(&self, timestamps: impl IntoIterator<Item = i64>, value_bytes: usize) {
        for timestamp in timestamps {
            let mut batch = BatchBuilder::new(Codec::None);
            batch.append(TimestampMs(timestamp), None, Some(&vec![7; value_bytes]), &[]);
            batch.append(TimestampMs(timestamp / 2), None, None, &[]);
            let mut batch = batch.finish(&BatchFields::default()).to_vec();
            self.log.append(&mut batch, self.epoch, Origin::Client, 0).await.unwrap();
        }
        let (nothing, end) = (Retention { ms: -1, bytes: 0 }, HighWatermark::at(self.stable_end()));
        self.log.roll_if_expired(nothing, end).await.unwrap();
    }

    async fn archive(&self) -> Result<(), Error> {
        while self.archiver.turn(self, &self.policy).await? {}
        Ok(())
    }

    fn cache(&self, disk_bytes_max: u64) -> Rc<Cache> {
        Cache::new(
            &self.store,
            CacheConfig { directory: "/data/cache".into(), disk_bytes_max, memory_bytes_max: None },
        )
    }

    fn reader(&self, cache: &Rc<Cache>) -> Reader {
        Reader::new(cache.clone(), KEY, self.head().unwrap())
    }

    /// Returns the base offset of each batch from `from` on.
    async fn read(&self, cache: &Rc<Cache>, from: i64) -> Result<Vec<i64>, Error> {
        let (reader, mut from, mut bases) = (self.reader(cache), Offset(from), Vec::new());
        while from < self.head().unwrap().end {
            let request = ReadRequest { from, until: NO_LIMIT, bytes_max: 200, at_least_one: true };
            let records = reader.read(request, OnMiss::Wait).await?;
            let all = records.batches.iter().flat_map(|bytes| batches(bytes));
            bases.extend(all.map(|batch| batch.unwrap().base_offset().0));
            from = records.next_offset;
        }
        Ok(bases)
    }

    async fn verify(&self) -> Report {
        verify::topic(&self.cache(0), "t", Depth::Records).await.unwrap().remove(0)
    }

    async fn keys(&self, kind: &str) -> Vec<String> {
        let directory = Directory::new("t", KEY).join(kind);
        let names = self.store.list_all(&directory).await.unwrap().objects;
        names.iter().map(|name| format!("{directory}{name}")).collect()
    }
}

#[test]
fn reads_searches_and_deletions_cross_pages() {
    simulate(async |reactor| {
        let replica = Replica::new(&reactor, 100).await;
        let times: Vec<i64> = (0..140).map(|n| n * 7919 % 1000).collect();
        replica.append(times.clone(), 1).await;
        let records: Vec<(i64, i64)> = (0..).zip(times.iter().flat_map(|t| [*t, t / 2])).collect();
        for (start, pages) in [(0, 2), (75, 1), (275, 0)] {
            replica.commit(&|head| Some(head.starting_at(Offset(start)))).await.unwrap();
            replica.archive().await.unwrap();
            let (cache, rest) = (replica.cache(0), &records[start as usize..]);
            let bases = Vec::from_iter((start / 2 * 2..280).step_by(2));
            assert_eq!(replica.keys(SEGMENTS).await.len(), bases.len());
            assert_eq!(replica.keys("pages/").await.len(), pages);
            assert_eq!(replica.read(&cache, start).await, Ok(bases));
            let first = |time| rest.iter().find(|record| record.1 >= time).map(|record| record.0);
            for time in [0, 500, 990, 1000] {
                let found = replica.reader(&cache).offset_for_timestamp(time, NO_LIMIT).await;
                assert_eq!(found.unwrap().map(|found| found.offset.0), first(time));
            }
            let found = replica.reader(&cache).max_timestamp(0, NO_LIMIT).await.unwrap().unwrap();
            assert_eq!(Some(found.offset.0), rest.iter().map(|one| one.1).max().and_then(first));
            assert_eq!(replica.verify().await.problems, [""; 0]);
        }
    });
}

#[test]
fn a_manifest_of_100_000_segments_stays_small() {
    let id = ObjectId::parse("1-0-0").unwrap();
    let mut manifest = Manifest::new(id, topic());
    for base in 0..100_000 {
        let (base, end, bytes, segments) = (Offset(base), Offset(base + 1), 1, 1);
        let entry = Entry {
            level: 0,
            id,
            base,
            end,
            bytes,
            index_bytes: 1,
            segments,
            max_timestamp: 1,
            appended_ms: None,
        };
        manifest.entries.push(entry);
        while end.0 % 50 == 0 && manifest.fold(id).is_some() {}
    }
    let head = Head::of(&manifest);
    assert_eq!(head.segments, 100_000);
    assert!(manifest.entries.len() < 200 && head.encode().len() < 512);
}

#[test]
fn a_sweep_with_an_outdated_head_spares_newer_objects_and_a_current_one_finds_orphans() {
    simulate(async |reactor| {
        let replica = Replica::new(&reactor, 100).await;
        replica.append([1], 1).await;
        replica.archive().await.unwrap();
        let (old, cache) = (replica.head().unwrap(), replica.cache(0));
        replica.read(&cache, 0).await.unwrap();
        replica.append([2, 3], 1).await;
        replica.fails_commits.set(true);
        assert_eq!(replica.archive().await, Err(Error::Fenced));
        replica.fails_commits.set(false);
        replica.archive().await.unwrap();
        sweep::sweep(&cache, &Directory::new("t", KEY), &old, Default::default()).await.unwrap();
        let report = replica.verify().await;
        assert_eq!((report.segments, report.orphans, report.problems.len()), (3, 0, 0));
        assert_eq!(replica.keys("manifests/").await.len(), 1);
    });
}

#[test]
fn a_long_sweep_takes_a_step_in_each_turn_and_uploads_go_on_between_them() {
    simulate(async |reactor| {
        let mut replica = Replica::new(&reactor, 100).await;
        replica.append([1], 1).await;
        replica.archive().await.unwrap();
        let directory = Directory::new("t", KEY);
        for number in 0..1500 {
            let id = ObjectId::new(&reactor, 1, LeaderEpoch(0));
            let name = format!("{SEGMENTS}{number:020}-{id}.segment");
            replica.store.put(&directory.join(&name), bytes::Bytes::new()).await.unwrap();
        }
        replica.epoch = LeaderEpoch(1);
        replica.archive().await.unwrap();
        assert_eq!(replica.keys(SEGMENTS).await.len(), 502);
        replica.append([2], 1).await;
        replica.archive().await.unwrap();
        let report = replica.verify().await;
        assert_eq!((report.segments, report.orphans, report.problems.len()), (2, 0, 0));
    });
}

#[test]
fn a_change_of_leader_sweeps_only_the_ends_of_a_long_history() {
    simulate(async |reactor| {
        let replica = Replica::new(&reactor, 100).await;
        replica.append([1], 1).await;
        replica.archive().await.unwrap();
        let (cache, directory) =
            (Cache::new(&replica.store, CacheConfig::default()), Directory::new("t", KEY));
        let id = ObjectId::new(&reactor, 1, LeaderEpoch(0));
        let key = |base: i64| directory.join(&format!("{SEGMENTS}{base:020}-{id}.segment"));
        for base in [0, 10, 11, 499, 500, 900] {
            replica.store.put(&key(base), bytes::Bytes::new()).await.unwrap();
        }
        let mut head = (*replica.head().unwrap()).clone();
        (head.start, head.segments) = (Offset(10), 5000);
        let cursor = sweep::Cursor::at_the_ends(&head, Offset(500));
        assert!(sweep::sweep(&cache, &directory, &head, cursor).await.unwrap().next.is_none());
        let left = replica.keys(SEGMENTS).await;
        let is_left = |base| left.iter().any(|name| key(base).ends_with(name));
        assert_eq!(
            [0, 10, 11, 499, 500, 900].map(is_left),
            [false, false, true, true, false, false]
        );
    });
}

#[test]
fn an_idle_partition_loses_the_orphans_of_a_turn_that_is_not_repeated() {
    for next_epoch in [LeaderEpoch(0), LeaderEpoch(1)] {
        simulate(async move |reactor| {
            let mut replica = Replica::new(&reactor, 100).await;
            replica.append([1], 1).await;
            replica.archive().await.unwrap();
            let committed = replica.keys(SEGMENTS).await;
            replica.append([2, 3], 1).await;
            replica.fails_commits.set(true);
            assert_eq!(replica.archive().await, Err(Error::Fenced));
            replica.fails_commits.set(false);
            assert_eq!(replica.keys(SEGMENTS).await.len(), 3);
            // No upload is due, as for a new leader that has these records in its active segment.
            (replica.epoch, replica.policy.copies) = (next_epoch, false);
            replica.archive().await.unwrap();
            assert_eq!(replica.keys(SEGMENTS).await, committed);
            assert_eq!(replica.keys("manifests/").await.len(), 1);
            assert_eq!(replica.read(&replica.cache(0), 0).await, Ok(vec![0]));
            let requests = replica.store.metrics().requests;
            replica.archive().await.unwrap();
            assert_eq!(replica.store.metrics().requests, requests);
        });
    }
}

#[test]
fn an_idle_partition_loses_a_late_upload_of_an_earlier_leader_but_not_of_a_later_one() {
    for (writer, left) in [(LeaderEpoch(0), 0), (LeaderEpoch(2), 1)] {
        simulate(async move |reactor| {
            let mut replica = Replica::new(&reactor, 100).await;
            (replica.epoch, replica.policy.sweep_interval) =
                (LeaderEpoch(1), Duration::from_secs(10));
            replica.append([1], 1).await;
            replica.archive().await.unwrap();
            let head = replica.head().unwrap();
            let id = ObjectId::new(&reactor, head.serial + 1, writer);
            let late = Entry { id, base: head.end, ..head.oldest.unwrap() };
            let key = late.key(&Directory::new("t", KEY));
            replica.store.put(&key, vec![0_u8].into()).await.unwrap();
            reactor.sleep(replica.policy.sweep_interval).await;
            replica.archive().await.unwrap();
            let report = replica.verify().await;
            assert_eq!((report.segments, report.orphans, report.problems.len()), (1, left, 0));
        });
    }
}

#[test]
fn metadata_that_went_back_in_time_catches_up_with_the_store() {
    simulate(async |reactor| {
        let mut replica = Replica::new(&reactor, 100).await;
        replica.archive().await.unwrap();
        let old = replica.head.borrow().clone();
        replica.append([1, 2], 1).await;
        replica.archive().await.unwrap();
        replica.log.delete_records_before(Offset(4), HighWatermark(4)).await.unwrap();
        (replica.head, replica.epoch) = (old.into(), LeaderEpoch(1));
        replica.archive().await.unwrap();
        assert_eq!(replica.read(&replica.cache(0), 0).await, Ok(vec![0, 2]));
    });
}

#[test]
fn metadata_that_went_back_to_a_time_without_tiering_deletes_no_later_upload() {
    simulate(async |reactor| {
        let mut replica = Replica::new(&reactor, 100).await;
        replica.archive().await.unwrap();
        replica.append([1, 2], 1).await;
        replica.archive().await.unwrap();
        replica.log.delete_records_before(Offset(4), HighWatermark(4)).await.unwrap();
        (replica.head, replica.epoch) = (Head::empty("t", 0).into(), LeaderEpoch(1));
        replica.policy.is_enabled = false;
        let while_disabled = replica.archive().await;
        replica.policy.is_enabled = true;
        replica.archive().await.unwrap();
        assert_eq!(replica.read(&replica.cache(0), 0).await, Ok(vec![0, 2]));
        assert!(matches!(while_disabled, Err(Error::Log(_))));
    });
}

#[test]
fn a_newer_manifest_that_ends_before_the_head_is_not_adopted() {
    simulate(async |reactor| {
        let mut replica = Replica::new(&reactor, 100).await;
        replica.append([1], 1).await;
        replica.archive().await.unwrap();
        let (directory, id) = (Directory::new("t", KEY), replica.head().unwrap().manifest.unwrap());
        let manifest = replica.cache(0).manifest(&directory, id, OnMiss::Wait).await.unwrap();
        let foreign = Manifest { id: ObjectId::parse("9-0-0").unwrap(), ..(*manifest).clone() };
        replica.append([2], 1).await;
        replica.archive().await.unwrap();
        replica.log.delete_records_before(Offset(4), HighWatermark(4)).await.unwrap();
        let object = format::document::encode(&foreign);
        replica.store.put(&directory.manifest(foreign.id), object).await.unwrap();
        replica.epoch = LeaderEpoch(1);
        let result = replica.archive().await;
        assert_eq!(replica.read(&replica.cache(0), 0).await, Ok(vec![0, 2]));
        assert!(matches!(result, Err(Error::Log(_))));
    });
}

#[test]
fn a_partition_that_the_store_lacks_altogether_is_a_problem() {
    simulate(async |reactor| {
        let mut replica = Replica::new(&reactor, 100).await;
        replica.policy.topic.partitions = 2;
        replica.archive().await.unwrap();
        let reports = verify::topic(&replica.cache(0), "t", Depth::Indexes).await.unwrap();
        let problems = reports.iter().map(|report| (report.partition, report.problems.len()));
        assert_eq!(Vec::from_iter(problems), [(0, 0), (1, 1)]);
    });
}

#[test]
fn a_log_with_other_records_at_the_uploaded_end_does_not_continue_the_head() {
    simulate(async |reactor| {
        let mut replica = Replica::new(&reactor, 100).await;
        replica.append([1, 2], 1).await;
        replica.archive().await.unwrap();
        assert!(replica.head.borrow().is_continued_by(&replica.log));
        replica.log.truncate_to(Offset(2)).await.unwrap();
        replica.epoch = LeaderEpoch(1);
        replica.append([3, 4], 1).await;
        assert!(!replica.head.borrow().is_continued_by(&replica.log));
    });
}

#[test]
fn a_copy_whose_epoch_begins_after_a_gap_continues_the_head() {
    simulate(async |reactor| {
        let mut replica = Replica::new(&reactor, 100).await;
        replica.append([1], 1).await;
        replica.epoch = LeaderEpoch(1);
        replica.append([2], 1).await;
        replica.archive().await.unwrap();
        replica.append([3], 1).await;
        let log = &replica.log;
        let last = log.read(Offset(4), 1, NO_LIMIT, true).await.unwrap();
        // As a follower copies it after compaction has removed the offsets 2 and 3.
        log.truncate_to(Offset(2)).await.unwrap();
        log.inherit_compaction(Offset(4), Offset::ZERO).await.unwrap();
        log.append(&mut last.batches.concat(), replica.epoch, Origin::Replication, 0)
            .await
            .unwrap();
        assert_eq!(log.epoch_at(Offset(3)), LeaderEpoch(0));
        assert!(replica.head.borrow().is_continued_by(log));
    });
}

#[test]
fn damaged_and_missing_objects_are_named_and_never_served() {
    simulate(async |reactor| {
        let replica = Replica::new(&reactor, 100).await;
        replica.append([1, 2, 3], 1).await;
        replica.archive().await.unwrap();
        let (store, keys) = (&replica.store, replica.keys(SEGMENTS).await);
        let mut object = store.get(&keys[1], None).await.unwrap().to_vec();
        // The leader epoch, which the batch's own checksum does not cover.
        object[15] ^= 1;
        store.put(&keys[1], object.into()).await.unwrap();
        store.delete(&keys[0]).await.unwrap();
        let (cache, problems) = (replica.cache(0), replica.verify().await.problems);
        assert!(problems.len() == 2 && (0..2).all(|at| problems[at].contains(&keys[at])));
        assert!(matches!(replica.read(&cache, 0).await, Err(Error::NotFound(_))));
        assert!(matches!(replica.read(&cache, 2).await, Err(Error::Corrupt { .. })));
        assert_eq!(replica.read(&cache, 4).await, Ok(vec![4]));
    });
}

#[test]
fn the_cache_stays_within_its_bounds_and_serves_from_disk() {
    simulate(async |reactor| {
        let replica = Replica::new(&reactor, 1 << 30).await;
        replica.append(0..44, 1_000_000).await;
        replica.archive().await.unwrap();
        for (disk_bytes, downloads_again) in [(64 << 20, false), (5 << 20, true)] {
            let cache = replica.cache(disk_bytes);
            cache.clear_disk().await;
            assert_eq!(replica.read(&cache, 0).await.unwrap().len(), 44);
            let requests = replica.store.metrics().requests;
            replica.read(&cache, 0).await.unwrap();
            assert_eq!(replica.store.metrics().requests > requests, downloads_again);
            reactor.sleep(Duration::from_secs(1)).await;
            let files = reactor.disk().list(&PathBuf::from("/data/cache/shard.0")).await.unwrap();
            assert!(files.iter().map(|file| file.len).sum::<u64>() <= disk_bytes);
            assert!(cache.memory_bytes() < 33 << 20);
        }
    });
}

#[test]
fn a_consumer_of_more_partitions_than_the_cache_holds_downloads_each_block_once() {
    const PARTITIONS: usize = 24;
    simulate(async |reactor| {
        let replica = Replica::new(&reactor, 1 << 30).await;
        replica.append(0..4, 500_000).await;
        replica.archive().await.unwrap();
        let keys = Vec::from_iter((0..PARTITIONS as i32).map(|at| (KEY.0, PartitionIndex(at))));
        for key in [replica.keys(SEGMENTS).await, replica.keys("manifests/").await].concat() {
            let object = replica.store.get(&key, None).await.unwrap();
            for (_, index) in &keys[1..] {
                let copy = key.replace("/0/", &format!("/{index}/"));
                replica.store.put(&copy, object.clone()).await.unwrap();
            }
        }
        for disk_bytes in [0, 40 << 20] {
            let (cache, head) = (replica.cache(disk_bytes), replica.head().unwrap());
            let (before, mut next) = (replica.store.metrics(), [Offset(0); PARTITIONS]);
            while next.iter().any(|from| *from < head.end) {
                assert!(reactor.now().saturating_since(Instant::from_nanos(0)).as_secs() < 9999);
                for (key, from) in keys.iter().zip(&mut next).filter(|(_, it)| **it < head.end) {
                    let reader = Reader::new(cache.clone(), *key, head.clone());
                    let (reader, at) = (reader.for_consumer(ConsumerId::default()), *from);
                    let request =
                        ReadRequest { from: at, until: head.end, bytes_max: 1, at_least_one: true };
                    match reader.read(request, OnMiss::Fail).await {
                        Ok(records) => *from = records.next_offset,
                        Err(_) => reactor
                            .spawn(Queue::Client, async move { reader.load(at).await })
                            .detach(),
                    }
                }
                reactor.sleep(Duration::from_secs(20)).await;
            }
            let downloaded = replica.store.metrics().downloaded_bytes - before.downloaded_bytes;
            assert_eq!(downloaded / head.bytes, PARTITIONS as u64);
        }
    });
}

#[test]
fn a_deletion_is_no_damage_at_any_moment_but_a_lost_manifest_is() {
    for is_topic_deleted in [true, false] {
        simulate(async move |reactor| {
            let replica = Replica::new(&reactor, 100).await;
            replica.append(0..100, 1).await;
            replica.archive().await.unwrap();
            let (store, key) = (replica.store.clone(), replica.keys("manifests/").await.remove(0));
            let manifest = store.get(&key, None).await.unwrap();
            store.delete(&key).await.unwrap();
            assert_eq!(replica.verify().await.problems.len(), 1);
            store.put(&key, manifest).await.unwrap();
            let (cache, is_done) = (replica.cache(0), Rc::new(Cell::new(false)));
            let (cleared, done) =
                (Head::empty("t", replica.head().unwrap().serial + 1), is_done.clone());
            let _deletion = reactor.spawn(Queue::Client, async move {
                if is_topic_deleted {
                    delete_topic(&store, "t", KEY.0).await.unwrap();
                } else {
                    sweep::sweep(&cache, &Directory::new("t", KEY), &cleared, Default::default())
                        .await
                        .unwrap();
                }
                done.set(true);
            });
            let mut was_seen = false;
            while !is_done.get() {
                for report in verify::topic(&replica.cache(0), "t", Depth::Indexes).await.unwrap() {
                    assert_eq!(report.problems, [""; 0]);
                    was_seen |= report.is_being_deleted;
                }
            }
            assert!(was_seen && replica.keys("manifests/").await.is_empty());
        });
    }
}

#[test]
fn quotas_and_the_copy_lag_hold_transfers_back() {
    simulate(async |reactor| {
        let mut replica = Replica::new(&reactor, 1100).await;
        replica.append(0..13, 930).await;
        replica.policy.copy_lag = Some(Retention { ms: -1, bytes: 2000 });
        let (cache, began) = (replica.cache(0), reactor.now());
        replica.archiver.set_rate(1000);
        cache.set_rate(500);
        replica.archive().await.unwrap();
        assert_eq!((reactor.now() - began).as_secs(), 10);
        assert_eq!(replica.read(&cache, 0).await.unwrap().len(), 11);
        assert_eq!((reactor.now() - began).as_secs(), 30);
    });
}

#[test]
fn a_timestamp_in_the_future_delays_neither_the_upload_nor_the_eviction() {
    simulate(async |reactor| {
        let mut replica = Replica::new(&reactor, 1100).await;
        let minute = Retention { ms: 60_000, bytes: -1 };
        (replica.policy.copy_lag, replica.policy.retention) = (Some(minute), minute);
        reactor.sleep(Duration::from_secs(100)).await;
        replica.append([reactor.wall_clock_ms() + 3_600_000], 930).await;
        for (seconds, end) in [(50, Offset(0)), (20, Offset(2))] {
            reactor.sleep(Duration::from_secs(seconds)).await;
            replica.archive().await.unwrap();
            replica.log.retain(minute, HighWatermark::at(replica.stable_end())).await.unwrap();
            assert_eq!((replica.head.borrow().end, replica.log.log_start().offset()), (end, end));
        }
        let kept = replica.read(&replica.cache(0), 0).await.unwrap();
        assert_eq!(kept.len(), 1, "total retention goes by the timestamp");
    });
}

#[test]
fn a_cluster_uses_only_the_store_that_it_has_marked() {
    simulate(async |reactor| {
        let [first, second] = ["file:///a", "file:///b"]
            .map(|url| Store::new(&reactor, StoreConfig::new(url.parse().unwrap())));
        let claim = owner::Claim::new(&reactor).check(&first, "id", &|| false).await.unwrap();
        assert_eq!(claim.check(&first, "id", &|| true).await, Ok(claim.clone()));
        let twin = owner::Claim::new(&reactor).check(&first, "id", &|| false).await;
        assert!(matches!(twin, Err(Error::NotOwner(_))), "the same cluster id is not enough");
        assert!(matches!(claim.check(&second, "id", &|| true).await, Err(Error::NotOwner(_))));
        assert!(claim.check(&second, "id", &|| false).await.is_ok());
    });
}

#[test]
fn a_damaged_transaction_index_is_not_uploaded() {
    const V1: TransactionVersion = TransactionVersion::V1;
    simulate(async |reactor| {
        let replica = Replica::new(&reactor, 1 << 20).await;
        let (log, epoch) = (&replica.log, ProducerEpoch(0));
        // More than the log keeps in memory.
        for id in (0..70).map(ProducerId) {
            let Verification::Needed(guard) = log.begin_verification(id, epoch, Sequence(0), V1)
            else {
                panic!("the producer is new");
            };
            let mut batch = BatchBuilder::new(Codec::None);
            batch.append(TimestampMs(1), None, None, &[]);
            let producer = Some((id, epoch, Sequence(0)));
            let fields = BatchFields { producer, is_transactional: true, ..BatchFields::default() };
            let mut batch = batch.finish(&fields).to_vec();
            log.append(&mut batch, replica.epoch, Origin::Verified(guard), 0).await.unwrap();
            let marker = EndMarker { committed: false, coordinator_epoch: 0 };
            let mut marker = marker.encode(id, epoch, TimestampMs(1));
            log.append(&mut marker, replica.epoch, Origin::Coordinator(V1), 0).await.unwrap();
        }
        replica.append([1], 1).await;
        let path = log.directory().join(format!("{:020}.txnindex", 0));
        let index = reactor.disk().open(&path, OpenOptions::WRITE).await.unwrap();
        // The last byte of the first entry's producer id.
        index.write_at(&[128], 9).unwrap();
        replica.archive().await.unwrap();
        let request =
            ReadRequest { from: Offset(0), until: NO_LIMIT, bytes_max: 1, at_least_one: true };
        let read = replica.reader(&replica.cache(0)).read(request, OnMiss::Wait).await.unwrap();
        assert_eq!(read.aborted[0].producer_id, ProducerId(0));
    });
}
