//! OffsetFetch (KIP-447, KIP-709, KIP-1043): the offsets that groups have committed.

use std::rc::Rc;

use ringlane_acl::{Operation, Resource};
use ringlane_batch::TopicId;
use ringlane_controller::ClusterImage;
use ringlane_coordinator::group::{CreationTimes, Effects, Groups, Now};
use ringlane_sorted::SortedMap;
use ringlane_wire::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchResponse, OffsetFetchResponseGroup,
    OffsetFetchResponsePartition, OffsetFetchResponsePartitions, OffsetFetchResponseTopic,
    OffsetFetchResponseTopics,
};
use ringlane_wire::{ErrorCode, Uuid};

use super::resolved::{Mismatch, Resolved};
use crate::apis::{Handled, Request, groups};
use crate::cluster;
use crate::shard::{CONTROLLER_SHARD, Shard};

/// The first version with an error for the group as a whole.
const GROUP_ERROR_FROM: i16 = 2;
/// The first version that asks for many groups (KIP-709).
const MANY_GROUPS_FROM: i16 = 8;
/// The first version that names topics by id (KIP-848).
const TOPIC_IDS_FROM: i16 = 10;

/// The member id and epoch that members of consumer groups send, from version 9 on.
type Member<'a> = (Option<&'a str>, i32);
const NO_MEMBER: Member = (None, -1);

/// A topic that is asked for.
struct WantedTopic {
    /// Empty where the id is unknown.
    name: String,
    /// Zero in versions that name topics.
    id: Uuid,
    /// `None` where there is no such topic.
    resolved: Option<Resolved>,
    error_code: ErrorCode,
    partitions: Vec<i32>,
}

/// What a group has for one partition. The offset is -1 where it has none.
struct Stored {
    partition: i32,
    offset: i64,
    leader_epoch: i32,
    metadata: String,
    error_code: ErrorCode,
}

impl Stored {
    fn nothing(partition: i32, error_code: ErrorCode) -> Self {
        Self { partition, offset: -1, leader_epoch: -1, metadata: String::new(), error_code }
    }
}

/// What a group has for one topic.
struct StoredTopic {
    name: String,
    id: Uuid,
    partitions: Vec<Stored>,
}

/// What a group has.
struct Fetched {
    group_id: String,
    error_code: ErrorCode,
    topics: Vec<StoredTopic>,
}

pub(crate) async fn handle(request: Request) -> Handled {
    let shard = request.shard.clone();
    let message: OffsetFetchRequest = request.decode()?;
    let image = shard.image.current();
    let require_stable = message.require_stable;
    if request.version < MANY_GROUPS_FROM {
        let wanted = message.topics.as_ref().map(|topics| {
            let named =
                topics.iter().map(|topic| by_name(&image, topic.name, &topic.partition_indexes));
            named.collect()
        });
        let mut fetched =
            fetch_authorized(&request, message.group_id, NO_MEMBER, wanted, require_stable).await;
        if request.version < GROUP_ERROR_FROM && fetched.error_code != ErrorCode::NONE {
            fetched.topics = error_of_each(&message, fetched.error_code);
        }
        return request.answer(&single(&fetched));
    }
    let uses_ids = request.version >= TOPIC_IDS_FROM;
    let mut all = Vec::with_capacity(message.groups.len());
    for group in &message.groups {
        let wanted = group.topics.as_ref().map(|topics| {
            let resolved = topics.iter().map(|topic| match uses_ids {
                true => by_id(&image, topic.topic_id, &topic.partition_indexes),
                false => by_name(&image, topic.name, &topic.partition_indexes),
            });
            resolved.collect()
        });
        let member = (group.member_id, group.member_epoch);
        let mut fetched =
            fetch_authorized(&request, group.group_id, member, wanted, require_stable).await;
        if uses_ids && group.topics.is_none() {
            // A deleted topic has no id.
            fetched.topics.retain(|topic| topic.id != Uuid::ZERO);
        }
        all.push(fetched);
    }
    let groups = all.iter().map(many).collect();
    request.answer(&OffsetFetchResponse { groups, ..Default::default() })
}

/// A topic that may be gone: its group has no offset for it, which is no error.
fn by_name(image: &ClusterImage, name: &str, partitions: &[i32]) -> WantedTopic {
    WantedTopic {
        name: name.to_owned(),
        id: Uuid::ZERO,
        resolved: image.topic(name).map(|topic| Resolved::new(image, topic)),
        error_code: ErrorCode::NONE,
        partitions: partitions.to_vec(),
    }
}

fn by_id(image: &ClusterImage, id: Uuid, partitions: &[i32]) -> WantedTopic {
    let found = image.topic_by_id(TopicId(id.0));
    let error_code = found.map_or(ErrorCode::UNKNOWN_TOPIC_ID, |_| ErrorCode::NONE);
    let name = found.map(|topic| topic.name.clone()).unwrap_or_default();
    let resolved = found.map(|topic| Resolved::new(image, topic));
    WantedTopic { name, id, resolved, error_code, partitions: partitions.to_vec() }
}

/// A topic that the principal may not describe gets an error if it was named, and is hidden if not.
async fn fetch_authorized(
    request: &Request,
    group_id: &str,
    member: Member<'_>,
    mut wanted: Option<Vec<WantedTopic>>,
    require_stable: bool,
) -> Fetched {
    if let Err(error_code) = request.require(Operation::Describe, Resource::group(group_id)) {
        return Fetched { group_id: group_id.to_owned(), error_code, topics: Vec::new() };
    }
    for topic in wanted.iter_mut().flatten().filter(|topic| topic.error_code.is_none()) {
        let authorized = request.require(Operation::Describe, Resource::topic(&topic.name));
        topic.error_code = authorized.err().unwrap_or(ErrorCode::NONE);
    }
    if let Some(wanted) = &mut wanted {
        // Kafka responds with the topics that it has refused last.
        wanted.sort_by_key(|topic| !topic.error_code.is_none());
    }
    let are_named = wanted.is_some();
    let mut fetched = fetch(&request.shard, group_id, member, wanted, require_stable).await;
    let is_visible = |name: &str| request.is_allowed(Operation::Describe, Resource::topic(name));
    fetched.topics.retain(|topic| are_named || is_visible(&topic.name));
    fetched
}

async fn fetch(
    shard: &Rc<Shard>,
    group_id: &str,
    (member_id, member_epoch): Member<'_>,
    wanted: Option<Vec<WantedTopic>>,
    require_stable: bool,
) -> Fetched {
    let (name, member_id) = (group_id.to_owned(), member_id.map(str::to_owned));
    let question =
        Question { group_id: name, member_id, member_epoch, wanted, require_stable, created: None };
    let (error_code, topics) = match ask(shard, question).await {
        Ok(topics) => (ErrorCode::NONE, topics),
        Err(error_code) => (error_code, Vec::new()),
    };
    Fetched { group_id: group_id.to_owned(), error_code, topics }
}

/// What a request asks of one group's coordinator.
struct Question {
    group_id: String,
    member_id: Option<String>,
    member_epoch: i32,
    wanted: Option<Vec<WantedTopic>>,
    require_stable: bool,
    /// Looked up only if the group begins to read a topic.
    created: Option<CreationTimes>,
}

enum Reply {
    Offsets(Result<Vec<StoredTopic>, ErrorCode>),
    /// The client names a partition that this broker may not have heard of yet.
    NeedsMetadata(Question),
    /// The group begins to read these topics.
    NeedsCreationTimes(Question, Vec<TopicId>),
}

async fn ask(shard: &Rc<Shard>, mut question: Question) -> Result<Vec<StoredTopic>, ErrorCode> {
    let (group_id, mut has_caught_up) = (question.group_id.clone(), false);
    loop {
        let require_stable = question.require_stable;
        let look = move |groups: &mut Groups, now| question.answer(groups, has_caught_up, now);
        let reply = match require_stable {
            true => groups::with_latest(shard, &group_id, look).await?,
            false => groups::with(shard, &group_id, look).await?,
        };
        question = match reply {
            Reply::Offsets(found) => return found,
            Reply::NeedsMetadata(question) => {
                // Without an offset, a consumer would skip the first records of an added partition.
                has_caught_up = Box::pin(cluster::catch_up_with_others(shard)).await;
                if !has_caught_up {
                    return Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
                }
                Question { created: None, ..question }
            }
            Reply::NeedsCreationTimes(question, topics) => {
                let look = move |shard: &Rc<Shard>| {
                    std::future::ready(shard.cluster.new_topics.among(&topics, shard.reactor.now()))
                };
                let created = shard.router.call(shard, CONTROLLER_SHARD, look).await;
                Question { created: Some(created), ..question }
            }
        };
    }
}

impl Question {
    fn answer(self, groups: &mut Groups, has_caught_up: bool, now: Now) -> (Reply, Effects) {
        let (id, member_id) = (self.group_id.as_str(), self.member_id.as_deref());
        if let Err(error_code) = groups.validate_fetch(id, member_id, self.member_epoch) {
            return (Reply::Offsets(Err(error_code)), Effects::default());
        }
        let allowed = self.wanted.iter().flatten().filter(|topic| topic.error_code.is_none());
        let is_beyond_view = |topic: &WantedTopic| {
            let last = topic.partitions.iter().max();
            last.is_some_and(|last| groups.is_beyond_view(id, &topic.name, *last))
        };
        if !has_caught_up && allowed.clone().any(is_beyond_view) {
            return (Reply::NeedsMetadata(self), Effects::default());
        }
        let names = Vec::from_iter(allowed.map(|topic| topic.name.as_str()));
        let unread = groups.unread_topics(id, &names);
        if self.created.is_none() && !unread.is_empty() {
            return (Reply::NeedsCreationTimes(self, unread), Effects::default());
        }
        let effects = groups.note_fetch(id, &names, &self.created.unwrap_or_default(), now);
        let topics = match self.wanted {
            Some(wanted) => look_up(groups, id, wanted, self.require_stable),
            None => everything(groups, id, self.require_stable),
        };
        (Reply::Offsets(Ok(topics)), effects)
    }
}

/// Returns the offsets that are asked for. With `require_stable` those that a commit is about to
/// replace are UNSTABLE_OFFSET_COMMIT, and the client asks again (KIP-447).
fn look_up(
    groups: &Groups,
    group_id: &str,
    wanted: Vec<WantedTopic>,
    require_stable: bool,
) -> Vec<StoredTopic> {
    let look = |topic: &WantedTopic, partition: i32| {
        if topic.error_code != ErrorCode::NONE {
            return Stored::nothing(partition, topic.error_code);
        }
        match topic.resolved.and_then(|resolved| resolved.mismatch(&topic.name, groups)) {
            // What the group has under that name belongs to another topic.
            Some(Mismatch::NotYetKnown) => return Stored::nothing(partition, ErrorCode::NONE),
            Some(Mismatch::Deleted) if topic.id != Uuid::ZERO => {
                return Stored::nothing(partition, ErrorCode::UNKNOWN_TOPIC_ID);
            }
            _ => {}
        }
        if require_stable && groups.has_pending_commit(group_id, &topic.name, partition) {
            return Stored::nothing(partition, ErrorCode::UNSTABLE_OFFSET_COMMIT);
        }
        let committed = groups.committed(group_id, &topic.name, partition);
        committed.map_or(Stored::nothing(partition, ErrorCode::NONE), |it| stored(partition, it))
    };
    let topics = wanted.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|index| look(&topic, *index)).collect();
        StoredTopic { name: topic.name, id: topic.id, partitions }
    });
    topics.collect()
}

/// The same for all partitions that the group has an offset for, or is about to.
fn everything(groups: &Groups, group_id: &str, require_stable: bool) -> Vec<StoredTopic> {
    let mut topics: SortedMap<&str, SortedMap<i32, Stored>> = SortedMap::new();
    for (topic, partition, committed) in groups.all_committed(group_id) {
        topics.entry(topic).or_default().insert(partition, stored(partition, committed));
    }
    for (topic, partition) in groups.pending_commits(group_id).filter(|_| require_stable) {
        let unstable = Stored::nothing(partition, ErrorCode::UNSTABLE_OFFSET_COMMIT);
        topics.entry(topic).or_default().insert(partition, unstable);
    }
    let topic = |(name, partitions): (&str, SortedMap<i32, Stored>)| StoredTopic {
        name: name.to_owned(),
        id: groups.metadata().topic(name).map_or(Uuid::ZERO, |topic| Uuid(topic.id.0)),
        partitions: partitions.into_values().collect(),
    };
    topics.into_iter().map(topic).collect()
}

fn stored(
    partition: i32,
    committed: &ringlane_coordinator::group::records::CommittedOffset,
) -> Stored {
    Stored {
        partition,
        offset: committed.offset,
        leader_epoch: committed.leader_epoch.unwrap_or(-1),
        metadata: committed.metadata.clone(),
        error_code: ErrorCode::NONE,
    }
}

/// The group's error at every partition, for the versions that have no other place for it.
fn error_of_each(message: &OffsetFetchRequest, error_code: ErrorCode) -> Vec<StoredTopic> {
    let topics = message.topics.iter().flatten().map(|topic| {
        let partitions = topic.partition_indexes.iter();
        let stored = partitions.map(|partition| Stored::nothing(*partition, error_code));
        StoredTopic { name: topic.name.to_owned(), id: Uuid::ZERO, partitions: stored.collect() }
    });
    topics.collect()
}

fn single(fetched: &Fetched) -> OffsetFetchResponse<'_> {
    let topics = fetched.topics.iter().map(|topic| OffsetFetchResponseTopic {
        name: &topic.name,
        partitions: topic
            .partitions
            .iter()
            .map(|stored| OffsetFetchResponsePartition {
                partition_index: stored.partition,
                committed_offset: stored.offset,
                committed_leader_epoch: stored.leader_epoch,
                metadata: Some(&stored.metadata),
                error_code: stored.error_code,
            })
            .collect(),
    });
    let topics = topics.collect();
    OffsetFetchResponse { topics, error_code: fetched.error_code, ..Default::default() }
}

fn many(fetched: &Fetched) -> OffsetFetchResponseGroup<'_> {
    let topics = fetched.topics.iter().map(|topic| OffsetFetchResponseTopics {
        name: &topic.name,
        topic_id: topic.id,
        partitions: topic
            .partitions
            .iter()
            .map(|stored| OffsetFetchResponsePartitions {
                partition_index: stored.partition,
                committed_offset: stored.offset,
                committed_leader_epoch: stored.leader_epoch,
                metadata: Some(&stored.metadata),
                error_code: stored.error_code,
            })
            .collect(),
    });
    OffsetFetchResponseGroup {
        group_id: &fetched.group_id,
        topics: topics.collect(),
        error_code: fetched.error_code,
    }
}
