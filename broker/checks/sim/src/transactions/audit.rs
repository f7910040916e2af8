//! What is there: an auditor reads every receipt, and how far each transactional id has come, once
//! nobody writes any more.

use std::collections::BTreeMap;
use std::time::Duration;

use ringlane_client::transactions;

use super::Shop;
use super::facts::Facts;
use crate::client::{Client, Failure, Fetched, Isolation};
use crate::oracle::RecordId;
use crate::workload::passes;

/// How long the last transactions may stay open: their timeout, and what their end takes.
const END_MAX: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(400);
/// How often the broker may refuse one question.
const ATTEMPTS_MAX: u32 = 1_000;

/// What an audit found.
#[derive(Clone, Default, Debug)]
pub(super) struct Found {
    pub(super) partitions: BTreeMap<i32, FoundPartition>,
    /// The committed offset of each transactional id.
    pub(super) positions: BTreeMap<String, i64>,
}

/// A partition of the receipts.
#[derive(Clone, Default, Debug)]
pub(super) struct FoundPartition {
    pub(super) high_watermark: i64,
    pub(super) last_stable_offset: i64,
    /// Every receipt, by its offset.
    pub(super) all: BTreeMap<i64, RecordId>,
    /// What `read_committed` consumers get.
    pub(super) committed: BTreeMap<i64, RecordId>,
}

/// Reads everything, after waiting until no transaction is open.
pub(super) async fn look(client: &mut Client, shop: &Shop, facts: &Facts) -> Found {
    let (mut found, topic) = (Found::default(), shop.topic());
    for partition in 0..topic.partitions {
        let promised_end = facts.promised_end(partition);
        let log = look_at(client, &topic.name, partition, promised_end).await;
        found.partitions.insert(partition, log);
    }
    for id in facts.transactional_ids() {
        let position = insist(client, async |client| shop.position(client, &id).await).await;
        found.positions.insert(id, position);
    }
    found
}

async fn look_at(
    client: &mut Client,
    topic: &str,
    partition: i32,
    promised_end: i64,
) -> FoundPartition {
    let deadline = client.reactor().now() + END_MAX;
    let mut found = FoundPartition::default();
    loop {
        let (all, end) = read(client, Isolation::ReadUncommitted, topic, partition).await;
        found.all = all;
        found.high_watermark = end.high_watermark;
        found.last_stable_offset = end.last_stable_offset;
        let is_over = end.last_stable_offset == end.high_watermark;
        let is_whole = end.high_watermark >= promised_end;
        if is_over && is_whole || client.reactor().now() >= deadline {
            break;
        }
        client.reactor().sleep(POLL_INTERVAL).await;
        client.back_off().await;
    }
    if found.last_stable_offset != found.high_watermark {
        Box::pin(log_open_transactions(client, topic, partition)).await;
    }
    found.committed = read(client, Isolation::ReadCommitted, topic, partition).await.0;
    found
}

/// Logs what the leader and the coordinators know, for whoever replays the failure.
async fn log_open_transactions(client: &Client, topic: &str, partition: i32) {
    let library = client.library().await;
    let producers = transactions::producers(&library, topic, partition).await;
    tracing::warn!("a transaction stays open: {producers:?}");
    for listed in transactions::list(&library).await.unwrap_or_default() {
        let described = transactions::describe(&library, &listed.transactional_id).await;
        tracing::warn!("its coordinator says: {described:?}");
    }
}

/// Reads a partition; its receipts, and the answer that had no more.
async fn read(
    client: &mut Client,
    isolation: Isolation,
    topic: &str,
    partition: i32,
) -> (BTreeMap<i64, RecordId>, Fetched) {
    let mut all = BTreeMap::new();
    let (mut position, deadline) = (0, client.reactor().now() + END_MAX);
    loop {
        let fetched = insist(client, async |client| {
            client.fetch_with(isolation, topic, partition, position, 0).await
        });
        let fetched = fetched.await;
        for record in &fetched.records {
            let id = RecordId::of(&record.value);
            all.insert(record.offset, id.unwrap_or_else(|| panic!("no receipt is {record:?}")));
        }
        let end = match isolation {
            Isolation::ReadCommitted => fetched.last_stable_offset,
            Isolation::ReadUncommitted => fetched.high_watermark,
        };
        if fetched.next_offset == position {
            // A fetch also returns nothing when the remote store is slow.
            if position >= end || client.reactor().now() >= deadline {
                return (all, fetched);
            }
            client.back_off().await;
        }
        position = fetched.next_offset;
    }
}

/// Repeats `ask` until it succeeds.
async fn insist<T>(
    client: &mut Client,
    mut ask: impl AsyncFnMut(&mut Client) -> Result<T, Failure>,
) -> T {
    let mut last = None;
    for _ in 0..ATTEMPTS_MAX {
        match ask(client).await {
            Ok(answer) => return answer,
            Err(Failure::Code(code)) if !passes(code) => panic!("an audit of transactions: {code}"),
            Err(failure) => last = Some(failure),
        }
        client.back_off().await;
    }
    panic!("bounded: an audit of transactions is refused for ever: {last:?}")
}
