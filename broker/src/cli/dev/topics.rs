//! The topics of `ringlane dev --topic`: their notation and their creation.

use std::str::FromStr;

use ringlane_client::route::{self, Target};
use ringlane_client::{Client, Error, Position};
use ringlane_command::failure::Failure;
use ringlane_controller::topic_name;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::create_topics::CreatableTopic;
use ringlane_wire::messages::metadata::MetadataRequestTopic;
use ringlane_wire::messages::{CreateTopicsRequest, MetadataRequest};

/// The brokers create these themselves, with the settings that they need.
const RESERVED: [&str; 4] =
    ["__consumer_offsets", "__transaction_state", "__share_group_state", ringlane_registry::TOPIC];

const CREATION_TIMEOUT_MS: i32 = 30_000;

/// A topic that exists before the ready line.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Seed {
    name: String,
    /// `None` is `num.partitions`, or whatever an existing topic has.
    partitions: Option<i32>,
}

impl FromStr for Seed {
    type Err = Failure;

    fn from_str(text: &str) -> Result<Self, Failure> {
        let (name, count) = text.split_once(':').map_or((text, None), |(a, b)| (a, Some(b)));
        topic_name::validate(name)?;
        if RESERVED.contains(&name) {
            return Err(format!("the brokers create {name} themselves; leave it out").into());
        }
        let parse = |count: &str| {
            count.parse::<i32>().ok().filter(|count| *count > 0).ok_or_else(|| {
                format!("the partition count must be a positive number, as in {name}:3")
            })
        };
        Ok(Self { name: name.to_owned(), partitions: count.map(parse).transpose()? })
    }
}

/// Returns each topic once.
pub(super) fn distinct(seeds: &[Seed]) -> Result<Vec<Seed>, Failure> {
    let mut distinct: Vec<Seed> = Vec::new();
    for seed in seeds {
        let Some(first) = distinct.iter_mut().find(|first| first.name == seed.name) else {
            distinct.push(seed.clone());
            continue;
        };
        if let Some((one, other)) = first.partitions.zip(seed.partitions).filter(|(a, b)| a != b) {
            let name = &seed.name;
            let sentence =
                format!("--topic gives {name} two partition counts, {one} and {other}; choose one");
            return Err(Failure::Usage(sentence));
        }
        first.partitions = first.partitions.or(seed.partitions);
    }
    Ok(distinct)
}

/// Creates the topics that are missing. Returns when every broker knows all, and their leaders
/// serve them.
pub(super) async fn create(client: &Client, seeds: &[Seed]) -> Result<(), Failure> {
    let failed = |error: Error| format!("cannot create the topics of --topic: {error}");
    create_missing(client, seeds).await.map_err(failed)?;
    for id in route::live_brokers(client).await.map_err(failed)? {
        wait_until_known(client, seeds, id).await.map_err(failed)?;
    }
    for Seed { name, partitions } in seeds {
        let count = client.topic(name).await.map_err(failed)?.partitions.len() as i32;
        if let Some(wanted) = partitions.filter(|wanted| *wanted != count) {
            let remedy = format!("give --topic {name}:{count}, or another --data-dir");
            let problem = format!("{name} exists with {count} partition(s), not {wanted}");
            return Err(format!("{problem}; {remedy}").into());
        }
        let starts: Vec<_> = (0..count).map(|index| (index, Position::Earliest)).collect();
        client.list_offsets(name, &starts).await.map_err(failed)?;
    }
    Ok(())
}

/// One request, so that the controller and the disk take all topics in one step.
async fn create_missing(client: &Client, seeds: &[Seed]) -> Result<(), Error> {
    let topics = seeds.iter().map(|seed| CreatableTopic {
        name: &seed.name,
        num_partitions: seed.partitions.unwrap_or(-1),
        replication_factor: -1,
        ..Default::default()
    });
    let (topics, timeout_ms) = (topics.collect(), CREATION_TIMEOUT_MS);
    let request = CreateTopicsRequest { topics, timeout_ms, ..Default::default() };
    route::call(client, Target::Any, &request, |answer| {
        let results = answer.decode::<CreateTopicsRequest<'_>>()?.topics;
        let mut new = results.iter().filter(|it| it.error_code != ErrorCode::TOPIC_ALREADY_EXISTS);
        new.try_for_each(|it| answer.check(it.error_code, it.name, it.error_message))
    })
    .await
}

async fn wait_until_known(client: &Client, seeds: &[Seed], broker: i32) -> Result<(), Error> {
    let names = seeds.iter().map(|seed| Some(seed.name.as_str()));
    let topics = names.map(|name| MetadataRequestTopic { name, ..Default::default() });
    let request = MetadataRequest {
        topics: Some(topics.collect()),
        allow_auto_topic_creation: false,
        ..Default::default()
    };
    route::call(client, Target::Broker(broker), &request, |answer| {
        let topics = answer.decode::<MetadataRequest<'_>>()?.topics;
        topics.iter().try_for_each(|it| answer.check(it.error_code, it.name.unwrap_or(""), None))
    })
    .await
}

#[test]
fn a_topic_that_is_named_twice_keeps_its_partitions() {
    let seeds = |text: &str| -> Vec<Seed> {
        text.split(' ').map(|it| it.parse().expect("a topic")).collect()
    };
    assert_eq!(distinct(&seeds("a b:2 a:3 b a:3")).expect("no conflict"), seeds("a:3 b:2"));
    assert!(matches!(distinct(&seeds("a:1 a a:2")), Err(Failure::Usage(_))));
}
