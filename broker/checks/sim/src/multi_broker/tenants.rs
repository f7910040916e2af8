//! Teams that create, grow and delete topics under one budget, while an operator looks at lag,
//! connections and growth.
//!
//! Invariant: no broker ever lists a topic that breaks the rule, or more partitions than its
//! budget.

use ringlane_client::groups::lag::ExplainLag;
use ringlane_client::open_connections::{CloseConnections, Filter, ListConnections};
use ringlane_client::rules::{ListRules, PARTITIONS, Rule, SetRule, TOTAL_PARTITIONS};
use ringlane_client::usage::{DescribeActivity, DescribeGrowth};
use ringlane_reactor::Rng;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::CreatePartitionsRequest;
use ringlane_wire::messages::create_partitions::CreatePartitionsTopic;

use super::Brokers;
use super::balancing::call;
use super::secured::Security;
use crate::client::{Client, Failure, TopicSpec};
use crate::oracle::TopicState;
use crate::workload::{Work, pause};

pub(super) const PREFIX: &str = "tenant-";
pub(super) const BUDGET: usize = 6;
const PARTITIONS_MAX: usize = 3;

pub(super) fn rule() -> Rule {
    let max = [(PARTITIONS, PARTITIONS_MAX), (TOTAL_PARTITIONS, BUDGET)];
    let max = max.map(|(subject, count)| (subject.to_owned(), count.to_string())).into();
    Rule { prefix: PREFIX.into(), max, ..Rule::default() }
}

/// One seed in six has the workload, unless its clients lack the permissions.
pub(super) fn start(brokers: &mut Brokers, work: &Work, replicas: i16) {
    let seed = brokers.simulation.seed();
    let mut rng = Rng::new(seed ^ 0x7465_6e61_6e74_0000);
    if rng.one_in(6) && Security::of_seed(seed).is_none() {
        for team in 0..3 {
            let act = move |work, client, rng| run_team(work, client, rng, (team, replicas));
            work.spawn(brokers, format!("tenant-{team}"), Rng::new(rng.next_u64()), act);
        }
        work.spawn(brokers, "on-call".into(), rng, run_operator);
    }
}

async fn run_team(work: Work, of_all: Client, mut rng: Rng, (team, replicas): (u8, i16)) {
    // The topics that it may have, each with the most partitions that it has asked for.
    let (mut own, mut numbers) = (Vec::<(String, i32)>::new(), 0..);
    while !work.is_stopping() {
        pause(&of_all, &mut rng, 3_000).await;
        // A broker enforces a rule once it has it, and another broker may get it later.
        let Ok(mut client) = of_all.of_one_broker().await else { continue };
        if call(&mut client, &ListRules {}).await.unwrap_or_default().is_empty() {
            _ = call(&mut client, &SetRule { rule: rule(), validate_only: false }).await;
            client.back_off().await;
            continue;
        }
        match (rng.below(4), own.last_mut()) {
            (0, Some((name, _))) => {
                work.oracle.topic_is(name, TopicState::Deleting);
                _ = client.delete_topic(name).await;
                own.pop();
            }
            (1, Some((name, count))) => {
                *count += 1;
                work.oracle.widening(name, *count);
                let topics = vec![CreatePartitionsTopic { name, count: *count, assignments: None }];
                _ = client.ask(&CreatePartitionsRequest { topics, ..Default::default() }).await;
            }
            _ => {
                let name = format!("{PREFIX}{team}-{}", numbers.next().unwrap_or(0));
                let count = 1 + rng.below(4) as i32;
                work.oracle.creating(&name, count, true);
                let spec = TopicSpec { replicas, ..TopicSpec::durable(&name, count) };
                match client.create_topic(&spec).await {
                    Err(Failure::Code(ErrorCode::POLICY_VIOLATION)) => {}
                    result => {
                        if result.is_ok() {
                            work.oracle.topic_is(&name, TopicState::Created);
                        }
                        own.push((name, count));
                    }
                }
            }
        }
        partition_count(&mut client).await;
    }
}

/// Checks the invariant at the client's broker.
pub(super) async fn partition_count(client: &mut Client) -> usize {
    let mut all = client.partitions().await.unwrap_or_default();
    all.retain(|partition| partition.topic.starts_with(PREFIX));
    let largest = all.chunk_by(|one, other| one.topic == other.topic).map(<[_]>::len).max();
    assert!(
        all.len() <= BUDGET && largest <= Some(PARTITIONS_MAX),
        "tenants: the rule is broken: {all:?}"
    );
    all.len()
}

async fn run_operator(work: Work, mut client: Client, mut rng: Rng) {
    while !work.is_stopping() {
        pause(&client, &mut rng, 5_000).await;
        _ = call(&mut client, &DescribeActivity { topics: None }).await;
        _ = call(&mut client, &DescribeGrowth { prefixes: vec![PREFIX.into()] }).await;
        let open = call(&mut client, &ListConnections(Filter::default())).await.unwrap_or_default();
        if let Some(busiest) = open.iter().max_by_key(|it| it.writes.len() + it.reads.len()) {
            let (host, port) = (Some(busiest.address.ip()), Some(busiest.address.port()));
            _ = call(&mut client, &CloseConnections(Filter { host, port, ..Filter::default() }))
                .await;
        }
        for group in client.groups().await.unwrap_or_default() {
            let rows = call(&mut client, &ExplainLag { group, share_starts: Vec::new() }).await;
            for row in rows.unwrap_or_default() {
                let is_idle = row.records == Some(0);
                assert!(
                    !is_idle || row.lag.behind_ms == Some(0),
                    "tenants: no record is unread: {row:?}"
                );
            }
        }
    }
}
