//! A client with a quota gets all of its answers, at the pace that it may have. Quotas outlive the
//! broker.

use std::time::Duration;

use ringlane_reactor::sim::CrashKind;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::AlterClientQuotasRequest;
use ringlane_wire::messages::alter_client_quotas::{EntityData, EntryData, OpData};

use super::{SEEDS, code, create, put};
use crate::client::{Client, TopicSpec, decode};
use crate::cluster::Cluster;

const RECORDS: usize = 20;
const RECORD_BYTES: usize = 1000;
/// All records and their requests take more than 20 s, of which a client may have 10 s in advance.
const BYTES_PER_SECOND: f64 = 1000.0;

/// Sets a quota of all client ids, or removes it.
fn limit(cluster: &mut Cluster, key: &'static str, value: Option<f64>) {
    let op = OpData { key, value: value.unwrap_or(0.0), remove: value.is_none() };
    let every_client = EntityData { entity_type: "client-id", entity_name: None };
    let entries = vec![EntryData { entity: vec![every_client], ops: vec![op] }];
    let request = AlterClientQuotasRequest { entries, validate_only: false };
    let frame = cluster.client(move |mut client| async move { client.ask(&request).await });
    let frame = frame.expect("a broker that serves");
    assert_eq!(
        decode::<AlterClientQuotasRequest<'_>>(&frame).entries[0].error_code,
        ErrorCode::NONE
    );
}

async fn write_all(mut client: Client) -> Duration {
    let (before, value) = (client.reactor().now(), "x".repeat(RECORD_BYTES));
    for _ in 0..RECORDS {
        client.put("orders", &value).await.expect("a good disk");
    }
    client.reactor().now() - before
}

async fn read_all(mut client: Client) -> Duration {
    let (before, mut read) = (client.reactor().now(), 0);
    while read < RECORDS {
        match client.fetch("orders", 0, read as i64, 0).await {
            Err(failure) => assert_eq!(failure.code(), Some(ErrorCode::THROTTLING_QUOTA_EXCEEDED)),
            Ok(fetched) => read += fetched.records.len(),
        }
    }
    client.reactor().now() - before
}

#[test]
fn bytes_come_at_the_pace_of_the_quota() {
    for seed in SEEDS {
        let mut cluster = Cluster::serving(seed);
        create(&mut cluster, "orders");
        limit(&mut cluster, "producer_byte_rate", Some(BYTES_PER_SECOND));
        limit(&mut cluster, "consumer_byte_rate", Some(BYTES_PER_SECOND));
        cluster.restart(CrashKind::Power);
        let held_back = Duration::from_secs(8)..Duration::from_secs(40);
        let written = cluster.client(write_all);
        assert!(held_back.contains(&written), "seed {seed}: written in {written:?}");
        let read = cluster.client(read_all);
        assert!(held_back.contains(&read), "seed {seed}: read in {read:?}");
        limit(&mut cluster, "consumer_byte_rate", None);
        let read = cluster.client(read_all);
        assert!(read < Duration::from_secs(1), "seed {seed}: read in {read:?} without a quota");
    }
}

#[test]
fn who_creates_too_many_partitions_has_to_wait() {
    let mut cluster = Cluster::serving(1);
    limit(&mut cluster, "controller_mutation_rate", Some(1.0));
    let refused = cluster.client(async |mut client| {
        client.create_topic(&TopicSpec::durable("many", 13)).await.expect("a burst is allowed");
        let refused = client.create_topic(&TopicSpec::durable("more", 1)).await;
        // The broker takes up no request before the client may create again.
        client.create_topic(&TopicSpec::durable("later", 1)).await.expect("it has waited");
        refused
    });
    assert_eq!(code(refused), Some(ErrorCode::THROTTLING_QUOTA_EXCEEDED));
    put(&mut cluster, "later", "one").expect("the topic is there");
}
