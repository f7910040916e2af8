//! Which offset a position in a partition is (ListOffsets).

use std::collections::BTreeMap;
use std::time::Duration;

use ringlane_reactor::LocalFuture;
use ringlane_wire::messages::ListOffsetsRequest;
use ringlane_wire::messages::list_offsets::{ListOffsetsPartition, ListOffsetsTopic};

use crate::client::Client;
use crate::consumer::Isolation;
use crate::error::Error;
use crate::metadata::NodeId;

/// A place in a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Position {
    /// The first record there is.
    Earliest,
    /// Behind the last record that consumers may see.
    Latest,
    /// The record with this offset.
    Offset(i64),
    /// The first record with this timestamp (ms since the epoch) or a later one; behind the last when there is none.
    Timestamp(i64),
}

/// Returns the nanoseconds since 1970 if `number` can be a time from 2001 to 2286, in seconds or in
/// thousandths, millionths or billionths of them.
pub fn epoch_nanos(number: i64) -> Option<i128> {
    let digits = number.checked_ilog10().filter(|digits| [9, 12, 15, 18].contains(digits))?;
    Some(i128::from(number) * 10_i128.pow(18 - digits))
}

/// Returns whether a number that a person has given can be meant as milliseconds since 1970: it is
/// 0, or a time from 1973 to 2286. The present in seconds is below that, and in microseconds above.
pub fn is_plausible_timestamp(ms: i64) -> bool {
    ms == 0 || (100_000_000_000..10_000_000_000_000).contains(&ms)
}

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;

/// How often a wait for transactions asks for the last stable offsets.
const STABLE_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The offset of a position.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OffsetAt {
    /// The partition.
    pub partition: i32,
    /// The offset.
    pub offset: i64,
    /// The timestamp of its record, -1 where none was asked for or there is none.
    pub timestamp: i64,
}

impl Client {
    /// The offsets of positions in partitions of one topic, in the order asked.
    ///
    /// # Errors
    /// When the topic or a partition does not exist, or no leader answers within the retry timeout.
    pub async fn list_offsets(
        &self,
        topic: &str,
        wanted: &[(i32, Position)],
    ) -> Result<Vec<OffsetAt>, Error> {
        self.list_offsets_as(Isolation::ReadUncommitted, topic, wanted).await
    }

    /// [`Self::list_offsets`] for a reader with this isolation: the latest of one of committed records is the last stable
    /// offset.
    ///
    /// # Errors
    /// As [`Self::list_offsets`].
    pub async fn list_offsets_as(
        &self,
        isolation: Isolation,
        topic: &str,
        wanted: &[(i32, Position)],
    ) -> Result<Vec<OffsetAt>, Error> {
        let mut found = BTreeMap::new();
        let mut retry = self.call_retry();
        loop {
            let open = wanted.iter().filter(|(partition, _)| !found.contains_key(partition));
            let open: Vec<(i32, Position)> = open.copied().collect();
            if open.is_empty() {
                break;
            }
            if let Err(error) = self.ask_leaders((isolation, topic), &open, &mut found).await {
                retry.after(error).await?;
                // Why it fails says little: whatever it is, what is known of the leaders may be old.
                let _ = self.refresh(&[topic]).await;
            }
        }
        Ok(wanted.iter().map(|(partition, _)| found[partition]).collect())
    }

    /// Waits up to `timeout` for the transactions that began before `ends`, which are offsets by
    /// partition. Returns the last stable offset of each partition in which one is still open.
    ///
    /// # Errors
    /// As [`Self::list_offsets`].
    pub fn await_transactions<'a>(
        &'a self,
        topic: &'a str,
        mut ends: BTreeMap<i32, i64>,
        timeout: Duration,
    ) -> LocalFuture<'a, Result<Vec<OffsetAt>, Error>> {
        Box::pin(async move {
            let began = self.reactor().now();
            loop {
                let wanted = Vec::from_iter(ends.keys().map(|index| (*index, Position::Latest)));
                let mut held =
                    self.list_offsets_as(Isolation::ReadCommitted, topic, &wanted).await?;
                held.retain(|stable| stable.offset < ends[&stable.partition]);
                if held.is_empty() || self.reactor().now() - began >= timeout {
                    return Ok(held);
                }
                ends = held.iter().map(|at| (at.partition, ends[&at.partition])).collect();
                self.reactor().sleep(STABLE_POLL_INTERVAL).await;
            }
        })
    }

    /// Asks each leader once; what was found is in `found` also when another one failed.
    pub(crate) async fn ask_leaders(
        &self,
        (isolation, topic): (Isolation, &str),
        open: &[(i32, Position)],
        found: &mut BTreeMap<i32, OffsetAt>,
    ) -> Result<(), Error> {
        let known = self.topic(topic).await?;
        let mut by_leader: BTreeMap<NodeId, Vec<(i32, i64)>> = BTreeMap::new();
        let mut outcome = Ok(());
        for &(partition, position) in open {
            let timestamp = match position {
                Position::Offset(offset) => {
                    found.insert(partition, OffsetAt { partition, offset, timestamp: -1 });
                    continue;
                }
                Position::Earliest => EARLIEST,
                Position::Latest => LATEST,
                Position::Timestamp(timestamp) => timestamp.max(0),
            };
            let info =
                usize::try_from(partition).ok().and_then(|index| known.partitions.get(index));
            let info =
                info.ok_or_else(|| no_such_partition(topic, partition, known.partitions.len()))?;
            match info.leader {
                Some(leader) => by_leader.entry(leader).or_default().push((partition, timestamp)),
                None => outcome = Err(no_leader(topic, partition)),
            }
        }
        for (leader, partitions) in by_leader {
            let asked = self.ask_leader(leader, (isolation, topic), &partitions, found).await;
            outcome = outcome.and(asked);
        }
        outcome
    }

    async fn ask_leader(
        &self,
        leader: NodeId,
        (isolation, topic): (Isolation, &str),
        partitions: &[(i32, i64)],
        found: &mut BTreeMap<i32, OffsetAt>,
    ) -> Result<(), Error> {
        const CONSUMER: i32 = -1;
        let partition = |&(partition_index, timestamp): &(i32, i64)| ListOffsetsPartition {
            partition_index,
            timestamp,
            ..Default::default()
        };
        let request = ListOffsetsRequest {
            replica_id: CONSUMER,
            isolation_level: isolation as i8,
            topics: vec![ListOffsetsTopic {
                name: topic,
                partitions: partitions.iter().map(partition).collect(),
            }],
            ..Default::default()
        };
        let answer = self.connection(leader).await?.call(&request).await?;
        let response = answer.decode::<ListOffsetsRequest<'_>>()?;
        let mut outcome = Ok(());
        for &(partition, timestamp) in partitions {
            let place = format!("{topic}-{partition}");
            let topics = response.topics.iter().filter(|sent| sent.name == topic);
            let mut sent = topics.flat_map(|sent| &sent.partitions);
            let sent = sent.find(|sent| sent.partition_index == partition);
            let sent = sent.ok_or_else(|| answer.lacks(&place))?;
            if let Err(error) = answer.check(sent.error_code, &place, None) {
                outcome = outcome.and(Err(error));
                continue;
            }
            if sent.offset < 0 && timestamp >= 0 {
                // No record is that late.
                Box::pin(self.ask_leader(
                    leader,
                    (isolation, topic),
                    &[(partition, LATEST)],
                    found,
                ))
                .await?;
                continue;
            }
            let at = OffsetAt { partition, offset: sent.offset, timestamp: sent.timestamp };
            found.insert(partition, at);
        }
        outcome
    }
}

/// A partition beyond those that a topic has.
pub(crate) fn no_such_partition(topic: &str, partition: i32, count: usize) -> Error {
    Error::Invalid(format!(
        "the topic {topic} has no partition {partition}: it has {count}, numbered from 0"
    ))
}

/// A partition that nobody leads now.
pub(crate) fn no_leader(topic: &str, partition: i32) -> Error {
    Error::Connect {
        address: format!("the leader of {topic}-{partition}").into(),
        reason: "the partition has no leader now".into(),
    }
}
