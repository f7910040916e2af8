//! The offsets that a group has committed: fetched and committed.

use std::collections::BTreeMap;

use ringlane_wire::messages::offset_commit::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ringlane_wire::messages::offset_fetch::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use ringlane_wire::messages::{OffsetCommitRequest, OffsetFetchRequest};

use super::membership::Membership;
use crate::client::Client;
use crate::error::Error;

/// Offsets by topic and partition.
pub(crate) type Offsets = BTreeMap<(String, i32), i64>;

/// Where a group goes on in one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CommittedOffset {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The next offset to read.
    pub offset: i64,
    /// Any text of the committer's.
    pub metadata: String,
}

impl CommittedOffset {
    /// Returns one without metadata.
    pub fn new(topic: impl Into<String>, partition: i32, offset: i64) -> Self {
        Self { topic: topic.into(), partition, offset, metadata: String::new() }
    }
}

/// Commits and fetches the offsets of one group.
#[derive(Clone)]
pub struct Committer {
    client: Client,
    group: String,
    membership: Membership,
}

impl Committer {
    /// Returns one that is no member. It can commit only while the group has none.
    pub fn new(client: &Client, group: &str) -> Self {
        Self::of_member(client, group, Membership { member_id: String::new(), generation: -1 })
    }

    pub(super) fn of_member(client: &Client, group: &str, membership: Membership) -> Self {
        Self { client: client.clone(), group: group.to_owned(), membership }
    }

    /// Commits `offsets`.
    ///
    /// # Errors
    /// When the coordinator refuses, as with ILLEGAL_GENERATION, or cannot be reached in time.
    pub async fn commit(&self, offsets: &[CommittedOffset]) -> Result<(), Error> {
        let member = (self.membership.generation, self.membership.member_id.as_str());
        commit_entries(&self.client, &self.group, member, offsets).await
    }

    /// Returns what is committed of `topics`, or of all, once no transaction is about to change it.
    ///
    /// # Errors
    /// When the coordinator refuses, or cannot be reached in time.
    pub async fn fetch(
        &self,
        topics: Option<&BTreeMap<String, Vec<i32>>>,
    ) -> Result<Vec<CommittedOffset>, Error> {
        fetch_entries(&self.client, &self.group, topics, true).await
    }
}

pub(super) fn entries(offsets: &Offsets) -> Vec<CommittedOffset> {
    let entry = |((topic, partition), offset): (&(String, i32), &i64)| {
        CommittedOffset::new(topic, *partition, *offset)
    };
    offsets.iter().map(entry).collect()
}

/// What a group has committed of `topics` (with their partitions), or of all. What has no commit is left out.
pub(crate) async fn fetch_offsets(
    client: &Client,
    group: &str,
    topics: Option<&BTreeMap<String, Vec<i32>>>,
    require_stable: bool,
) -> Result<Offsets, Error> {
    let entries = fetch_entries(client, group, topics, require_stable).await?.into_iter();
    Ok(entries.map(|entry| ((entry.topic, entry.partition), entry.offset)).collect())
}

async fn fetch_entries(
    client: &Client,
    group: &str,
    topics: Option<&BTreeMap<String, Vec<i32>>>,
    require_stable: bool,
) -> Result<Vec<CommittedOffset>, Error> {
    let topic = |(name, partitions): (&'_ String, &Vec<i32>)| (name.clone(), partitions.clone());
    let topics: Option<Vec<(String, Vec<i32>)>> = topics.map(|t| t.iter().map(topic).collect());
    let wanted = topics.as_ref().map(|topics| {
        let wanted = topics.iter().map(|(name, partitions)| OffsetFetchRequestTopics {
            name,
            partition_indexes: partitions.clone(),
            ..Default::default()
        });
        wanted.collect()
    });
    let request = OffsetFetchRequest {
        groups: vec![OffsetFetchRequestGroup {
            group_id: group,
            topics: wanted,
            ..Default::default()
        }],
        require_stable,
        ..Default::default()
    };
    let fetched = client.call_coordinator(group, &request, |answer| {
        let response = answer.decode::<OffsetFetchRequest<'_>>()?;
        let found = response.groups.iter().find(|found| found.group_id == group);
        let found = found.ok_or_else(|| answer.lacks(group))?;
        answer.check(found.error_code, group, None)?;
        let mut offsets = Vec::new();
        for topic in &found.topics {
            for partition in &topic.partitions {
                let index = partition.partition_index;
                answer.check(partition.error_code, &format!("{}-{index}", topic.name), None)?;
                if partition.committed_offset >= 0 {
                    offsets.push(CommittedOffset {
                        metadata: partition.metadata.unwrap_or_default().to_owned(),
                        ..CommittedOffset::new(topic.name, index, partition.committed_offset)
                    });
                }
            }
        }
        Ok(offsets)
    });
    fetched.await
}

/// Commits `offsets` as `member` of `generation`.
pub(crate) async fn commit(
    client: &Client,
    group: &str,
    member: (i32, &str),
    offsets: &Offsets,
) -> Result<(), Error> {
    commit_entries(client, group, member, &entries(offsets)).await
}

async fn commit_entries(
    client: &Client,
    group: &str,
    (generation, member): (i32, &str),
    offsets: &[CommittedOffset],
) -> Result<(), Error> {
    if offsets.is_empty() {
        return Ok(());
    }
    let mut topics: BTreeMap<&str, Vec<OffsetCommitRequestPartition<'_>>> = BTreeMap::new();
    for CommittedOffset { topic, partition, offset, metadata } in offsets {
        topics.entry(topic).or_default().push(OffsetCommitRequestPartition {
            partition_index: *partition,
            committed_offset: *offset,
            committed_metadata: Some(metadata),
            ..Default::default()
        });
    }
    let topic =
        |(name, partitions)| OffsetCommitRequestTopic { name, partitions, ..Default::default() };
    let request = OffsetCommitRequest {
        group_id: group,
        generation_id_or_member_epoch: generation,
        member_id: member,
        topics: topics.into_iter().map(topic).collect(),
        ..Default::default()
    };
    let committed = client.call_coordinator(group, &request, |answer| {
        let response = answer.decode::<OffsetCommitRequest<'_>>()?;
        for topic in &response.topics {
            for partition in &topic.partitions {
                let place = format!("{}-{}", topic.name, partition.partition_index);
                answer.check(partition.error_code, &place, None)?;
            }
        }
        Ok(())
    });
    committed.await
}
