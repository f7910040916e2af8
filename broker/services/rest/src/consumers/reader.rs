//! What a consumer instance reads, and where it is. It behaves as Kafka's Java consumer does.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::net::SocketAddr;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use ringlane_client::{
    Client, CommittedOffset, Committer, Consumer, ConsumerConfig, GroupConfig, GroupConsumer,
    OffsetAt, OffsetReset, Position, Start, Subscription,
};
use ringlane_reactor::{Either, Instant, race};
use ringlane_wire::ErrorCode;
use tracing::{debug, info};

use super::cursor::Cursor;
use super::options::Options;
use crate::call::{Operation, Reply};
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
/// A caller's clock may be this much ahead of the broker's.
const CLOCK_SKEW_MAX_MS: i64 = 60_000;

/// A topic and a partition.
pub(super) type Place = (String, i32);

pub(super) struct Reader {
    pub(super) service: Rc<Service>,
    /// The sender of the last request, and the client that fetches for it.
    caller: Rc<Caller>,
    client: Client,
    group: String,
    options: Options,
    /// `None` without a subscription or partitions.
    member: Option<GroupConsumer>,
    stage: Stage,
    partitions: BTreeMap<Place, Cursor>,
    /// The partitions that it has lost to other members.
    revoked: BTreeSet<Place>,
    /// Whether one of them had records of the last poll that were not committed.
    has_lost_records: bool,
    /// What is left of the last fetch.
    page: Option<Page>,
    /// Whether cursors were set since the last poll, so that their records are not fetched yet.
    has_moved: bool,
    commit_at: Instant,
    polled_at: Instant,
}

/// How far the cursors and the member's consumer follow its assignment.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// The next poll joins.
    Unassigned,
    /// The member has an assignment, and the cursors were not made for it.
    Adopting,
    /// The consumer has to start from the cursors.
    Assigned,
    Fetching,
}

fn illegal(problem: impl std::fmt::Display) -> Error {
    Error::new(error::ILLEGAL_STATE, format!("Illegal state: {problem}"))
}

fn revoked() -> Error {
    illegal("the group has reassigned a partition to another member. Poll again.")
}

fn by_topic<T>(entries: impl IntoIterator<Item = (String, T)>) -> BTreeMap<String, Vec<T>> {
    let mut topics = BTreeMap::<_, Vec<_>>::new();
    entries.into_iter().for_each(|(topic, entry)| topics.entry(topic).or_default().push(entry));
    topics
}

impl Reader {
    pub(super) fn new(
        service: Rc<Service>,
        caller: Rc<Caller>,
        group: &str,
        options: Options,
    ) -> Self {
        Self {
            service,
            client: caller.lease(),
            caller,
            group: group.to_owned(),
            options,
            member: None,
            stage: Stage::Unassigned,
            partitions: BTreeMap::new(),
            revoked: BTreeSet::new(),
            has_lost_records: false,
            page: None,
            has_moved: false,
            commit_at: Instant::default(),
            polled_at: Instant::default(),
        }
    }

    pub(super) fn principal(&self) -> &str {
        &self.caller.identity.principal
    }

    /// Fetches as the caller at `address` from now on, because ACLs may name hosts.
    pub(super) fn act_from(&mut self, address: SocketAddr) {
        if address.ip() != self.caller.identity.address.ip() {
            let identity = Identity { address, ..self.caller.identity.clone() };
            self.caller = self.service.caller(identity, None);
            self.client = self.caller.lease();
            if self.stage == Stage::Fetching {
                self.stage = Stage::Assigned;
            }
        }
    }

    pub(super) fn places(&self) -> impl Iterator<Item = &Place> {
        self.partitions.keys()
    }

    /// Notes that the response of the last poll has reached the caller.
    pub(super) fn confirm(&mut self) {
        self.partitions.values_mut().for_each(Cursor::confirm);
    }

    /// Moves the consumer to the cursors. It keeps what it has fetched of the other partitions.
    fn rewind(&mut self) {
        self.page = None;
        self.has_moved = true;
        let member = self.member.as_mut().filter(|_| self.stage == Stage::Fetching);
        let Some(consumer) = member.map(GroupConsumer::consumer) else { return };
        for ((topic, partition), cursor) in &self.partitions {
            let mut rewind = || {
                if consumer.position(topic, *partition) != Some(cursor.next()) {
                    consumer.seek(topic, *partition, Position::Offset(cursor.next()))?;
                }
                cursor.topic_id.map_or(Ok(()), |id| consumer.set_topic_id(topic, *partition, id))
            };
            rewind().expect("the consumer has the partitions of the cursors");
        }
    }

    fn is_subscribed(&self) -> bool {
        let subscription = self.member.as_ref().map(GroupConsumer::subscription);
        !matches!(subscription, None | Some(Subscription::Partitions(_)))
    }

    pub(super) fn subscription(&self) -> &[String] {
        self.member.as_ref().filter(|_| self.is_subscribed()).map_or(&[], GroupConsumer::topics)
    }

    fn new_member(&self, subscription: Subscription) -> GroupConsumer {
        let is_latest = self.options.reset == OffsetReset::Latest;
        let config = GroupConfig {
            start: if is_latest { Position::Latest } else { Position::Earliest },
            session_timeout: SESSION_TIMEOUT,
            heartbeat_interval: WAIT,
            commit_interval: None,
            ..GroupConfig::new(&self.group, [""; 0])
        };
        let mut member = GroupConsumer::new(&self.client, config);
        member.subscribe(subscription);
        member
    }

    /// The instance joins its group with its next poll.
    pub(super) async fn subscribe(&mut self, subscription: Subscription) -> Result<()> {
        let is_subscribed = self.is_subscribed();
        match &mut self.member {
            _ if matches!(&subscription, Subscription::Topics(names) if names.is_empty()) => {
                self.release().await;
            }
            Some(member) if is_subscribed => member.subscribe(subscription),
            _ if !self.partitions.is_empty() => {
                return Err(illegal(
                    "the consumer has manually assigned partitions, so it cannot subscribe.",
                ));
            }
            _ => self.member = Some(self.new_member(subscription)),
        }
        self.stage = Stage::Unassigned;
        Ok(())
    }

    pub(super) async fn assign(&mut self, places: Vec<Place>) -> Result<()> {
        if self.is_subscribed() {
            return Err(illegal(
                "the consumer has a subscription, so partitions cannot be assigned manually.",
            ));
        }
        let topics = by_topic(places);
        for (topic, partitions) in &topics {
            let info = caller::current_topic(&self.client, topic).await?;
            partitions
                .iter()
                .try_for_each(|partition| caller::check_partition(&info, *partition))?;
        }
        self.commit_automatically(self.last_commit()).await;
        let mut member = self.new_member(Subscription::Partitions(topics));
        self.adopt(member.join().await?.unwrap_or_default()).await?;
        self.member = Some(member);
        Ok(())
    }

    /// Returns what is committed automatically when the caller gives up its partitions.
    fn last_commit(&self) -> fn(&Cursor) -> i64 {
        if self.options.commits_last_poll { Cursor::delivered } else { Cursor::processed }
    }

    /// Commits, leaves the group, and gives up all partitions, at the caller's request.
    pub(super) async fn release(&mut self) {
        self.leave(self.last_commit()).await;
    }

    /// Like [`Self::release`] without a request, so nothing shows that the last poll was read.
    pub(super) async fn expire(&mut self) {
        self.leave(Cursor::processed).await;
    }

    async fn leave(&mut self, offset: fn(&Cursor) -> i64) {
        let reactor = self.service.reactor.clone();
        _ = reactor.timeout(CLOSE_TIMEOUT, self.commit_automatically(offset)).await;
        if let Some(member) = self.member.take() {
            _ = reactor.timeout(CLOSE_TIMEOUT, member.leave()).await;
        }
        self.partitions.clear();
        self.revoked.clear();
        self.has_lost_records = false;
        (self.stage, self.page) = (Stage::Unassigned, None);
    }

    /// Returns until when the caller may need to process and commit its last poll, given `grace`.
    pub(super) fn processing_deadline(&self, grace: Duration) -> Instant {
        let is_processing = self.partitions.values().any(Cursor::is_processing);
        if is_processing { self.polled_at + grace } else { Instant::default() }
    }

    /// Returns once it has to join again, and its caller has had time for the last poll's records.
    pub(super) async fn rejoin_due(&mut self) {
        let reactor = &self.service.reactor;
        let has_joined =
            self.is_subscribed() && matches!(self.stage, Stage::Assigned | Stage::Fetching);
        let Some(member) = self.member.as_mut().filter(|_| has_joined) else {
            return pending().await;
        };
        while !member.must_join() {
            if reactor.timeout(COMMIT_INTERVAL, member.outdated()).await.is_err() {
                // The next poll reports an error.
                _ = member.watch_topics().await;
            }
        }
        reactor.sleep_until(self.processing_deadline(PROCESSING_GRACE)).await;
    }

    /// Joins between two requests. If that fails, the next poll tries again and reports it.
    pub(super) async fn rejoin(&mut self) {
        self.stage = Stage::Unassigned;
        if let Err(error) = self.keep_membership().await {
            debug!(
                group = self.group,
                "a REST consumer instance failed to join its group: {}", error.message
            );
        }
    }

    /// Joins unless it is a member whose topics are unchanged.
    async fn keep_membership(&mut self) -> Result<()> {
        let reactor = self.service.reactor.clone();
        let is_subscribed = self.is_subscribed();
        let Some(member) = self.member.as_mut().filter(|_| is_subscribed) else { return Ok(()) };
        if self.stage == Stage::Adopting {
            member.start_again();
        }
        member.watch_topics().await?;
        if !member.must_join() {
            return Ok(());
        }
        self.stage = Stage::Unassigned;
        self.commit_automatically(Cursor::processed).await;
        let member = self.member.as_mut().expect("it is subscribed");
        let slow = |_| Error::new(error::RETRIABLE, "The group is still rebalancing. Poll again.");
        let starts = reactor.timeout(START_TIMEOUT, member.join()).await.map_err(slow)??;
        let starts = starts.expect("it had to join");
        self.stage = Stage::Adopting;
        // It must not commit for partitions that are another member's now.
        let own = BTreeSet::from_iter(starts.iter().map(|at| (at.topic.clone(), at.partition)));
        for (place, cursor) in self.partitions.iter().filter(|(place, _)| !own.contains(place)) {
            self.has_lost_records |= cursor.is_processing();
            self.revoked.insert(place.clone());
        }
        self.partitions.retain(|place, _| own.contains(place));
        self.revoked.retain(|place| !own.contains(place));
        self.adopt(starts).await
    }

    /// Reads these partitions from now on. It stays where it is in those that it had, unless
    /// another member has committed there since.
    async fn adopt(&mut self, starts: Vec<Start>) -> Result<()> {
        let mut partitions = BTreeMap::new();
        let mut unknown = Vec::new();
        for Start { topic, partition, committed, position, topic_id, .. } in starts {
            let place = (topic, partition);
            // A cursor in a deleted topic stays, so that the new one is read from its start.
            let is_valid = |own: &&Cursor| match own.topic_id == topic_id {
                true => own.committed == committed,
                false => committed.is_none(),
            };
            let own = self.partitions.get(&place).filter(is_valid).copied();
            if own.is_none() && committed.is_none() {
                if self.options.reset == OffsetReset::Fail {
                    return Err(illegal(format!(
                        "the group has no committed offset for {}-{partition}, and \
                         auto.offset.reset is none.",
                        place.0
                    )));
                }
                unknown.push((place.clone(), position));
            }
            let stored = Cursor::new(committed.unwrap_or(0), committed, topic_id);
            partitions.insert(place, own.unwrap_or(stored));
        }
        for (place, found) in self.resolve(unknown).await? {
            partitions.entry(place).and_modify(|cursor| cursor.seek(None, found.offset));
        }
        (self.partitions, self.stage) = (partitions, Stage::Assigned);
        Ok(())
    }

    async fn resolve(&self, positions: Vec<(Place, Position)>) -> Result<Vec<(Place, OffsetAt)>> {
        let mut offsets = Vec::new();
        for (topic, wanted) in
            by_topic(positions.into_iter().map(|((topic, partition), at)| (topic, (partition, at))))
        {
            let found =
                self.client.list_offsets_as(self.options.isolation, &topic, &wanted).await?;
            offsets.extend(found.into_iter().map(|at| ((topic.clone(), at.partition), at)));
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
        let found = BTreeMap::from_iter(self.resolve(positions.clone()).await?);
        // Such a time is a mistake, and the end of the partition would skip records.
        let latest_ms = self.service.reactor.wall_clock_ms() + CLOCK_SKEW_MAX_MS;
        let is_too_late = |(place, position): &&(Place, Position)| {
            matches!(position, Position::Timestamp(ms) if *ms > latest_ms)
                && found[place].timestamp < 0
        };
        if let Some(((topic, partition), _)) = positions.iter().find(is_too_late) {
            let problem = format!(
                "The timestamp is in the future, and {topic}-{partition} has no record at or after \
                 it."
            );
            return Err(Error::new(error::UNPROCESSABLE, problem));
        }
        for (place, at) in found {
            let topic_id = self.client.known_topic(&place.0).map(|known| known.id);
            self.partitions.entry(place).and_modify(|cursor| cursor.seek(topic_id, at.offset));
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
        let member = self.member.as_ref().filter(|_| self.is_subscribed());
        member.map_or_else(|| Committer::new(&self.client, &self.group), GroupConsumer::committer)
    }

    pub(super) async fn committed(&self, places: Vec<Place>) -> Result<Vec<CommittedOffset>> {
        let topics = Some(by_topic(places)).filter(|topics| !topics.is_empty());
        Ok(self.committer().fetch(topics.as_ref()).await?)
    }

    /// Without `offsets`, commits all that polls have delivered.
    pub(super) async fn commit(&mut self, offsets: Option<Vec<CommittedOffset>>) -> Result<()> {
        let Some(offsets) = offsets else {
            self.store(self.offsets(Cursor::delivered).collect()).await?;
            return if std::mem::take(&mut self.has_lost_records) {
                Err(revoked())
            } else {
                Ok(())
            };
        };
        self.store(offsets).await
    }

    async fn store(&mut self, mut offsets: Vec<CommittedOffset>) -> Result<()> {
        for offset in &mut offsets {
            let cursor = self.partitions.get(&(offset.topic.clone(), offset.partition));
            offset.topic_id = cursor.and_then(|cursor| cursor.topic_id);
        }
        if offsets.iter().any(|at| self.revoked.contains(&(at.topic.clone(), at.partition))) {
            return Err(revoked());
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
            self.partitions
                .entry((topic, partition))
                .and_modify(|cursor| cursor.note_commit(offset));
        }
        Ok(())
    }

    fn offsets(&self, offset: fn(&Cursor) -> i64) -> impl Iterator<Item = CommittedOffset> {
        self.partitions.iter().map(move |((topic, partition), cursor)| {
            CommittedOffset::new(topic, *partition, offset(cursor))
        })
    }

    /// As in Kafka's consumer, a failure only means that records may be read again.
    async fn commit_automatically(&mut self, offset: fn(&Cursor) -> i64) {
        self.commit_at = self.service.reactor.now() + COMMIT_INTERVAL;
        let all = self.offsets(offset).zip(self.partitions.values());
        let changed = all.filter(|(new, cursor)| cursor.committed != Some(new.offset));
        let offsets = Vec::from_iter(changed.map(|(new, _)| new));
        if self.options.commits_automatically
            && !offsets.is_empty()
            && let Err(error) = self.store(offsets).await
        {
            debug!(
                group = self.group,
                "a REST consumer instance failed to commit its offsets: {}", error.message
            );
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
        Ok(ends.iter().flatten().any(|(place, end)| self.partitions[place].next() < end.offset))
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
            (topic.as_str(), *partition, Position::Offset(at.next()))
        }));
        *self.member.as_mut().expect("it has partitions").consumer() = consumer;
        self.stage = Stage::Fetching;
        self.rewind();
    }

    /// It waits for records only until `interruption`. It may be cancelled: what it has read counts
    /// only after [`Self::confirm`].
    pub(super) async fn poll(
        &mut self,
        operation: &Operation,
        interruption: impl Future<Output = ()>,
    ) -> Result<Reply> {
        let (reactor, media_type) =
            (self.service.reactor.clone(), self.options.format.media_type());
        if !operation.formats.is_empty() && !operation.formats.iter().any(|of| of == media_type) {
            return Err(Error::new(
                error::FORMAT_MISMATCH,
                format!(
                    "The Accept header does not match the format of this consumer instance, \
                     {media_type}."
                ),
            ));
        }
        if !self.is_subscribed() && self.partitions.is_empty() {
            return Err(illegal(
                "the consumer has neither a subscription nor assigned partitions.",
            ));
        }
        if self.partitions.values_mut().map(Cursor::begin_poll).filter(|is_back| *is_back).count()
            > 0
        {
            self.rewind();
        }
        self.has_lost_records = false;
        if reactor.now() >= self.commit_at {
            self.commit_automatically(Cursor::processed).await;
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
        if let Err(error) = Box::pin(self.fill(&mut output, wait, interruption)).await {
            if output.count == 0 {
                return Err(error);
            }
            self.rewind();
        }
        self.follow_resets();
        self.polled_at = reactor.now();
        let body = format!("[{}]", String::from_utf8_lossy(&output.json));
        let needs_confirmation = output.count > 0;
        if !needs_confirmation {
            self.confirm();
        }
        Ok(Reply { status: 200, media_type: Some(media_type.to_owned()), needs_confirmation, body })
    }

    /// Moves each cursor to where `auto.offset.reset` or a new topic has put the consumer.
    fn follow_resets(&mut self) {
        let has_returned_all = self.page.as_ref().is_none_or(Page::is_done);
        let member = self.member.as_mut().filter(|_| has_returned_all);
        let Some(consumer) = member.map(GroupConsumer::consumer) else { return };
        for reset in consumer.take_resets() {
            info!(
                group = self.group,
                "the position of a REST consumer instance was reset: {reset}"
            );
        }
        for ((topic, partition), cursor) in &mut self.partitions {
            if let Some(next) = consumer.position(topic, *partition) {
                cursor.follow(consumer.topic_id(topic, *partition), next);
            }
        }
    }

    async fn fill(
        &mut self,
        output: &mut Output,
        wait: Duration,
        interruption: impl Future<Output = ()>,
    ) -> Result<()> {
        let mut interruption = pin!(interruption);
        let (reactor, style) = (self.service.reactor.clone(), Style::V2(self.options.format));
        let began = reactor.now();
        self.keep_membership().await?;
        if self.stage != Stage::Fetching {
            self.restart();
        }
        let has_backlog = self.has_moved && self.has_backlog().await?;
        self.has_moved = false;
        let deadline = (reactor.now() + wait).min(began + WAIT_MAX.max(START_TIMEOUT));
        let first_deadline =
            if has_backlog { deadline.max(reactor.now() + CLOSE_TIMEOUT) } else { deadline };
        while !output.is_full() {
            if let Some(page) = self.page.as_mut().filter(|page| !page.is_done()) {
                let rendered = page.render((&self.service, &self.caller), style, output).await;
                if let Some(cursor) = self.partitions.get_mut(&(page.topic.clone(), page.partition))
                {
                    cursor.advance(page.next);
                    assert_eq!(cursor.next(), page.next, "the next poll continues this response");
                }
                rendered?;
                continue;
            }
            let now = reactor.now();
            let until = match output.count {
                0 => first_deadline,
                _ if output.bytes < self.options.min_bytes => deadline,
                _ => deadline.min(now + LINGER),
            };
            let member = self.member.as_mut().expect("it has partitions");
            let wait = (until - now).min(COMMIT_INTERVAL);
            match reactor.timeout(wait, race(member.fetch(), &mut interruption)).await {
                Ok(Either::First(Some(fetched))) => {
                    let fetched = fetched?;
                    let place = (fetched.topic.to_string(), fetched.partition);
                    self.partitions.entry(place).and_modify(|cursor| {
                        cursor.follow(Some(fetched.topic_id()), fetched.from_offset());
                        cursor.served_at = reactor.now();
                    });
                    self.page = Some(Page::of_fetched(&fetched));
                }
                Err(_) if reactor.now() < until => member.watch_topics().await?,
                // The group must not wait for a long poll.
                _ => break,
            }
        }
        Ok(())
    }
}
