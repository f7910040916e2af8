//! Repeats the steady load with Kafka's own Java producer. If it measures what our generator did,
//! the comparison does not depend on our client.

use std::io;
use std::time::Duration;

use ringlane_client::{Admin, Client, ClientConfig, Error, NewTopic};
use ringlane_properties::Properties;
use ringlane_transport::Dialer;
use serde::Serialize;

use super::contender::Contender;
use crate::agents::on_a_shard;
use crate::brokers::java_producer;
use crate::generator::{addresses, topic_settings};
use crate::result::RunResult;
use crate::scenario::Scenario;
use crate::workload::Durability;

/// The producer's JVM compiles during these.
const WARM_UP_S: f64 = 20.0;

/// Medians agree within the larger of these. The tool counts whole milliseconds.
const TOLERANCE_MS: f64 = 2.0;
const TOLERANCE_SHARE: f64 = 0.25;

/// Both tools' produce latencies with one broker.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct JavaCheck {
    target: String,
    /// p50 and p99.
    ours_ms: [f64; 2],
    java_ms: Option<[f64; 2]>,
    /// Whether the medians agree. Null if the tool has failed.
    agrees: Option<bool>,
    /// Why it has.
    error: Option<String>,
}

/// How long [`check`] sends records.
pub(super) fn length(scenario: &Scenario) -> Duration {
    Duration::from_secs_f64(WARM_UP_S) + scenario.duration.0
}

/// Runs the tool on `cpus` with the load of `scenario`, of which our generator has measured `ours`.
pub(super) fn check(
    (broker, durability): (&Contender, Durability),
    (scenario, replicas): (&Scenario, Option<i16>),
    cpus: &[usize],
    ours: &RunResult,
) -> JavaCheck {
    let name = format!("ringlane-bench-java-{}", std::process::id());
    let mut topic = NewTopic::new(&name, scenario.partitions as i32);
    topic.replication_factor = replicas;
    if broker.declared.is_none() {
        topic.configs = topic_settings(durability, broker.name.starts_with("ringlane"));
    }
    let rate = ours.rates.asked_per_s.unwrap_or_default();
    let (shortest, longest) = scenario.record_size.range();
    let records = |seconds: f64| (rate * seconds) as u64;
    let arguments = format!(
        "--bootstrap-server {} --topic {name} --throughput {rate:.0} --record-size {} \
         --num-records {} --warmup-records {} --command-property linger.ms={} batch.size={}",
        broker.address,
        shortest.midpoint(longest),
        records(length(scenario).as_secs_f64()),
        records(WARM_UP_S),
        scenario.linger.0.as_millis(),
        scenario.batch_size.0,
    );
    let mut arguments: Vec<String> = arguments.split(' ').map(str::to_owned).collect();
    // Those of `--tls`, which hold no secret.
    let client = broker.client.clone();
    let property = |key| Some(format!("{key}={}", client.non_empty(key)?));
    arguments.extend(client.keys().filter_map(property));
    let outcome = administer((&broker.address, &client), &topic, true).and_then(|()| {
        let printed = java_producer(cpus, &arguments);
        administer((&broker.address, &client), &topic, false).map(|()| printed)
    });
    let latency = &ours.produce_latency_us;
    JavaCheck::new(
        &broker.name,
        [latency.p50 / 1e3, latency.p99 / 1e3],
        &outcome.unwrap_or_else(|why| why.to_string()),
    )
}

/// Creates `topic`, or deletes it.
fn administer(
    (target, client): (&str, &Properties),
    topic: &NewTopic,
    creates: bool,
) -> io::Result<()> {
    let input = (target.to_owned(), client.clone(), topic.clone());
    on_a_shard(input, async move |reactor, (target, client, topic): (String, _, NewTopic)| {
        let dialer = Dialer::for_client(&reactor, &client).await.map_err(|it| it.to_string())?;
        let done: Result<(), Error> = async {
            let config = ClientConfig::new(addresses(&target));
            let client = Client::connect_with(&reactor, config, dialer).await?;
            match creates {
                true => Admin::new(&client).create_topic(&topic).await.map(drop),
                false => Admin::new(&client).delete_topic(&topic.name).await,
            }
        }
        .await;
        done.map_err(|error| format!("its topic {}: {error}", topic.name))
    })
    .map_err(io::Error::other)
}

impl JavaCheck {
    /// `printed` is the tool's output, or why there is none.
    fn new(target: &str, ours_ms: [f64; 2], printed: &str) -> Self {
        let java_ms = percentiles_ms(printed);
        let last_line = printed.lines().last().unwrap_or("no output");
        let error = java_ms.is_none().then(|| last_line.to_owned());
        let tolerance = TOLERANCE_MS.max(TOLERANCE_SHARE * ours_ms[0]);
        let agrees = java_ms.map(|[p50, _]| (p50 - ours_ms[0]).abs() <= tolerance);
        Self { target: target.to_owned(), ours_ms, java_ms, agrees, error }
    }

    pub(super) fn sentence(&self) -> String {
        let (target, [p50, p99]) = (&self.target, self.ours_ms);
        let Some([java_p50, java_p99]) = self.java_ms else {
            let why = self.error.as_deref().unwrap_or_default();
            return format!("Kafka's Java producer failed against {target}: {why}");
        };
        let verb = if self.agrees == Some(true) { "agrees" } else { "does not agree" };
        format!(
            "with {target}, Kafka's Java producer {verb} with the load generator: p50 {java_p50} \
             against {p50:.1} ms, p99 {java_p99} against {p99:.1} ms"
        )
    }
}

/// p50 and p99 in the tool's summary of the records after its warm-up.
fn percentiles_ms(printed: &str) -> Option<[f64; 2]> {
    let summary = printed.lines().rfind(|line| line.contains("steady state records sent"))?;
    let find =
        |suffix| summary.split(", ").find_map(|part| part.strip_suffix(suffix)?.parse().ok());
    Some([find(" ms 50th")?, find(" ms 99th")?])
}

#[test]
fn the_tools_median_after_its_warm_up_is_compared() {
    let printed = "9 records sent, 1.0 records/sec, 90 ms 50th, 95 ms 95th, 99 ms 99th.\n\
                   5 steady state records sent, 1.0 records/sec, 3 ms 50th, 6 ms 95th, 9 ms 99th, \
                   12 ms 99.9th.\n";
    let check = |ours, printed: &str| JavaCheck::new("x", [ours, 7.0], printed);
    assert_eq!(check(1.5, printed).java_ms, Some([3.0, 9.0]));
    assert_eq!([1.5, 0.5].map(|ours| check(ours, printed).agrees), [Some(true), Some(false)]);
    assert!(check(1.5, "no such option").sentence().ends_with("failed against x: no such option"));
}
