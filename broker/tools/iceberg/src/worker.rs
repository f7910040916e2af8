//! A member of the consumer group that shares the topics' partitions.
//!
//! The group only divides the work, and shows its lag. No commit to a table depends on it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::pending;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use ringlane_client::{
    Assignor, Client, CommittedOffset, Committer, GroupConfig, GroupSession, Isolation, OffsetAt,
    Position as Place,
};
use ringlane_reactor::{Either, Queue, race};
use ringlane_registry::client::Client as Registry;
use ringlane_wire::{ErrorCode, Uuid};
use tracing::{debug, info, warn};

use crate::catalog::Loaded;
use crate::context::Context;
use crate::error::Error;
use crate::generation::Generation;
use crate::loader::Share;
use crate::metrics;
use crate::position::Position;
use crate::progress::{Board, Offsets};
use crate::settings::Settings;

const DISCOVERY_INTERVAL: Duration = Duration::from_secs(10);
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
const RETRY_PAUSE: Duration = Duration::from_secs(2);
/// For the last commits before a rebalance or the exit. Kubernetes waits 30 s by default.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(20);
const FAREWELL_TIMEOUT: Duration = Duration::from_secs(3);

/// The id and the number of partitions of each selected topic that exists.
type Topics = BTreeMap<String, (Uuid, usize)>;

struct Worker {
    context: Rc<Context>,
    client: Client,
    registry: Registry,
    board: Rc<Board>,
    /// The offsets at which `until.end` ends, by topic and partition.
    goals: RefCell<BTreeMap<String, BTreeMap<i32, i64>>>,
    /// The group's offsets when the worker has joined.
    stored: RefCell<Vec<CommittedOffset>>,
}

/// Loads the topics of `settings` until `stop` is ready, and then commits what it has read.
///
/// # Errors
/// No table can go on without an operator.
pub async fn run(
    client: Client,
    registry: Registry,
    settings: Settings,
    stop: impl Future<Output = ()>,
) -> Result<(), Error> {
    let context = Context::new(client.reactor(), settings).await?;
    let (board, settings) = (Rc::<Board>::default(), &context.settings);
    let _server = metrics::serve(&context, &board).await?;
    let _display =
        context.reactor.spawn(Queue::Client, metrics::display(context.clone(), board.clone()));
    let config = GroupConfig {
        session_timeout: settings.session_timeout,
        heartbeat_interval: Duration::from_secs(3).min(settings.session_timeout / 4),
        ..GroupConfig::new(&settings.group, &settings.topics)
    };
    let mut session = GroupSession::new(&client, config, Assignor::RoundRobin);
    let worker = Worker {
        context: context.clone(),
        client,
        registry,
        board,
        goals: RefCell::default(),
        stored: RefCell::default(),
    };
    let result = Box::pin(worker.take_part(&mut session, stop)).await;
    _ = context.reactor.timeout(FAREWELL_TIMEOUT, session.leave()).await;
    result
}

impl Worker {
    async fn take_part(
        &self,
        session: &mut GroupSession,
        stop: impl Future<Output = ()>,
    ) -> Result<(), Error> {
        let (reactor, mut stop, mut is_first) = (&self.context.reactor, pin!(stop), true);
        loop {
            let joining = async {
                let (topics, shares) = self.join(session, is_first).await?;
                if std::mem::take(&mut is_first) && self.context.settings.until_end {
                    self.await_transactions(&topics).await?;
                }
                Ok::<_, Error>((topics, shares))
            };
            let Either::Second(joined) = race(stop.as_mut(), joining).await else { return Ok(()) };
            let (topics, shares) = joined?;
            let committer = session.committer().expect("it has joined");
            let mut generation = Generation::new(&self.context, &self.client, shares.clone());
            let changes = race(session.outdated(), self.watch(&topics, &shares));
            let interruptions = race(stop.as_mut(), race(changes, self.keep_reporting(&committer)));
            let loading = async {
                self.lower_goals(&topics).await?;
                generation.run(self.client.config().retry_timeout).await?;
                self.await_other_workers(&topics, &shares).await
            };
            let end = match race(interruptions, Box::pin(loading)).await {
                Either::First(Either::First(())) => Some(Ok(())),
                Either::First(Either::Second(_)) => None,
                Either::Second(end) => Some(end),
            };
            if reactor.timeout(CLOSE_TIMEOUT, generation.close()).await.is_err() {
                warn!("the final commits timed out, so their records may be read again");
            }
            _ = reactor.timeout(FAREWELL_TIMEOUT, committer.commit(&self.group_offsets())).await;
            if let Some(end) = end {
                return end;
            }
        }
    }

    /// The goals are last stable offsets. They cover all records that exist now only after the
    /// transactions that are open now have ended.
    async fn await_transactions(&self, topics: &Topics) -> Result<(), Error> {
        let client = &self.client;
        for (topic, (_, count)) in topics {
            let wanted = Vec::from_iter((0..*count as i32).map(|of| (of, Place::Latest)));
            let ends = client.list_offsets(topic, &wanted).await?;
            let ends = BTreeMap::from_iter(ends.iter().map(|end| (end.partition, end.offset)));
            let open_after = async |timeout| {
                let held = client.await_transactions(topic, ends.clone(), timeout).await?;
                Ok::<_, Error>(held.first().map(|OffsetAt { partition, offset, .. }| {
                    format!("the open transaction at offset {offset} of {topic}-{partition}")
                }))
            };
            let Some(open) = open_after(Duration::ZERO).await? else { continue };
            info!("waiting for {open}, which holds back the later records");
            if let Some(open) = open_after(client.config().retry_timeout).await? {
                return Err(Error::Stopped(format!(
                    "{open} has not ended, so nothing was loaded; run the worker again, or find \
                     the producer with `ringlane transaction producers {topic}`"
                )));
            }
        }
        Ok(())
    }

    /// With `until.end`, notes where each partition ends, unless it has ended earlier before.
    async fn lower_goals(&self, topics: &Topics) -> Result<(), Error> {
        for (topic, (_, count)) in topics.iter().filter(|_| self.context.settings.until_end) {
            let wanted = Vec::from_iter((0..*count as i32).map(|of| (of, Place::Latest)));
            for end in self.client.list_offsets_as(Isolation::ReadCommitted, topic, &wanted).await?
            {
                let mut goals = self.goals.borrow_mut();
                let goal = goals.entry(topic.clone()).or_default().entry(end.partition);
                goal.and_modify(|goal| *goal = end.offset.min(*goal)).or_insert(end.offset);
            }
        }
        Ok(())
    }

    /// Returns once the tables have reached the goals in the partitions of other workers, too.
    async fn await_other_workers(&self, topics: &Topics, shares: &[Share]) -> Result<(), Error> {
        let Context { reactor, settings, catalog, .. } = &*self.context;
        for (topic, (id, count)) in topics {
            if shares.iter().any(|of| of.settings.topic == *topic && of.partitions.len() == *count)
            {
                continue;
            }
            let table = settings.table(topic).map_err(|error| Error::Stopped(error.to_string()))?;
            let has_all = |position: Position| {
                let is_reached =
                    |(partition, goal): (&i32, &i64)| position.offset(*partition) >= *goal;
                position.source.topic_id == id.to_string()
                    && self.goals.borrow().get(topic).into_iter().flatten().all(is_reached)
            };
            let position = |loaded: Loaded| Position::of(&loaded.metadata).ok()?;
            while !catalog.load(&table.name).await?.and_then(position).is_some_and(has_all) {
                reactor.sleep(RETRY_PAUSE).await;
            }
        }
        Ok(())
    }

    /// Retries for as long as that may help. A topic that is missing at first is a typing error.
    async fn join(
        &self,
        session: &mut GroupSession,
        is_first: bool,
    ) -> Result<(Topics, Vec<Share>), Error> {
        let settings = &self.context.settings;
        self.board.borrow().values().for_each(|progress| progress.borrow_mut().partitions.clear());
        loop {
            let attempt = async {
                for topic in settings.topics.iter().filter(|_| is_first) {
                    self.client.topic(topic).await?;
                }
                let topics = self.discover().await?;
                session.subscribe(topics.keys().cloned().collect());
                Ok::<_, ringlane_client::Error>((topics, session.join().await?))
            };
            match attempt.await {
                Ok((topics, assigned)) => {
                    let count: usize = assigned.values().map(Vec::len).sum();
                    info!("joined the group {} with {count} partitions", settings.group);
                    self.board.borrow_mut().retain(|topic, _| topics.contains_key(topic));
                    let shares = assigned
                        .into_iter()
                        .map(|(topic, partitions)| self.share(topic, partitions));
                    return Ok((topics, shares.collect::<Result<_, _>>()?));
                }
                Err(error) => {
                    let is_missing = error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
                    match Error::from(error) {
                        Error::Unavailable(cause) if !is_missing && !settings.until_end => {
                            warn!("{cause}")
                        }
                        error => return Err(error),
                    }
                }
            }
            self.context.reactor.sleep(RETRY_PAUSE).await;
        }
    }

    fn share(&self, topic: String, partitions: Vec<i32>) -> Result<Share, Error> {
        let settings = self.context.settings.table(&topic);
        let settings = Rc::new(settings.map_err(|error| Error::Stopped(error.to_string()))?);
        let progress = self.board.borrow_mut().entry(topic).or_default().clone();
        let offsets = partitions.iter().map(|partition| (*partition, Offsets::default()));
        progress.borrow_mut().partitions = offsets.collect();
        progress.borrow_mut().report.table = settings.name.to_string();
        let (context, client, registry) =
            (self.context.clone(), self.client.clone(), self.registry.clone());
        Ok(Share { context, client, registry, settings, partitions, progress })
    }

    async fn discover(&self) -> Result<Topics, ringlane_client::Error> {
        let settings = &self.context.settings;
        let known = if settings.pattern.is_some() {
            self.client.all_topics().await?
        } else {
            let names = Vec::from_iter(settings.topics.iter().map(String::as_str));
            match self.client.refresh(&names).await {
                Err(error) if error.code() != Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {
                    return Err(error);
                }
                _ => names.iter().filter_map(|name| self.client.known_topic(name)).collect(),
            }
        };
        let selected = known.iter().filter(|topic| settings.selects(&topic.name));
        Ok(selected
            .map(|topic| (topic.name.to_string(), (topic.id, topic.partitions.len())))
            .collect())
    }

    /// Returns once a topic or a partition was added or removed. Meanwhile it keeps the lag of the
    /// tables current that read nothing.
    async fn watch(&self, topics: &Topics, shares: &[Share]) {
        let reactor = &self.context.reactor;
        loop {
            reactor.sleep(DISCOVERY_INTERVAL).await;
            if self.discover().await.is_ok_and(|now| now != *topics) {
                return;
            }
            for share in shares.iter().filter(|share| share.progress.borrow().problem.is_some()) {
                _ = reactor.timeout(DISCOVERY_INTERVAL, share.find_ends()).await;
            }
        }
    }

    fn group_offsets(&self) -> Vec<CommittedOffset> {
        let (board, stored) = (self.board.borrow(), self.stored.borrow());
        board
            .iter()
            .flat_map(|(topic, progress)| progress.borrow().group_offsets(topic, &stored))
            .collect()
    }

    /// Copies the tables' offsets to the group whenever they have changed. Never returns.
    async fn keep_reporting(&self, committer: &Committer) {
        if let Ok(stored) = committer.fetch(None).await {
            self.stored.replace(stored);
        }
        let mut reported = Vec::new();
        loop {
            self.context.reactor.sleep(REPORT_INTERVAL).await;
            let offsets = self.group_offsets();
            let changed = offsets
                .iter()
                .enumerate()
                .filter(|(at, offset)| reported.get(*at) != Some(*offset));
            match committer.commit(&Vec::from_iter(changed.map(|(_, offset)| offset.clone()))).await
            {
                Ok(()) => reported = offsets,
                Err(error) if error.code() == Some(ErrorCode::GROUP_AUTHORIZATION_FAILED) => {
                    warn!(
                        "cannot commit offsets, so the consumer group will not show the lag: \
                         {error}"
                    );
                    return pending().await;
                }
                Err(error) => debug!("cannot commit the group's offsets: {error}"),
            }
        }
    }
}
