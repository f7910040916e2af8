//! A member of a classic consumer group: shares the partitions of its topics with the other members, goes on where the group
//! has committed, and commits what was used.
//!
//! Contract: what [`GroupConsumer::poll`] handed out counts as used once it is called again; only that is committed, so a
//! member that dies leaves what it had not finished to another (at least once).

mod assignor;
mod committed;
mod membership;
mod session;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use ringlane_reactor::{Either, Instant, race};
use ringlane_wire::ErrorCode;

use crate::client::Client;
use crate::consumer::{Consumer, ConsumerConfig, Fetched};
use crate::error::Error;
use crate::offsets::Position;
use committed::Offsets;
use session::Verdict;

pub use assignor::Assignor;
pub use committed::{CommittedOffset, Committer};
pub(crate) use committed::{commit, fetch_offsets};
pub use session::GroupSession;

/// The settings of a group's member. Kafka's name of each stands beside it.
#[derive(Clone, Debug)]
pub struct GroupConfig {
    /// The group's id (`group.id`).
    pub group: String,
    /// What it reads.
    pub topics: Vec<String>,
    /// Where a partition starts in which the group has committed nothing (`auto.offset.reset`).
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

/// See the file's head.
pub struct GroupConsumer {
    client: Client,
    config: Rc<GroupConfig>,
    consumer: Consumer,
    session: GroupSession,
    /// The end of what was handed out last: used once the next is asked for.
    handed_out: Option<((String, i32), i64)>,
    /// What was used since the last commit.
    used: Offsets,
    /// Partitions in which the group has committed nothing and the member has read nothing. Their
    /// start is committed, too: another member might start elsewhere.
    untouched: BTreeSet<(String, i32)>,
    commit_at: Option<Instant>,
    /// When it looks next how many partitions its topics have, and how many these were.
    count_at: Instant,
    partition_count: Option<usize>,
}

impl GroupConsumer {
    /// A member on `client`; it joins with the first [`Self::poll`].
    pub fn new(client: &Client, config: GroupConfig) -> Self {
        Self {
            client: client.clone(),
            consumer: Consumer::new(client, config.consumer.clone()),
            session: GroupSession::new(client, config.clone(), Assignor::Range),
            config: Rc::new(config),
            handed_out: None,
            used: Offsets::new(),
            untouched: BTreeSet::new(),
            commit_at: None,
            count_at: Instant::default(),
            partition_count: None,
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
        if let Some((place, offset)) = self.handed_out.take() {
            self.used.insert(place, offset);
        }
        let reactor = self.client.reactor().clone();
        loop {
            self.keep_membership().await?;
            self.commit_in_time().await?;
            self.count_partitions().await;
            if !self.session.is_current() {
                continue;
            }
            let now = reactor.now();
            let has_news = !self.used.is_empty() || !self.untouched.is_empty();
            let due = self.commit_at.filter(|_| has_news);
            let wait = due.map_or(patience, |due| patience.min(due - now));
            let wait = wait.min(self.count_at - now);
            let gives_up = wait == patience;
            let interrupted = reactor.timeout(wait, self.session.outdated());
            match race(self.consumer.poll(), interrupted).await {
                Either::First(fetched) => {
                    let fetched = fetched?;
                    let place = (fetched.topic.to_string(), fetched.partition);
                    self.untouched.remove(&place);
                    self.handed_out = Some((place, fetched.next_offset()));
                    return Ok(Some(fetched));
                }
                Either::Second(Err(_)) if gives_up => return Ok(None),
                Either::Second(_) => {}
            }
        }
    }

    /// Of the piece handed out last, only what lies before `offset` was used.
    pub fn used_before(&mut self, offset: i64) {
        if let Some((_, end)) = &mut self.handed_out {
            assert!(offset <= *end, "only what was handed out is used");
            *end = offset;
        }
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
        if let Some((place, offset)) = &self.handed_out {
            self.used.insert(place.clone(), *offset);
        }
        self.commit_used().await
    }

    async fn commit_used(&mut self) -> Result<(), Error> {
        let Some(committer) = self.session.committer() else { return Ok(()) };
        let positions = self.consumer.positions().into_iter();
        let starts = positions.filter_map(|(topic, partition, position)| {
            let place = (topic.to_string(), partition);
            Some((place, position?)).filter(|(place, _)| self.untouched.contains(place))
        });
        let starts: Offsets = starts.collect();
        let offsets = starts.iter().chain(&self.used).map(|(place, at)| (place.clone(), *at));
        committer.commit(&committed::entries(&offsets.collect())).await?;
        self.untouched.retain(|place| !starts.contains_key(place));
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
            Err(error) if moved_on(&error) => {
                self.session.request_rebalance();
                Ok(())
            }
            outcome => outcome,
        }
    }

    /// Joins again when its topics have got more partitions: the leader of the group gives these to
    /// members only then.
    async fn count_partitions(&mut self) {
        let now = self.client.reactor().now();
        if now < self.count_at {
            return;
        }
        self.count_at = now + self.client.config().metadata_max_age;
        let topics: Vec<&str> = self.config.topics.iter().map(String::as_str).collect();
        // What keeps it from asking shows elsewhere.
        let _ = self.client.refresh(&topics).await;
        let known = topics.iter().filter_map(|topic| self.client.known_topic(topic));
        let count = known.map(|topic| topic.partitions.len()).sum();
        if self.partition_count.replace(count).is_some_and(|before| before < count) {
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
            Verdict::Stays if self.session.is_current() => return Ok(()),
            Verdict::Stays | Verdict::Lost => {}
            Verdict::Failed(error) => return Err(error),
            Verdict::Rebalances => {
                // While it still is a member; what comes too late is read again by whoever gets the partition.
                if let Err(error) = self.commit_used().await
                    && !moved_on(&error)
                {
                    return Err(error);
                }
            }
        }
        self.used.clear();
        let assigned = self.session.join().await?;
        let now = self.client.reactor().now();
        self.commit_at = self.config.commit_interval.map(|interval| now + interval);
        self.start(&assigned).await
    }

    /// Reads the assigned partitions from where the group is.
    async fn start(&mut self, assigned: &BTreeMap<String, Vec<i32>>) -> Result<(), Error> {
        let committed = match assigned.is_empty() {
            true => Offsets::new(),
            false => fetch_offsets(&self.client, &self.config.group, Some(assigned), true).await?,
        };
        let places = assigned.iter().flat_map(|(topic, partitions)| {
            partitions.iter().map(move |&partition| (topic, partition))
        });
        let all = places.clone().map(|(topic, partition)| (topic.clone(), partition));
        self.untouched = all.filter(|place| !committed.contains_key(place)).collect();
        let positions = places.map(|(topic, partition)| {
            let offset = committed.get(&(topic.clone(), partition));
            let position = offset.map_or(self.config.start, |&offset| Position::Offset(offset));
            (topic.as_str(), partition, position)
        });
        self.consumer.assign(positions);
        Ok(())
    }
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
