//! An operator who moves partitions between brokers, chooses leaders, changes voters and settings.

use std::ops::RangeInclusive;
use std::time::Duration;

use ringlane_controller::MetadataLevel;
use ringlane_reactor::Rng;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::add_raft_voter::Listener;

use super::{Brokers, CONTROLLER_PORT, LOOK_INTERVAL, SYNC_MAX, balancing};
use crate::client::admin::{self, Assignment};
use crate::client::{Client, Failure, PartitionDescription, check};
use crate::coverage;
use crate::faults::Fault;
use crate::workload::{Work, pause, retry_after};

/// Keeps one run short, and lets all replicas be in sync in the end.
const REASSIGNMENTS_MAX: u32 = 16;
const REPLICAS_MAX: usize = 5;
const VOTER_CHANGE_MAX: Duration = Duration::from_secs(6);

/// Starts, changes and cancels reassignments of any partition, without waiting for them.
pub(super) async fn reassign(
    work: Work,
    mut client: Client,
    mut rng: Rng,
    nodes: RangeInclusive<i32>,
    replicas_min: usize,
) {
    for _ in 0..REASSIGNMENTS_MAX {
        pause(&client, &mut rng, 2_000).await;
        if work.is_stopping() {
            return;
        }
        let mut replicas: Vec<i32> = nodes.clone().collect();
        replicas.sort_by_cached_key(|_| rng.next_u64());
        replicas.truncate(REPLICAS_MAX);
        let choices = replicas.len() - replicas_min + 1;
        replicas.truncate(replicas_min + rng.below(choices as u64) as usize);
        match reassign_some(&mut client, &mut rng, replicas).await {
            Ok(())
            | Err(Failure::Code(
                ErrorCode::NO_REASSIGNMENT_IN_PROGRESS | ErrorCode::INVALID_REPLICA_ASSIGNMENT,
            )) => {}
            Err(failure) => retry_after(&mut client, &failure, "reassigning").await,
        }
    }
}

async fn reassign_some(
    client: &mut Client,
    rng: &mut Rng,
    replicas: Vec<i32>,
) -> Result<(), Failure> {
    let target = (!rng.one_in(6)).then_some(replicas);
    let partitions = client.partitions().await?;
    let chosen: Vec<_> = partitions.iter().filter(|_| rng.one_in(4)).collect();
    let assignments: Vec<Assignment<'_>> =
        chosen.iter().map(|one| (one.topic.as_str(), one.partition, target.clone())).collect();
    if assignments.is_empty() {
        return Ok(());
    }
    tracing::info!(?assignments, "reassigning");
    if target.is_some() && assignments.len().is_multiple_of(2) {
        // After an error they run without the throttle.
        _ = balancing::throttle(client, &assignments).await;
    }
    admin::reassign(client, &assignments).await?;
    coverage::count(Fault::Reassignment);
    if rng.one_in(3) {
        // Replicas return while their brokers still delete them, or have not seen them leave.
        pause(client, rng, 100).await;
        let back = chosen.iter().rev();
        let back = back.map(|one| (one.topic.as_str(), one.partition, Some(one.replicas.clone())));
        admin::reassign(client, &back.collect::<Vec<_>>()).await?;
    }
    if rng.one_in(2) {
        admin::elect_preferred_leaders(client).await?;
    }
    Ok(())
}

/// Switches `ringlane.durable` of the topics that were created without it. The audit keeps taking
/// them for topics that a power cut may cost records.
pub(super) async fn change_durability(work: Work, mut client: Client, mut rng: Rng, seed: u64) {
    let topics: Vec<_> = work.topics.iter().filter(|topic| !topic.durable).collect();
    let first_level = format!("the cluster has {};", MetadataLevel::V1);
    while !topics.is_empty() && !work.is_stopping() {
        pause(&client, &mut rng, work.poll_ms(2_000)).await;
        let topic = &topics[rng.below(topics.len() as u64) as usize].name;
        let (durable, commit) = match rng.below(4) {
            0 if starts_with_quorum(seed) => ("true", "quorum"),
            0 | 1 => ("true", "isr"),
            _ => ("false", "isr"),
        };
        let settings = [("ringlane.durable", durable), ("ringlane.commit", commit)];
        let result = match admin::alter_topic_configs(&mut client, topic, &settings).await {
            // A new cluster stays at the first metadata level until every node has responded.
            Ok((ErrorCode::INVALID_CONFIG, message)) if message.contains(&first_level) => continue,
            response => response.and_then(|(code, _message)| check(code)),
        };
        match result {
            Ok(()) => coverage::count(Fault::DurabilityChange),
            Err(failure) => retry_after(&mut client, &failure, "changing durability").await,
        }
    }
}

/// Returns whether `ringlane.commit=quorum` is the brokers' default, as in half of all seeds.
pub(super) fn starts_with_quorum(seed: u64) -> bool {
    Rng::new(seed ^ 0x7175_6f72_756d).one_in(2)
}

/// Switches `ringlane.commit` of any durable topic, and `min.insync.replicas` of the producers'.
/// Some changes also limit the topic's records, and throttle its followers.
pub(super) async fn change_commit(work: Work, mut client: Client, mut rng: Rng) {
    while !work.is_stopping() {
        pause(&client, &mut rng, work.poll_ms(1_000)).await;
        match change_some_commit(&work, &mut client, &mut rng).await {
            Ok(()) => coverage::count(Fault::CommitChange),
            // The topic is not durable, was deleted or has ACLs, or the cluster is being founded.
            Err(Failure::Code(
                ErrorCode::INVALID_CONFIG
                | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
                | ErrorCode::TOPIC_AUTHORIZATION_FAILED,
            )) => {}
            Err(failure) => retry_after(&mut client, &failure, "changing the commit mode").await,
        }
    }
}

async fn change_some_commit(
    work: &Work,
    client: &mut Client,
    rng: &mut Rng,
) -> Result<(), Failure> {
    let partitions = client.partitions().await?;
    let chosen = partitions.get(rng.below(partitions.len() as u64) as usize);
    let topic = &chosen.ok_or(Failure::Code(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION))?.topic;
    let mut settings = vec![("ringlane.commit", if rng.one_in(3) { "isr" } else { "quorum" })];
    if work.topics.iter().any(|spec| spec.name == *topic && spec.durable) && rng.one_in(2) {
        settings.push(("min.insync.replicas", ["1", "2", "3"][rng.below(3) as usize]));
    }
    if settings[0].1 == "isr" {
        // No record is that large.
        settings.push(("max.decompressed.message.bytes", "1000000"));
        settings.push(("follower.replication.throttled.replicas", "*"));
        balancing::set(client, "follower.replication.throttled.rate", "200000").await?;
    }
    admin::configure(client, topic, &settings).await
}

/// Makes `node` the leader of every partition that it has a replica of.
pub(super) fn lead_everything(brokers: &mut Brokers, node: i32) {
    tracing::info!(node, "moving all leaders");
    converge(brokers, |partition| {
        let mut replicas = partition.replicas.clone();
        replicas.sort_by_key(|replica| *replica != node);
        (replicas[0] == node && partition.leader != Some(node)).then_some(replicas)
    });
}

/// Gives every partition with fewer than three replicas one on each of the first brokers.
pub(super) fn replicate_everything(brokers: &mut Brokers) {
    let nodes = brokers.nodes().take(REPLICAS_MAX);
    converge(brokers, |partition| (partition.replicas.len() < 3).then(|| nodes.clone().collect()));
}

/// Reassigns partitions and elects their preferred leaders, until `target` has none to change.
fn converge(brokers: &mut Brokers, target: impl Fn(&PartitionDescription) -> Option<Vec<i32>>) {
    let deadline = brokers.simulation.now() + SYNC_MAX;
    loop {
        let partitions = brokers.wait_in_sync().into_iter();
        let changes: Vec<_> = partitions.filter_map(|one| Some((target(&one)?, one))).collect();
        if changes.is_empty() {
            return;
        }
        assert!(brokers.simulation.now() < deadline, "bounded: not reassigned: {changes:?}");
        brokers.client(|mut client| async move {
            let assignments = changes
                .iter()
                .map(|(replicas, one)| (one.topic.as_str(), one.partition, Some(replicas.clone())));
            let reassigned = admin::reassign(&mut client, &assignments.collect::<Vec<_>>()).await;
            if let Err(failure) = reassigned.and(admin::elect_preferred_leaders(&mut client).await)
            {
                retry_after(&mut client, &failure, "moving leaders").await;
            }
        });
    }
}

/// Tries once to add `node` to the voters or to remove it. Returns whether that changed anything.
pub(super) fn try_set_voter(
    brokers: &mut Brokers,
    node: i32,
    votes: bool,
) -> Result<bool, Failure> {
    let member = brokers.member(node);
    let host = member.name.clone().unwrap_or_else(|| member.address.ip().to_string());
    brokers.client(move |mut client| async move {
        let listener = Listener { name: "CONTROLLER", host: &host, port: CONTROLLER_PORT };
        let reactor = client.reactor().clone();
        let change = admin::set_voter(&mut client, node, votes.then_some(listener));
        let changed = reactor.timeout(VOTER_CHANGE_MAX, change).await;
        changed.unwrap_or(Err(Failure::Code(ErrorCode::REQUEST_TIMED_OUT)))
    })
}

/// Makes every controller a voter.
pub(super) fn restore_voters(brokers: &mut Brokers) {
    let deadline = brokers.simulation.now() + SYNC_MAX;
    for node in brokers.controllers() {
        while let Err(failure) = try_set_voter(brokers, node, true) {
            assert!(brokers.simulation.now() < deadline, "bounded: {node} cannot vote: {failure}");
            brokers.simulation.run_for(LOOK_INTERVAL);
        }
    }
}
