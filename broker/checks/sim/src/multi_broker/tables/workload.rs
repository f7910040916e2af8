//! Workers of `ringlane-iceberg` that are stopped and killed while their catalog and their store
//! fail. In some seeds they ignore each other, as a worker does that was frozen. A schema that
//! does not fit stops the table until an operator adds a column, and the store denies uploads for
//! a while.
//!
//! Invariant: in the end, each committed record is exactly once in the table or, if its payload is
//! malformed, in the dead letters, and all files of both exist. The row of plain JSON, or of a
//! document with its schema inline, has its value.

mod catalog;
#[cfg(test)]
mod stops;
#[cfg(test)]
mod sweeps;

use std::collections::BTreeMap;
use std::future::pending;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::time::Duration;

use parquet::file::reader::{FileReader, SerializedFileReader};
use parquet::record::RowAccessor;
use ringlane_iceberg::{Error, Settings};
use ringlane_reactor::{Queue, Rng};
use ringlane_registry::client::Client as Registry;
use serde_json::json;

use crate::client::{
    Acks, Client, Dialect, Failure, Isolation, ProduceSpec, TopicSpec, TransactionalProducer,
    batch_of,
};
use crate::multi_broker::Brokers;
use crate::multi_broker::object_store::ObjectStore;
use crate::workload::{Work, create_topic_with, pause, retry_after};
use catalog::Catalog;

const STORE: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, 0, 4, 3)), 9000);
const CATALOG: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, 0, 4, 4)), 8181);
const TOPIC: &str = "lake";
const PARTITIONS: i32 = 2;
const BATCHES_MAX: usize = 40;
/// Even a run whose faults end early has so many batches, and its workers meet their own faults.
const BATCHES_MIN: usize = 20;
/// The id of the catalog's first schema, without the fields that it asks for.
const MALFORMED: &[u8] = &[0, 0, 0, 0, 1];

/// The value in each record of plain JSON contains this.
const TOKEN: &str = "70707";

/// A partition and an offset.
type Place = (i32, i64);
type Values = BTreeMap<Place, Vec<u8>>;

#[derive(Clone, Default)]
struct Lake {
    store: Rc<ObjectStore>,
    catalog: Rc<Catalog>,
    replicas: i16,
    has_transactions: bool,
}

pub(crate) fn start(
    brokers: &mut Brokers,
    work: &Work,
    replicas: i16,
    has_transactions: bool,
    rng: Rng,
) {
    tracing::info!("starting workers for Iceberg tables");
    let lake = Lake { replicas, has_transactions, ..Lake::default() };
    lake.store.start(brokers, "lake", STORE);
    lake.catalog.start(brokers, CATALOG);
    let act = move |work, client, rng| lake.clone().run(work, client, rng);
    work.spawn(brokers, "tables".into(), rng, act);
}

impl Lake {
    async fn run(self, work: Work, mut client: Client, mut rng: Rng) {
        let spec = TopicSpec { replicas: self.replicas, ..TopicSpec::durable(TOPIC, PARTITIONS) };
        create_topic_with(&work, &mut client, &spec, &[]).await;
        self.set_faults(8 + rng.below(60));
        let (groups, reactor) = (1 + rng.below(2), client.reactor().clone());
        let workers = Vec::from_iter((0..2).map(|index| {
            let settings = settings(&format!("group.id=iceberg-{}", index % groups));
            let lives = keep_working(client.restarted(), settings, Rng::new(rng.next_u64()));
            reactor.spawn(Queue::Client, Box::pin(lives))
        }));
        let (catalog, own) = (self.catalog.clone(), reactor.clone());
        let patience = Duration::from_millis(rng.below(40_000));
        let operator = reactor.spawn(Queue::Client, async move {
            own.sleep(patience).await;
            while !catalog.replace_first_field(TOPIC) {
                own.sleep(Duration::from_secs(1)).await;
            }
        });
        let denial = self.clone().deny_uploads(client.restarted(), Rng::new(rng.next_u64()));
        let denial = reactor.spawn(Queue::Client, denial);
        self.produce(&work, &mut client, &mut rng).await;
        while !work.is_stopping() {
            pause(&client, &mut rng, 1_000).await;
        }
        self.set_faults(0);
        operator.await;
        denial.await;
        drop(workers);
        let last = settings("group.id=iceberg-last until.end=true");
        let expected = self.load_to_the_end(&mut client, &last).await;
        for (table, expected) in ["shop.lake", "shop.lake_dead_letters"].into_iter().zip(expected) {
            let rows = rows(&client, &last, table).await;
            let expected_places = Vec::from_iter(expected.keys().copied());
            assert_eq!(places(&rows), expected_places, "tables: the rows of {table}");
            for (place, row) in rows.iter().filter(|(place, _)| expected[place].starts_with(b"{")) {
                assert!(row.contains(TOKEN), "tables: {place:?} has lost its value: {row}");
            }
        }
    }

    /// Runs a worker to the end of the topic, and returns what is [committed](Self::committed).
    /// A batch whose produce has failed may become visible only now, when a replica rejoins the
    /// ISR. The worker then runs again.
    async fn load_to_the_end(&self, client: &mut Client, settings: &Settings) -> [Values; 2] {
        let mut before = self.committed(client).await;
        loop {
            while let Err(error) = work_until(client, settings.clone(), pending()).await {
                tracing::info!("the last worker starts again: {error}");
                client.back_off().await;
            }
            let after = self.committed(client).await;
            if after == before {
                return after;
            }
            for (before, after) in before.iter().zip(&after) {
                let is_kept = before.iter().all(|(place, value)| after.get(place) == Some(value));
                assert!(is_kept, "tables: {TOPIC} has lost a committed record");
            }
            before = after;
        }
    }

    async fn deny_uploads(self, client: Client, mut rng: Rng) {
        for is_denied in [true, false] {
            pause(&client, &mut rng, 12_000).await;
            self.store.is_read_only.set(is_denied);
        }
    }

    fn set_faults(&self, one_in: u64) {
        self.store.fault_one_in.set(2 * one_in);
        self.catalog.fault_one_in.set(one_in);
    }

    async fn produce(&self, work: &Work, client: &mut Client, rng: &mut Rng) {
        for number in (0..BATCHES_MAX).take_while(|at| *at < BATCHES_MIN || !work.is_stopping()) {
            let value = |_| match rng.below(12) {
                0 => MALFORMED.to_vec(),
                1 => b"without a schema".to_vec(),
                2 | 3 if number > BATCHES_MIN / 2 => vec![0, 0, 0, 0, 2, 4, 6],
                4 if number > BATCHES_MIN / 2 => vec![0, 0, 0, 0, catalog::MISFIT_ID, 1],
                5..=7 => plain_json(rng),
                8 | 9 => document(rng),
                _ => vec![0, 0, 0, 0, 1, 4],
            };
            let values = Vec::from_iter((0..1 + number % 5).map(value));
            let partition = rng.below(PARTITIONS as u64) as i32;
            let sent = if self.has_transactions && rng.one_in(3) {
                transact(client, partition, &values, rng.one_in(2)).await
            } else {
                let batch = batch_of(&values, ringlane_batch::Codec::None, None);
                client
                    .produce(&ProduceSpec { topic: TOPIC, partition, acks: Acks::All, batch })
                    .await
                    .map(drop)
            };
            // The log decides what the table must have, so a failure needs no remedy.
            if sent.is_err() {
                client.back_off().await;
            }
            pause(client, rng, 1_500).await;
        }
    }

    /// Returns the values of the records that can be converted, and those of the others.
    async fn committed(&self, client: &mut Client) -> [Values; 2] {
        // That aborts a transaction that a failure has left open.
        while self.has_transactions
            && TransactionalProducer::begin(client, TOPIC, 10_000).await.is_err()
        {
            client.back_off().await;
        }
        let mut places = [BTreeMap::new(), BTreeMap::new()];
        for partition in 0..PARTITIONS {
            let mut next = 0;
            loop {
                match client.fetch_with(Isolation::ReadCommitted, TOPIC, partition, next, 500).await
                {
                    Ok(fetched) if next == fetched.high_watermark => break,
                    Ok(fetched) => {
                        for record in fetched.records {
                            places[usize::from(record.value == MALFORMED)]
                                .insert((partition, record.offset), record.value);
                        }
                        next = fetched.next_offset;
                    }
                    Err(failure) => retry_after(client, &failure, "reading a table's topic").await,
                }
            }
        }
        places
    }
}

/// The same member has values of several types, so workers compete for its column.
fn plain_json(rng: &mut Rng) -> Vec<u8> {
    let forms = ["#", "#.5", "\"#x\"", "[#]", "{\"a\": #}", "{\"b\": [\"#\"]}"];
    let value = forms[rng.below(forms.len() as u64) as usize].replace('#', TOKEN);
    format!("{{\"m{}\": {value}}}", rng.below(4)).into_bytes()
}

/// Whichever form a worker meets first, only the list of structs may decide the column's type.
fn document(rng: &mut Rng) -> Vec<u8> {
    let item = json!({ "type": "struct", "fields": [{ "field": "sku", "type": "string" }] });
    let (id, mut field, value) = match rng.below(3) {
        0 => (TOKEN, json!({ "type": "string" }), json!(null)),
        1 => (TOKEN, json!({ "type": "array", "items": { "type": "string" } }), json!([])),
        _ => ("full", json!({ "type": "array", "items": item }), json!([{ "sku": TOKEN }])),
    };
    field["field"] = "items".into();
    let fields = [json!({ "field": "_id", "type": "string" }), field];
    let schema = json!({ "type": "struct", "fields": fields });
    json!({ "schema": schema, "payload": { "_id": id, "items": value } }).to_string().into_bytes()
}

async fn transact(
    client: &mut Client,
    partition: i32,
    values: &[Vec<u8>],
    commits: bool,
) -> Result<(), Failure> {
    let identity = TransactionalProducer::begin(client, TOPIC, 10_000).await?;
    let mut producer =
        TransactionalProducer::new(client.restarted(), TOPIC, Dialect::Old, identity);
    producer.add_partition(TOPIC, partition).await?;
    let batch = producer.batch(TOPIC, partition, values);
    let results = producer.produce(TOPIC, partition, &[batch]).await?;
    producer.end(commits && matches!(results[..], [Ok(_)])).await
}

fn settings(own: &str) -> Settings {
    let all = format!(
        "topics={TOPIC} namespace=shop commit.interval.ms=500 upkeep.interval.ms=2000 \
         session.timeout.ms=6000 json.columns=infer \
         catalog.uri=http://{CATALOG} catalog.s3.endpoint=http://{STORE} \
         catalog.s3.region=test catalog.s3.access-key-id=id catalog.s3.secret-access-key=key {own}"
    );
    let properties = all.split(' ').filter_map(|setting| setting.split_once('=')).collect();
    Settings::parse(&properties).expect("valid settings")
}

/// Nothing in a run needs other settings, so a worker ends only if it cannot reach the cluster.
async fn work_until(
    client: &Client,
    settings: Settings,
    stop: impl Future<Output = ()>,
) -> Result<(), Error> {
    let http = ringlane_http::Client::new(client.reactor(), ringlane_http::ClientConfig::default());
    let registry = Registry::new(http, &format!("http://{CATALOG}"));
    let result =
        Box::pin(ringlane_iceberg::run(client.library().await, registry, settings, stop)).await;
    assert!(!matches!(result, Err(Error::Stopped(_))), "tables: a worker has stopped: {result:?}");
    result
}

/// Dropping a worker's future ends all its tasks, as a kill does.
async fn keep_working(client: Client, settings: Settings, mut rng: Rng) {
    loop {
        let [stop, kill] = [(); 2].map(|()| Duration::from_millis(2_000 + rng.below(25_000)));
        let reactor = client.reactor();
        _ = reactor.timeout(kill, work_until(&client, settings.clone(), reactor.sleep(stop))).await;
        pause(&client, &mut rng, 1_000).await;
    }
}

fn places(rows: &[(Place, String)]) -> Vec<Place> {
    rows.iter().map(|(place, _)| *place).collect()
}

async fn rows(client: &Client, settings: &Settings, table: &str) -> Vec<(Place, String)> {
    let contents = Box::pin(ringlane_iceberg::contents(client.reactor(), settings, table)).await;
    let mut rows = Vec::new();
    for file in contents.unwrap_or_else(|error| panic!("tables: {table}: {error}")).data_files {
        let file = SerializedFileReader::new(file).expect("a Parquet file");
        for row in file.get_row_iter(None).expect("rows").map(|row| row.expect("a row")) {
            let at = |name| row.get_column_iter().position(|(own, _)| own == name).expect(name);
            let partition = row.get_int(at("_kafka_partition")).expect("a partition");
            let offset = row.get_long(at("_kafka_offset")).expect("an offset");
            rows.push(((partition, offset), row.to_string()));
        }
    }
    rows.sort_unstable();
    rows
}

#[test]
fn a_running_worker_that_accepts_gaps_loads_a_recreated_topic_from_its_start() {
    let mut brokers = Brokers::new(ringlane_reactor::sim::Options::seed(1), 1);
    let lake = Lake::default();
    lake.store.start(&mut brokers, "lake", STORE);
    lake.catalog.start(&mut brokers, CATALOG);
    brokers.start();
    brokers.client(|mut client| async move {
        let settings = settings("group.id=iceberg accept.gaps=true");
        let own = client.restarted();
        let reactor = client.reactor().clone();
        let load = async {
            let mut expected = Vec::new();
            for count in [2, 5] {
                _ = client.delete_topic(TOPIC).await;
                client.create_topic(&TopicSpec::durable(TOPIC, 1)).await.unwrap();
                let values = vec![vec![0, 0, 0, 0, 1, count as u8 * 2]; count];
                let batch = batch_of(&values, ringlane_batch::Codec::None, None);
                let spec = ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch };
                client.produce(&spec).await.unwrap();
                expected.extend((0..count as i64).map(|offset| (0, offset)));
                expected.sort_unstable();
                while ringlane_iceberg::contents(&reactor, &settings, "shop.lake").await.is_err()
                    || places(&rows(&client, &settings, "shop.lake").await) != expected
                {
                    client.back_off().await;
                }
            }
        };
        let work = async {
            // A worker ends if its topic does not exist when it starts.
            while own.restarted().end_offset(TOPIC, 0).await.is_err() {
                own.restarted().back_off().await;
            }
            work_until(&own, settings.clone(), pending()).await
        };
        let both = ringlane_reactor::race(Box::pin(load), Box::pin(work));
        match reactor.timeout(Duration::from_secs(60), both).await.expect("all rows in time") {
            ringlane_reactor::Either::First(()) => {}
            ringlane_reactor::Either::Second(result) => panic!("the worker has ended: {result:?}"),
        }
    });
}
