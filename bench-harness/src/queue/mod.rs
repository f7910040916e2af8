//! The queue scenario: the members of a share group receive and accept every record of a topic.
//! Each pass has a group of its own, which joins before the measurement begins.

mod pass;
mod tally;

use std::time::Duration;

use pass::Pass;
use ringlane_client::{Admin, Client, ClientConfig, Error, NewTopic};
use ringlane_properties::Properties;
use ringlane_reactor::Reactor;
use ringlane_transport::Dialer;
use serde::Serialize;

use crate::generator::addresses;
use crate::percentiles::{Percentiles, latencies};

/// What is measured.
#[derive(Clone, Debug, Serialize, clap::Args)]
pub(crate) struct Load {
    /// The number of records in one pass.
    #[arg(long, default_value_t = 1_000_000, value_parser = from(1, 100_000_000))]
    records: u32,
    /// The size of a record's value, in bytes.
    #[arg(long, default_value_t = 100, value_parser = from(8, 1_000_000))]
    record_bytes: u32,
    /// The number of partitions of the topic.
    #[arg(long, default_value_t = 4, value_parser = from(1, 10_000))]
    partitions: u32,
    /// The number of members of the share group.
    #[arg(long, default_value_t = 8, value_parser = from(1, 1000))]
    consumers: u32,
    /// Records that one fetch asks for (max.poll.records). Brokers round it up to whole batches.
    #[arg(long, default_value_t = 500, value_parser = from(1, 100_000))]
    fetch_records: u32,
    /// Do not round a fetch up to whole batches (share.acquire.mode=record_limit).
    #[arg(long)]
    strict: bool,
    /// Produce this many records a second during each pass, instead of a backlog beforehand.
    /// Latency is then measured, and the CPU time includes producing.
    #[arg(long, value_parser = from(1, 100_000_000))]
    rate: Option<u32>,
    /// The number of warm-up passes, which are not measured. They let a JVM compile its code.
    #[arg(long, default_value_t = 5, value_parser = from(0, 1000))]
    warm_up_passes: u32,
    /// The number of measured passes.
    #[arg(long, default_value_t = 3, value_parser = from(1, 1000))]
    passes: u32,
}

fn from(least: i64, most: i64) -> clap::builder::RangedI64ValueParser<u32> {
    clap::value_parser!(u32).range(least..=most)
}

/// A cluster to measure.
#[derive(Clone)]
pub(crate) struct Target {
    pub(crate) name: String,
    pub(crate) address: String,
    /// Its processes, if they are on this host.
    pub(crate) pids: Vec<u32>,
    pub(crate) client: Properties,
}

/// The result of all measured passes.
#[derive(Debug, Serialize)]
pub(crate) struct Row {
    pub(crate) name: String,
    pub(crate) records_per_second: f64,
    /// For a delivered and acknowledged record.
    pub(crate) cpu_us_per_record: Option<f64>,
    /// From the time at which a record was due to be sent until its delivery.
    pub(crate) latency_us: Option<Percentiles>,
    /// Records that were lost, repeated or changed, or whose acknowledgement failed.
    pub(crate) faulty_records: u64,
}

/// Runs all passes, and deletes their topics and groups.
pub(crate) async fn measure(reactor: Reactor, target: Target, load: Load) -> Result<Row, Error> {
    let dialer = Dialer::for_client(&reactor, &target.client).await;
    let dialer = dialer.map_err(|error| Error::Invalid(error.to_string()))?;
    let mut config = ClientConfig::new(addresses(&target.address));
    config.unknown_topic_timeout = Duration::from_secs(10);
    let client = Client::connect_with(&reactor, config, dialer).await?;
    let count = load.warm_up_passes + load.passes;
    // Passes share a backlog, but not a topic that is written while they run.
    let (topics, passes_each) = if load.rate.is_some() { (count, 1) } else { (1, count) };
    let (admin, mut passes) = (Admin::new(&client), Vec::new());
    for _ in 0..topics {
        let topic = format!("ringlane-bench-queue-{:08x}", reactor.random_u64() as u32);
        admin.create_topic(&NewTopic::new(&topic, load.partitions as i32)).await?;
        let result = pass::run_all(&client, &topic, &load, &target.pids, passes_each).await;
        let deleted = admin.delete_topic(&topic).await;
        passes.extend(result?);
        deleted?;
    }
    Ok(summarize(target.name, &load, &passes))
}

fn summarize(name: String, load: &Load, all: &[Pass]) -> Row {
    let passes = &all[load.warm_up_passes as usize..];
    let records = f64::from(load.records) * f64::from(load.passes);
    let elapsed: Duration = passes.iter().map(|pass| pass.elapsed).sum();
    let cpu: Option<Duration> = passes.iter().map(|pass| pass.cpu).sum();
    let latency = passes.iter().fold(latencies(), |sum, pass| sum + &pass.latency);
    Row {
        name,
        records_per_second: records / elapsed.as_secs_f64(),
        cpu_us_per_record: cpu.map(|cpu| cpu.as_secs_f64() * 1e6 / records),
        latency_us: load.rate.map(|_| Percentiles::of(&latency)),
        faulty_records: all.iter().map(|pass| pass.faulty_records).sum(),
    }
}
