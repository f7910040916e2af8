//! Says in words why a group is behind, and which command helps.

use std::collections::BTreeMap;

use ringlane_properties::rounded::duration;
use serde::Serialize;

use crate::groups::Progress;
use crate::open_connections::{self, Filter, ListConnections};
use crate::{Client, manage, transactions};

/// Finding the owner of a transaction takes a request to every broker.
const OWNERS_MAX: usize = 8;

/// An open transaction, as far as the caller may know it.
#[derive(Default, Serialize)]
pub struct Blocker {
    producer_id: i64,
    transactional_id: Option<String>,
    /// Of a connection that has written with that id.
    user: Option<String>,
    host: Option<String>,
    client_id: Option<String>,
}

/// By producer id.
pub type Blockers = BTreeMap<i64, Blocker>;

/// Looks up the transactions that block `rows`. What the caller may not describe stays unknown.
pub async fn blockers(client: &Client, rows: &[Progress]) -> Blockers {
    let ids = rows.iter().filter_map(|row| row.explanation.blocking_producer_id);
    let mut all: Blockers = ids
        .map(|producer_id| (producer_id, Blocker { producer_id, ..Default::default() }))
        .collect();
    if all.is_empty() {
        return all;
    }
    for listing in transactions::list(client).await.unwrap_or_default() {
        if let Some(blocker) = all.get_mut(&listing.producer_id) {
            blocker.transactional_id = Some(listing.transactional_id);
        }
    }
    for blocker in all.values_mut().filter(|it| it.transactional_id.is_some()).take(OWNERS_MAX) {
        let transactional_id = blocker.transactional_id.clone();
        let call = ListConnections(Filter { transactional_id, ..Filter::default() });
        let found = manage::call_brokers(client, open_connections::TIMEOUT, &call).await;
        let connections = found.into_iter().flat_map(|it| it.responses).flat_map(|(_, all)| all);
        // An instance that was fenced may still be connected.
        if let Some(newest) = connections.min_by_key(|it| it.age_ms) {
            blocker.host = Some(newest.address.ip().to_string());
            (blocker.user, blocker.client_id) = (Some(newest.user), Some(newest.client_id));
        }
    }
    all
}

/// Returns a line for each cause, with the partitions that have it.
pub fn lines(group: &str, rows: &[Progress], blockers: &Blockers) -> Vec<String> {
    let mut lines = Vec::new();
    let stuck =
        rows.iter().filter_map(|row| Some((row, row.explanation.stuck_ms?, row.committed?)));
    for (row, ms, offset) in stuck.clone() {
        lines.push(format!("{} is stuck at offset {offset} for {}", places([row]), duration(ms)));
    }
    if let Some((Progress { topic, partition, .. }, _, offset)) = stuck.clone().next() {
        let place = format!("--partition {partition}");
        lines.push(format!(
            "  read the record: ringlane consume {topic} {place} --from {offset} -n 1"
        ));
        lines.push(format!(
            "  skip it, with the group stopped: ringlane group reset {group} --topic {topic} \
             {place} --to +1 --isolation-level read_committed"
        ));
    }
    for (id, blocker) in blockers {
        let blocked = rows.iter().filter(|row| row.explanation.blocking_producer_id == Some(*id));
        lines.push(format!("{} waits for {}", places(blocked), transaction(blocker)));
        lines.push(match &blocker.transactional_id {
            Some(id) => format!("  abort it: ringlane transaction fence {id}"),
            None => {
                "  look for it: ringlane transaction list, or ringlane transaction find-hanging"
                    .into()
            }
        });
    }
    let lost = rows.iter().filter(|row| row.explanation.lost_records > 0);
    if let count @ 1.. = lost.clone().map(|row| row.explanation.lost_records).sum::<i64>() {
        lines.push(format!("{}: up to {count} records were deleted unread", places(lost)));
    }
    let beyond = rows.iter().filter(|row| row.end.is_some() && row.committed > row.end);
    if beyond.clone().next().is_some() {
        lines.push(format!("{}: the commit is beyond the end of the log", places(beyond)));
    }
    let is_read = |rows: &[Progress]| rows.iter().any(|row| !row.members.is_empty());
    let has_readers = is_read(rows);
    for of_topic in rows.chunk_by(|one, other| one.topic == other.topic).filter(|_| has_readers) {
        if !is_read(of_topic) && of_topic.iter().any(|row| row.lag > Some(0)) {
            let topic = &of_topic[0].topic;
            lines.push(format!("no member reads {topic}"));
            lines.push(format!(
                "  forget it: ringlane group delete-offsets {group} --topic {topic}"
            ));
        }
    }
    let uncommitted = rows.iter().filter(|row| row.committed.is_none() && row.lag > Some(0));
    if uncommitted.clone().next().is_some() {
        lines.push(format!(
            "{}: no commit, so the lag counts from the log start",
            places(uncommitted)
        ));
    }
    lines
}

fn transaction(blocker: &Blocker) -> String {
    let Blocker { producer_id, transactional_id, user, host, client_id } = blocker;
    let Some(id) = transactional_id else {
        return match producer_id {
            -1 => "an open transaction".to_owned(),
            id => format!("an open transaction of the producer id {id}"),
        };
    };
    match (user, host, client_id) {
        (Some(user), Some(host), Some(client_id)) => {
            format!("the open transaction {id} of {user} at {host}, client id {client_id}")
        }
        _ => {
            format!("the open transaction {id}, whose producer has no connection that you may see")
        }
    }
}

fn places<'a>(rows: impl IntoIterator<Item = &'a Progress>) -> String {
    const NAMED_MAX: usize = 4;
    let all =
        Vec::from_iter(rows.into_iter().map(|row| format!("{}-{}", row.topic, row.partition)));
    match all.split_at(all.len().min(NAMED_MAX)) {
        (named, []) => named.join(", "),
        (named, rest) => format!("{} and {} more", named.join(", "), rest.len()),
    }
}
