//! Two clusters, of which one mirrors the other.

mod acls;
mod check;
mod compaction;
mod first_copy;
mod following;
mod groups;
mod old_timestamps;
mod promotion;
mod schemas;
mod stops;
mod verification;
mod way_back;

use std::time::Duration;

use ringlane_batch::Codec;
use ringlane_client::manage::Call;
use ringlane_client::mirror::{
    Alter, Change, Create, MirrorStatus, Promote, Promotion, Spec, Status, TopicState,
};
use ringlane_reactor::sim::Options;
use ringlane_wire::ErrorCode;

use super::{TOPIC, create, insist};
use crate::client::{Acks, Dialect, Member, ProduceSpec, TransactionalProducer, admin, batch_of};
use crate::multi_broker::mirroring::{self, PATIENCE, Site, contents, spec_of};
use crate::multi_broker::{Brokers, guarded};

const NAME: &str = "old";
const GROUP: &str = "readers";

struct Pair {
    copy: Brokers,
    source: Site,
}

impl Pair {
    /// Starts clusters of these sizes. The source has the topic.
    fn new(source: i32, copy: i32) -> Self {
        Self::with(source, copy, |_| {})
    }

    fn with(source: i32, copy: i32, prepare_source: impl FnOnce(&mut Brokers)) -> Self {
        Self::with_both(source, copy, prepare_source, |_| {})
    }

    fn with_both(
        source: i32,
        copy: i32,
        prepare_source: impl FnOnce(&mut Brokers),
        prepare_copy: impl FnOnce(&mut Brokers),
    ) -> Self {
        let mut copy = Brokers::new(Options::seed(0), copy);
        let mut pair = Self { source: Site::new(&mut copy, source, 1), copy };
        guarded::enable(&mut pair.copy);
        prepare_copy(&mut pair.copy);
        pair.copy.start();
        pair.source(|brokers| {
            prepare_source(brokers);
            brokers.start();
            create(brokers, source as i16);
        });
        pair
    }

    fn source<T>(&mut self, act: impl FnOnce(&mut Brokers) -> T) -> T {
        self.source.visit(&mut self.copy, act)
    }

    fn reverse(&mut self) {
        self.source.swap(&mut self.copy);
    }

    fn call<C: Call + 'static>(&mut self, call: C) -> Result<C::Response, (ErrorCode, String)> {
        self.copy.client_of(1, async move |mut client| mirroring::call(&mut client, &call).await)
    }

    fn spec(&mut self) -> Spec {
        self.source(|source| spec_of(source))
    }

    fn mirror_with(&mut self, change: impl FnOnce(&mut Spec)) {
        let mut spec = self.spec();
        change(&mut spec);
        self.call(Create { name: NAME.into(), spec }).unwrap();
    }

    fn mirror(&mut self) -> MirrorStatus {
        self.mirror_with(|_| {});
        self.catch_up()
    }

    fn alter(&mut self, change: Change) {
        self.call(Alter { name: NAME.into(), changes: vec![change] }).unwrap();
    }

    fn status(&mut self) -> MirrorStatus {
        self.call(Status { name: Some(NAME.into()) }).unwrap().remove(0)
    }

    #[track_caller]
    fn until(&mut self, mut holds: impl FnMut(&mut Self) -> bool) {
        let deadline = self.copy.simulation.now() + PATIENCE / 4;
        while !holds(self) {
            assert!(self.copy.simulation.now() < deadline, "{:#?}", self.status());
            self.copy.simulation.run_for(Duration::from_millis(200));
        }
    }

    #[track_caller]
    fn catch_up(&mut self) -> MirrorStatus {
        self.until(|pair| pair.status().lag == Some(0));
        self.status()
    }

    #[track_caller]
    fn reaches(&mut self, state: TopicState, reason: &str) {
        self.until(|pair| {
            let mut topics = pair.status().topics.into_iter();
            topics.any(|it| it.state == state && it.error.is_some_and(|it| it.contains(reason)))
        });
    }

    fn try_promote(&mut self, topics: &[&str], force: bool, seconds: u64) -> Promotion {
        let topics = topics.iter().map(|topic| (*topic).to_owned()).collect();
        let (call, limit) =
            (Promote { name: NAME.into(), topics, force }, Duration::from_secs(seconds));
        self.copy.client(async move |mut it| mirroring::promote(&mut it, &call, limit).await)
    }

    #[track_caller]
    fn promote(&mut self, force: bool) -> Promotion {
        let promotion = self.try_promote(&[], force, 30);
        assert!(promotion.is_done, "{promotion:?}");
        promotion
    }

    fn first_difference(&mut self) -> Option<i64> {
        let audit =
            self.copy.client(async |mut client| mirroring::verify(&mut client, TOPIC).await);
        audit.difference.map(|difference| difference.offset)
    }

    fn group_differences(&mut self) -> Vec<String> {
        self.copy.client(async |mut client| mirroring::verify_groups(&mut client, NAME).await)
    }
}

/// The committed records, as `offset:value`.
fn read(brokers: &mut Brokers) -> String {
    let all = brokers.client(async |mut client| contents(&mut client, TOPIC).await).records;
    Vec::from_iter(all.iter().map(|(offset, (_, value))| format!("{offset}:{value}"))).join(" ")
}

/// Writes the words of `text` as one batch, the first of the `producer`.
fn try_write(brokers: &mut Brokers, producer: Option<i64>, text: &str) -> Result<i64, ErrorCode> {
    let values: Vec<Vec<u8>> = text.split(' ').map(Vec::from).collect();
    let batch = batch_of(&values, Codec::None, producer.map(|id| (id, 0, 0)));
    let spec = ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch };
    brokers.client(async move |mut client| {
        loop {
            match client.produce(&spec).await.map_err(|failure| failure.code()) {
                Ok(offset) => return Ok(offset),
                Err(Some(code)) if !code.is_retriable() => return Err(code),
                Err(_) => client.back_off().await,
            }
        }
    })
}

fn write(brokers: &mut Brokers, text: &str) -> i64 {
    try_write(brokers, None, text).unwrap()
}

fn trim(brokers: &mut Brokers, offset: i64) -> Option<ErrorCode> {
    let trim = async move |mut client| admin::delete_records(&mut client, TOPIC, 0, offset).await;
    brokers.client(trim).err().and_then(|failure| failure.code())
}

/// Writes `id` in a transaction, and commits it, aborts it or leaves it open.
fn transact(brokers: &mut Brokers, id: &'static str, committed: Option<bool>) {
    brokers.client(async move |mut client| {
        let identity =
            insist(&mut client, async |it| TransactionalProducer::begin(it, id, 900_000).await)
                .await;
        let mut producer = TransactionalProducer::new(client, id, Dialect::New, identity);
        let batch = producer.batch(TOPIC, 0, &[id.into()]);
        let offset = producer.produce(TOPIC, 0, &[batch]).await.unwrap()[0].unwrap();
        let Some(committed) = committed else { return };
        producer.end(committed).await.unwrap();
        producer.client.fetch(TOPIC, 0, offset + 1, 10_000).await.unwrap();
    });
}

fn commit(brokers: &mut Brokers, offset: i64) {
    let member = Member { group: GROUP.into(), id: String::new(), generation: -1 };
    brokers.client(async move |mut client| {
        insist(&mut client, async |client| client.commit(&member, TOPIC, 0, offset).await).await;
    });
}

fn committed(brokers: &mut Brokers) -> Option<i64> {
    brokers.client(async |mut it| {
        insist(&mut it, async |it| it.committed(GROUP, TOPIC, 0).await).await
    })
}
