//! Who causes the load: the rates of topics, partitions, clients and cores over the last seconds.
//! Each broker reports its busiest, and [`describe`] merges the reports.

use std::collections::BTreeMap;
use std::time::Duration;

use ringlane_wire::ErrorCode;
use serde::{Deserialize, Serialize};

use crate::client::Client;
use crate::error::Error;
use crate::manage::{self, Call};
use crate::metadata::NodeId;

/// The shortest time over which a broker computes rates.
pub const WINDOW_MIN: Duration = Duration::from_secs(1);

/// The most rows of each kind that a broker reports.
pub const ROWS_MAX: usize = 10_000;

/// Stands for the topics or clients that a broker's bounded tables had no room for. No topic can
/// have this name.
pub const OTHER: &str = "(other)";

/// A broker that takes longer is reported as missing, so that it does not hold up the others.
const TIMEOUT: Duration = Duration::from_secs(3);

/// A request costs a broker about as much CPU time as this many bytes of records.
const REQUEST_BYTES: f64 = 4096.0;

/// Batches below this size are tiny, if a client sends at least [`TINY_BATCHES_MIN`] a second.
const TINY_BATCH_BYTES: f64 = 2048.0;
const TINY_BATCHES_MIN: f64 = 100.0;

/// The bytes per second from which a consumer's reads from disk are worth naming.
const COLD_BYTES_MIN: f64 = 100_000.0;

/// Asks one broker for its rates. It needs Describe on the cluster, and reports only the topics
/// that the caller may describe.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DescribeLoad {
    /// How many of the busiest topics, partitions and clients to report, up to [`ROWS_MAX`].
    pub rows: usize,
    /// Limits the topics and the partitions to those of this topic.
    pub topic: Option<String>,
}

impl DescribeLoad {
    /// Asks for that many rows of each kind.
    pub fn new(rows: usize) -> Self {
        Self { rows, topic: None }
    }
}

impl Call for DescribeLoad {
    const NAME: &str = "load.describe";
    type Response = Load;
}

/// Amounts per second.
#[derive(Clone, Copy, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Rates {
    /// For a client or a broker, all requests. For a topic, each of its partitions in a produce,
    /// or with records or an error in a fetch response.
    pub requests: f64,
    /// Error codes in responses.
    pub errors: f64,
    /// Bytes of acknowledged batches.
    pub produced_bytes: f64,
    /// Records in them.
    pub produced_records: f64,
    /// Acknowledged batches.
    pub produced_batches: f64,
    /// Bytes of records sent to consumers.
    pub fetched_bytes: f64,
    /// Of these, the bytes that came from a disk or from the remote store.
    pub cold_bytes: f64,
    /// Seconds for which quotas paused a client, summed over its responses.
    pub throttled_seconds: f64,
}

impl Rates {
    /// Returns an estimate of what the traffic costs, by which rows are ranked.
    pub fn weight(&self) -> f64 {
        self.produced_bytes + self.fetched_bytes + self.requests * REQUEST_BYTES
    }

    /// Returns the mean size of a produced batch, if there was one.
    pub fn batch_bytes(&self) -> Option<f64> {
        (self.produced_batches > 0.0).then(|| self.produced_bytes / self.produced_batches)
    }

    fn add(&mut self, other: &Self) {
        self.requests += other.requests;
        self.errors += other.errors;
        self.produced_bytes += other.produced_bytes;
        self.produced_records += other.produced_records;
        self.produced_batches += other.produced_batches;
        self.fetched_bytes += other.fetched_bytes;
        self.cold_bytes += other.cold_bytes;
        self.throttled_seconds += other.throttled_seconds;
    }
}

/// The load of one broker or of several. Topics, partitions, clients and cores are sorted, the
/// busiest first.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Load {
    /// The brokers that reported, by id.
    pub brokers: Vec<BrokerLoad>,
    /// Topics with traffic.
    pub topics: Vec<TopicLoad>,
    /// Partitions with traffic, once for each broker that served them.
    pub partitions: Vec<PartitionLoad>,
    /// Clients with traffic.
    pub clients: Vec<ClientLoad>,
    /// Every core.
    pub cores: Vec<CoreLoad>,
    /// The brokers that did not report, each with the reason.
    pub missing: Vec<(NodeId, String)>,
}

/// The load of a broker.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct BrokerLoad {
    /// Its id.
    pub broker: NodeId,
    /// Its release.
    pub version: String,
    /// The time that its rates cover. It is 0 in the first response after a pause, which has none.
    pub seconds: f64,
    /// All its clients together.
    pub rates: Rates,
    /// Bytes per second that it sent to followers.
    pub replication_sent_bytes: f64,
    /// Bytes per second that it received from leaders.
    pub replication_received_bytes: f64,
}

/// The load of a topic.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TopicLoad {
    /// Its name, or [`OTHER`].
    pub topic: String,
    /// Its traffic.
    pub rates: Rates,
}

/// The load of a partition on one broker.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PartitionLoad {
    /// Its topic.
    pub topic: String,
    /// Its index.
    pub partition: i32,
    /// The broker that received the requests.
    pub broker: NodeId,
    /// The core that has its replica there, if there is one.
    pub core: Option<u16>,
    /// Its traffic.
    pub rates: Rates,
}

/// The load of all connections with one principal and client id.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ClientLoad {
    /// The principal, such as `User:alice`, or [`OTHER`].
    pub user: String,
    /// Its `client.id`, or [`OTHER`].
    pub client_id: String,
    /// The address of one of its connections, without the port.
    pub host: String,
    /// Its traffic.
    pub rates: Rates,
}

/// The load of a core.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CoreLoad {
    /// Its broker.
    pub broker: NodeId,
    /// The index of its shard.
    pub core: u16,
    /// The share of the time that its thread ran, from 0 to 1.
    pub cpu: f64,
    /// Its client connections.
    pub connections: u64,
    /// Requests per second on them.
    pub requests: f64,
    /// Bytes per second from them.
    pub received_bytes: f64,
    /// Bytes per second to them.
    pub sent_bytes: f64,
    /// Bytes per second of durable batches that bypassed its journals.
    pub written_once_bytes: f64,
}

/// A client that costs more than it needs to.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Finding {
    /// What it does.
    pub kind: FindingKind,
    /// Its principal.
    pub user: String,
    /// Its `client.id`.
    pub client_id: String,
    /// What it does and the remedy, to follow its name.
    pub message: String,
}

/// The kinds of [`Finding`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum FindingKind {
    /// A producer sends many small batches.
    TinyBatches,
    /// A consumer reads records that are no longer in memory.
    ColdReads,
}

impl Load {
    /// Sorts the rows, the busiest first, and keeps `rows` topics, partitions and clients.
    pub fn rank(&mut self, rows: usize) {
        fn busiest<T>(all: &mut Vec<T>, rows: usize, rates: impl Fn(&T) -> &Rates) {
            all.sort_by(|a, b| rates(b).weight().total_cmp(&rates(a).weight()));
            all.truncate(rows);
        }
        busiest(&mut self.topics, rows, |it| &it.rates);
        busiest(&mut self.partitions, rows, |it| &it.rates);
        busiest(&mut self.clients, rows, |it| &it.rates);
        self.cores.sort_by(|a, b| b.cpu.total_cmp(&a.cpu));
    }

    /// Returns the producers with tiny batches and the consumers that read from disk.
    pub fn findings(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        for ClientLoad { user, client_id, rates, .. } in &self.clients {
            let mut add = |kind, message| {
                let (user, client_id) = (user.clone(), client_id.clone());
                findings.push(Finding { kind, user, client_id, message });
            };
            if let Some(bytes) = rates.batch_bytes().filter(|bytes| *bytes < TINY_BATCH_BYTES)
                && rates.produced_batches >= TINY_BATCHES_MIN
            {
                let batches = rates.produced_batches;
                let message =
                    format!("sends {batches:.0} batches/s of {bytes:.0} bytes; raise linger.ms");
                add(FindingKind::TinyBatches, message);
            }
            if rates.cold_bytes >= COLD_BYTES_MIN {
                let megabytes = rates.cold_bytes / 1e6;
                let message = format!(
                    "reads {megabytes:.1} MB/s from disk or the remote store; check its lag, or \
                     set a consumer_byte_rate quota"
                );
                add(FindingKind::ColdReads, message);
            }
        }
        findings
    }

    /// Adds the reports of several brokers.
    fn merge(reports: Vec<Self>) -> Self {
        let mut all = Self::default();
        let mut topics = BTreeMap::<String, Rates>::new();
        let mut clients = BTreeMap::<(String, String), ClientLoad>::new();
        for report in reports {
            all.brokers.extend(report.brokers);
            all.partitions.extend(report.partitions);
            all.cores.extend(report.cores);
            for TopicLoad { topic, rates } in report.topics {
                topics.entry(topic).or_default().add(&rates);
            }
            for client in report.clients {
                let key = (client.user.clone(), client.client_id.clone());
                clients.entry(key).and_modify(|sum| sum.rates.add(&client.rates)).or_insert(client);
            }
        }
        all.topics = topics.into_iter().map(|(topic, rates)| TopicLoad { topic, rates }).collect();
        all.clients = clients.into_values().collect();
        all
    }
}

/// Asks every live broker, and merges their reports. If nobody has asked for 10 s, this takes
/// [`WINDOW_MIN`], because a broker computes rates only while they are watched.
///
/// # Errors
/// When no broker can be asked, or none reports. Otherwise failures are in [`Load::missing`].
pub async fn describe(client: &Client, call: &DescribeLoad) -> Result<Load, Error> {
    // A row that misses one broker's list would lack that broker's share in the sum.
    let wider = DescribeLoad { rows: call.rows.saturating_mul(4).max(100), ..call.clone() };
    let all = manage::ask_brokers(client, async |node| ask(client, node, &wider).await).await?;
    let fenced = all.fenced.iter().map(|id| (*id, "it is fenced".to_owned()));
    let failed = all.failed.iter().map(|(id, error)| (*id, reason(error)));
    let mut missing = Vec::from_iter(fenced.chain(failed));
    let reports = all.responses.into_iter().map(|(_, report)| report).collect::<Vec<_>>();
    missing.sort();
    let mut load = Load { missing, ..Load::merge(reports) };
    load.rank(call.rows);
    Ok(load)
}

async fn ask(client: &Client, node: NodeId, call: &DescribeLoad) -> Result<Load, Error> {
    let load = manage::call_node_within(client, node, TIMEOUT, call).await?;
    if load.brokers.iter().all(|broker| broker.seconds != 0.0) {
        return Ok(load);
    }
    client.reactor().sleep(WINDOW_MIN).await;
    manage::call_node_within(client, node, TIMEOUT, call).await
}

fn reason(error: &Error) -> String {
    match error {
        Error::TimedOut { after, .. } => format!("no response in {} s", after.as_secs()),
        Error::Refused(refusal) if refusal.code != ErrorCode::UNSUPPORTED_VERSION => {
            error.to_string()
        }
        Error::Refused(_) | Error::Unsupported { .. } => "its release does not report \
            rates"
            .to_owned(),
        _ => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client(client_id: &str, rates: Rates) -> ClientLoad {
        ClientLoad { client_id: client_id.into(), rates, ..ClientLoad::default() }
    }

    fn producing(batches: f64, bytes_each: f64) -> Rates {
        let produced_bytes = batches * bytes_each;
        Rates { requests: batches, produced_batches: batches, produced_bytes, ..Rates::default() }
    }

    #[test]
    fn a_client_of_several_brokers_is_ranked_by_its_sum() {
        let report = |clients| Load { clients, ..Load::default() };
        let (spread, local) = (producing(10.0, 1e5), producing(15.0, 1e5));
        let mut load = Load::merge(vec![
            report(vec![client("local", local), client("spread", spread)]),
            report(vec![client("spread", spread)]),
        ]);
        load.rank(1);
        let [busiest] = &load.clients[..] else { panic!("{:?}", load.clients) };
        assert_eq!((busiest.client_id.as_str(), busiest.rates), ("spread", producing(20.0, 1e5)));
    }

    #[test]
    fn many_small_requests_outrank_a_few_more_bytes() {
        assert!(producing(5000.0, 100.0).weight() > producing(10.0, 1e5).weight());
    }

    #[test]
    fn only_frequent_tiny_batches_and_sizeable_cold_reads_are_findings() {
        let fetching = |cold_bytes| Rates { fetched_bytes: 1e8, cold_bytes, ..Rates::default() };
        let clients = vec![
            client("tiny", producing(500.0, 90.0)),
            client("rare", producing(5.0, 90.0)),
            client("batched", producing(500.0, 16e3)),
            client("replay", fetching(5e7)),
            client("tail", fetching(1e3)),
        ];
        let findings = Load { clients, ..Load::default() }.findings();
        let found: Vec<_> = findings.iter().map(|it| (it.client_id.as_str(), it.kind)).collect();
        assert_eq!(found, [("tiny", FindingKind::TinyBatches), ("replay", FindingKind::ColdReads)]);
    }
}
