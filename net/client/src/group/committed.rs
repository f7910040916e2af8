//! The offsets that a group has committed: fetched and committed.
//!
//! An offset with a topic id is never committed for, or taken from, another topic of that name.

use std::collections::{BTreeMap, BTreeSet};

use ringlane_wire::messages::offset_commit::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ringlane_wire::messages::offset_fetch::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use ringlane_wire::messages::{OffsetCommitRequest, OffsetFetchRequest};
use ringlane_wire::{ErrorCode, Request, Uuid};

use super::membership::Membership;
use crate::client::Client;
use crate::error::Error;
use crate::response_frame::ResponseFrame;

/// The version of OffsetCommit and OffsetFetch that names topics by id.
const BY_ID_VERSION: i16 = 10;

/// Offsets by topic and partition.
pub(crate) type Offsets = BTreeMap<(String, i32), i64>;

/// Where a group goes on in one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedOffset {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The next offset to read.
    pub offset: i64,
    /// Any text of the committer's.
    pub metadata: String,
    /// The id of the topic that the offset belongs to, if it is known (KIP-516).
    pub topic_id: Option<Uuid>,
}

impl CommittedOffset {
    /// Returns one without metadata.
    pub fn new(topic: impl Into<String>, partition: i32, offset: i64) -> Self {
        Self { topic: topic.into(), partition, offset, metadata: String::new(), topic_id: None }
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

    /// Commits `offsets`. One with a topic id is left out if that topic was deleted.
    ///
    /// # Errors
    /// When the coordinator refuses, as with ILLEGAL_GENERATION, or cannot be reached in time.
    pub async fn commit(&self, offsets: &[CommittedOffset]) -> Result<(), Error> {
        let member = (self.membership.generation, self.membership.member_id.as_str());
        let (by_id, by_name): (Vec<_>, Vec<_>) =
            offsets.iter().cloned().partition(|offset| offset.topic_id.is_some());
        commit_by_id(&self.client, &self.group, member, by_id).await?;
        commit_entries(&self.client, &self.group, member, &by_name).await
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

    /// Like [`Self::fetch`], but refreshes the client's metadata of `topics` first, and gives each
    /// offset the id of its topic. The offsets of a deleted topic are left out.
    ///
    /// # Errors
    /// As [`Self::fetch`].
    pub(crate) async fn fetch_with_ids(
        &self,
        topics: &BTreeMap<String, Vec<i32>>,
    ) -> Result<Vec<CommittedOffset>, Error> {
        let mut retry = self.client.call_retry();
        loop {
            match self.fetch_once_with_ids(topics).await {
                Ok(offsets) => return Ok(offsets),
                Err(error) => retry.after(error).await?,
            }
        }
    }

    async fn fetch_once_with_ids(
        &self,
        topics: &BTreeMap<String, Vec<i32>>,
    ) -> Result<Vec<CommittedOffset>, Error> {
        let client = &self.client;
        let ids = self.topic_ids(&Vec::from_iter(topics.keys().map(String::as_str))).await?;
        let wanted = topics.iter().map(|(name, partitions)| {
            let topic_id = ids.get(name.as_str()).copied().unwrap_or_default();
            OffsetFetchRequestTopics { name, topic_id, partition_indexes: partitions.clone() }
        });
        let request = fetch_request(&self.group, Some(wanted.collect()), true);
        let answer = match ids.len() == topics.len() {
            true => call_by_id(client, &self.group, &request).await?,
            false => None,
        };
        let answer = match answer {
            Some(answer) => answer,
            None => client.group_coordinator(&self.group).await?.call(&request).await?,
        };
        let mut offsets = read_offsets(&answer, &request)?;
        // A coordinator may still have offsets of a deleted topic. Without an id, they would be
        // applied to the next topic of that name.
        offsets.retain(|offset| ids.contains_key(offset.topic.as_str()));
        Ok(offsets)
    }

    /// Refreshes the metadata of `topics`, and returns the ids of those that exist.
    async fn topic_ids<'a>(&self, topics: &[&'a str]) -> Result<BTreeMap<&'a str, Uuid>, Error> {
        let client = &self.client;
        // With an outdated id, the coordinator refuses.
        _ = client.refresh(topics).await;
        if topics.iter().any(|name| client.known_topic(name).is_none()) {
            // Another broker may lag, but the coordinator knows a topic before it has its offsets.
            let coordinator = client.group_coordinator(&self.group).await?;
            match client.refresh_from(&coordinator, topics).await {
                Err(error) if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {}
                refreshed => refreshed?,
            }
        }
        Ok(topics.iter().filter_map(|name| Some((*name, client.known_topic(name)?.id))).collect())
    }
}

/// Asks the coordinator once. Returns `None` if it knows topics only by name.
async fn call_by_id<R: Request>(
    client: &Client,
    group: &str,
    request: &R,
) -> Result<Option<ResponseFrame>, Error> {
    match client.group_coordinator(group).await?.call_in(BY_ID_VERSION, request).await {
        Err(Error::Unsupported { .. }) => Ok(None),
        answer => answer.map(Some),
    }
}

fn entries(offsets: &Offsets) -> Vec<CommittedOffset> {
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
    let request = fetch_request(group, wanted, require_stable);
    client.call_coordinator(group, &request, |answer| read_offsets(answer, &request)).await
}

fn fetch_request<'a>(
    group_id: &'a str,
    topics: Option<Vec<OffsetFetchRequestTopics<'a>>>,
    require_stable: bool,
) -> OffsetFetchRequest<'a> {
    let groups = vec![OffsetFetchRequestGroup { group_id, topics, ..Default::default() }];
    OffsetFetchRequest { groups, require_stable, ..Default::default() }
}

/// A response has a topic's name or its id, and the request has the other.
fn read_offsets(
    answer: &ResponseFrame,
    request: &OffsetFetchRequest<'_>,
) -> Result<Vec<CommittedOffset>, Error> {
    let OffsetFetchRequestGroup { group_id: group, topics: wanted, .. } = &request.groups[0];
    let response = answer.decode::<OffsetFetchRequest<'_>>()?;
    let found = response.groups.iter().find(|found| found.group_id == *group);
    let found = found.ok_or_else(|| answer.lacks(group))?;
    answer.check(found.error_code, group, None)?;
    let mut offsets = Vec::new();
    for topic in &found.topics {
        let asked = wanted.iter().flatten().find(|asked| match topic.name {
            "" => asked.topic_id == topic.topic_id,
            name => asked.name == name,
        });
        let name = asked.map_or(topic.name, |asked| asked.name);
        let topic_id = asked.map(|asked| asked.topic_id).filter(|id| !id.is_zero());
        for partition in &topic.partitions {
            let index = partition.partition_index;
            answer.check(partition.error_code, &format!("{name}-{index}"), None)?;
            if partition.committed_offset >= 0 {
                offsets.push(CommittedOffset {
                    metadata: partition.metadata.unwrap_or_default().to_owned(),
                    topic_id,
                    ..CommittedOffset::new(name, index, partition.committed_offset)
                });
            }
        }
    }
    Ok(offsets)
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
    member: (i32, &str),
    offsets: &[CommittedOffset],
) -> Result<(), Error> {
    if offsets.is_empty() {
        return Ok(());
    }
    let request = commit_request(group, member, offsets);
    client.call_coordinator(group, &request, |answer| check_commit(answer, &request)).await
}

/// Commits those of `offsets` whose topics still have their ids.
async fn commit_by_id(
    client: &Client,
    group: &str,
    member: (i32, &str),
    mut offsets: Vec<CommittedOffset>,
) -> Result<(), Error> {
    let mut retry = client.call_retry();
    while !offsets.is_empty() {
        let request = commit_request(group, member, &offsets);
        let error = match call_by_id(client, group, &request).await {
            Ok(Some(answer)) => match check_commit(&answer, &request) {
                Ok(()) => break,
                Err(error) => error,
            },
            Ok(None) => {
                drop_deleted(client, &mut offsets).await;
                return commit_entries(client, group, member, &offsets).await;
            }
            Err(error) => error,
        };
        let unknown = [ErrorCode::UNKNOWN_TOPIC_ID, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION];
        if error.code().is_some_and(|code| unknown.contains(&code)) {
            drop_deleted(client, &mut offsets).await;
        }
        retry.after(error).await?;
    }
    Ok(())
}

/// Keeps the offsets whose partitions exist under their topic ids, as far as a broker says now.
async fn drop_deleted(client: &Client, offsets: &mut Vec<CommittedOffset>) {
    let names = BTreeSet::from_iter(offsets.iter().map(|offset| offset.topic.as_str()));
    let refreshed = client.refresh(&Vec::from_iter(names)).await;
    let is_deleted = refreshed.err().and_then(|error| error.code())
        == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    offsets.retain(|offset| {
        client.known_topic(&offset.topic).map_or(!is_deleted, |topic| {
            Some(topic.id) == offset.topic_id
                && (offset.partition as usize) < topic.partitions.len()
        })
    });
}

fn commit_request<'a>(
    group: &'a str,
    (generation, member): (i32, &'a str),
    offsets: &'a [CommittedOffset],
) -> OffsetCommitRequest<'a> {
    let mut topics: BTreeMap<(&str, Uuid), Vec<OffsetCommitRequestPartition<'_>>> = BTreeMap::new();
    for CommittedOffset { topic, partition, offset, metadata, topic_id } in offsets {
        let partitions = topics.entry((topic, topic_id.unwrap_or_default())).or_default();
        partitions.push(OffsetCommitRequestPartition {
            partition_index: *partition,
            committed_offset: *offset,
            committed_metadata: Some(metadata),
            ..Default::default()
        });
    }
    let topic =
        |((name, topic_id), partitions)| OffsetCommitRequestTopic { name, topic_id, partitions };
    OffsetCommitRequest {
        group_id: group,
        generation_id_or_member_epoch: generation,
        member_id: member,
        topics: topics.into_iter().map(topic).collect(),
        ..Default::default()
    }
}

fn check_commit(answer: &ResponseFrame, request: &OffsetCommitRequest<'_>) -> Result<(), Error> {
    for topic in &answer.decode::<OffsetCommitRequest<'_>>()?.topics {
        for partition in topic.partitions.iter().filter(|result| !result.error_code.is_none()) {
            let asked = request.topics.iter().find(|asked| asked.topic_id == topic.topic_id);
            let name =
                asked.filter(|_| topic.name.is_empty()).map_or(topic.name, |asked| asked.name);
            let place = format!("{name}-{}", partition.partition_index);
            answer.check(partition.error_code, &place, None)?;
        }
    }
    Ok(())
}
