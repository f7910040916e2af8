//! Where records come from: partitions of one's own choice, or those that a group gives.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use ringlane_client::{
    Client, Consumer, ConsumerConfig, Error, Fetched, GroupConfig, GroupConsumer, Isolation,
    OffsetAt, OffsetReset, Position,
};
use ringlane_command::failure::Failure;
use ringlane_command::output::eprint_line;
use ringlane_command::position::Place;
use ringlane_reactor::Instant;

use super::Consume;
use super::transactions::{Offsets, Wait};

/// How often it checks for the end while no records come: positions also move without them.
const LOOK: Duration = Duration::from_millis(200);

/// After so long without records, it asks whether the ends that it waits for still exist.
const STALL: Duration = Duration::from_secs(2);

pub(super) struct Source {
    client: Client,
    isolation: Isolation,
    is_quiet: bool,
    reader: Reader,
    /// Where each partition ended at the start, if that is where to end.
    ends: Option<Offsets>,
    /// The offset of --from, for each partition that had not reached it at the start.
    awaited: Offsets,
    /// Where partitions are taken that the topics get later.
    growing: Option<Growing>,
}

struct Growing {
    client: Client,
    topics: Vec<String>,
    look_at: Instant,
}

enum Reader {
    Alone(Consumer),
    Member(Box<GroupConsumer>),
}

/// Looks `place` up in the partitions that the command reads. The last records are counted back
/// from `latest`, so that those produced meanwhile displace none.
async fn offsets(
    client: &Client,
    topics: &[String],
    args: &Consume,
    (place, isolation): (Place, Isolation),
    latest: Option<&Offsets>,
) -> Result<Offsets, Error> {
    let mut offsets = Offsets::new();
    for name in topics {
        let topic = client.topic(name).await?;
        let all = 0..topic.partitions.len() as i32;
        let partitions: Vec<i32> =
            if args.partitions.is_empty() { all.collect() } else { args.partitions.clone() };
        let end = |&partition: &i32| {
            let offset = *latest?.get(&(topic.name.clone(), partition))?;
            Some(OffsetAt { partition, offset, timestamp: -1 })
        };
        let found = match partitions.iter().map(end).collect::<Option<Vec<_>>>() {
            Some(ends) => place.find_before(isolation, client, name, &ends).await?,
            None => place.find_as(isolation, client, name, &partitions).await?,
        };
        offsets.extend(found.iter().map(|at| ((topic.name.clone(), at.partition), at.offset)));
    }
    Ok(offsets)
}

/// Returns where the partitions end, with the records that open transactions hold back.
async fn high_watermarks(
    client: &Client,
    topics: &[String],
    args: &Consume,
) -> Result<Offsets, Error> {
    let latest = (Place::At(Position::Latest), Isolation::ReadUncommitted);
    offsets(client, topics, args, latest, None).await
}

/// Returns the offsets of --from or --to.
async fn bound(
    client: &Client,
    topics: &[String],
    args: &Consume,
    place: Place,
    latest: Option<&Offsets>,
) -> Result<Offsets, Failure> {
    let isolation = match place {
        // Otherwise a time after the start of an open transaction would mean that start.
        Place::At(Position::Timestamp(_)) | Place::Ago(_) => Isolation::ReadUncommitted,
        _ => args.isolation(),
    };
    // Records can be counted only once it is known which of them are committed.
    if let (Place::Last(1..), Some(ends), Isolation::ReadCommitted) = (place, latest, isolation) {
        Wait::begin(client, args.quiet).finish(ends).await?;
    }
    Ok(offsets(client, topics, args, (place, isolation), latest).await?)
}

/// Moves each start that lies beyond its partition back to that partition's end, because a broker
/// refuses to fetch from there. Returns the starts that it has replaced.
async fn lower_starts(
    client: &Client,
    topics: &[String],
    args: &Consume,
    starts: &mut Offsets,
    latest: Option<Offsets>,
) -> Result<Offsets, Error> {
    let Place::At(Position::Offset(from)) = args.from else { return Ok(Offsets::new()) };
    let mut short = match latest {
        Some(latest) => latest,
        None => high_watermarks(client, topics, args).await?,
    };
    short.retain(|place, end| *end < from && starts.contains_key(place));
    // An offset that no partition has reached is probably a mistake, so nothing waits for it.
    if short.len() == starts.len() {
        if !args.quiet {
            eprint_line(format!("ringlane: no partition has reached offset {from}"));
        }
        return Ok(Offsets::new());
    }
    let awaited = short.keys().map(|place| (place.clone(), from)).collect();
    starts.extend(short);
    Ok(awaited)
}

impl Source {
    pub(super) async fn open(
        client: &Client,
        topics: &[String],
        args: &Consume,
    ) -> Result<Self, Failure> {
        for name in topics {
            client.topic(name).await?;
        }
        let (isolation, is_quiet) = (args.isolation(), args.quiet);
        let consumer = ConsumerConfig { isolation, ..Default::default() };
        let mut latest = None;
        if args.until_end || args.to.is_some() {
            latest = Some(high_watermarks(client, topics, args).await?);
        }
        let mut ends = latest.clone();
        if let (Some(to), Some(ends)) = (args.to, &mut ends) {
            for (partition, offset) in bound(client, topics, args, to, latest.as_ref()).await? {
                ends.entry(partition).and_modify(|end| *end = offset.min(*end));
            }
        }
        if let Some(group) = &args.group {
            let Place::At(start) = args.from else {
                let sentence = "--from -COUNT cannot be used with --group, which resumes from its \
                     committed offsets; omit --group, or change the offsets with `ringlane \
                     group reset`";
                return Err(Failure::Usage(sentence.into()));
            };
            let config = GroupConfig { start, consumer, ..GroupConfig::new(group, topics) };
            let member = GroupConsumer::new(client, config);
            let reader = Reader::Member(Box::new(member));
            let client = client.clone();
            let awaited = Offsets::new();
            return Ok(Self { client, isolation, is_quiet, reader, ends, awaited, growing: None });
        }
        // Looked up first: whoever starts at the end of a partition is done with it at once.
        let mut starts = bound(client, topics, args, args.from, latest.as_ref()).await?;
        let awaited = lower_starts(client, topics, args, &mut starts, latest).await?;
        let reset = match args.from {
            Place::At(Position::Latest) => OffsetReset::Latest,
            Place::At(Position::Offset(_)) => OffsetReset::Fail,
            // Retention may delete what is about to be read: then it goes on with what is left.
            _ => OffsetReset::Earliest,
        };
        let mut consumer = Consumer::new(client, ConsumerConfig { reset, ..consumer });
        consumer.assign(
            starts.iter().map(|((topic, index), at)| (&**topic, *index, Position::Offset(*at))),
        );
        for (place, start) in &starts {
            // A fetch of a partition that has nothing to print could only fail the others.
            if ends.as_ref().and_then(|ends| ends.get(place)).is_some_and(|end| start >= end) {
                consumer.pause(&place.0, place.1)?;
            }
        }
        let growing = Growing {
            client: client.clone(),
            topics: topics.to_vec(),
            look_at: client.reactor().now() + client.config().metadata_max_age,
        };
        let growing = Some(growing).filter(|_| ends.is_none() && args.partitions.is_empty());
        let reader = Reader::Alone(consumer);
        Ok(Self { client: client.clone(), isolation, is_quiet, reader, ends, awaited, growing })
    }

    /// The next piece; `None` at the end.
    pub(super) async fn next(&mut self) -> Result<Option<Fetched>, Failure> {
        let reactor = self.client.reactor().clone();
        let mut stalls_at = reactor.now() + STALL;
        let mut wait = Wait::begin(&self.client, self.is_quiet);
        loop {
            if self.is_at_end() {
                return Ok(None);
            }
            let fetched = match &mut self.reader {
                Reader::Alone(consumer) => match &mut self.growing {
                    None => reactor.timeout(LOOK, consumer.poll()).await.ok().transpose()?,
                    Some(growing) => growing.poll(consumer).await?,
                },
                Reader::Member(member) => {
                    let patience = if self.ends.is_some() { LOOK } else { Duration::MAX };
                    member.poll_within(patience).await?
                }
            };
            let resets = match &mut self.reader {
                Reader::Alone(consumer) => consumer.take_resets(),
                Reader::Member(member) => member.take_resets(),
            };
            for reset in resets {
                eprint_line(format!("ringlane: {reset}"));
                // The new position may be before the end again.
                if let Reader::Alone(consumer) = &mut self.reader {
                    consumer.resume(&reset.topic, reset.partition)?;
                }
            }
            match fetched {
                Some(fetched) if !self.pause_after_end(&fetched)? => return Ok(Some(fetched)),
                // A poll returns without records only after the member has joined.
                None if self.ends.is_some() && self.positions().is_empty() => {
                    eprint_line(
                        "ringlane: all partitions are assigned to other members of the group",
                    );
                    return Ok(None);
                }
                _ if reactor.now() < stalls_at => {}
                _ => {
                    // The consumer reports why a leader does not respond.
                    let _ = reactor.timeout(STALL, self.lower_ends()).await;
                    let awaited = self.awaited_commits();
                    let open = reactor.timeout(STALL, wait.find(&awaited, Duration::ZERO)).await;
                    if let Ok(Ok(Some(open))) = open {
                        wait.report(&open)?;
                    }
                    stalls_at = reactor.now() + STALL;
                }
            }
        }
    }

    /// Gives up the offsets that a truncated or recreated partition no longer has.
    async fn lower_ends(&mut self) -> Result<(), Error> {
        let Some(ends) = &mut self.ends else { return Ok(()) };
        let mut wanted: BTreeMap<Rc<str>, Vec<(i32, Position)>> = BTreeMap::new();
        for (topic, partition) in ends.keys() {
            wanted.entry(topic.clone()).or_default().push((*partition, Position::Latest));
        }
        for (topic, wanted) in wanted {
            for latest in self.client.list_offsets(&topic, &wanted).await? {
                let OffsetAt { partition, offset, .. } = latest;
                let end = ends.get_mut(&(topic.clone(), partition));
                if let Some(end) = end.filter(|end| offset < **end) {
                    eprint_line(format!(
                        "ringlane: {topic}-{partition} was truncated, and now ends at offset \
                         {offset} instead of {end}"
                    ));
                    *end = offset;
                }
            }
        }
        Ok(())
    }

    /// Returns the offset after each position that is before its end, if an open transaction can
    /// keep the reader from it.
    fn awaited_commits(&self) -> Offsets {
        let ends = self.ends.as_ref().filter(|_| self.isolation == Isolation::ReadCommitted);
        let next = |(topic, partition, position): (Rc<str>, i32, Option<i64>)| {
            let (place, position) = ((topic, partition), position?);
            (position < *ends?.get(&place)?).then_some((place, position + 1))
        };
        self.positions().into_iter().filter_map(next).collect()
    }

    /// Returns whether `fetched` is after its partition's end, and stops reading that partition.
    fn pause_after_end(&mut self, fetched: &Fetched) -> Result<bool, Error> {
        let is_after = self.end_of(fetched).is_some_and(|end| fetched.from_offset() >= end);
        if let (true, Reader::Alone(consumer)) = (is_after, &mut self.reader) {
            consumer.pause(&fetched.topic, fetched.partition)?;
        }
        Ok(is_after)
    }

    /// The offset before which the records of `fetched` are not wanted.
    pub(super) fn start_of(&self, fetched: &Fetched) -> Option<i64> {
        self.awaited.get(&(fetched.topic.clone(), fetched.partition)).copied()
    }

    /// The offset from which the records of `fetched` are not wanted. A member of a group uses
    /// all of them, because the group commits what it was handed.
    pub(super) fn end_of(&self, fetched: &Fetched) -> Option<i64> {
        let ends = self.ends.as_ref().filter(|_| matches!(self.reader, Reader::Alone(_)))?;
        ends.get(&(fetched.topic.clone(), fetched.partition)).copied()
    }

    fn positions(&self) -> Vec<(Rc<str>, i32, Option<i64>)> {
        match &self.reader {
            Reader::Alone(consumer) => consumer.positions(),
            Reader::Member(member) => member.positions(),
        }
    }

    fn is_at_end(&self) -> bool {
        let Some(ends) = &self.ends else { return false };
        let positions = self.positions();
        let is_over = |(topic, partition, position): &(Rc<str>, i32, Option<i64>)| {
            let end = ends.get(&(topic.clone(), *partition)).copied().unwrap_or(0);
            position.is_some_and(|position| position >= end)
        };
        // A member that has no partition yet is not at the end of anything.
        !positions.is_empty() && positions.iter().all(is_over)
    }

    /// Of the last piece, only what lies before `offset` was used.
    pub(super) fn used_before(&mut self, offset: i64) {
        if let Reader::Member(member) = &mut self.reader {
            member.used_before(offset);
        }
    }

    /// Commits and leaves the group, if it is in one.
    pub(super) async fn close(self) -> Result<(), Failure> {
        match self.reader {
            Reader::Alone(_) => Ok(()),
            Reader::Member(member) => Ok(member.leave().await?),
        }
    }
}

impl Growing {
    /// The next piece; `None` when it was time to look how many partitions there are.
    async fn poll(&mut self, consumer: &mut Consumer) -> Result<Option<Fetched>, Error> {
        let reactor = self.client.reactor().clone();
        if reactor.now() < self.look_at {
            let wait = self.look_at - reactor.now();
            return reactor.timeout(wait, consumer.poll()).await.ok().transpose();
        }
        self.look_at = reactor.now() + self.client.config().metadata_max_age;
        let names: Vec<&str> = self.topics.iter().map(String::as_str).collect();
        // What keeps it from asking shows elsewhere.
        let _ = self.client.refresh(&names).await;
        let own = consumer.positions();
        let mut new = Vec::new();
        for name in names {
            let count = self.client.known_topic(name).map_or(0, |topic| topic.partitions.len());
            let assigned = own.iter().filter(|(topic, ..)| **topic == *name).count();
            new.extend((assigned..count).map(|index| (name, index as i32, Position::Earliest)));
        }
        if !new.is_empty() {
            let own = own.iter().map(|(topic, partition, position)| {
                (&**topic, *partition, position.map_or(Position::Earliest, Position::Offset))
            });
            consumer.assign(own.chain(new));
        }
        Ok(None)
    }
}
