//! Random heartbeats among lost responses, failed appends, conversions and failovers: no partition
//! has two owners, every request gets one response, and the group converges.

use proptest::prelude::*;

use super::*;

const MEMBER_COUNT: usize = 4;

#[derive(Clone, Copy, Debug)]
enum Event {
    Beat(usize),
    LoseResponse(usize),
    Restart(usize),
    /// A classic member joins or leaves. It never syncs, so it owns nothing.
    Classic,
    /// The oldest append is committed, or fails.
    Settle(bool),
    FailOver,
    AddPartition,
    Wait,
}

fn any_event() -> impl Strategy<Value = Event> {
    prop_oneof![
        16 => (0..MEMBER_COUNT).prop_map(Event::Beat),
        2 => (0..MEMBER_COUNT).prop_map(Event::LoseResponse),
        4 => (0..MEMBER_COUNT).prop_map(Event::Restart),
        24 => prop::bool::weighted(0.9).prop_map(Event::Settle),
        1 => Just(Event::Classic),
        1 => Just(Event::FailOver),
        1 => Just(Event::AddPartition),
        4 => Just(Event::Wait),
    ]
}

struct Run {
    world: World,
    members: [Consumer; MEMBER_COUNT],
    pending: BTreeMap<usize, Pending<HeartbeatResponse>>,
    classic: Option<MemberIdentity>,
}

impl Run {
    fn happen(&mut self, event: Event) {
        let world = &mut self.world;
        match event {
            Event::Beat(index) => _ = self.pending.insert(index, world.send(&self.members[index])),
            Event::LoseResponse(index) => _ = self.pending.remove(&index),
            Event::Restart(index) => {
                self.members[index].request.member_epoch = if index == 0 { -2 } else { -1 };
                _ = world.send(&self.members[index]);
                self.pending.remove(&index);
                self.reset(index);
            }
            Event::Classic => self.toggle_classic(),
            Event::Settle(succeeds) => self.settle_one(succeeds),
            Event::FailOver => world.fail_over(),
            Event::AddPartition => world.change(|it| *it.topics.entry(TOPIC).or_default() += 1),
            Event::Wait => world.shell.advance(10),
        }
        self.deliver();
        let owned = self.owned();
        assert!(owned.is_sorted_by(|a, b| a < b), "a partition has two owners: {:?}", self.members);
    }

    fn reset(&mut self, index: usize) {
        let request = &mut self.members[index].request;
        (request.member_epoch, request.owned) = (0, Some(Partitions::new()));
    }

    fn toggle_classic(&mut self) {
        let shell = &mut self.world.shell;
        if let Some(identity) = self.classic.take() {
            shell.leave(&[identity]);
            return;
        }
        let mut request = shell.join_request(&migration::classic());
        request.requires_known_member_id = false;
        shell.send_join(&request);
        self.classic = Some(MemberIdentity { member_id: request.new_member_id, instance_id: None });
    }

    fn settle_one(&mut self, succeeds: bool) {
        let shell = &mut self.world.shell;
        let Some(Append { id, records, .. }) = shell.appends.pop_front() else { return };
        shell
            .log
            .extend(records.into_iter().filter(|_| succeeds).map(|it| Logged::Record(it, None)));
        let result = succeeds.then(|| shell.log_end()).ok_or(AppendError::Unavailable);
        let effects = shell.groups.appended(id, result, shell.now);
        shell.take(effects);
    }

    fn deliver(&mut self) {
        for (index, (token, result)) in std::mem::take(&mut self.pending) {
            match (self.world.shell.answers.get(&token), result) {
                (None, result) => _ = self.pending.insert(index, (token, result)),
                (Some(Response::Commit(_, Err(_))), _) => {}
                (_, Ok(response)) => self.members[index].adopt(response),
                (_, Err(_)) => self.reset(index),
            }
        }
    }

    fn owned(&self) -> Vec<i32> {
        let mut owned: Vec<i32> = self.members.iter().flat_map(|it| it.owns(TOPIC)).collect();
        owned.sort_unstable();
        owned
    }

    /// Lasts long enough for the sessions of classic members to expire.
    fn converge(&mut self) {
        for index in (0..MEMBER_COUNT).cycle().take(12 * MEMBER_COUNT) {
            self.happen(Event::Beat(index));
            self.world.shell.advance(500);
            self.world.shell.settle();
            self.deliver();
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_consumer_group_is_safe_and_converges(
        events in prop::collection::vec(any_event(), 1..200),
        batch_bytes_max in prop::sample::select(vec![50, 1 << 20]),
        interval_ms in prop::sample::select(vec![0, 10]),
    ) {
        let members = [static_member("a"), member("b"), member("c"), member("d")];
        let mut run = Run { world: World::new(), members, pending: BTreeMap::new(), classic: None };
        run.world.change(|cluster| cluster.batch_bytes_max = batch_bytes_max);
        run.world.change(|cluster| cluster.settings.assignment_interval_ms = interval_ms);
        events.into_iter().for_each(|event| run.happen(event));
        run.converge();
        prop_assert_eq!(run.owned(), Vec::from_iter(0..run.world.cluster.topics[TOPIC]));
        prop_assert_eq!(run.world.shell.answers.len() as u64, run.world.shell.next_token);
        let group = run.world.group();
        prop_assert_eq!(group.state, "Stable");
        run.world.fail_over();
        prop_assert_eq!(run.world.group(), group);
    }
}
