//! `ringlane topic list`: the topics, their sizes, and when they were last used.

use std::collections::BTreeMap;
use std::rc::Rc;

use clap::Args;
use ringlane_client::usage::{self, Activity};
use ringlane_client::{Client, TopicInfo};
use ringlane_command::connect::Connect;
use ringlane_command::failure::Failure;
use ringlane_command::output::{Table, eprint_line, print, print_json};
use ringlane_command::selection::whole_names;
use ringlane_properties::rounded::{duration, size};
use serde_json::json;

use crate::rows::warn_of_missing;

/// List the topics, with their sizes and how long ago they were last written and read.
///
/// SIZE counts one replica of each partition, without the remote store. A broker forgets its reads
/// when it restarts: `>3d` means that no consumer has got a record in the three days since then.
#[derive(Args, Clone)]
pub(super) struct List {
    /// Only topics whose whole name matches one of these regular expressions.
    #[arg(value_name = "PATTERN")]
    patterns: Vec<String>,
    /// Include internal topics, such as __consumer_offsets and _schemas.
    #[arg(long)]
    internal: bool,
    /// As JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    pub(super) connect: Connect,
}

pub(super) async fn run(client: Client, args: List) -> Result<(), Failure> {
    let (all, patterns) = (client.all_topics().await?, whole_names(&args.patterns)?);
    // Kafka's protocol does not call the registry's topic internal, and the JSON follows it.
    let shows_schemas = args.json || args.internal || !patterns.is_empty();
    let topics = Vec::from_iter(all.iter().filter(|topic| {
        (args.internal || !topic.is_internal)
            && (patterns.is_empty() || patterns.is_match(&topic.name))
            && (shows_schemas || &*topic.name != ringlane_registry::TOPIC)
    }));
    let activities = activities(&client, &topics).await;
    // A topic would look unused if the partition that is missing were its busy one.
    let activity = |topic: &TopicInfo| {
        activities.get(&*topic.name).filter(|it| it.leaders >= topic.partitions.len())
    };
    let replicas = |topic: &TopicInfo| topic.partitions.first().map_or(0, |it| it.replicas.len());
    if args.json {
        let time_ms = |ago_ms: i64| client.reactor().wall_clock_ms() - ago_ms;
        let object = |topic: &&Rc<TopicInfo>| {
            let activity = activity(topic);
            json!({
                "name": &*topic.name,
                "id": topic.id.to_string(),
                "partitions": topic.partitions.len(),
                "replication_factor": replicas(topic),
                "internal": topic.is_internal,
                "size_bytes": activity.map(|it| it.bytes),
                "last_write_time_ms": activity.and_then(|it| it.written_ms).map(time_ms),
                "last_read_time_ms": activity.and_then(|it| it.read_ms).map(time_ms),
                "reads_known_since_ms": activity.map(|it| time_ms(it.watched_ms)),
            })
        };
        return print_json(&topics.iter().map(object).collect());
    }
    let mut table =
        Table::new(&["TOPIC", "PARTITIONS", "REPLICAS", "SIZE", "LAST-WRITE", "LAST-READ"]);
    for topic in topics {
        let counts = [topic.partitions.len(), replicas(topic)].map(|count| count.to_string());
        let used = activity(topic).map_or(["-"; 3].map(str::to_owned), |it| {
            let read = it.read_ms.map_or(format!(">{}", duration(it.watched_ms)), duration);
            [size(it.bytes), it.written_ms.map_or("empty".to_owned(), duration), read]
        });
        table.row([topic.name.to_string()].into_iter().chain(counts).chain(used).collect());
    }
    print(table.text())
}

/// The list is printed without them if need be. Kafka and older releases have none.
async fn activities(client: &Client, topics: &[&Rc<TopicInfo>]) -> BTreeMap<String, Activity> {
    if topics.is_empty() {
        return BTreeMap::new();
    }
    match usage::activity(client, &Vec::from_iter(topics.iter().map(|it| &*it.name))).await {
        Ok((activities, mut failed)) => {
            failed.retain(|(_, error)| !error.is_unsupported());
            warn_of_missing(&failed);
            return activities;
        }
        Err(error) if error.is_unsupported() => {}
        Err(error) => {
            eprint_line(format!("ringlane: warning: the use of topics is unknown: {error}"))
        }
    }
    BTreeMap::new()
}
