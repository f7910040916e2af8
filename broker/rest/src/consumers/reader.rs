//! What a consumer instance reads, and where it is. It behaves as Kafka's Java consumer does.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use regex::Regex;
use ringlane_client::{
    Assignor, Client, CommittedOffset, Committer, Consumer, ConsumerConfig, GroupConfig,
    GroupSession, OffsetReset, Position,
};
use ringlane_reactor::Instant;
use ringlane_wire::{ErrorCode, Uuid};
use tracing::{debug, info};

use super::forward::{Operation, Reply};
use super::options::Options;
use crate::caller::{self, Caller};
use crate::error::{self, Error, Result};
use crate::host::Identity;
use crate::json::ITEMS_MAX;
use crate::read::WAIT_MAX;
use crate::render::{Output, Page, Style};
use crate::service::Service;

/// Confluent's default for a poll.
const WAIT: Duration = Duration::from_secs(1);
/// Once a poll has records, it waits this long for those of other leaders.
const LINGER: Duration = Duration::from_millis(20);
/// For joining a group, and then for records that are known to be there.
const START_TIMEOUT: Duration = Duration::from_secs(20);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// Kafka's `auto.commit.interval.ms`. Topics are looked up as often.
const COMMIT_INTERVAL: Duration = Duration::from_secs(5);
/// An instance ends with its broker, and its partitions then wait this long.
const SESSION_TIMEOUT: Duration = Duration::from_secs(15);
/// A rebalance waits this long after a poll, so that its records can be processed and committed.
const PROCESSING_GRACE: Duration = Duration::from_secs(10);
/// What the responses of all leaders may take together.
const FETCH_BYTES: usize = 1 << 20;

/// A topic and a partition.
pub(super) type Place = (String, i32);

pub(super) enum Topics {
    Named(Vec<String>),
    Matching(Regex),
}

struct Subscription {
    topics: Topics,
    session: GroupSession,
    /// The topics when they were last looked up, with their numbers of partitions.
    known: BTreeMap<String, usize>,
    look_at: Instant,
    /// Whether `partitions` is what the last join has assigned.
    is_assigned: bool,
    /// The partitions that it has lost to other members.
    revoked: BTreeSet<Place>,
}

#[derive(Clone, Copy)]
struct Cursor {
    /// After the last record that a poll has returned.
    next: i64,
    /// That offset before the last poll. The caller may still be working on what came after it.
    processed: i64,
    /// The group's offset, when it was last seen.
    committed: Option<i64>,
    /// Of the topic that these offsets belong to.
    topic_id: Option<Uuid>,
    /// When it has last had a page. A new consumer takes up the turns from there.
    served_at: Instant,
}

impl Cursor {
    fn new(next: i64, topic_id: Option<Uuid>) -> Self {
        Self { next, processed: next, committed: None, topic_id, served_at: Instant::default() }
    }

    /// Starts over at `next` if its topic was created again.
    fn follow_topic(&mut self, topic_id: Option<Uuid>, next: i64) {
        if self.topic_id.zip(topic_id).is_some_and(|(own, current)| own != current) {
            *self = Self::new(next, topic_id);
        }
        self.topic_id = topic_id.or(self.topic_id);
    }
}

pub(super) struct Reader {
    pub(super) service: Rc<Service>,
    identity: Identity,
    client: Client,
    group: String,
    options: Options,
    subscription: Option<Subscription>,
    partitions: BTreeMap<Place, Cursor>,
    /// `None` when it has to start again from the cursors.
    consumer: Option<Consumer>,
    /// What is left of the last fetch.
    page: Option<Page>,
    /// Whether cursors were set since the last poll, so that their records are not fetched yet.
    has_moved: bool,
    commit_at: Instant,
    polled_at: Instant,
}

fn illegal(problem: impl std::fmt::Display) -> Error {
    Error::new(error::ILLEGAL_STATE, format!("Illegal state: {problem}"))
}

fn by_topic<T>(entries: impl IntoIterator<Item = (String, T)>) -> BTreeMap<String, Vec<T>> {
    let mut topics = BTreeMap::<_, Vec<_>>::new();
    entries.into_iter().for_each(|(topic, entry)| topics.entry(topic).or_default().push(entry));
    topics
}

impl Reader {
    pub(super) fn new(
        service: Rc<Service>,
        caller: &Caller,
        group: &str,
        options: Options,
    ) -> Self {
        let (identity, client, group) = (caller.identity.clone(), caller.lease(), group.to_owned());
        let (subscription, partitions, consumer, page, commit_at, polled_at) = Default::default();
        Self {
            service,
            identity,
            client,
            group,
            options,
            subscription,
            partitions,
            consumer,
            page,
            has_moved: false,
            commit_at,
            polled_at,
        }
    }

    /// Fetches as the caller at `address` from now on, because ACLs may name hosts.
    pub(super) fn act_from(&mut self, address: SocketAddr) {
        if address.ip() != self.identity.address.ip() {
            self.identity.address = address;
            self.client = self.service.caller(self.identity.clone(), None).lease();
            (self.consumer, self.page) = (None, None);
        }
    }

    pub(super) fn positions(&self) -> Vec<(Place, i64)> {
        self.partitions.iter().map(|(place, cursor)| (place.clone(), cursor.next)).collect()
    }

    /// Undoes a poll whose response nobody waits for any more.
    pub(super) fn take_back(&mut self, before: Vec<(Place, i64)>) {
        let before = BTreeMap::from_iter(before);
        for (place, cursor) in &mut self.partitions {
            cursor.next =
                before.get(place).map_or(cursor.processed, |next| cursor.processed.min(*next));
        }
        self.rewind();
    }

    /// Moves the consumer to the cursors. It keeps what it has fetched of the other partitions.
    fn rewind(&mut self) {
        self.page = None;
        self.has_moved = true;
        let Some(consumer) = &mut self.consumer else { return };
        for ((topic, partition), cursor) in &self.partitions {
            let mut rewind = || {
                if consumer.position(topic, *partition) != Some(cursor.next) {
                    consumer.seek(topic, *partition, Position::Offset(cursor.next))?;
                }
                cursor.topic_id.map_or(Ok(()), |id| consumer.set_topic_id(topic, *partition, id))
            };
            rewind().expect("the consumer has the partitions of the cursors");
        }
    }

    fn topic_id(&self, topic: &str) -> Option<Uuid> {
        self.client.known_topic(topic).map(|known| known.id)
    }

    pub(super) fn subscription(&self) -> Vec<String> {
        match &self.subscription {
            Some(Subscription { topics: Topics::Named(names), .. }) => names.clone(),
            Some(Subscription { known, .. }) => known.keys().cloned().collect(),
            None => Vec::new(),
        }
    }

    /// The instance joins its group with its next poll.
    pub(super) async fn subscribe(&mut self, topics: Topics) -> Result<()> {
        match &mut self.subscription {
            _ if matches!(&topics, Topics::Named(names) if names.is_empty()) => {
                self.release().await
            }
            Some(subscription) => {
                (subscription.topics, subscription.look_at) = (topics, Instant::default());
                subscription.is_assigned = false;
            }
            None if !self.partitions.is_empty() => {
                return Err(illegal(
                    "it has partitions of its own choice, so it cannot subscribe.",
                ));
            }
            None => {
                let config = GroupConfig {
                    session_timeout: SESSION_TIMEOUT,
                    heartbeat_interval: WAIT,
                    ..GroupConfig::new(&self.group, [""; 0])
                };
                let session = GroupSession::new(&self.client, config, Assignor::Range);
                let (known, look_at, is_assigned, revoked) = Default::default();
                self.subscription =
                    Some(Subscription { topics, session, known, look_at, is_assigned, revoked });
            }
        }
        Ok(())
    }

    pub(super) async fn assign(&mut self, places: Vec<Place>) -> Result<()> {
        if self.subscription.is_some() {
            return Err(illegal("it has a subscription, so its group assigns its partitions."));
        }
        let topics = by_topic(places);
        for (topic, partitions) in &topics {
            let info = caller::current_topic(&self.client, topic).await?;
            partitions
                .iter()
                .try_for_each(|partition| caller::check_partition(&info, *partition))?;
        }
        self.commit_automatically(|cursor| cursor.next).await;
        self.adopt(topics).await
    }

    /// Commits, leaves the group, and gives up all partitions.
    pub(super) async fn release(&mut self) {
        let reactor = self.service.reactor.clone();
        _ = reactor.timeout(CLOSE_TIMEOUT, self.commit_automatically(|cursor| cursor.next)).await;
        if let Some(subscription) = self.subscription.take() {
            _ = reactor.timeout(CLOSE_TIMEOUT, subscription.session.leave()).await;
        }
        (self.partitions, self.consumer, self.page) = Default::default();
    }

    /// Returns once a member has to join again.
    async fn outdated(&self) {
        match self.subscription.as_ref().filter(|subscription| subscription.is_assigned) {
            Some(subscription) => subscription.session.outdated().await,
            None => pending().await,
        }
    }

    /// Returns once it has to join again, and its caller has had time for the last poll's records.
    pub(super) async fn may_rejoin(&self) {
        self.outdated().await;
        let is_open = |at: &Cursor| at.next != at.processed && at.committed != Some(at.next);
        if self.partitions.values().any(is_open) {
            self.service.reactor.sleep_until(self.polled_at + PROCESSING_GRACE).await;
        }
    }

    /// Joins between two requests. If that fails, the next poll tries again and reports it.
    pub(super) async fn rejoin(&mut self) {
        if let Err(error) = self.keep_membership().await {
            debug!(group = self.group, "a consumer instance has not joined: {}", error.message);
        }
    }

    /// Joins unless it is a member whose topics are unchanged.
    async fn keep_membership(&mut self) -> Result<()> {
        let reactor = self.service.reactor.clone();
        let Some(subscription) = &mut self.subscription else { return Ok(()) };
        subscription.is_assigned &= subscription.session.is_current();
        if reactor.now() >= subscription.look_at {
            let known = look_up(&self.client, &subscription.topics).await?;
            subscription.is_assigned &= known == subscription.known;
            subscription.session.subscribe(known.keys().cloned().collect());
            (subscription.known, subscription.look_at) = (known, reactor.now() + COMMIT_INTERVAL);
        }
        if subscription.is_assigned {
            return Ok(());
        }
        self.commit_automatically(|cursor| cursor.processed).await;
        let subscription = self.subscription.as_mut().expect("it is subscribed");
        let slow = |_| Error::new(error::RETRIABLE, "The group is still rebalancing. Poll again.");
        let assigned =
            reactor.timeout(START_TIMEOUT, subscription.session.join()).await.map_err(slow)??;
        // It must not commit for partitions that are another member's now.
        let is_own = |(topic, partition): &Place| {
            assigned.get(topic).is_some_and(|own| own.contains(partition))
        };
        subscription.revoked.extend(self.partitions.keys().cloned());
        subscription.revoked.retain(|place| !is_own(place));
        self.partitions.retain(|place, _| is_own(place));
        self.consumer = None;
        self.adopt(assigned).await?;
        self.subscription.as_mut().expect("it is subscribed").is_assigned = true;
        Ok(())
    }

    /// Reads these partitions from now on. It stays where it is in those that it had, unless
    /// another member has committed there since.
    async fn adopt(&mut self, topics: BTreeMap<String, Vec<i32>>) -> Result<()> {
        let stored = self.committer().fetch_with_ids(&topics).await?.into_iter();
        let stored = BTreeMap::from_iter(stored.map(|of| ((of.topic, of.partition), of.offset)));
        let (mut partitions, mut unknown) = (BTreeMap::new(), Vec::new());
        for place in
            topics.iter().flat_map(|(topic, all)| all.iter().map(|of| (topic.clone(), *of)))
        {
            let committed = stored.get(&place).copied();
            let topic_id = self.topic_id(&place.0);
            // A cursor in a deleted topic stays, so that the new one is read from its start.
            let is_valid = |own: &&Cursor| match own.topic_id == topic_id {
                true => own.committed == committed,
                false => committed.is_none(),
            };
            let own = self.partitions.get(&place).filter(is_valid).copied();
            let stored = committed.map(|next| Cursor { committed, ..Cursor::new(next, topic_id) });
            match (own.or(stored), self.options.reset) {
                (Some(cursor), _) => drop(partitions.insert(place, cursor)),
                (None, OffsetReset::Earliest) => unknown.push((place, Position::Earliest)),
                (None, OffsetReset::Latest) => unknown.push((place, Position::Latest)),
                (None, OffsetReset::Fail) => {
                    return Err(illegal(format!(
                        "the group has no offset in {}-{}, and auto.offset.reset is none.",
                        place.0, place.1
                    )));
                }
            }
        }
        for (place, next) in self.resolve(unknown).await? {
            let cursor = Cursor::new(next, self.topic_id(&place.0));
            partitions.insert(place, cursor);
        }
        (self.partitions, self.consumer) = (partitions, None);
        Ok(())
    }

    async fn resolve(&self, positions: Vec<(Place, Position)>) -> Result<Vec<(Place, i64)>> {
        let mut offsets = Vec::new();
        for (topic, wanted) in
            by_topic(positions.into_iter().map(|((topic, partition), at)| (topic, (partition, at))))
        {
            let found =
                self.client.list_offsets_as(self.options.isolation, &topic, &wanted).await?;
            offsets.extend(found.into_iter().map(|at| ((topic.clone(), at.partition), at.offset)));
        }
        Ok(offsets)
    }

    pub(super) async fn seek(&mut self, positions: Vec<(Place, Position)>) -> Result<()> {
        self.keep_membership().await?;
        if let Some(((topic, partition), _)) =
            positions.iter().find(|(place, _)| !self.partitions.contains_key(place))
        {
            return Err(illegal(format!(
                "No current assignment for partition {topic}-{partition}"
            )));
        }
        // A caller means the topics as they are now. An error recurs in the next poll.
        let topics = BTreeSet::from_iter(positions.iter().map(|((topic, _), _)| topic.as_str()));
        _ = self.client.refresh(&Vec::from_iter(topics)).await;
        for (place, next) in self.resolve(positions).await? {
            let topic_id = self.topic_id(&place.0);
            self.partitions.entry(place).and_modify(|cursor| {
                cursor.follow_topic(topic_id, next);
                (cursor.next, cursor.processed) = (next, next);
            });
        }
        self.rewind();
        Ok(())
    }

    /// As in Kafka's consumer, no places mean all of its partitions.
    pub(super) async fn seek_all(
        &mut self,
        mut places: Vec<Place>,
        position: Position,
    ) -> Result<()> {
        if places.is_empty() {
            self.keep_membership().await?;
            places.extend(self.partitions.keys().cloned());
        }
        self.seek(places.into_iter().map(|place| (place, position)).collect()).await
    }

    fn committer(&self) -> Committer {
        let member =
            self.subscription.as_ref().and_then(|subscription| subscription.session.committer());
        member.unwrap_or_else(|| Committer::new(&self.client, &self.group))
    }

    pub(super) async fn committed(&self, places: Vec<Place>) -> Result<Vec<CommittedOffset>> {
        let topics = Some(by_topic(places)).filter(|topics| !topics.is_empty());
        Ok(self.committer().fetch(topics.as_ref()).await?)
    }

    /// Without `offsets`, commits all that polls have returned.
    pub(super) async fn commit(&mut self, offsets: Option<Vec<CommittedOffset>>) -> Result<()> {
        let returned = |((topic, partition), next)| CommittedOffset::new(topic, partition, next);
        let mut offsets =
            offsets.unwrap_or_else(|| self.positions().into_iter().map(returned).collect());
        for offset in &mut offsets {
            let cursor = self.partitions.get(&(offset.topic.clone(), offset.partition));
            offset.topic_id = cursor.and_then(|cursor| cursor.topic_id);
        }
        let is_revoked = |offset: &CommittedOffset| {
            let place = (offset.topic.clone(), offset.partition);
            self.subscription.as_ref().is_some_and(|of| of.revoked.contains(&place))
        };
        if offsets.iter().any(is_revoked) {
            return Err(illegal("the group has given a partition to another member. Poll again."));
        }
        self.committer().commit(&offsets).await.map_err(|error| match error.code() {
            Some(
                ErrorCode::REBALANCE_IN_PROGRESS
                | ErrorCode::ILLEGAL_GENERATION
                | ErrorCode::UNKNOWN_MEMBER_ID,
            ) => Error::new(
                error::RETRIABLE,
                "The group has rebalanced, or has other members. Poll, and commit again.",
            ),
            _ => error.into(),
        })?;
        for CommittedOffset { topic, partition, offset, .. } in offsets {
            self.partitions.entry((topic, partition)).and_modify(|cursor| {
                cursor.committed = Some(offset);
                // A later automatic commit must not take this one back.
                cursor.processed = cursor.processed.max(offset).min(cursor.next);
            });
        }
        Ok(())
    }

    fn uncommitted(&self, offset: fn(&Cursor) -> i64) -> Vec<CommittedOffset> {
        let changed =
            self.partitions.iter().filter(|(_, cursor)| cursor.committed != Some(offset(cursor)));
        changed
            .map(|((topic, partition), cursor)| {
                CommittedOffset::new(topic, *partition, offset(cursor))
            })
            .collect()
    }

    /// As in Kafka's consumer, a failure only means that records may be read again.
    async fn commit_automatically(&mut self, offset: fn(&Cursor) -> i64) {
        self.commit_at = self.service.reactor.now() + COMMIT_INTERVAL;
        let offsets = self.uncommitted(offset);
        if self.options.commits_automatically
            && !offsets.is_empty()
            && let Err(error) = self.commit(Some(offsets)).await
        {
            debug!(group = self.group, "a consumer instance has not committed: {}", error.message);
        }
    }

    /// Returns whether records are waiting at the cursors.
    async fn has_backlog(&self) -> Result<bool> {
        let ends = self.resolve(
            self.partitions.keys().map(|place| (place.clone(), Position::Latest)).collect(),
        );
        // A partition without a leader must not keep the others from being read.
        let ends = match self.service.reactor.timeout(WAIT, ends).await {
            Ok(Err(error)) if error.code == error::FORBIDDEN => return Err(error),
            ends => ends.ok().and_then(Result::ok),
        };
        Ok(ends.iter().flatten().any(|(place, end)| self.partitions[place].next < *end))
    }

    /// Starts to fetch from the cursors.
    fn restart(&mut self) {
        let max_bytes = (FETCH_BYTES / self.client.brokers().len().max(1)).max(64 << 10) as i32;
        let Options { reset, isolation, .. } = self.options;
        // An offset is looked up on the same connection, and waits for the fetch before it.
        let max_wait = Duration::from_millis(200);
        let config = ConsumerConfig {
            max_wait,
            max_bytes,
            partition_max_bytes: max_bytes,
            reset,
            isolation,
            ..Default::default()
        };
        let mut consumer = Consumer::new(&self.client, config);
        let mut cursors = Vec::from_iter(&self.partitions);
        cursors.sort_by_key(|(_, cursor)| cursor.served_at);
        consumer.assign(cursors.into_iter().map(|((topic, partition), at)| {
            (topic.as_str(), *partition, Position::Offset(at.next))
        }));
        self.consumer = Some(consumer);
        self.rewind();
    }

    pub(super) async fn poll(&mut self, operation: &Operation) -> Result<Reply> {
        let (reactor, media_type) =
            (self.service.reactor.clone(), self.options.format.media_type());
        if !operation.formats.is_empty() && !operation.formats.iter().any(|of| of == media_type) {
            return Err(Error::new(
                error::FORMAT_MISMATCH,
                format!("This instance returns {media_type}."),
            ));
        }
        if self.subscription.is_none() && self.partitions.is_empty() {
            return Err(illegal("it has neither a subscription nor partitions."));
        }
        self.partitions.values_mut().for_each(|cursor| cursor.processed = cursor.next);
        if reactor.now() >= self.commit_at {
            self.commit_automatically(|cursor| cursor.processed).await;
        }
        let positive =
            |number: Option<i64>| number.filter(|number| *number > 0).map(i64::cast_unsigned);
        let wait =
            [positive(operation.timeout_ms).map(Duration::from_millis), self.options.timeout];
        let wait = wait.into_iter().flatten().min().unwrap_or(WAIT).min(WAIT_MAX);
        let mut output = Output::new(
            ITEMS_MAX,
            positive(operation.max_bytes).map_or(usize::MAX, |bytes| bytes as usize),
        );
        // The next poll meets the error again.
        if let Err(error) = Box::pin(self.fill(&mut output, wait)).await {
            if output.count == 0 {
                return Err(error);
            }
            self.rewind();
        }
        self.follow_resets();
        self.polled_at = reactor.now();
        let body = format!("[{}]", String::from_utf8_lossy(&output.json));
        Ok(Reply { status: 200, media_type: Some(media_type.to_owned()), body })
    }

    /// Moves each cursor to where `auto.offset.reset` or a new topic has put the consumer.
    fn follow_resets(&mut self) {
        let has_returned_all = self.page.as_ref().is_none_or(Page::is_done);
        let Some(consumer) = self.consumer.as_mut().filter(|_| has_returned_all) else { return };
        for reset in consumer.take_resets() {
            info!(group = self.group, "a consumer instance has lost its position: {reset}");
        }
        for ((topic, partition), cursor) in &mut self.partitions {
            if let Some(next) = consumer.position(topic, *partition) {
                cursor.follow_topic(consumer.topic_id(topic, *partition), next);
                (cursor.next, cursor.processed) = (next, cursor.processed.min(next));
            }
        }
    }

    async fn fill(&mut self, output: &mut Output, wait: Duration) -> Result<()> {
        let (reactor, style) = (self.service.reactor.clone(), Style::V2(self.options.format));
        let began = reactor.now();
        self.keep_membership().await?;
        if self.consumer.is_none() {
            self.restart();
        }
        let has_backlog = self.has_moved && self.has_backlog().await?;
        self.has_moved = false;
        let deadline = (reactor.now() + wait).min(began + WAIT_MAX.max(START_TIMEOUT));
        let first_deadline =
            if has_backlog { deadline.max(reactor.now() + CLOSE_TIMEOUT) } else { deadline };
        while !output.is_full() {
            if let Some(page) = self.page.as_mut().filter(|page| !page.is_done()) {
                let rendered = page.render((&self.service, &self.identity), style, output).await;
                self.partitions
                    .entry((page.topic.clone(), page.partition))
                    .and_modify(|at| at.next = page.next);
                rendered?;
                continue;
            }
            let now = reactor.now();
            let until = match output.count {
                0 => first_deadline,
                _ if output.bytes < self.options.min_bytes => deadline,
                _ => deadline.min(now + LINGER),
            };
            let mut consumer = self.consumer.take().expect("it was started");
            // The group must not wait for a long poll.
            let polled = reactor
                .timeout(
                    until.max(now) - now,
                    ringlane_reactor::race(consumer.poll(), self.outdated()),
                )
                .await;
            self.consumer = Some(consumer);
            match polled {
                Ok(ringlane_reactor::Either::First(fetched)) => {
                    let fetched = fetched?;
                    let place = (fetched.topic.to_string(), fetched.partition);
                    self.partitions.entry(place).and_modify(|cursor| {
                        cursor.follow_topic(Some(fetched.topic_id()), fetched.from_offset());
                        cursor.served_at = reactor.now();
                    });
                    self.page = Some(Page::of_fetched(&fetched));
                }
                _ => break,
            }
        }
        Ok(())
    }
}

/// Returns the number of partitions of each topic. One that does not exist yet has none.
async fn look_up(client: &Client, topics: &Topics) -> Result<BTreeMap<String, usize>> {
    match topics {
        Topics::Named(names) => {
            match client.refresh(&Vec::from_iter(names.iter().map(String::as_str))).await {
                Err(error) if !error.is_retriable() => return Err(error.into()),
                _ => {}
            }
            let count =
                |name: &String| client.known_topic(name).map_or(0, |topic| topic.partitions.len());
            Ok(names.iter().map(|name| (name.clone(), count(name))).collect())
        }
        Topics::Matching(pattern) => {
            let all = client.all_topics().await?.into_iter();
            let matching = all.filter(|topic| !topic.is_internal && pattern.is_match(&topic.name));
            Ok(matching.map(|topic| (topic.name.to_string(), topic.partitions.len())).collect())
        }
    }
}
