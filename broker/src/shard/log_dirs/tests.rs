//! Where logs go, alone.

use std::collections::BTreeMap;

use ringlane_batch::{PartitionIndex, TopicId};
use ringlane_controller::{BrokerRegistration, Command, NewTopic, apply};
use ringlane_reactor::Space;

use super::*;

const BROKER: BrokerId = BrokerId(1);

fn dirs(count: usize) -> LogDirs {
    let paths: Vec<PathBuf> = (0..count).map(|n| PathBuf::from(format!("/d{n}"))).collect();
    LogDirs::new(paths, Path::new("/d0"))
}

/// An image with topics of one partition each.
fn image(topics: u8) -> ClusterImage {
    let registration = BrokerRegistration {
        broker: BROKER,
        core_count: 1,
        endpoints: Vec::new(),
        core_endpoints: Vec::new(),
        rack: None,
        fenced: false,
        is_clean: true,
        settings: BTreeMap::new(),
    };
    let (mut image, _) = apply(ClusterImage::default(), 1, &Command::RegisterBroker(registration));
    for n in 1..=topics {
        let topic = NewTopic {
            id: TopicId([n; 16]),
            name: format!("topic-{n}"),
            partition_count: 1,
            replication_factor: 1,
            assignments: Vec::new(),
            configs: BTreeMap::new(),
        };
        (image, _) = apply(image, 1 + u64::from(n), &Command::CreateTopics(vec![topic]));
    }
    assert_eq!(image.topics().count(), usize::from(topics));
    image
}

fn key(n: u8) -> PartitionKey {
    (TopicId([n; 16]), PartitionIndex(0))
}

fn assign(dirs: &mut LogDirs, before: &ClusterImage, image: &ClusterImage) -> Places {
    let deltas = TopicDelta::between(before, image);
    dirs.assign(BROKER, before.version() == 0, image, &deltas)
}

#[test]
fn one_directory_keeps_no_account() {
    let mut dirs = dirs(1);
    assert_eq!(dirs.found(key(1), 0), None);
    assert_eq!(assign(&mut dirs, &ClusterImage::default(), &image(3)), Places::Only);
    assert!(dirs.places.is_empty());
}

#[test]
fn a_new_log_goes_where_the_fewest_are_and_a_found_one_stays() {
    let mut dirs = dirs(3);
    assert_eq!(dirs.found(key(1), 1), None);
    assert_eq!(dirs.found(key(1), 2), Some(1), "it is in two directories");
    let places = assign(&mut dirs, &ClusterImage::default(), &image(4));
    let of: Vec<_> = (1..=4).map(|n| places.of(key(n))).collect();
    assert_eq!(of, [1, 0, 2, 0].map(|index| Some(Place::In(index))));
    dirs.take_offline(2, "gone");
    let places = assign(&mut dirs, &image(4), &image(6));
    let of: Vec<_> = (5..=6).map(|n| places.of(key(n))).collect();
    assert_eq!(of, [1, 0].map(|index| Some(Place::In(index))));
}

#[test]
fn a_deleted_log_is_not_counted_any_more() {
    let mut dirs = dirs(2);
    let before = image(2);
    assign(&mut dirs, &ClusterImage::default(), &before);
    assert_eq!(dirs.all.iter().map(|dir| dir.logs).collect::<Vec<_>>(), [1, 1]);
    assign(&mut dirs, &before, &image(0));
    assert_eq!(dirs.all.iter().map(|dir| dir.logs).collect::<Vec<_>>(), [0, 0]);
}

#[test]
fn what_may_be_in_a_missing_directory_is_not_created_anew() {
    let mut failed = self::dirs(2);
    failed.take_offline(1, "EIO");
    let places = assign(&mut failed, &ClusterImage::default(), &image(1));
    assert_eq!(places.of(key(1)), Some(Place::Missing));
    let mut dirs = dirs(1);
    dirs.note_missing();
    dirs.found(key(1), 0);
    let before = image(2);
    let places = assign(&mut dirs, &ClusterImage::default(), &before);
    assert_eq!(places.of(key(1)), Some(Place::In(0)));
    assert_eq!(places.of(key(2)), Some(Place::Missing));
    let places = assign(&mut dirs, &before, &image(3));
    assert_eq!(places.of(key(3)), Some(Place::In(0)), "a topic of today was never elsewhere");
}

#[test]
fn the_broker_ends_with_its_last_directory_or_the_controllers() {
    let mut one = dirs(1);
    one.take_offline(0, "EIO");
    assert_eq!(one.fatal().as_deref(), Some("EIO"));
    let mut two = dirs(2);
    assert!(two.take_offline(1, "EIO") && !two.take_offline(1, "again"));
    assert_eq!(two.fatal(), None);
    two.take_offline(0, "ENOENT");
    assert!(two.fatal().expect("nothing is left").contains("controller's data"));
    let mut apart = LogDirs::new(vec!["/a".into(), "/b".into()], Path::new("/m"));
    apart.take_offline(0, "EIO");
    assert_eq!(apart.fatal(), None);
    apart.take_offline(1, "ENOENT");
    assert!(apart.fatal().expect("nothing is left").ends_with("EIO; ENOENT"));
}

#[test]
fn a_log_goes_where_it_was_wanted_and_counts_where_it_moved() {
    let mut dirs = dirs(2);
    dirs.want("topic-1", PartitionIndex(0), 1);
    let first = image(1);
    let places = assign(&mut dirs, &ClusterImage::default(), &first);
    assert_eq!(places.of(key(1)), Some(Place::In(1)));
    dirs.moved(key(1), 0);
    let places = assign(&mut dirs, &first, &image(2));
    assert_eq!(places.of(key(2)), Some(Place::In(1)), "the other one has a log now");
    assert!(dirs.wanted.is_empty());
}

/// Returns the core, the role and the directory of each replica of one new topic on three brokers.
fn placed(core_count: u16, partition_count: i32, dirs: &mut LogDirs) -> Vec<(u16, bool, usize)> {
    let registration = |id| {
        Command::RegisterBroker(BrokerRegistration {
            broker: BrokerId(id),
            core_count,
            endpoints: Vec::new(),
            core_endpoints: Vec::new(),
            rack: None,
            fenced: false,
            is_clean: true,
            settings: BTreeMap::new(),
        })
    };
    let topic = NewTopic {
        id: key(1).0,
        name: "orders".to_owned(),
        partition_count,
        replication_factor: 3,
        assignments: Vec::new(),
        configs: BTreeMap::new(),
    };
    let commands = (1..=3).map(registration).chain([Command::CreateTopics(vec![topic])]);
    let next = |image, (version, command)| apply(image, version, &command).0;
    let image = (1..).zip(commands).fold(ClusterImage::default(), next);
    let places = assign(dirs, &ClusterImage::default(), &image);
    let partitions = (0..).zip(&image.topic("orders").expect("it was created").partitions);
    let describe = |(index, state): (i32, &ringlane_controller::Partition)| {
        let Some(Place::In(dir)) = places.of((key(1).0, PartitionIndex(index))) else { panic!() };
        (state.core_on(BROKER).expect("a replica").0, state.replicas[0].broker == BROKER, dir)
    };
    partitions.map(describe).collect()
}

#[test]
fn the_leaders_of_a_topic_are_spread_over_the_directories() {
    let all = placed(1, 36, &mut dirs(3));
    for dir in 0..3 {
        let here: Vec<_> = all.iter().filter(|replica| replica.2 == dir).collect();
        assert_eq!(here.iter().filter(|replica| replica.1).count(), 4);
        assert!((11..=13).contains(&here.len()), "{} logs", here.len());
    }
}

#[test]
fn a_core_keeps_to_its_home_directory_unless_that_is_much_fuller() {
    assert!(placed(32, 96, &mut dirs(3)).iter().all(|it| usize::from(it.0) % 3 == it.2));
    let mut uneven = dirs(3);
    (2..100).for_each(|n| assert_eq!(uneven.found(key(n), 0), None));
    assert!(placed(32, 96, &mut uneven).iter().all(|replica| replica.2 != 0));
}

/// The first half of the cores is on NUMA node 0, and the second on node 1.
fn on_nodes(core_count: u16, nodes: &[usize]) -> LogDirs {
    let shards = (0..core_count).map(|core| Some(usize::from(core * 2 / core_count))).collect();
    let directories = nodes.iter().copied().map(Some).collect();
    dirs(nodes.len()).on_nodes(NumaNodes { shards, directories })
}

#[test]
fn a_core_prefers_the_directories_on_its_numa_node() {
    let hosts: [(u16, &[usize]); 5] =
        [(2, &[1, 0]), (4, &[1, 0, 0, 1]), (32, &[1, 0]), (32, &[0, 0, 1, 1]), (32, &[0, 1, 0, 1])];
    for (cores, nodes) in hosts {
        for (core, _, dir) in placed(cores, 96, &mut on_nodes(cores, nodes)) {
            assert_eq!(nodes[dir], usize::from(core * 2 / cores), "{core} of {cores}, {nodes:?}");
        }
    }
}

#[test]
fn directories_on_one_numa_node_serve_all_cores_alike() {
    assert_eq!(placed(32, 96, &mut on_nodes(32, &[1, 1, 1])), placed(32, 96, &mut dirs(3)));
}

#[test]
fn no_directory_is_crowded_or_idle_if_the_numa_nodes_have_unequal_drives() {
    for nodes in [[0, 0, 0, 1], [0, 1, 2, 2]] {
        let logs = counts(32, on_nodes(32, &nodes));
        assert!(logs.iter().all(|logs| (20..=29).contains(logs)), "{nodes:?}: {logs:?}");
    }
}

/// Directories on volumes with these total and free GiB.
fn on_volumes(gibs: &[(u64, u64)]) -> LogDirs {
    let space = |&(total, free): &(u64, u64)| {
        Some(Space { total_bytes: total << 30, free_bytes: free << 30 })
    };
    let (mut dirs, spaces) = (dirs(gibs.len()), gibs.iter().map(space).collect());
    dirs.set_conditions(Conditions { spaces, max_percent: 85, ..Conditions::default() });
    dirs
}

fn counts(core_count: u16, mut dirs: LogDirs) -> Vec<usize> {
    placed(core_count, 96, &mut dirs);
    dirs.all.iter().map(|dir| dir.logs).collect()
}

#[test]
fn equal_disks_get_even_counts_although_their_journals_differ() {
    for core_count in [1, 32] {
        let with_journals = counts(core_count, on_volumes(&[(100, 92), (100, 100), (100, 97)]));
        assert_eq!(with_journals, counts(core_count, dirs(3)));
        assert!(with_journals.iter().all(|logs| (30..=33).contains(logs)), "{with_journals:?}");
    }
}

#[test]
fn new_logs_follow_the_free_space_and_avoid_a_volume_above_the_limit() {
    for core_count in [1, 32] {
        let logs = counts(core_count, on_volumes(&[(400, 300), (100, 100), (9000, 900)]));
        assert!((20..=28).contains(&logs[1]) && logs[2] == 0, "{logs:?}");
    }
}

#[test]
fn a_copy_goes_where_it_fits_after_the_copies_before_it() {
    let mut dirs = on_volumes(&[(100, 100), (100, 100)]);
    (10..20).for_each(|n| assert_eq!(dirs.found(key(n), 1), None));
    dirs.conditions.sizes = (1..=3).map(|n| (key(n), 40 << 30)).collect();
    let places = assign(&mut dirs, &ClusterImage::default(), &image(3));
    assert_eq!([1, 2, 3].map(|n| places.of(key(n))), [0, 0, 1].map(|at| Some(Place::In(at))));
}

#[test]
fn a_cordoned_directory_gets_a_log_only_if_no_other_works() {
    let mut dirs = dirs(2);
    dirs.conditions.cordoned = vec![true, false];
    assert_eq!(counts(32, dirs.clone()), [0, 96]);
    dirs.set_hung(Path::new("/d1"), true);
    assert_eq!(counts(32, dirs), [96, 0]);
}
