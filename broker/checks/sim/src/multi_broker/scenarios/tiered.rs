//! Tiered storage: a topic that keeps nothing on disk once it is uploaded.

mod drills;
mod elections;
mod lifecycle;
mod mirrors;
mod restore;
mod standby;
mod takeover;

use std::rc::Rc;
use std::time::Duration;

use ringlane_client::manage::Call;
use ringlane_reactor::sim::Options;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::incremental_alter_configs::{AlterConfigsResource, AlterableConfig};
use ringlane_wire::messages::{IncrementalAlterConfigsRequest, ManageRequest};

use super::{TOPIC, insist};
use crate::client::{
    Client, Dialect, Failure, Isolation, TopicSpec, TransactionalProducer, decode,
};
use crate::multi_broker::Brokers;
use crate::multi_broker::object_store::ObjectStore;

const EARLIEST: i64 = -2;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;

fn start(seed: u64, count: i32, store: &Rc<ObjectStore>, settings: &[&str]) -> Brokers {
    let mut brokers = Brokers::new(Options::seed(seed), count);
    store.attach(&mut brokers);
    settings.iter().for_each(|setting| brokers.set(setting));
    brokers.start();
    brokers
}

/// Returns a cluster with the topic.
pub(super) fn cluster(count: i32, replicas: i16, settings: &[&str]) -> (Brokers, Rc<ObjectStore>) {
    let store = Rc::default();
    let mut brokers = start(1, count, &store, settings);
    create(&mut brokers, replicas).expect("tiering is on");
    (brokers, store)
}

fn create(brokers: &mut Brokers, replicas: i16) -> Result<(), Failure> {
    let topic = TopicSpec { replicas, ..TopicSpec::durable(TOPIC, 1) };
    let settings =
        [("remote.storage.enable", "true".into()), ("local.retention.bytes", "0".into())];
    brokers.client(|mut client| async move { client.create_topic_with(&topic, &settings).await })
}

fn alter(brokers: &mut Brokers, name: &'static str, value: &'static str) -> ErrorCode {
    alter_topic(brokers, TOPIC, name, value)
}

pub(super) fn alter_topic(
    brokers: &mut Brokers,
    topic: &'static str,
    name: &'static str,
    value: &'static str,
) -> ErrorCode {
    brokers.client(move |mut client| async move {
        let configs = vec![AlterableConfig { name, config_operation: 0, value: Some(value) }];
        let resources =
            vec![AlterConfigsResource { resource_type: 2, resource_name: topic, configs }];
        let request = IncrementalAlterConfigsRequest { resources, validate_only: false };
        let frame = client.ask(&request).await.expect("a good network");
        decode::<IncrementalAlterConfigsRequest<'_>>(&frame).responses[0].error_code
    })
}

fn offset(brokers: &mut Brokers, timestamp: i64) -> i64 {
    brokers.client(move |mut client| async move {
        insist(&mut client, async |client| client.list_offset(TOPIC, 0, timestamp).await).await
    })
}

/// Lets the brokers do several rounds.
fn rounds(brokers: &mut Brokers) {
    brokers.simulation.run_for(Duration::from_secs(4));
}

/// Waits until the records before `end` are only in the store.
pub(super) fn evict(brokers: &mut Brokers, end: i64) {
    let deadline = brokers.simulation.now() + Duration::from_secs(60);
    while offset(brokers, EARLIEST_LOCAL) < end {
        assert!(brokers.simulation.now() < deadline, "the records before {end} stay on disk");
        brokers.simulation.run_for(Duration::from_millis(300));
    }
}

/// Returns all that a `read_committed` consumer sees.
pub(super) fn committed(brokers: &mut Brokers) -> Vec<String> {
    let (mut next, end) = (offset(brokers, EARLIEST), offset(brokers, -1));
    brokers.client(move |mut client| async move {
        let mut values = Vec::new();
        while next < end {
            let fetch = async |client: &mut Client| {
                client.fetch_with(Isolation::ReadCommitted, TOPIC, 0, next, 500).await
            };
            let fetched = insist(&mut client, fetch).await;
            values.extend(fetched.records.into_iter().flat_map(|one| String::from_utf8(one.value)));
            next = fetched.next_offset;
        }
        values
    })
}

/// Writes one value in a transaction that stays open.
pub(super) fn begin(
    brokers: &mut Brokers,
    id: &'static str,
    value: &'static str,
) -> TransactionalProducer {
    brokers.client(move |mut client| async move {
        let init = async |at: &mut Client| TransactionalProducer::begin(at, id, 600_000).await;
        let identity = insist(&mut client, init).await;
        let mut producer = TransactionalProducer::new(client, id, Dialect::Old, identity);
        while producer.add_partition(TOPIC, 0).await.is_err() {
            producer.client.back_off().await;
        }
        let batch = [producer.batch(TOPIC, 0, &[value.into()])];
        while !producer.produce(TOPIC, 0, &batch).await.is_ok_and(|all| all[0].is_ok()) {
            producer.client.back_off().await;
        }
        producer
    })
}

pub(super) fn end(brokers: &mut Brokers, mut producer: TransactionalProducer, commits: bool) {
    brokers.client(move |_| async move {
        while producer.end(commits).await.is_err() {
            producer.client.back_off().await;
        }
    });
}

/// Uploads an aborted record, but not its marker. Returns the open transaction that prevents that.
fn upload_half_of_an_abort(brokers: &mut Brokers) -> TransactionalProducer {
    upload_without_marker(brokers, "aborted", false)
}

fn upload_without_marker(
    brokers: &mut Brokers,
    value: &'static str,
    commits: bool,
) -> TransactionalProducer {
    let (early, uploaded_end) = (begin(brokers, "first", value), offset(brokers, -1));
    rounds(brokers);
    assert!(offset(brokers, LATEST_TIERED) < uploaded_end - 1, "an open transaction is uploaded");
    let open = begin(brokers, "second", "late");
    end(brokers, early, commits);
    evict(brokers, uploaded_end);
    open
}

fn call<C: Call>(brokers: &mut Brokers, call: &C) -> Result<C::Response, String> {
    let (name, body) = (C::NAME, serde_json::to_vec(call).expect("JSON"));
    let frame = brokers.client_of(1, move |mut client| async move {
        client.ask(&ManageRequest { name, body: &body }).await.expect("a good network")
    });
    let response = decode::<ManageRequest<'_>>(&frame);
    serde_json::from_slice(response.body).map_err(|_| format!("{:?}", response.error_message))
}

fn segments(store: &ObjectStore) -> usize {
    store.objects.borrow().keys().filter(|key| key.ends_with(".segment")).count()
}
