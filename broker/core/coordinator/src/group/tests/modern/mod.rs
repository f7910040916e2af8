//! Consumer and share groups, driven through the same shell as classic ones.

mod consumer;
mod migration;
mod origins;
mod patterns;
mod properties;
mod share;
mod storage;

use std::collections::BTreeSet;
use std::sync::Arc;

use ringlane_batch::TopicId;
use ringlane_wire::ErrorCode;

use super::*;
use crate::group::consumer::{Access, Heartbeat, Pattern, describe, heartbeat};

const TOPIC: &str = "t";

fn topic_id(name: &str) -> TopicId {
    let mut id = [0; 16];
    id[..name.len()].copy_from_slice(name.as_bytes());
    TopicId(id)
}

fn names(names: &[&str]) -> Option<Arc<BTreeSet<String>>> {
    Some(Arc::new(names.iter().map(|name| (*name).to_owned()).collect()))
}

#[derive(Clone, Debug)]
struct Cluster {
    version: u64,
    topics: BTreeMap<&'static str, i32>,
    settings: Settings,
    batch_bytes_max: usize,
    stores_origins: bool,
    has_new_topics: bool,
}

impl Metadata for Cluster {
    fn version(&self) -> u64 {
        self.version
    }

    fn topic(&self, name: &str) -> Option<Topic<'_>> {
        let (name, &partition_count) = self.topics.get_key_value(name)?;
        Some(Topic { id: topic_id(name), name, partition_count })
    }

    fn topic_by_id(&self, id: TopicId) -> Option<Topic<'_>> {
        self.topic(self.topics.keys().find(|name| topic_id(name) == id)?)
    }

    fn is_new(&self, _: TopicId) -> bool {
        self.has_new_topics
    }

    /// Patterns are prefixes here.
    fn matching_topics(&self, pattern: &str) -> BTreeSet<String> {
        self.topics.keys().filter(|it| it.starts_with(pattern)).map(|it| (*it).to_owned()).collect()
    }

    fn settings(&self, _: GroupType, _: &str) -> Settings {
        self.settings
    }

    fn stores_origins(&self) -> bool {
        self.stores_origins
    }

    fn batch_bytes_max(&self) -> usize {
        self.batch_bytes_max
    }
}

/// A client with the consumer protocol. It sends all fields, and adopts an assignment at once.
#[derive(Clone, Debug)]
struct Consumer {
    request: Heartbeat,
    /// A topic that it may not describe.
    denied: &'static str,
}

fn member(member_id: &str) -> Consumer {
    let request = Heartbeat {
        group_id: GROUP.to_owned(),
        member_id: member_id.to_owned(),
        rebalance_timeout_ms: Some(20_000),
        topics: names(&[TOPIC]),
        owned: Some(Partitions::new()),
        ..Heartbeat::default()
    };
    Consumer { request, denied: "" }
}

fn static_member(member_id: &str) -> Consumer {
    let mut member = member(member_id);
    member.request.instance_id = Some("instance".to_owned());
    member
}

impl Consumer {
    fn owns(&self, topic: &str) -> Vec<i32> {
        let owned = self.request.owned.as_ref().and_then(|owned| owned.get(&topic_id(topic)));
        owned.into_iter().flatten().copied().collect()
    }

    fn adopt(&mut self, response: HeartbeatResponse) {
        self.request.member_epoch = response.member_epoch;
        self.request.owned = response.assignment.or(self.request.owned.take());
    }

    fn committer(&self) -> Client {
        let identity =
            MemberIdentity { member_id: self.request.member_id.clone(), instance_id: None };
        Client { identity, generation: self.request.member_epoch, ..Client::default() }
    }
}

/// A coordinator in a cluster whose one topic has four partitions.
struct World {
    shell: Shell,
    cluster: Cluster,
}

type Pending<T> = (RequestToken, Result<T, Error>);

impl World {
    fn new() -> Self {
        let settings = Settings { assignment_interval_ms: 0, ..Settings::default() };
        let topics = BTreeMap::from([(TOPIC, 4)]);
        let cluster = Cluster {
            version: 0,
            topics,
            settings,
            batch_bytes_max: 1 << 20,
            stores_origins: false,
            has_new_topics: false,
        };
        let mut world = Self { shell: Shell::new(), cluster };
        world.change(|_| ());
        world
    }

    fn change<T>(&mut self, change: impl FnOnce(&mut Cluster) -> T) {
        change(&mut self.cluster);
        self.cluster.version += 1;
        self.shell.groups.set_metadata(Arc::new(self.cluster.clone()));
    }

    fn begin<T>(&mut self, act: impl FnOnce(&mut Groups, Now) -> Written<T>) -> Pending<T> {
        let (result, mut effects) = act(&mut self.shell.groups, self.shell.now);
        let token = self.shell.token();
        self.shell.groups.await_records(token, GROUP, &mut effects);
        self.shell.take(effects);
        (token, result)
    }

    fn end<T>(&mut self, (token, result): Pending<T>) -> Result<T, ErrorCode> {
        self.shell.settle();
        self.shell.commit_result(token).expect("the log works");
        result.map_err(|error| error.code)
    }

    fn send(&mut self, member: &Consumer) -> Pending<HeartbeatResponse> {
        let may_describe = |topic: &str| topic != member.denied;
        let access = Access { generation: self.cluster.version, may_describe: &may_describe };
        self.begin(|groups, now| heartbeat(groups, member.request.clone(), access, now))
    }

    fn try_beat(&mut self, member: &mut Consumer) -> Result<(), ErrorCode> {
        let pending = self.send(member);
        self.end(pending).map(|response| member.adopt(response))
    }

    /// Returns the member's partitions of [`TOPIC`] after a heartbeat.
    #[track_caller]
    fn beat(&mut self, member: &mut Consumer) -> Vec<i32> {
        self.try_beat(member).expect("a valid heartbeat");
        member.owns(TOPIC)
    }

    fn leave(&mut self, mut member: Consumer, epoch: i32) {
        member.request.member_epoch = epoch;
        self.beat(&mut member);
    }

    fn run_jobs(&mut self) {
        for job in self.shell.groups.take_jobs() {
            let effects = self.shell.groups.finish_job(job.run(), self.shell.now);
            self.shell.take(effects);
        }
    }

    #[track_caller]
    fn converge<const N: usize>(&mut self, mut members: [Consumer; N]) -> [Consumer; N] {
        for index in (0..N).cycle().take(6 * N) {
            self.beat(&mut members[index]);
            self.run_jobs();
        }
        assert_eq!(self.group().state, "Stable");
        members
    }

    fn group(&self) -> GroupDescription {
        describe(&self.shell.groups, GROUP).expect("a consumer group")
    }

    fn group_type(&self) -> Option<GroupType> {
        self.shell.groups.group_type(GROUP)
    }

    fn delete(&mut self, result: Result<(), AppendError>) -> Result<(), GroupError> {
        let token = self.shell.token();
        let effects = self.shell.groups.delete(token, GROUP, self.shell.now);
        self.shell.take(effects);
        self.shell.settle_with(result);
        let Response::Delete(_, result) = self.shell.answers[&token] else { unreachable!() };
        result
    }

    /// Compacts the log, and loads it into a new coordinator. Unwritten appends are lost.
    fn fail_over(&mut self) {
        let (shell, mut keys) = (&mut self.shell, BTreeSet::new());
        shell.log.reverse();
        shell.log.retain(|logged| match logged {
            Logged::Record(record, _) => keys.insert(record.key.clone()) && record.value.is_some(),
            Logged::Marker { .. } => true,
        });
        shell.log.reverse();
        shell.appends.clear();
        shell.written.clear();
        let (config, cluster) = (GroupConfig::default(), Arc::new(self.cluster.clone()));
        let (groups, mut effects) = shell.replay().finish_with(config, cluster, shell.now);
        effects.answers.extend(std::mem::replace(&mut shell.groups, groups).unload(shell.now));
        shell.take(effects);
    }
}
