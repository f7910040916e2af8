//! Prints in the formats of Kafka's scripts, which health checks match with grep. The image's
//! stand-ins for those scripts call this hidden command (`broker/packaging/image/kafka-tool`).

use std::rc::Rc;
use std::time::Duration;

use clap::{Args, Subcommand};
use ringlane_client::cluster::{self, BrokerDescription};
use ringlane_client::{
    Admin, Client, ConfigResource, ConfigSource, Connection, Error, PartitionInfo, TopicInfo,
    groups,
};
use ringlane_command::connect::Connect;
use ringlane_command::escape;
use ringlane_command::failure::Failure;
use ringlane_command::output::{Table, list, print, print_line};
use ringlane_command::selection::whole_names;
use ringlane_wire::ApiKey;
use ringlane_wire::messages::ApiVersionsRequest;
use ringlane_wire::messages::describe_quorum::response::ReplicaState;

use crate::cluster::quorum::{self, Quorum};

/// Print the same output as one of Kafka's scripts.
#[derive(Args)]
pub struct KafkaTool {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Subcommand, Clone)]
enum Command {
    /// As kafka-topics.sh --list.
    ListTopics(Selection),
    /// As kafka-topics.sh --describe.
    DescribeTopics(Selection),
    /// As kafka-consumer-groups.sh --list.
    ListGroups,
    /// As kafka-cluster.sh cluster-id.
    ClusterId,
    /// As kafka-broker-api-versions.sh.
    ApiVersions,
    /// As kafka-metadata-quorum.sh describe --status.
    QuorumStatus,
    /// As kafka-metadata-quorum.sh describe --replication.
    QuorumReplication,
}

#[derive(Args, Clone)]
struct Selection {
    /// A regular expression that must match the whole topic name. Commas separate alternatives.
    #[arg(long)]
    topic: Option<String>,
    /// Leave internal topics out.
    #[arg(long)]
    exclude_internal: bool,
    /// Succeed even if no topic matches.
    #[arg(long)]
    if_exists: bool,
    /// Only partitions with a replica that is not in sync.
    #[arg(long)]
    under_replicated_partitions: bool,
    /// Only partitions without a leader.
    #[arg(long)]
    unavailable_partitions: bool,
}

impl KafkaTool {
    /// Runs the command.
    pub fn run(self) -> Result<(), Failure> {
        // Setup jobs rely on Kafka's scripts waiting for a broker that is still starting. That
        // for API versions does not wait in Kafka either.
        let waits = !matches!(self.command, Command::ApiVersions);
        let timeout = if waits { self.connect.timeout() } else { Duration::ZERO };
        self.connect.run_with(
            |config| config.bootstrap_timeout = timeout,
            move |client| run(client, self.command.clone()),
        )
    }
}

async fn run(client: Client, command: Command) -> Result<(), Failure> {
    match command {
        Command::ListTopics(selection) => {
            selection.topics(&client).await?.iter().try_for_each(|topic| print_line(&topic.name))
        }
        Command::DescribeTopics(selection) => selection.describe(&client).await,
        Command::ListGroups => {
            groups::list(&client).await?.iter().try_for_each(|group| print_line(&group.id))
        }
        Command::ClusterId => {
            print_line(format!("Cluster ID: {}", cluster::describe(&client).await?.id))
        }
        Command::ApiVersions => {
            for broker in cluster::describe(&client).await?.brokers {
                if !broker.is_fenced {
                    print(api_versions(&client, &broker).await)?;
                }
            }
            Ok(())
        }
        Command::QuorumStatus => {
            let id = cluster::describe(&client).await?.id;
            print(quorum_status(&id, &active_quorum(&client).await?))
        }
        Command::QuorumReplication => print(quorum_replication(&active_quorum(&client).await?)),
    }
}

impl Selection {
    async fn topics(&self, client: &Client) -> Result<Vec<Rc<TopicInfo>>, Failure> {
        let pattern = self.topic.as_deref().unwrap_or(".*").replace(',', "|").replace(' ', "");
        let pattern = whole_names(&[pattern])?;
        let mut topics = client.all_topics().await?;
        topics
            .retain(|it| pattern.is_match(&it.name) && !(it.is_internal && self.exclude_internal));
        topics.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(topics)
    }

    async fn describe(&self, client: &Client) -> Result<(), Failure> {
        let topics = self.topics(client).await?;
        if let Some(name) = self.topic.as_ref().filter(|_| topics.is_empty() && !self.if_exists) {
            return Err(format!("Topic '{name}' does not exist as expected").into());
        }
        let is_filtered = self.under_replicated_partitions || self.unavailable_partitions;
        let is_shown = |it: &PartitionInfo| {
            !is_filtered
                || self.under_replicated_partitions && it.isr.len() < it.replicas.len()
                || self.unavailable_partitions && it.leader.is_none()
        };
        for topic in topics {
            let mut text = if is_filtered { String::new() } else { head(client, &topic).await? };
            for (index, it) in topic.partitions.iter().enumerate().filter(|(_, it)| is_shown(it)) {
                text += &format!(
                    "\tTopic: {}\tPartition: {index}\tLeader: {}\tReplicas: {}\tIsr: {}\n",
                    topic.name,
                    it.leader.map_or("none".to_owned(), |leader| leader.to_string()),
                    list(&it.replicas),
                    list(&it.isr),
                );
            }
            print(text)?;
        }
        Ok(())
    }
}

async fn head(client: &Client, topic: &TopicInfo) -> Result<String, Error> {
    let resource = ConfigResource::Topic(topic.name.to_string());
    let configs = Admin::new(client).describe_configs(&resource).await?;
    let set = configs.iter().filter(|it| it.source != ConfigSource::Default);
    let set = set.map(|it| format!("{}={}", it.name, it.value.as_deref().unwrap_or_default()));
    Ok(format!(
        "Topic: {}\tTopicId: {}\tPartitionCount: {}\tReplicationFactor: {}\tConfigs: {}\n",
        topic.name,
        topic.id,
        topic.partitions.len(),
        topic.partitions.first().map_or(0, |first| first.replicas.len()),
        escape::line(&set.collect::<Vec<_>>().join(",")),
    ))
}

/// As in Kafka, a broker that fails is listed with its error, and the command succeeds.
async fn api_versions(client: &Client, broker: &BrokerDescription) -> String {
    let rack = broker.rack.as_deref().unwrap_or("null");
    let name = format!("{} (id: {} rack: {rack} isFenced: false)", broker.address, broker.id);
    let name = escape::line(&name);
    match version_ranges(client, broker).await {
        Ok(ranges) => format!("{name} -> (\n\t{}\n)\n", ranges.join(",\n\t")),
        Err(error) => format!("{name} -> ERROR: {}\n", escape::line(&error.to_string())),
    }
}

async fn version_ranges(client: &Client, broker: &BrokerDescription) -> Result<Vec<String>, Error> {
    let (reactor, config) = (client.reactor(), client.config());
    let connection =
        Connection::open_with(reactor, &broker.address, config, client.dialer()).await?;
    // Under another name than `ringlane`, the broker lists only Kafka's APIs.
    let request = ApiVersionsRequest {
        client_software_name: "ringlane-kafka-tool",
        client_software_version: env!("CARGO_PKG_VERSION"),
        ..Default::default()
    };
    let frame = connection.call(&request).await?;
    let response = frame.decode::<ApiVersionsRequest<'_>>()?;
    frame.check(response.error_code, "", None)?;
    let ranges = response.api_keys.iter().map(|api| {
        let (key, min, max) = (ApiKey::from_code(api.api_key), api.min_version, api.max_version);
        let range = if min == max { min.to_string() } else { format!("{min} to {max}") };
        let usable = key.and_then(|key| connection.version(key).ok());
        let usable = usable.map(|version| format!(" [usable: {version}]")).unwrap_or_default();
        format!("{}({}): {range}{usable}", key.map_or("UNKNOWN", ApiKey::name), api.api_key)
    });
    Ok(ranges.collect())
}

async fn active_quorum(client: &Client) -> Result<Quorum, Failure> {
    let quorum = quorum::describe(client).await?;
    if quorum.active.is_none() {
        return Err("no controller is active: start more of the voters".to_owned().into());
    }
    Ok(quorum)
}

fn lag(quorum: &Quorum, member: &ReplicaState) -> i64 {
    let end = quorum.voters.iter().map(|voter| voter.log_end_offset).max().unwrap_or(0);
    (end - member.log_end_offset).max(0)
}

fn quorum_status(cluster_id: &str, quorum: &Quorum) -> String {
    let ids = |all: &[ReplicaState]| {
        format!("[{}]", list(&all.iter().map(|it| it.replica_id).collect::<Vec<_>>()))
    };
    let lag_max = quorum.voters.iter().map(|voter| lag(quorum, voter)).max().unwrap_or(0);
    let caught_up = || quorum.voters.iter().map(|voter| voter.last_caught_up_timestamp);
    let lag_ms = match caught_up().min().zip(caught_up().max()) {
        _ if lag_max == 0 => 0,
        Some((oldest @ 0.., newest)) => newest - oldest,
        _ => -1,
    };
    let rows = [
        ("ClusterId:", escape::line(cluster_id)),
        ("LeaderId:", quorum.active.unwrap_or(-1).to_string()),
        ("LeaderEpoch:", quorum.epoch.to_string()),
        ("HighWatermark:", quorum.high_watermark.to_string()),
        ("MaxFollowerLag:", lag_max.to_string()),
        ("MaxFollowerLagTimeMs:", lag_ms.to_string()),
        ("CurrentVoters:", ids(&quorum.voters)),
        ("CurrentObservers:", ids(&quorum.observers)),
    ];
    rows.map(|(name, value)| format!("{name:24}{value}\n")).concat()
}

fn quorum_replication(quorum: &Quorum) -> String {
    let head = "NodeId LogEndOffset Lag LastFetchTimestamp LastCaughtUpTimestamp Status";
    let mut table = Table::new(&head.split(' ').collect::<Vec<_>>());
    let voters = quorum.voters.iter().map(|it| (it, "Follower"));
    for (it, role) in voters.chain(quorum.observers.iter().map(|it| (it, "Observer"))) {
        let role = if quorum.active == Some(it.replica_id) { "Leader" } else { role };
        let mut cells = vec![it.replica_id.to_string()];
        cells.extend([it.log_end_offset, lag(quorum, it)].map(|number| number.to_string()));
        cells.extend([it.last_fetch_timestamp, it.last_caught_up_timestamp].map(|n| n.to_string()));
        cells.push(role.to_owned());
        table.row(cells);
    }
    table.text()
}
