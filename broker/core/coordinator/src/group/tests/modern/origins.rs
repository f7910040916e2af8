//! Partitions that are added under a group, and how long offsets stay.

use super::*;
use crate::group::CreationTimes;

const DAY_MS: u64 = 86_400_000;

fn world() -> World {
    let mut world = World::new();
    world.change(|cluster| cluster.stores_origins = true);
    world
}

impl World {
    fn grow(&mut self, count: i32) {
        self.change(|cluster| cluster.topics.insert(TOPIC, count));
    }

    fn fetch(&mut self) {
        self.fetch_new(&CreationTimes::new());
    }

    fn fetch_new(&mut self, created: &CreationTimes) {
        let effects = self.shell.groups.note_fetch(GROUP, &[TOPIC], created, self.shell.now);
        self.shell.take(effects);
    }

    /// Returns the times as if the topic was created a moment from now, and waits for longer.
    fn note_creation(&mut self) -> CreationTimes {
        self.shell.advance(1);
        let created = CreationTimes::from([(topic_id(TOPIC), self.shell.now.instant)]);
        self.shell.advance(1);
        created
    }

    /// Commits the offset 7 of partition 0.
    fn commit(&mut self, group: &str) -> Result<(), GroupError> {
        let request = self.shell.commit_request(&simple(), TOPIC, 7);
        let (token, group_id) = (request.token, group.to_owned());
        let effects =
            self.shell.groups.commit(CommitRequest { group_id, ..request }, self.shell.now);
        self.shell.take(effects);
        self.shell.settle();
        self.shell.commit_result(token)
    }

    fn delete_offsets(&mut self, partitions: &[i32]) {
        let named = Vec::from_iter(partitions.iter().map(|at| (TOPIC.to_owned(), *at)));
        let token = self.shell.token();
        let effects = self.shell.groups.delete_offsets(token, GROUP, &named, self.shell.now);
        self.shell.take(effects);
        self.shell.settle();
    }

    #[track_caller]
    fn offsets(&self) -> Vec<(i32, i64)> {
        let groups = &self.shell.groups;
        let named = (0..9).filter_map(|at| Some((at, groups.committed(GROUP, TOPIC, at)?.offset)));
        let all = BTreeMap::from_iter(groups.all_committed(GROUP).map(|it| (it.1, it.2.offset)));
        assert_eq!(Vec::from_iter(named), Vec::from_iter(all.clone()));
        Vec::from_iter(all)
    }

    fn pass_days(&mut self, days: u64) {
        self.shell.now.wall_clock_ms += (days * DAY_MS) as i64;
        self.shell.advance(GroupConfig::default().offsets_retention_check_interval_ms);
        self.shell.settle();
    }

    fn set_log_starts(&mut self, starts: &[(i32, i64)]) {
        let all = LogStarts::from([(topic_id(TOPIC), starts.iter().copied().collect())]);
        self.shell.groups.set_log_starts(Arc::new(all));
    }

    #[track_caller]
    fn assert_nothing_is_stored(&mut self) {
        self.fail_over();
        assert_eq!((self.shell.log.len(), self.group_type()), (0, None));
    }
}

#[test]
fn a_group_that_has_never_committed_starts_added_partitions_at_0_after_a_failover() {
    let (mut world, mut member) = (world(), member("a"));
    world.beat(&mut member);
    world.fetch();
    world.shell.settle();
    assert!(world.shell.groups.is_beyond_view(GROUP, TOPIC, 4));
    world.fail_over();
    world.grow(6);
    world.fetch();
    assert!(!world.shell.groups.is_beyond_view(GROUP, TOPIC, 4));
    assert_eq!(world.offsets(), [(4, 0), (5, 0)]);
    world.leave(member, -1);
    assert_eq!(world.delete(Ok(())), Ok(()));
    world.assert_nothing_is_stored();
}

#[test]
fn a_new_group_has_no_offset_in_partitions_that_were_added_before() {
    let mut world = world();
    world.fetch();
    world.grow(6);
    world.commit(GROUP).unwrap();
    assert_eq!(world.offsets(), [(0, 7)]);
}

#[test]
fn a_topic_that_is_created_under_a_group_starts_at_0_until_its_offsets_are_deleted() {
    let (mut world, mut first) = (world(), member("a"));
    world.beat(&mut first);
    let created = world.note_creation();
    assert_eq!(world.shell.groups.unread_topics(GROUP, &[TOPIC]), [topic_id(TOPIC)]);
    world.fetch_new(&created);
    world.shell.settle();
    assert_eq!(world.shell.groups.unread_topics(GROUP, &[TOPIC]), []);
    world.fail_over();
    assert_eq!(world.offsets(), [(0, 0), (1, 0), (2, 0), (3, 0)]);
    world.leave(first, -1);
    world.delete_offsets(&[0, 1, 2, 3]);
    world.beat(&mut member("b"));
    world.fetch_new(&created);
    assert_eq!(world.offsets(), []);
}

#[test]
fn a_group_that_is_younger_than_a_new_topic_has_no_offset_in_it() {
    let mut world = world();
    let created = world.note_creation();
    world.beat(&mut member("a"));
    world.fetch_new(&created);
    assert_eq!(world.offsets(), []);
}

#[test]
fn a_deleted_offset_does_not_become_0() {
    let mut world = world();
    world.commit(GROUP).unwrap();
    world.grow(6);
    world.delete_offsets(&[4]);
    world.fail_over();
    world.grow(7);
    assert_eq!(world.offsets(), [(0, 7), (5, 0), (6, 0)]);
    world.delete_offsets(&[0, 5, 6]);
    world.grow(8);
    assert_eq!(world.offsets(), []);
    world.assert_nothing_is_stored();
}

#[test]
fn two_deletions_at_once_both_count() {
    let mut world = world();
    world.commit(GROUP).unwrap();
    world.grow(7);
    let token = world.shell.token();
    let effects =
        world.shell.groups.delete_offsets(token, GROUP, &[(TOPIC.to_owned(), 4)], world.shell.now);
    world.shell.take(effects);
    world.delete_offsets(&[5]);
    assert_eq!(world.offsets(), [(0, 7), (6, 0)]);
}

#[test]
fn a_stopped_group_without_a_commit_keeps_its_origin_for_seven_days() {
    for (days, expected) in [(6, &[(4, 0)][..]), (7, &[])] {
        let (mut world, mut member) = (world(), member("a"));
        world.beat(&mut member);
        world.fetch();
        world.leave(member, -1);
        world.pass_days(days);
        world.grow(5);
        assert_eq!(world.offsets(), expected);
    }
}

#[test]
fn a_commit_succeeds_only_with_its_origin() {
    let mut world = world();
    let token = world.shell.commit(&simple(), TOPIC, 7);
    let origin = world.shell.appends.pop_front().unwrap().id;
    let effects =
        world.shell.groups.appended(origin, Err(AppendError::Unavailable), world.shell.now);
    world.shell.take(effects);
    world.shell.settle();
    assert_eq!(world.shell.commit_result(token), Err(GroupError::CoordinatorNotAvailable));
    world.grow(5);
    world.commit(GROUP).unwrap();
    world.fail_over();
    assert_eq!(world.offsets(), [(0, 7), (4, 0)]);
}

#[test]
fn a_stopped_group_of_an_earlier_release_gets_its_origin_at_once() {
    let mut world = World::new();
    world.commit(GROUP).unwrap();
    assert_eq!(world.shell.log.len(), 1);
    world.change(|cluster| cluster.stores_origins = true);
    world.fail_over();
    world.shell.groups.pause_expiry(true);
    world.shell.advance(1);
    world.shell.settle();
    world.grow(5);
    assert_eq!(world.offsets(), [(0, 7), (4, 0)]);
    let effects = world.shell.groups.forget_topics(&[TOPIC]);
    world.shell.take(effects);
    world.shell.settle();
    world.assert_nothing_is_stored();
}

#[test]
fn an_offset_stays_from_seven_days_until_the_log_start_passes_it_or_a_year_is_over() {
    let mut world = world();
    world.commit(GROUP).unwrap();
    world.grow(6);
    world.set_log_starts(&[(0, 7), (4, 1)]);
    world.pass_days(6);
    assert_eq!(world.offsets(), [(0, 7), (4, 0), (5, 0)]);
    assert!(world.shell.groups.take_wanted_log_starts().is_empty());
    world.pass_days(2);
    assert_eq!(world.offsets(), [(0, 7), (5, 0)]);
    assert_eq!(world.shell.groups.take_wanted_log_starts(), [topic_id(TOPIC)].into());
    world.set_log_starts(&[(0, 8)]);
    world.pass_days(356);
    assert_eq!(world.offsets(), [(5, 0)]);
    world.pass_days(9);
    world.assert_nothing_is_stored();
}

#[test]
fn a_given_retention_ends_whatever_the_log_has() {
    let mut world = world();
    let config = &mut world.shell.groups.config;
    config.offsets_retention_max_ms = config.offsets_retention_ms;
    world.commit(GROUP).unwrap();
    world.grow(5);
    world.pass_days(7);
    world.assert_nothing_is_stored();
}

#[test]
fn at_the_limit_the_longest_abandoned_group_makes_room_but_none_within_its_seven_days() {
    let mut world = world();
    world.shell.groups.config.groups_max = 4;
    for group in ["returns", "oldest", "abandoned", "recent"] {
        world.commit(group).unwrap();
        world.pass_days(4);
    }
    world.commit("returns").unwrap();
    for (new, gone) in [("a", "oldest"), ("b", "abandoned")] {
        assert!(world.shell.groups.group_type(gone).is_some());
        world.commit(new).unwrap();
        assert_eq!(world.shell.groups.group_type(gone), None);
    }
    assert_eq!(world.commit("c"), Err(GroupError::CoordinatorNotAvailable));
}
