//! The clients of a seed with a standby: two producers whose transactions overlap, an operator who
//! moves, configures and deletes groups, and one who creates the mirror.

use ringlane_client::groups::{self, GroupOffset, GroupType};
use ringlane_client::mirror::{Create, Spec};
use ringlane_client::{Admin, ConfigChange};
use ringlane_reactor::Rng;
use ringlane_wire::ErrorCode;

use super::{NAME, TOPIC};
use crate::client::{Client, Dialect, Failure, TopicSpec, TransactionalProducer};
use crate::multi_broker::Brokers;
use crate::multi_broker::mirroring::{PATIENCE, call, persist};
use crate::workload::{Work, pause};

const PRODUCERS: [(&str, Dialect); 2] =
    [("standby-old", Dialect::Old), ("standby-new", Dialect::New)];
const GROUPS: [(&str, GroupType); 2] =
    [("standby-readers", GroupType::Classic), ("standby-workers", GroupType::Share)];
const SETTING: &str = "share.delivery.count.limit";
const TRANSACTIONS_MAX: u32 = 150;
const TRANSACTION_TIMEOUT_MS: i32 = 5_000;

/// Only the clients of the first cluster may use host names.
pub(super) fn start_on_source(source: &mut Brokers, work: &Work, is_first: bool, rng: &mut Rng) {
    for producer in PRODUCERS {
        work.spawn(
            source,
            producer.0.into(),
            Rng::new(rng.next_u64()),
            move |work, mut it, rng| {
                it.uses_names &= is_first;
                write(work, it, rng, producer)
            },
        );
    }
    work.spawn(
        source,
        "standby-groups".into(),
        Rng::new(rng.next_u64()),
        move |work, mut it, rng| {
            it.uses_names &= is_first;
            change_groups(work, it, rng)
        },
    );
}

pub(super) fn start_on_copy(
    copy: &mut Brokers,
    work: &Work,
    is_first: bool,
    mut spec: Spec,
    rng: Rng,
) {
    (spec.topics, spec.groups) = (vec![TOPIC.into()], vec!["standby-.*".into()]);
    spec.replication_factor = Some(2);
    work.spawn(copy, "standby-operator".into(), rng, move |_, mut client, mut rng| {
        client.uses_names &= is_first;
        let create = Create { name: NAME.into(), spec: spec.clone() };
        async move {
            // An empty topic becomes the copy, and keeps its settings of tiered storage.
            create_topic(&mut client).await;
            pause(&client, &mut rng, 4_000).await;
            while call(&mut client, &create).await.is_err() {
                pause(&client, &mut rng, 2_000).await;
            }
        }
    });
}

async fn create_topic(client: &mut Client) {
    let spec = TopicSpec { replicas: 2, ..TopicSpec::durable(TOPIC, 1) };
    let settings = [
        ("remote.storage.enable", "true"),
        ("local.retention.bytes", "0"),
        ("unclean.leader.election.enable", "true"),
        ("min.insync.replicas", "1"),
        // Timestamps are old, and clocks jump.
        ("retention.ms", "-1"),
        ("message.timestamp.after.max.ms", "9223372036854775807"),
    ];
    let settings = settings.map(|(key, value)| (key, value.to_owned()));
    let is_missing = |failure: Failure| failure.code() != Some(ErrorCode::TOPIC_ALREADY_EXISTS);
    while client.create_topic_with(&spec, &settings).await.is_err_and(is_missing) {
        client.back_off().await;
    }
}

async fn begin(mut client: Client, (id, dialect): (&str, Dialect)) -> TransactionalProducer {
    loop {
        match TransactionalProducer::begin(&mut client, id, TRANSACTION_TIMEOUT_MS).await {
            Ok(identity) => return TransactionalProducer::new(client, id, dialect, identity),
            Err(_) => client.back_off().await,
        }
    }
}

async fn send(producer: &mut TransactionalProducer, value: String) -> Result<(), Failure> {
    producer.add_partition(TOPIC, 0).await?;
    let batch = producer.batch(TOPIC, 0, &[value.into()]);
    let result = producer.produce(TOPIC, 0, &[batch]).await?.pop();
    result.unwrap_or(Err(ErrorCode::NETWORK_EXCEPTION)).map(drop).map_err(Failure::Code)
}

async fn write(work: Work, mut client: Client, mut rng: Rng, kind: (&str, Dialect)) {
    create_topic(&mut client).await;
    let mut producer = begin(client, kind).await;
    for number in (0..TRANSACTIONS_MAX).take_while(|_| !work.is_stopping()) {
        let sent = send(&mut producer, format!("{}-{number}", kind.0)).await;
        // Segments roll once a second, and so between records and their markers.
        pause(&producer.client, &mut rng, 1_500).await;
        if sent.is_err() || producer.end(rng.one_in(2)).await.is_err() {
            producer.client.back_off().await;
            producer = begin(producer.client, kind).await;
        }
        pause(&producer.client, &mut rng, 100).await;
    }
}

/// As in Kafka, a transaction hangs if an unclean election loses a marker that no upload implies.
/// An abort ends it. It would also hide a committed one whose marker only the copy lacks.
pub(super) async fn end_transactions(mut client: Client) {
    let deadline = client.reactor().now() + PATIENCE;
    for kind in PRODUCERS {
        loop {
            assert!(client.reactor().now() < deadline, "bounded: {TOPIC} takes no transaction");
            let mut producer = begin(client, kind).await;
            let sent = send(&mut producer, "last".into()).await;
            let has_ended = sent.is_ok() && producer.end(false).await.is_ok();
            // A new instance waits for the markers of the last one.
            client = begin(producer.client, kind).await.client;
            if has_ended {
                break;
            }
            client.back_off().await;
        }
    }
    persist(&mut client, async |client| client.end_offset(TOPIC, 0).await).await;
}

/// Its offsets stay below the four that [`end_transactions`] writes.
async fn change_groups(work: Work, client: Client, mut rng: Rng) {
    let library = client.library().await;
    let admin = Admin::new(&library);
    while !work.is_stopping() {
        let (id, kind) = GROUPS[rng.below(2) as usize];
        let to = [GroupOffset { topic: TOPIC.into(), partition: 0, offset: rng.below(4) as i64 }];
        let set = [ConfigChange::Set(SETTING.into(), (2 + rng.below(8)).to_string())];
        // Any outcome will do: the standby must have whatever the source has.
        _ = match rng.below(8) {
            0 => admin.delete_group(id).await,
            1 => groups::delete_offsets(&library, id, kind, TOPIC).await,
            2 => admin.alter_group_configs(id, &[ConfigChange::Delete(SETTING.into())]).await,
            3 => admin.alter_group_configs(id, &set).await,
            _ => groups::set_offsets(&library, id, kind, &to).await,
        };
        pause(&client, &mut rng, 2_000).await;
    }
}

/// Returns the offsets and the setting of each group.
pub(super) async fn groups(client: Client) -> Vec<(Vec<GroupOffset>, Option<String>)> {
    let (library, mut all) = (client.library().await, Vec::new());
    for (id, kind) in GROUPS {
        let offsets = groups::offsets(&library, id, kind).await.expect("mirror: a group");
        let settings = Admin::new(&library).describe_group_configs(id).await.expect("its settings");
        all.push((
            offsets,
            settings.into_iter().find(|it| it.name == SETTING).and_then(|it| it.value),
        ));
    }
    all
}
