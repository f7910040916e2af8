//! Reads and sets the offsets of the groups that this broker coordinates, through Kafka's APIs.
//! The coordinator itself rejects a commit to a group that has members.

use std::collections::BTreeMap;

use bytes::Bytes;
use ringlane_wire::frame::{decode_response, encode_request};
use ringlane_wire::messages::offset_commit::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ringlane_wire::messages::{ListGroupsRequest, OffsetCommitRequest, OffsetFetchRequest};
use ringlane_wire::{ErrorCode, Request};

use crate::error::{Error, Result};
use crate::host::Host;
use crate::join::join_all;
use crate::message::{Commit, GroupOffset, LocalGroup};
use crate::source::groups::{
    LIST_GROUPS_VERSION, OFFSET_FETCH_VERSION, committed, has_members, offset_fetch,
};
use crate::stored;

const OFFSET_COMMIT_VERSION: i16 = 8;

/// Whether each group has ever had members, and whether it has any now.
type Listed = BTreeMap<String, (bool, bool)>;

/// Makes the commits, and returns the groups as they were before.
pub(crate) async fn exchange(
    host: &dyn Host,
    groups: &[(String, Vec<Commit>)],
) -> Result<Vec<Result<LocalGroup, String>>> {
    let listed = &list(host).await?;
    let all = groups.iter().map(|(group, commits)| async move {
        let (had_members, has_members) = listed.get(group).copied().unwrap_or_default();
        let offsets = swap(host, group, commits).await.map_err(|error| error.to_string())?;
        Ok(LocalGroup { had_members, has_members, offsets })
    });
    Ok(join_all(all).await)
}

async fn swap(host: &dyn Host, group: &str, commits: &[Commit]) -> Result<Vec<GroupOffset>> {
    let (offsets, image) = (fetch(host, group).await?, host.image());
    let current: BTreeMap<_, _> =
        offsets.iter().map(|it| ((&it.topic, it.partition), it.offset)).collect();
    let is_due = commits.chunk_by(|a, b| a.to.topic == b.to.topic).all(|commits| {
        let name = &commits[0].to.topic;
        image.topic(name).is_some_and(|topic| stored::is_mirror(&image, topic.id))
            && commits
                .iter()
                .all(|it| current.get(&(name, it.to.partition)) == it.expected.as_ref())
    });
    if !is_due {
        return Err(Error::unavailable(format!("group {group} was changed at the same time")));
    }
    commit(host, group, &commits.iter().map(|it| it.to.clone()).collect::<Vec<_>>()).await?;
    Ok(offsets)
}

/// Lowers the offsets that point into records which are about to be truncated. Their groups would
/// otherwise skip the records that take their place.
pub(crate) async fn clamp(host: &dyn Host, topic: &str, ends: &[i64]) -> Result<()> {
    for (group, (_, has_members)) in list(host).await? {
        let lowered = fetch(host, &group).await?.into_iter().filter_map(|it| {
            let offset = *ends.get(it.partition as usize)?;
            (it.topic == topic && it.offset > offset).then_some(GroupOffset { offset, ..it })
        });
        let lowered: Vec<_> = lowered.collect();
        if has_members && !lowered.is_empty() {
            return Err(Error::unavailable(format!(
                "group {group} has read records that must be truncated; stop its members"
            )));
        }
        commit(host, &group, &lowered).await?;
    }
    Ok(())
}

async fn list(host: &dyn Host) -> Result<Listed> {
    let frame = call(host, LIST_GROUPS_VERSION, &ListGroupsRequest::default()).await?;
    let response = decode::<ListGroupsRequest<'_>>(&frame, LIST_GROUPS_VERSION)?;
    check(response.error_code, "coordinator")?;
    let groups = response.groups.iter().map(|group| {
        (group.group_id.to_owned(), (!group.protocol_type.is_empty(), has_members(group)))
    });
    Ok(groups.collect())
}

async fn fetch(host: &dyn Host, group: &str) -> Result<Vec<GroupOffset>> {
    let frame = call(host, OFFSET_FETCH_VERSION, &offset_fetch(group, false)).await?;
    let response = decode::<OffsetFetchRequest<'_>>(&frame, OFFSET_FETCH_VERSION)?;
    if response.error_code != ErrorCode::GROUP_ID_NOT_FOUND {
        check(response.error_code, group)?;
    }
    Ok(committed(&response))
}

/// Commits no leader epochs. The source's mean nothing here: a consumer would wait for a higher
/// one for ever, and take a lower one for a truncation.
async fn commit(host: &dyn Host, group_id: &str, offsets: &[GroupOffset]) -> Result<()> {
    if offsets.is_empty() {
        return Ok(());
    }
    let topics = offsets.chunk_by(|a, b| a.topic == b.topic).map(|offsets| {
        let partitions = offsets.iter().map(|it| OffsetCommitRequestPartition {
            partition_index: it.partition,
            committed_offset: it.offset,
            committed_leader_epoch: -1,
            committed_metadata: Some(&it.metadata),
        });
        let (name, partitions) = (&offsets[0].topic, partitions.collect());
        OffsetCommitRequestTopic { name, partitions, ..Default::default() }
    });
    let request = OffsetCommitRequest { group_id, topics: topics.collect(), ..Default::default() };
    let frame = call(host, OFFSET_COMMIT_VERSION, &request).await?;
    let response = decode::<OffsetCommitRequest<'_>>(&frame, OFFSET_COMMIT_VERSION)?;
    let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.try_for_each(|partition| check(partition.error_code, group_id))
}

async fn call<R: Request>(host: &dyn Host, version: i16, request: &R) -> Result<Bytes> {
    let parts = encode_request(version, 0, Some("ringlane-mirror"), request);
    host.call_locally(Bytes::from(parts.map_err(Error::unavailable)?.concat()).slice(4..)).await
}

fn decode<R: Request>(frame: &[u8], version: i16) -> Result<R::Response<'_>> {
    Ok(decode_response::<R>(frame, version).map_err(Error::unavailable)?.1)
}

fn check(code: ErrorCode, group: &str) -> Result<()> {
    if code.is_none() {
        return Ok(());
    }
    let is_large = code == ErrorCode::OFFSET_METADATA_TOO_LARGE;
    let remedy = "; raise offset.metadata.max.bytes here, or use `mirror alter --exclude-groups`";
    let remedy = if is_large { remedy } else { "" };
    Err(Error::unavailable(format!("this cluster's group {group}: {}{remedy}", code.name())))
}
