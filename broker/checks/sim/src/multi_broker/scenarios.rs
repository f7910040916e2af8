//! Single scenarios with three brokers, one a file: how a cluster meets one misfortune, told in a
//! few lines. Clients follow leaders, and repeat what was refused for now, as applications do.

mod acls;
mod ageing;
mod audit_log;
mod bad_disk;
mod balancing;
mod best_log_leads;
mod broker_is_removed;
mod broker_lags;
mod client_instance_reconnects;
mod clock_steps;
mod cluster_forms;
mod connection_limits;
mod console;
mod consumer_groups;
mod controller_is_replaced;
mod coordinator_below_min_isr;
mod coordinator_is_cut_off;
mod core_endpoints;
mod default_replicas;
mod deleted_records;
mod distant_follower;
mod elected_while_it_cuts;
mod first_batch_is_refused;
mod first_coordinator;
mod follower_catches_up;
mod follower_fences_an_old_leader;
mod follower_high_watermark;
mod full_links;
mod group_offsets;
mod groups_go_on;
mod handover;
mod hung_disk;
mod internal_topics_grow;
mod killed_while_it_founds;
mod last_replica_loses_records;
mod leader_hints;
mod leader_is_cut_off;
mod leader_is_killed;
mod leadership_checks;
mod library;
mod limits_warn;
mod links_with_room;
mod load;
mod lost_disk;
mod many_brokers;
mod metadata_change_costs;
mod metadata_level;
mod min_insync_replicas;
mod mirrors;
mod missing_directory;
mod mistakes;
mod network_fails;
mod new_connections;
mod new_disk_and_killed;
mod offline_log;
mod old_timestamps;
mod open_ports;
mod ordinary_restarts;
mod power_cut_everywhere;
mod producer_is_early;
mod queues;
mod quorum_commit;
mod quorum_is_described;
mod quorum_is_recovered;
mod quotas;
mod recent_snapshot;
mod record_limit;
mod replaced_transaction_coordinator;
mod replica_returns;
mod replication_errors;
mod rest_proxy;
mod restored_directory;
mod rolling_restart;
mod sasl;
mod saturated_broker;
mod schema_contexts;
mod schema_registry;
mod secured_listeners;
mod stale_metadata;
mod stalled_producer;
mod streams_groups;
mod tenants;
mod throttles;
mod tiered;
mod topic_becomes_durable;
mod transaction_markers;
mod unknown_partitions_in_a_fetch;
mod unserved;
mod webhooks;
mod wrong_directory;

use ringlane_batch::Codec;
use ringlane_wire::messages::DescribeQuorumRequest;
use ringlane_wire::messages::describe_quorum::{PartitionData, TopicData, response::ReplicaState};

use super::{Brokers, replicas_are_equal};
use crate::client::{Acks, Client, Failure, ProduceSpec, TopicSpec, batch_of, decode};
use crate::tests::Seeds;
use crate::workload::passes;

const SEEDS: Seeds = Seeds { plain: 1, long: 5 };
/// The topic of all scenarios. It has one partition.
const TOPIC: &str = "orders";

/// Repeats `ask` until it succeeds.
async fn insist<T>(
    client: &mut Client,
    mut ask: impl AsyncFnMut(&mut Client) -> Result<T, Failure>,
) -> T {
    loop {
        match ask(client).await {
            Ok(answer) => return answer,
            Err(Failure::Code(code)) => assert!(passes(code), "{code}"),
            Err(Failure::Io(_)) => {}
        }
        client.back_off().await;
    }
}

/// Creates the topic with `replicas` replicas.
fn create(brokers: &mut Brokers, replicas: i16) {
    let topic = TopicSpec { replicas, ..TopicSpec::durable(TOPIC, 1) };
    let created =
        brokers.client(move |mut client| async move { client.create_topic(&topic).await });
    created.expect("nothing keeps it from being created");
}

/// Produces one value with acks=all until it is acknowledged. It is there once, however often it
/// was sent (KIP-98).
async fn put_once(client: &mut Client, value: &str) -> i64 {
    let (id, epoch) = insist(client, async |client| client.init_producer_id().await).await;
    let batch = batch_of(&[value.as_bytes().to_vec()], Codec::None, Some((id, epoch, 0)));
    let spec = ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch };
    insist(client, async |client| client.produce(&spec).await).await
}

fn put(brokers: &mut Brokers, value: &'static str) -> i64 {
    brokers.client(move |mut client| async move { put_once(&mut client, value).await })
}

/// Everything that consumers see.
fn all(brokers: &mut Brokers) -> Vec<String> {
    brokers.client(|mut client| async move {
        insist(&mut client, async |client| client.all(TOPIC).await).await
    })
}

/// Returns the sum of the series that begin with `prefix`, over all brokers.
fn sum_of_metric(brokers: &mut Brokers, prefix: &'static str) -> u64 {
    let hosts: Vec<_> = brokers.nodes().map(|node| brokers.member(node).address.ip()).collect();
    brokers.client(async move |client| {
        let mut sum = 0;
        for host in hosts {
            sum += client.metric(host, prefix).await;
        }
        sum
    })
}

/// Waits until a broker exits with an error that contains `cause`. It can then start again.
fn wait_for_error(brokers: &mut Brokers, node: i32, cause: &str) {
    let (member, simulation) = (&brokers.members[node as usize - 1], &mut brokers.simulation);
    let host = member.host;
    member.wait_for_exit(simulation, super::STOP_MAX);
    let exit = format!("{:?}", simulation.exit(host));
    assert!(exit.contains(cause), "seed {}, broker {node}: {exit}", simulation.seed());
    // Another process clears the host's exit status.
    simulation.block_on(host, |_| async {});
    simulation.crash(host, ringlane_reactor::sim::CrashKind::Process);
}

/// The quorum of controllers, as a broker tells it.
struct Quorum {
    active: i32,
    voters: Vec<ReplicaState>,
    others: Vec<ReplicaState>,
}

async fn describe_quorum(client: &mut Client) -> Quorum {
    let partitions = vec![PartitionData { partition_index: 0 }];
    let topics = vec![TopicData { topic_name: "__cluster_metadata", partitions }];
    let frame = client.ask(&DescribeQuorumRequest { topics }).await.expect("a good network");
    let log = decode::<DescribeQuorumRequest<'_>>(&frame).topics.remove(0).partitions.remove(0);
    Quorum { active: log.leader_id, voters: log.current_voters, others: log.observers }
}

/// The broker that leads the topic, and another that has a replica.
fn leader_and_follower(brokers: &mut Brokers) -> (i32, i32) {
    let partitions = brokers.wait_in_sync();
    let orders = partitions.iter().find(|partition| partition.topic == TOPIC);
    let orders = orders.expect("it was created");
    let leader = orders.leader.expect("it is in sync");
    let follower = orders.replicas.iter().find(|replica| **replica != leader);
    (leader, *follower.expect("it has several replicas"))
}

/// Waits until all replicas are in sync, stops the brokers and compares the replicas.
fn assert_equal_replicas(mut brokers: Brokers) {
    let partitions = brokers.wait_in_sync();
    let orders: Vec<_> =
        partitions.into_iter().filter(|partition| partition.topic == TOPIC).collect();
    brokers.stop(brokers.nodes());
    let replicas = brokers.nodes().map(|node| (node, brokers.logs(node))).collect();
    let equal = replicas_are_equal::check(&orders, &replicas);
    equal.unwrap_or_else(|violation| panic!("{violation}"));
}
