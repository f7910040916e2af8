//! Keeps new replicas off brokers whose log directories are all cordoned (KIP-1066).
//!
//! The proposer of a command does this, so nodes of every release apply the same command alike. It
//! turns an automatic placement into a manual one, and takes out the items that it refuses.

use ringlane_batch::{PartitionIndex, TopicId};

use crate::apply::PARTITIONS_PER_COMMAND_MAX;
use crate::balancing::is_cordoned;
use crate::command::{Command, ManualAssignment, NewPartitions, NewTopic, Reassignment};
use crate::default_factor;
use crate::image::{BrokerId, ClusterImage, Partition};
use crate::item_errors::ItemErrors;
use crate::outcome::{CommandError, Outcome};
use crate::placement::BrokerLoads;

/// Returns `command` in a form that adds no replica to a cordoned broker. A new topic that
/// `is_essential` names uses those brokers if the others do not suffice.
pub fn avoid_cordoned(
    image: &ClusterImage,
    mut command: Command,
    is_essential: impl Fn(&str) -> bool,
) -> (Command, ItemErrors) {
    if !image.brokers().any(|broker| is_cordoned(image, broker.id)) {
        return (command, ItemErrors::default());
    }
    let mut open = image.without_topics();
    open.brokers.retain(|id, _| !is_cordoned(image, *id));
    open.note_broker_values();
    let mut screen =
        Screen { image, open, loads: BrokerLoads::of(image), room: PARTITIONS_PER_COMMAND_MAX };
    let errors = match &mut command {
        Command::CreateTopics(topics) => ItemErrors::take(topics, |new| {
            screen.topic(new).err().filter(|_| !is_essential(&new.name))
        }),
        Command::CreatePartitions(topics) => {
            ItemErrors::take(topics, |new| screen.partitions(new).err())
        }
        Command::Reassign { reassignments, .. } => {
            ItemErrors::take(reassignments, |asked| screen.reassignment(asked).err())
        }
        _ => ItemErrors::default(),
    };
    (command, errors)
}

/// The items of a command that [`avoid_cordoned`] has placed on brokers which were fenced before
/// the command was applied. The client has made no assignment, so it must not get that error.
#[derive(Debug)]
pub struct Misplaced(Vec<bool>);

impl Misplaced {
    /// Returns them, if there are any, with a command that has only those items of `original`.
    pub fn find(mut original: Command, outcome: &Outcome) -> Option<(Self, Command)> {
        let misplaced = match (&mut original, outcome) {
            (Command::CreateTopics(topics), Outcome::TopicsCreated(results)) => {
                Self::keep(topics, results, |new| new.assignments.is_empty())
            }
            (Command::CreatePartitions(topics), Outcome::PartitionsCreated(results)) => {
                Self::keep(topics, results, |new| new.assignments.is_none())
            }
            _ => return None,
        };
        misplaced.0.contains(&true).then_some((misplaced, original))
    }

    fn keep<I, T>(
        items: &mut Vec<I>,
        results: &[Result<T, CommandError>],
        is_automatic: fn(&I) -> bool,
    ) -> Self {
        let is_misplaced = |(item, result)| {
            is_automatic(item) && matches!(result, &Err(CommandError::InvalidReplicaAssignment(_)))
        };
        let marks = Vec::from_iter(items.iter().zip(results).map(is_misplaced));
        let mut each = marks.iter();
        items.retain(|_| each.next() == Some(&true));
        Self(marks)
    }

    /// Gives these items in `outcome` their results of the second attempt.
    pub fn merge(&self, outcome: &mut Outcome, second: Outcome) {
        match (outcome, second) {
            (Outcome::TopicsCreated(all), Outcome::TopicsCreated(new)) => self.replace(all, new),
            (Outcome::PartitionsCreated(all), Outcome::PartitionsCreated(new)) => {
                self.replace(all, new);
            }
            _ => {}
        }
    }

    fn replace<T>(&self, all: &mut [Result<T, CommandError>], new: Vec<Result<T, CommandError>>) {
        let as_automatic = |error| match error {
            CommandError::InvalidReplicaAssignment(_) => CommandError::InvalidReplicationFactor(
                "All brokers that are not cordoned are currently fenced or in controlled shutdown."
                    .to_owned(),
            ),
            other => other,
        };
        let places = all.iter_mut().zip(&self.0).filter(|(_, is_misplaced)| **is_misplaced);
        places.zip(new).for_each(|((place, _), result)| *place = result.map_err(as_automatic));
    }
}

/// Leaves an item as it is if the controller will refuse it for another reason.
struct Screen<'a> {
    image: &'a ClusterImage,
    /// The image without the cordoned brokers.
    open: ClusterImage,
    loads: BrokerLoads,
    /// How many more partitions the command may create.
    room: usize,
}

impl Screen<'_> {
    fn topic(&mut self, new: &mut NewTopic) -> Result<(), CommandError> {
        if self.image.topic(&new.name).is_some() {
            return Ok(());
        } else if !new.assignments.is_empty() {
            return self.check(new.assignments.iter().flat_map(|it| &it.brokers));
        }
        let count = usize::try_from(new.partition_count).unwrap_or(0);
        let (factor, stated) = match new.replication_factor {
            default_factor::UNSET => (default_factor::of(self.image).into(), default_factor::UNSET),
            factor => (usize::try_from(factor).unwrap_or(0), -1),
        };
        if let Some(chosen) = self.choose(new.id, &[], count, factor)? {
            let assignment = |(partition, brokers)| ManualAssignment { partition, brokers };
            new.assignments = (0..).map(PartitionIndex).zip(chosen).map(assignment).collect();
            (new.partition_count, new.replication_factor) = (-1, stated);
        }
        Ok(())
    }

    fn partitions(&mut self, new: &mut NewPartitions) -> Result<(), CommandError> {
        if let Some(assignments) = &new.assignments {
            return self.check(assignments.iter().flatten());
        }
        let Some(topic) = self.image.topic(&new.topic) else { return Ok(()) };
        let present = topic.partitions.len();
        let count = usize::try_from(new.total_count).unwrap_or(0).saturating_sub(present);
        new.assignments =
            self.choose(topic.id, &topic.partitions, count, topic.replication_factor())?;
        Ok(())
    }

    fn reassignment(&self, asked: &Reassignment) -> Result<(), CommandError> {
        let Some(current) = self.image.partition(&asked.topic, asked.partition) else {
            return Ok(());
        };
        self.check(asked.brokers.iter().flatten().filter(|broker| !current.is_on(**broker)))
    }

    fn check<'b>(&self, mut added: impl Iterator<Item = &'b BrokerId>) -> Result<(), CommandError> {
        added.find(|broker| is_cordoned(self.image, **broker)).map_or(Ok(()), |broker| {
            Err(CommandError::InvalidReplicaAssignment(format!(
                "All log directories of broker {} are cordoned; choose another broker, or change \
                 its cordoned.log.dirs.",
                broker.0
            )))
        })
    }

    fn choose(
        &mut self,
        topic: TopicId,
        present: &[Partition],
        count: usize,
        factor: usize,
    ) -> Result<Option<Vec<Vec<BrokerId>>>, CommandError> {
        let (all, open) = (self.image.brokers().len(), self.open.brokers().len());
        if count == 0 || factor == 0 || factor > all {
            return Ok(None);
        } else if factor > open {
            return Err(CommandError::InvalidReplicationFactor(format!(
                "The replication factor {factor} cannot be reached, because {} of {all} broker(s) \
                 have all their log directories in cordoned.log.dirs.",
                all - open
            )));
        }
        self.room = self.room.checked_sub(count).ok_or_else(|| {
            let most = PARTITIONS_PER_COMMAND_MAX;
            CommandError::PolicyViolation(format!(
                "A request may create at most {most} \
                partitions."
            ))
        })?;
        let chosen = self.loads.choose(&self.open, (topic, present), count, factor);
        chosen.map(Some).map_err(|error| CommandError::InvalidReplicationFactor(error.to_string()))
    }
}
