//! Where a group is in its partitions: offsets, lag and resets.

use std::collections::BTreeMap;

use ringlane_wire::ErrorCode;
use ringlane_wire::messages::offset_delete::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use ringlane_wire::messages::{ManageRequest, OffsetDeleteRequest};

use super::lag::{ExplainLag, PartitionLag};
use super::model::{Group, GroupOffset, GroupType, Progress};
use super::share_offsets;
use crate::client::Client;
use crate::error::Error;
use crate::group::{commit, fetch_offsets};
use crate::manage::{self, Call};
use crate::offsets::{OffsetAt, Position};

/// Returns the committed offsets, or the start offsets of a share group.
///
/// # Errors
/// When the coordinator does not respond, or denies access.
pub async fn offsets(
    client: &Client,
    id: &str,
    kind: GroupType,
) -> Result<Vec<GroupOffset>, Error> {
    let offset = |Progress { topic, partition, committed, .. }| {
        Some(GroupOffset { topic, partition, offset: committed? })
    };
    Ok(stored(client, id, kind, true).await?.into_iter().filter_map(offset).collect())
}

async fn stored(
    client: &Client,
    id: &str,
    kind: GroupType,
    require_stable: bool,
) -> Result<Vec<Progress>, Error> {
    if kind == GroupType::Share {
        return share_offsets::fetch(client, id).await;
    }
    let row = |((topic, partition), offset)| Progress {
        topic,
        partition,
        committed: Some(offset),
        ..Default::default()
    };
    Ok(fetch_offsets(client, id, None, require_stable).await?.into_iter().map(row).collect())
}

/// Returns, in order, each partition that the group has an offset in or that a member reads. It
/// does not wait for open transactions. A partition without a leader has no end.
///
/// # Errors
/// When the coordinator or a partition's leader does not respond.
pub async fn progress(client: &Client, group: &Group) -> Result<Vec<Progress>, Error> {
    let mut topics: BTreeMap<String, BTreeMap<i32, Progress>> = BTreeMap::new();
    for row in stored(client, &group.id, group.kind, false).await? {
        topics.entry(row.topic.clone()).or_default().insert(row.partition, row);
    }
    for member in &group.members {
        for (topic, partitions) in &member.assigned {
            let rows = topics.entry(topic.clone()).or_default();
            for &partition in partitions {
                let empty = || Progress { topic: topic.clone(), partition, ..Default::default() };
                rows.entry(partition).or_insert_with(empty).members.push(member.id.clone());
            }
        }
    }
    for PartitionLag { at: (topic, partition, offset), lag, records } in
        explain(client, group, &topics).await?
    {
        let empty = Progress { topic: topic.clone(), partition, ..Default::default() };
        let row = topics.entry(topic).or_default().entry(partition).or_insert(empty);
        row.explanation = lag;
        if offset.is_none() && row.committed.is_none() {
            row.lag = records;
        }
    }
    // Cached leaders may be outdated. `add_ends` deals with a topic that cannot be described.
    let _ = client.refresh(&topics.keys().map(String::as_str).collect::<Vec<_>>()).await;
    for (topic, rows) in &mut topics {
        add_ends(client, topic, rows).await?;
    }
    Ok(topics.into_values().flat_map(BTreeMap::into_values).collect())
}

/// Returns nothing where the cluster is Kafka, or an older release.
async fn explain(
    client: &Client,
    group: &Group,
    topics: &BTreeMap<String, BTreeMap<i32, Progress>>,
) -> Result<Vec<PartitionLag>, Error> {
    // So many fit one request.
    const SHARE_STARTS_MAX: usize = 3000;
    let rows = topics.values().flat_map(BTreeMap::values);
    let started = rows.filter(|row| group.kind == GroupType::Share && row.committed.is_some());
    let starts = Vec::from_iter(started.map(|it| (it.topic.clone(), it.partition, it.committed)));
    let none = (group.kind != GroupType::Share).then_some(&[][..]);
    let mut all = Vec::new();
    for starts in starts.chunks(SHARE_STARTS_MAX).chain(none) {
        let call = ExplainLag { group: group.id.clone(), share_starts: starts.to_vec() };
        let request = ManageRequest { name: ExplainLag::NAME, body: &manage::encode(&call)? };
        match client.call_coordinator(&group.id, &request, manage::decode::<ExplainLag>).await {
            Err(error) if error.is_unsupported() => break,
            rows => all.extend(rows?),
        }
    }
    Ok(all)
}

async fn add_ends(
    client: &Client,
    topic: &str,
    rows: &mut BTreeMap<i32, Progress>,
) -> Result<(), Error> {
    // The topic may have been deleted since the commit.
    let Ok(info) = client.topic(topic).await else { return Ok(()) };
    let existing = 0..info.partitions.len() as i32;
    // A Kafka Streams task covers only those of its topics that have its partition.
    rows.retain(|partition, row| existing.contains(partition) || row.committed.is_some());
    let partitions = rows.range(existing).map(|(partition, _)| *partition);
    let led = partitions.filter(|index| info.partitions[*index as usize].leader.is_some());
    let led = Vec::from_iter(led);
    let starts = find_online(client, topic, &led, Position::Earliest).await?;
    for (partition, end) in find_online(client, topic, &led, Position::Latest).await? {
        let Some((row, start)) = rows.get_mut(&partition).zip(starts.get(&partition)) else {
            continue;
        };
        let unread = row.lag.or(row.committed.map(|committed| end.offset - committed));
        row.end = Some(end.offset);
        // Records before the log start are deleted, so nobody will read them.
        row.lag = unread.map(|unread| unread.min(end.offset - start.offset).max(0));
    }
    Ok(())
}

/// Leaves out the partitions whose leader's log is offline, since a retry would not help.
async fn find_online(
    client: &Client,
    topic: &str,
    partitions: &[i32],
    position: Position,
) -> Result<BTreeMap<i32, OffsetAt>, Error> {
    let wanted: Vec<_> = partitions.iter().map(|partition| (*partition, position)).collect();
    let mut found = BTreeMap::new();
    let asked =
        client.ask_leaders((crate::Isolation::ReadUncommitted, topic), &wanted, &mut found).await;
    if asked.is_err_and(|error| error.code() != Some(ErrorCode::KAFKA_STORAGE_ERROR)) {
        let all = client.list_offsets(topic, &wanted).await?;
        found.extend(all.into_iter().map(|at| (at.partition, at)));
    }
    Ok(found)
}

async fn find(
    client: &Client,
    topic: &str,
    partitions: &[i32],
    position: Position,
) -> Result<Vec<OffsetAt>, Error> {
    let wanted: Vec<_> = partitions.iter().map(|partition| (*partition, position)).collect();
    client.list_offsets(topic, &wanted).await
}

/// Returns the offsets of a position in `partitions`, or in all partitions if that is empty.
///
/// # Errors
/// As [`Client::list_offsets`].
pub async fn plan_reset(
    client: &Client,
    topic: &str,
    partitions: &[i32],
    to: Position,
) -> Result<Vec<GroupOffset>, Error> {
    let all = 0..client.topic(topic).await?.partitions.len() as i32;
    let partitions = if partitions.is_empty() { all.collect() } else { partitions.to_vec() };
    clamp_to_log(client, topic, &find(client, topic, &partitions, to).await?).await
}

/// Moves each offset that is outside its partition's log to the nearest end.
///
/// # Errors
/// As [`Client::list_offsets`].
pub async fn clamp_to_log(
    client: &Client,
    topic: &str,
    wanted: &[OffsetAt],
) -> Result<Vec<GroupOffset>, Error> {
    let partitions: Vec<i32> = wanted.iter().map(|at| at.partition).collect();
    let starts = find(client, topic, &partitions, Position::Earliest).await?;
    let ends = find(client, topic, &partitions, Position::Latest).await?;
    let clamped = wanted.iter().zip(starts).zip(ends).map(|((at, start), end)| GroupOffset {
        topic: topic.to_owned(),
        partition: at.partition,
        offset: at.offset.min(end.offset).max(start.offset),
    });
    Ok(clamped.collect())
}

/// Sets the offsets of a group without members. A group that does not exist is created.
///
/// # Errors
/// `Refused`: UNKNOWN_MEMBER_ID or NON_EMPTY_GROUP if it has members.
pub async fn set_offsets(
    client: &Client,
    id: &str,
    kind: GroupType,
    to: &[GroupOffset],
) -> Result<(), Error> {
    // KIP-222: the commit of an administrator.
    const NO_GENERATION: i32 = -1;
    if kind == GroupType::Share {
        return share_offsets::alter(client, id, to).await;
    }
    let offsets = to.iter().map(|at| ((at.topic.clone(), at.partition), at.offset)).collect();
    commit(client, id, (NO_GENERATION, ""), &offsets).await
}

/// Deletes a group's offsets in one topic.
///
/// # Errors
/// `Refused`: GROUP_SUBSCRIBED_TO_TOPIC or NON_EMPTY_GROUP if members still read it.
pub async fn delete_offsets(
    client: &Client,
    id: &str,
    kind: GroupType,
    topic: &str,
) -> Result<(), Error> {
    let partitions = 0..client.topic(topic).await?.partitions.len() as i32;
    if kind == GroupType::Share {
        return share_offsets::delete(client, id, topic).await;
    }
    let partitions =
        partitions.map(|partition_index| OffsetDeleteRequestPartition { partition_index });
    let topics = vec![OffsetDeleteRequestTopic { name: topic, partitions: partitions.collect() }];
    let request = OffsetDeleteRequest { group_id: id, topics };
    let deleted = client.call_coordinator(id, &request, |answer| {
        let response = answer.decode::<OffsetDeleteRequest<'_>>()?;
        answer.check(response.error_code, id, None)?;
        let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.try_for_each(|partition| answer.check(partition.error_code, topic, None))
    });
    deleted.await
}
