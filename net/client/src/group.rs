//! A member of a classic consumer group: shares the partitions of its topics with the other members, goes on where the group
//! has committed, and commits what was used.
//!
//! Contract: what [`GroupConsumer::poll`] handed out counts as used once it is called again; only that is committed, so a
//! member that dies leaves what it had not finished to another (at least once).
//!
//! Offsets are committed and fetched with their topics' ids. A topic that is created again while
//! the member runs is read from its start, and so is a partition that appears meanwhile.

mod assignor;
mod committed;
mod membership;
mod session;
mod topics;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::{Either, Instant, race};
use ringlane_wire::{ErrorCode, Uuid};

use crate::client::Client;
use crate::consumer::{Consumer, ConsumerConfig, Fetched, OffsetReset, PositionReset};
use crate::error::Error;
use crate::offsets::Position;
use session::Verdict;
use topics::{Topics, partition_count};

pub use assignor::Assignor;
pub use committed::{CommittedOffset, Committer};
pub(crate) use committed::{commit, fetch_offsets};
pub use session::GroupSession;
pub use topics::Subscription;

/// The settings of a group's member. Kafka's name of each stands beside it.
#[derive(Clone, Debug)]
pub struct GroupConfig {
    /// The group's id (`group.id`).
    pub group: String,
    /// What it reads.
    pub topics: Vec<String>,
    /// Where a partition starts in which the group has committed nothing (`auto.offset.reset`).
    /// With `OffsetReset::Fail`, a partition that has not reached an offset starts at its end.
    pub start: Position,
    /// Without a heartbeat for this long the member is out (`session.timeout.ms`).
    pub session_timeout: Duration,
    /// How often it tells that it lives (`heartbeat.interval.ms`).
    pub heartbeat_interval: Duration,
    /// How long members have to come back when the group changes (`max.poll.interval.ms`).
    pub rebalance_timeout: Duration,
    /// How often what was used is committed; only when asked if `None` (`auto.commit.interval.ms`).
    pub commit_interval: Option<Duration>,
    /// How it fetches.
    pub consumer: ConsumerConfig,
}

impl GroupConfig {
    /// A member of `group` that reads `topics`, each from its start where nothing is committed.
    pub fn new(group: &str, topics: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self {
            group: group.to_owned(),
            topics: topics.into_iter().map(Into::into).collect(),
            start: Position::Earliest,
            session_timeout: Duration::from_secs(45),
            heartbeat_interval: Duration::from_secs(3),
            rebalance_timeout: Duration::from_secs(60),
            commit_interval: Some(Duration::from_secs(5)),
            consumer: ConsumerConfig::default(),
        }
    }
}

/// Where a member begins in a partition that it was assigned.
#[derive(Clone, Debug)]
pub struct Start {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The group's offset, if it has one.
    pub committed: Option<i64>,
    /// That offset, or else where a member without one begins.
    pub position: Position,
    /// The id of the topic, if it exists.
    pub topic_id: Option<Uuid>,
}

/// See the file's head.
pub struct GroupConsumer {
    client: Client,
    config: Rc<GroupConfig>,
    consumer: Consumer,
    session: GroupSession,
    /// What the last join has assigned, until the consumer reads it.
    unstarted: Option<BTreeMap<String, Vec<i32>>>,
    /// The end of what was handed out last: used once the next is asked for.
    handed_out: Option<CommittedOffset>,
    /// What was used since the last commit.
    used: BTreeMap<(String, i32), CommittedOffset>,
    /// The topic id under which the group has an offset in a partition, or the member has read.
    /// Elsewhere, and after a seek, the position is committed: another member might start
    /// elsewhere.
    touched: BTreeMap<(String, i32), Uuid>,
    commit_at: Option<Instant>,
    /// When it asks next for the metadata of its topics.
    refresh_at: Instant,
    refreshed: Result<(), Error>,
    topics: Topics,
    /// The version of the client's metadata when the topics were last compared.
    metadata_version: u64,
}

impl GroupConsumer {
    /// A member on `client`; it joins with the first [`Self::poll`].
    pub fn new(client: &Client, config: GroupConfig) -> Self {
        Self {
            client: client.clone(),
            consumer: Consumer::with(client, config.consumer.clone(), true),
            session: GroupSession::new(client, config.clone(), Assignor::Range),
            topics: Topics::new(Subscription::Topics(config.topics.clone())),
            config: Rc::new(config),
            unstarted: None,
            handed_out: None,
            used: BTreeMap::new(),
            touched: BTreeMap::new(),
            commit_at: None,
            refresh_at: Instant::default(),
            refreshed: Ok(()),
            metadata_version: 0,
        }
    }

    /// The next piece of a partition that the group has given to this member. Joins, joins again and commits as needed.
    /// It can be dropped at any await.
    ///
    /// # Errors
    /// What does not pass.
    pub async fn poll(&mut self) -> Result<Fetched, Error> {
        loop {
            if let Some(fetched) = self.poll_within(Duration::MAX).await? {
                return Ok(fetched);
            }
        }
    }

    /// [`Self::poll`] that, once it is a member, waits for records no longer than `patience`.
    ///
    /// # Errors
    /// As [`Self::poll`].
    pub async fn poll_within(&mut self, patience: Duration) -> Result<Option<Fetched>, Error> {
        if let Some(offset) = self.handed_out.take() {
            self.used.insert((offset.topic.clone(), offset.partition), offset);
        }
        let reactor = self.client.reactor().clone();
        let mut waiting_since = None;
        loop {
            // What keeps it from asking shows elsewhere.
            _ = self.watch_topics().await;
            self.keep_membership().await?;
            self.commit_in_time().await?;
            if self.must_join() {
                continue;
            }
            let now = reactor.now();
            let left = patience.saturating_sub(now - *waiting_since.get_or_insert(now));
            let due = self.commit_at.filter(|_| !self.used.is_empty());
            let wait = due.map_or(left, |due| left.min(due - now));
            // The consumer may find its topics changed, or a position to commit.
            let wait = wait.min(self.refresh_at - now).min(self.config.heartbeat_interval);
            let gives_up = wait == left;
            match reactor.timeout(wait, self.fetch()).await {
                Ok(Some(fetched)) => {
                    let fetched = fetched?;
                    let place = (fetched.topic.to_string(), fetched.partition);
                    self.touched.insert(place, fetched.topic_id());
                    self.handed_out = Some(CommittedOffset {
                        topic_id: Some(fetched.topic_id()),
                        ..CommittedOffset::new(
                            &*fetched.topic,
                            fetched.partition,
                            fetched.next_offset(),
                        )
                    });
                    return Ok(Some(fetched));
                }
                Err(_) if gives_up => return Ok(None),
                Ok(None) | Err(_) => {}
            }
        }
    }

    /// Replaces the topics of its settings, from the next poll or [`Self::join`] on. One that has
    /// joined its group must not change to [`Subscription::Partitions`]. A topic that is deleted
    /// is then no error, but a reason to rebalance.
    pub fn subscribe(&mut self, subscription: Subscription) {
        self.unstarted = match &subscription {
            Subscription::Partitions(partitions) => Some(partitions.clone()),
            _ => None,
        };
        self.topics = Topics::new(subscription);
        self.topics.follows_deletions = true;
        self.refresh_at = Instant::default();
        self.metadata_version = 0;
        self.session.request_rebalance();
    }

    /// Returns what it reads.
    pub fn subscription(&self) -> &Subscription {
        &self.topics.subscription
    }

    /// Returns the topics that its subscription stands for.
    pub fn topics(&self) -> &[String] {
        &self.topics.names
    }

    /// Refreshes its topics if that is due, and requests a rebalance if they have changed. As in
    /// Kafka's consumer, the group's leader watches the topics of all members: a follower that
    /// joins again with the same subscription starts no rebalance.
    ///
    /// # Errors
    /// The last refresh has failed, and would fail again.
    pub async fn watch_topics(&mut self) -> Result<(), Error> {
        if self.client.reactor().now() >= self.refresh_at {
            let others = Vec::from_iter(self.session.assigned_counts().map(|(name, _)| &**name));
            self.refreshed = self.topics.refresh(&self.client, &others).await;
            self.refresh_at = self.client.reactor().now() + self.client.config().metadata_max_age;
        }
        self.compare_topics();
        self.refreshed
            .clone()
            .or_else(|error| if error.is_retriable() { Ok(()) } else { Err(error) })
    }

    /// Returns whether it has to join before it can read.
    pub fn must_join(&self) -> bool {
        self.unstarted.is_some() || self.is_subscribed() && !self.session.is_current()
    }

    /// Returns once [`Self::must_join`] is true because of the group.
    pub async fn outdated(&self) {
        outdated(&self.session, self.is_subscribed()).await;
    }

    /// Joins if it has to, without a commit, and then returns where it begins in each partition.
    /// With [`Self::watch_topics`] and [`Self::fetch`], it replaces [`Self::poll`] for a caller
    /// that commits by itself. It can be dropped at any await.
    ///
    /// # Errors
    /// As [`GroupSession::join`].
    pub async fn join(&mut self) -> Result<Option<Vec<Start>>, Error> {
        if self.is_subscribed() && !self.session.is_current() {
            self.used.clear();
            self.session.subscribe(self.topics.names.clone());
            self.unstarted = Some(self.session.join().await?);
            let now = self.client.reactor().now();
            self.commit_at = self.config.commit_interval.map(|interval| now + interval);
        }
        self.start().await
    }

    /// Makes the next [`Self::join`] return the starts of the same partitions again.
    pub fn start_again(&mut self) {
        let mut assigned = BTreeMap::<_, Vec<_>>::new();
        for (topic, partition, _) in self.consumer.positions() {
            assigned.entry(topic.to_string()).or_default().push(partition);
        }
        self.unstarted.get_or_insert(assigned);
    }

    /// Returns the next piece without joining or committing, or `None` once it has to join.
    pub async fn fetch(&mut self) -> Option<Result<Fetched, Error>> {
        let outdated = outdated(&self.session, self.is_subscribed());
        match race(self.consumer.poll(), outdated).await {
            Either::First(fetched) => Some(fetched),
            Either::Second(()) => None,
        }
    }

    /// Returns what commits offsets as this member, or as no member if it has not joined.
    pub fn committer(&self) -> Committer {
        let of_member = self.session.committer();
        of_member.unwrap_or_else(|| Committer::new(&self.client, &self.config.group))
    }

    /// Returns the consumer that reads its partitions, for a caller of [`Self::fetch`] to move or
    /// to replace.
    pub fn consumer(&mut self) -> &mut Consumer {
        &mut self.consumer
    }

    fn is_joining(&self) -> bool {
        self.unstarted.is_some() || self.is_subscribed() && self.session.committer().is_none()
    }

    fn is_subscribed(&self) -> bool {
        !matches!(self.topics.subscription, Subscription::Partitions(_))
    }

    /// Of the piece handed out last, only what lies before `offset` was used.
    pub fn used_before(&mut self, offset: i64) {
        if let Some(end) = &mut self.handed_out {
            assert!(offset <= end.offset, "only what was handed out is used");
            end.offset = offset;
        }
    }

    /// As [`Consumer::seek`]. The next commit stores the new position.
    ///
    /// # Errors
    /// `Invalid` if the member does not have the partition, or the offset is negative.
    pub fn seek(&mut self, topic: &str, partition: i32, position: Position) -> Result<(), Error> {
        if self.is_joining() {
            return Err(Error::Invalid("the member is joining its group: poll first".into()));
        }
        self.consumer.seek(topic, partition, position)?;
        self.handed_out.take_if(|end| end.topic == topic && end.partition == partition);
        let place = (topic.to_owned(), partition);
        self.used.remove(&place);
        self.touched.remove(&place);
        Ok(())
    }

    /// As [`Consumer::pause`]. The pause lasts for as long as rebalances leave the member the
    /// partition.
    ///
    /// # Errors
    /// `Invalid` if the member does not have the partition.
    pub fn pause(&mut self, topic: &str, partition: i32) -> Result<(), Error> {
        self.consumer.pause(topic, partition)
    }

    /// As [`Consumer::resume`].
    ///
    /// # Errors
    /// `Invalid` if the member does not have the partition.
    pub fn resume(&mut self, topic: &str, partition: i32) -> Result<(), Error> {
        self.consumer.resume(topic, partition)
    }

    /// Returns the partitions that are paused.
    pub fn paused(&self) -> Vec<(Rc<str>, i32)> {
        self.consumer.paused()
    }

    /// As [`Consumer::take_resets`].
    pub fn take_resets(&mut self) -> Vec<PositionReset> {
        self.consumer.take_resets()
    }

    /// The partitions that the member has now (none before it joined), with the position in each.
    pub fn positions(&self) -> Vec<(Rc<str>, i32, Option<i64>)> {
        self.consumer.positions()
    }

    /// Commits what was used, the piece handed out last included.
    ///
    /// # Errors
    /// What does not pass; REBALANCE_IN_PROGRESS and its like when the group has moved on without the member.
    pub async fn commit(&mut self) -> Result<(), Error> {
        if let Some(offset) = &self.handed_out {
            self.used.insert((offset.topic.clone(), offset.partition), offset.clone());
        }
        self.commit_used().await
    }

    async fn commit_used(&mut self) -> Result<(), Error> {
        if self.is_joining() {
            return Ok(());
        }
        let committer = self.committer();
        self.consumer.follow_topics();
        let mut offsets = self.used.clone();
        for (topic, partition, position) in self.consumer.positions() {
            let place = (topic.to_string(), partition);
            let topic_id = self.consumer.topic_id(&topic, partition);
            if let Some(position) = position
                && topic_id.is_some_and(|topic_id| self.touched.get(&place) != Some(&topic_id))
            {
                let start = CommittedOffset::new(&*topic, partition, position);
                offsets.insert(place, CommittedOffset { topic_id, ..start });
            }
        }
        committer.commit(&Vec::from_iter(offsets.values().cloned())).await?;
        let ids = offsets.into_iter().filter_map(|(place, offset)| Some((place, offset.topic_id?)));
        self.touched.extend(ids);
        self.used.clear();
        let now = self.client.reactor().now();
        self.commit_at = self.config.commit_interval.map(|interval| now + interval);
        Ok(())
    }

    async fn commit_in_time(&mut self) -> Result<(), Error> {
        let now = self.client.reactor().now();
        if self.commit_at.is_none_or(|at| now < at) {
            return Ok(());
        }
        match self.commit_used().await {
            Err(error) if moved_on(&error) && self.is_subscribed() => {
                self.session.request_rebalance();
                Ok(())
            }
            outcome => outcome,
        }
    }

    fn compare_topics(&mut self) {
        let version = self.client.metadata_version();
        if std::mem::replace(&mut self.metadata_version, version) == version {
            return;
        }
        let has_changed = self.topics.compare(&self.client);
        let differs = |(name, count): (&String, &usize)| {
            let current = partition_count(&self.client, name);
            current != *count && (current > 0 || self.topics.follows_deletions)
        };
        if has_changed || self.session.assigned_counts().any(differs) {
            self.session.request_rebalance();
        }
    }

    /// Commits what was used and leaves, so that the others need not wait for the session to time out.
    ///
    /// # Errors
    /// What keeps it from committing or leaving; the group goes on without it in any case.
    pub async fn leave(mut self) -> Result<(), Error> {
        let outcome = match self.config.commit_interval {
            Some(_) => self.commit().await,
            None => Ok(()),
        };
        outcome.and(self.session.leave().await)
    }

    /// Joins if it is no member, or no longer.
    async fn keep_membership(&mut self) -> Result<(), Error> {
        match self.session.verdict() {
            Verdict::Failed(error) => return Err(error),
            Verdict::Rebalances if self.is_subscribed() => {
                // While it still is a member; what comes too late is read again by whoever gets the partition.
                if let Err(error) = self.commit_used().await
                    && !moved_on(&error)
                {
                    return Err(error);
                }
            }
            _ => {}
        }
        self.join().await.map(drop)
    }

    /// Reads the partitions of the last join from where the group is, unless it does so already.
    async fn start(&mut self) -> Result<Option<Vec<Start>>, Error> {
        let Some(assigned) = self.unstarted.clone() else { return Ok(None) };
        let committed = match assigned.is_empty() {
            true => Vec::new(),
            false => {
                Committer::new(&self.client, &self.config.group).fetch_with_ids(&assigned).await?
            }
        };
        // The caller learns of a topic that was created again, even if it is no longer read here.
        self.consumer.follow_topics();
        // The leader joins again if this assignment has missed a change.
        self.topics.compare(&self.client);
        let offsets = committed.iter().map(|at| ((at.topic.as_str(), at.partition), at.offset));
        let offsets = BTreeMap::from_iter(offsets);
        let mut starts = Vec::new();
        for (topic, partitions) in &assigned {
            let topic_id = self.client.known_topic(topic).map(|known| known.id);
            starts.extend(partitions.iter().map(|&partition| {
                let committed = offsets.get(&(topic.as_str(), partition)).copied();
                let position =
                    committed.map_or(self.first_position(topic, partition), Position::Offset);
                Start { topic: topic.clone(), partition, committed, position, topic_id }
            }));
        }
        self.lower_to_ends(&mut starts).await?;
        self.consumer.assign(starts.iter().map(|at| (&*at.topic, at.partition, at.position)));
        self.unstarted = None;
        self.touched.clear();
        for CommittedOffset { topic, partition, topic_id, .. } in committed {
            if let Some(topic_id) = topic_id
                && self.consumer.set_topic_id(&topic, partition, topic_id).is_ok()
            {
                self.touched.insert((topic, partition), topic_id);
            }
        }
        Ok(Some(starts))
    }

    /// The configured offset is the same for all partitions, so it may lie beyond some of them. The
    /// member would fail there, after committing an offset that the partition does not have.
    async fn lower_to_ends(&self, starts: &mut [Start]) -> Result<(), Error> {
        let config = &self.config.consumer;
        let (Position::Offset(offset), OffsetReset::Fail) = (self.config.start, config.reset)
        else {
            return Ok(());
        };
        let is_configured = |at: &&mut Start| {
            at.committed.is_none() && at.topic_id.is_some() && at.position == self.config.start
        };
        let mut starts = Vec::from_iter(starts.iter_mut().filter(is_configured));
        for of_topic in starts.chunk_by_mut(|a, b| a.topic == b.topic) {
            let wanted = Vec::from_iter(of_topic.iter().map(|at| (at.partition, Position::Latest)));
            let ends = self.client.list_offsets(&of_topic[0].topic, &wanted).await?;
            for (start, end) in of_topic.iter_mut().zip(ends) {
                start.position = Position::Offset(offset.min(end.offset));
            }
        }
        Ok(())
    }

    /// Returns where it begins without an offset of the group. All records of a partition that has
    /// appeared since the subscription, or has yet to appear, are later than that.
    fn first_position(&self, topic: &str, partition: i32) -> Position {
        let is_new =
            self.topics.is_new(topic, partition) || self.client.known_topic(topic).is_none();
        match is_new && self.config.start == Position::Latest || self.topics.is_recreated(topic) {
            true => Position::Earliest,
            false => self.config.start,
        }
    }
}

async fn outdated(session: &GroupSession, is_subscribed: bool) {
    if is_subscribed { session.outdated().await } else { std::future::pending().await }
}

/// The group has gone on without what was asked: joining again is the answer.
fn moved_on(error: &Error) -> bool {
    matches!(
        error.code(),
        Some(
            ErrorCode::REBALANCE_IN_PROGRESS
                | ErrorCode::ILLEGAL_GENERATION
                | ErrorCode::UNKNOWN_MEMBER_ID
        )
    )
}
