//! A workload of Kafka Streams threads that join, leave, crash and commit (KIP-1071).
//!
//! Each thread commits an offset for its active tasks. Once a task's new owner has committed, no
//! earlier owner may. After the faults every task must get one active copy and its standby.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use ringlane_reactor::Rng;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::incremental_alter_configs::{AlterConfigsResource, AlterableConfig};
use ringlane_wire::messages::streams_group_heartbeat::{Subtopology, TaskIds, TopicInfo, Topology};
use ringlane_wire::messages::{IncrementalAlterConfigsRequest, StreamsGroupHeartbeatRequest};

use super::Brokers;
use crate::client::{Client, Failure, Member, TopicSpec, check, decode};
use crate::workload::{Work, create_topic, pause, retry_after};

pub(super) const GROUP: &str = "streams";
pub(super) const INPUT: &str = "streams-input";
pub(super) const CHANGELOG: &str = "streams-changelog";
pub(super) const TASKS: i32 = 3;
const THREADS: usize = 3;

/// A stream thread. The topology has one subtopology, so a task is a partition.
#[derive(Clone, Debug, Default)]
pub(super) struct Thread {
    id: String,
    process: String,
    replicas: i16,
    pub(super) epoch: i32,
    /// Each task with the member epoch at which it arrived.
    pub(super) active: BTreeMap<i32, i32>,
    standby: BTreeSet<i32>,
    pub(super) statuses: Vec<String>,
}

impl Thread {
    pub(super) fn new(id: String, process: usize, replicas: i16) -> Self {
        Self { id, process: process.to_string(), replicas, ..Self::default() }
    }

    fn topology(&self) -> Topology<'static> {
        let changelog =
            TopicInfo { name: CHANGELOG, replication_factor: self.replicas, ..Default::default() };
        let part = Subtopology {
            subtopology_id: "0",
            source_topics: vec![INPUT],
            state_changelog_topics: vec![changelog],
            ..Default::default()
        };
        Topology { epoch: 0, subtopologies: vec![part] }
    }

    pub(super) async fn heartbeat(&mut self, client: &mut Client) -> Result<(), Failure> {
        let ids = |partitions: Vec<i32>| {
            let has_any = !partitions.is_empty();
            Some(Vec::from_iter(has_any.then_some(TaskIds { subtopology_id: "0", partitions })))
        };
        let request = StreamsGroupHeartbeatRequest {
            group_id: GROUP,
            member_id: &self.id,
            member_epoch: self.epoch,
            rebalance_timeout_ms: 10_000,
            topology: (self.epoch == 0).then(|| self.topology()),
            process_id: Some(&self.process),
            active_tasks: ids(self.active.keys().copied().collect()),
            standby_tasks: ids(self.standby.iter().copied().collect()),
            warmup_tasks: Some(Vec::new()),
            ..Default::default()
        };
        let frame = client.ask_coordinator(GROUP, &request).await?;
        let response = decode::<StreamsGroupHeartbeatRequest<'_>>(&frame);
        check(response.error_code)?;
        self.epoch = response.member_epoch;
        self.statuses =
            response.status.iter().flatten().map(|it| it.status_detail.into()).collect();
        if let (Some(active), Some(standby)) = (response.active_tasks, response.standby_tasks) {
            let since = |task| (task, self.active.get(&task).copied().unwrap_or(self.epoch));
            self.active = active.into_iter().flat_map(|it| it.partitions).map(since).collect();
            self.standby = standby.into_iter().flat_map(|it| it.partitions).collect();
        }
        Ok(())
    }

    pub(super) async fn commit(&self, client: &mut Client, task: i32) -> Result<(), Failure> {
        let member = Member { group: GROUP.into(), id: self.id.clone(), generation: self.epoch };
        client.commit(&member, INPUT, task, 0).await
    }
}

/// Sets one of the group's settings.
pub(super) async fn configure(client: &mut Client, name: &str, value: &str) -> Result<(), Failure> {
    let configs = vec![AlterableConfig { name, config_operation: 0, value: Some(value) }];
    let resources = vec![AlterConfigsResource { resource_type: 32, resource_name: GROUP, configs }];
    let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
    let frame = client.ask(&request).await?;
    check(decode::<IncrementalAlterConfigsRequest<'_>>(&frame).responses[0].error_code)
}

#[derive(Default)]
struct Facts {
    threads: [Thread; THREADS],
    /// For each task, the epoch and id of the latest owner whose commit succeeded.
    committers: BTreeMap<i32, (i32, String)>,
    has_converged: bool,
}

impl Facts {
    fn is_complete(&self) -> bool {
        let all = || self.threads.iter();
        (0..TASKS).all(|task| {
            let active = Vec::from_iter(all().filter(|it| it.active.contains_key(&task)));
            let standby = Vec::from_iter(all().filter(|it| it.standby.contains(&task)));
            matches!((&active[..], &standby[..]), ([a], [b]) if a.process != b.process)
        }) && all().all(|it| it.active.len() == 1)
    }
}

/// Starts the workload in a quarter of the seeds.
pub(super) fn start(brokers: &mut Brokers, work: &Work, replicas: i16) {
    let mut rng = Rng::new(brokers.simulation.seed() ^ 0x7374_7265_616d_7300);
    if !rng.one_in(4) {
        return;
    }
    tracing::info!("starting a streams group");
    brokers.set("group.streams.session.timeout.ms=6000");
    brokers.set("group.streams.initial.rebalance.delay.ms=300");
    work.oracle.creating(CHANGELOG, TASKS, true);
    let facts = Rc::new(RefCell::new(Facts::default()));
    for number in 0..THREADS {
        let (facts, own) = (facts.clone(), Rng::new(rng.next_u64()));
        work.spawn(brokers, format!("streams-{number}"), own, move |work, client, rng| {
            Runner { work, client, rng, facts: facts.clone(), number, replicas }.run()
        });
    }
}

struct Runner {
    work: Work,
    client: Client,
    rng: Rng,
    facts: Rc<RefCell<Facts>>,
    number: usize,
    replicas: i16,
}

impl Runner {
    async fn run(mut self) {
        if self.number == 0 {
            self.prepare().await;
        }
        let mut thread = self.restart();
        while !self.facts.borrow().has_converged {
            if !self.work.is_stopping() && self.rng.one_in(25) {
                // It leaves, or else crashes.
                if !self.rng.one_in(4) {
                    _ = Thread { epoch: -1, ..thread }.heartbeat(&mut self.client).await;
                }
                thread = self.restart();
            }
            if let Err(failure) = self.step(&mut thread).await {
                self.recover(&mut thread, &failure).await;
            }
            self.publish(&thread);
            pause(&self.client, &mut self.rng, 600).await;
        }
    }

    async fn prepare(&mut self) {
        let input = TopicSpec { replicas: self.replicas, ..TopicSpec::durable(INPUT, TASKS) };
        create_topic(&self.work, &mut self.client, &input).await;
        while let Err(failure) =
            configure(&mut self.client, "streams.num.standby.replicas", "1").await
        {
            self.recover(&mut Thread::default(), &failure).await;
        }
    }

    fn restart(&mut self) -> Thread {
        Thread::new(format!("{:x}", self.rng.next_u64()), self.number / 2, self.replicas)
    }

    fn publish(&self, thread: &Thread) {
        let mut facts = self.facts.borrow_mut();
        facts.threads[self.number] = thread.clone();
        facts.has_converged |= self.work.is_stopping() && facts.is_complete();
    }

    async fn step(&mut self, thread: &mut Thread) -> Result<(), Failure> {
        for (&task, &since) in &thread.active {
            let own = (since, thread.id.clone());
            let latest = self.facts.borrow().committers.get(&task).cloned().unwrap_or_default();
            match thread.commit(&mut self.client, task).await {
                // The next heartbeat brings the current epoch.
                Err(Failure::Code(ErrorCode::STALE_MEMBER_EPOCH)) => break,
                committed => committed?,
            }
            assert!(
                latest.0 < since || latest.1 == own.1,
                "streams: {own:?} committed for task {task} after {latest:?}"
            );
            let mut facts = self.facts.borrow_mut();
            let known = facts.committers.entry(task).or_default();
            *known = own.max(known.clone());
        }
        thread.heartbeat(&mut self.client).await
    }

    async fn recover(&mut self, thread: &mut Thread, failure: &Failure) {
        match failure.code() {
            Some(ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::FENCED_MEMBER_EPOCH) => {
                *thread = Thread::new(thread.id.clone(), self.number / 2, self.replicas);
            }
            // A new cluster raises its metadata level only once all of its nodes respond.
            Some(ErrorCode::UNSUPPORTED_VERSION) => self.client.back_off().await,
            _ => retry_after(&mut self.client, failure, "running a stream thread").await,
        }
    }
}
