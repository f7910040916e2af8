//! `ringlane cluster voters`: the members of the controller quorum (KIP-853).

use clap::{Args, Subcommand};
use ringlane_client::route::{self, Target};
use ringlane_client::{Client, Error, NodeId, balance};
use ringlane_command::connect::Connect;
use ringlane_command::failure::Failure;
use ringlane_command::output::print_line;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::add_raft_voter::Listener;
use ringlane_wire::messages::describe_quorum::response::{Node, PartitionData, ReplicaState};
use ringlane_wire::messages::describe_quorum::{self, TopicData};
use ringlane_wire::messages::{AddRaftVoterRequest, DescribeQuorumRequest, RemoveRaftVoterRequest};
use serde_json::{Value, json};

use super::quorum::{self, METADATA_TOPIC};
use crate::rows::Rows;

const ADD_TIMEOUT_MS: i32 = 20_000;

/// List, check, add and remove the voters of the controller quorum.
#[derive(Args)]
#[command(after_help = "Examples:
  ringlane cluster voters list
  ringlane cluster voters check 1 && ssh controller1 reboot
  ringlane cluster voters add 4
  ringlane cluster voters remove 1")]
pub(super) struct Voters {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Subcommand, Clone, Copy)]
enum Command {
    /// List voters and observers, with their progress in the metadata log.
    List(Rows),
    /// Exit with 1 if the controllers would lose their majority without this node.
    ///
    /// Run it before you stop a dedicated controller. For a broker, `ringlane cluster maintenance`
    /// checks this and its partitions.
    Check {
        /// The node's node.id.
        id: NodeId,
    },
    /// Promote an observer that has the controller role to a voter.
    Add {
        /// The observer's node.id.
        id: NodeId,
    },
    /// Demote a voter to an observer.
    Remove {
        /// The voter's node.id.
        id: NodeId,
    },
}

impl Voters {
    pub(super) fn run(self) -> Result<(), Failure> {
        self.connect.run(move |client| run(client, self.command))
    }
}

async fn run(client: Client, command: Command) -> Result<(), Failure> {
    let partitions = vec![describe_quorum::PartitionData { partition_index: 0 }];
    let topics = vec![TopicData { topic_name: METADATA_TOPIC, partitions }];
    let frame = route::call_once(&client, Target::Any, &DescribeQuorumRequest { topics }).await?;
    let response = frame.decode::<DescribeQuorumRequest<'_>>()?;
    frame.check(response.error_code, METADATA_TOPIC, response.error_message)?;
    let quorum = response.topics.first().and_then(|topic| topic.partitions.first());
    let quorum = quorum.ok_or_else(|| format!("{} described no quorum", frame.address()))?;
    // The members are known without an active controller, too.
    if quorum.error_code != ErrorCode::NOT_LEADER_OR_FOLLOWER {
        frame.check(quorum.error_code, METADATA_TOPIC, quorum.error_message)?;
    }
    match command {
        Command::List(rows) => rows.print(
            "node role log_end lag response_time_ms caught_up_time_ms addresses",
            members(quorum, &response.nodes),
        ),
        Command::Check { id } => {
            let mut members = quorum.current_voters.iter().chain(&quorum.observers);
            if !members.any(|member| member.replica_id == id) {
                return Err(
                    format!("node {id} is unknown; see `ringlane cluster voters list`").into()
                );
            }
            check(&client, id).await
        }
        Command::Add { id } => {
            add(&client, find(&quorum.observers, id, "an observer")?, &response.nodes).await
        }
        Command::Remove { id } => {
            remove(&client, find(&quorum.current_voters, id, "a voter")?).await
        }
    }
}

async fn check(client: &Client, id: NodeId) -> Result<(), Failure> {
    // Kafka has no maintenance.
    let brokers = match balance::status(client).await {
        Err(Error::Unsupported { .. }) => Vec::new(),
        status => status?.brokers,
    };
    quorum::check_majority(&quorum::voters(client).await?, &brokers, id)
        .map_err(|why| format!("do not stop node {id}: {why}"))?;
    print_line(format!("the controllers keep their majority without node {id}"))
}

/// A node that has lost its disk may be listed twice. The entry that responded last is current.
fn find<'a>(all: &'a [ReplicaState], id: NodeId, role: &str) -> Result<&'a ReplicaState, String> {
    let found =
        all.iter().filter(|it| it.replica_id == id).max_by_key(|it| it.last_fetch_timestamp);
    found.ok_or_else(|| format!("node {id} is not {role}; see `ringlane cluster voters list`"))
}

fn listeners<'a>(nodes: &[Node<'a>], id: NodeId) -> Vec<Listener<'a>> {
    let node = nodes.iter().find(|node| node.node_id == id);
    let all = node.into_iter().flat_map(|node| &node.listeners);
    all.map(|it| Listener { name: it.name, host: it.host, port: it.port }).collect()
}

fn members(quorum: &PartitionData<'_>, nodes: &[Node<'_>]) -> Vec<Value> {
    let known = |number: i64| (number >= 0).then_some(number);
    let row = |member: &ReplicaState, role: &str| {
        let (id, log_end) = (member.replica_id, known(member.log_end_offset));
        let addresses: Vec<String> =
            listeners(nodes, id).iter().map(|it| format!("{}:{}", it.host, it.port)).collect();
        json!({
            "node": id, "role": if id == quorum.leader_id { "active" } else { role },
            "directory_id": member.replica_directory_id.to_string(), "addresses": addresses,
            "log_end": log_end, "lag": log_end.map(|end| (quorum.high_watermark - end).max(0)),
            "response_time_ms": known(member.last_fetch_timestamp),
            "caught_up_time_ms": known(member.last_caught_up_timestamp),
        })
    };
    let voters = quorum.current_voters.iter().map(|member| row(member, "voter"));
    voters.chain(quorum.observers.iter().map(|member| row(member, "observer"))).collect()
}

async fn add(client: &Client, member: &ReplicaState, nodes: &[Node<'_>]) -> Result<(), Failure> {
    let (voter_id, cluster_id) = (member.replica_id, client.cluster_id());
    let request = AddRaftVoterRequest {
        cluster_id: cluster_id.as_deref(),
        timeout_ms: ADD_TIMEOUT_MS,
        voter_id,
        voter_directory_id: member.replica_directory_id,
        listeners: listeners(nodes, voter_id),
        ack_when_committed: true,
    };
    let frame = route::call_once(client, Target::Any, &request).await?;
    let response = frame.decode::<AddRaftVoterRequest<'_>>()?;
    frame.check(response.error_code, &format!("node {voter_id}"), response.error_message)?;
    print_line(format!("node {voter_id} is now a voter"))
}

async fn remove(client: &Client, member: &ReplicaState) -> Result<(), Failure> {
    let (voter_id, cluster_id) = (member.replica_id, client.cluster_id());
    let request = RemoveRaftVoterRequest {
        cluster_id: cluster_id.as_deref(),
        voter_id,
        voter_directory_id: member.replica_directory_id,
    };
    let frame = route::call_once(client, Target::Any, &request).await?;
    let response = frame.decode::<RemoveRaftVoterRequest<'_>>()?;
    frame.check(response.error_code, &format!("node {voter_id}"), response.error_message)?;
    print_line(format!("node {voter_id} is now an observer"))
}
