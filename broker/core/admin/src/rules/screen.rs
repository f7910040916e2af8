//! Holds the items of a command to the rules, and counts what the topics of a prefix reserve.

use std::collections::{BTreeMap, BTreeSet};

use ringlane_client::rules::{
    PlannedTopic, Reservation, Rule, TOTAL_BYTES, TOTAL_PARTITIONS, amount,
};
use ringlane_config::{BrokerConfig, TopicConfig};
use ringlane_controller::{
    ClusterImage, Command, CommandError, ConfigAlteration, ConfigChange, ConfigResource,
    ItemErrors, NewPartitions, NewTopic, Reassignment, RecordChange, Topic, default_factor,
};
use ringlane_properties::rounded::size;
use ringlane_wire::ErrorCode;

use super::bounds::{Bounds, name_of, normalized};
use super::shape::{Resolved, Shape, factor_of, replica_count, reserved_bytes};
use super::{KIND, prefixes};
use crate::replication_defaults::proposed_factor;

/// Returns whether a rule holds for a topic that `command` creates or changes.
pub fn concerns(image: &ClusterImage, command: &Command, is_exempt: fn(&str) -> bool) -> bool {
    let has_rule = |name: &str| {
        !is_exempt(name) && prefixes(name).any(|it| image.record(KIND, it.as_bytes()).is_some())
    };
    image.records(KIND).next().is_some()
        && match command {
            Command::CreateTopics(all) => all.iter().any(|it| has_rule(&it.name)),
            Command::CreatePartitions(all) => all.iter().any(|it| has_rule(&it.topic)),
            Command::Reassign { reassignments, .. } => {
                reassignments.iter().any(|it| has_rule(&it.topic))
            }
            Command::AlterConfigs(all) => all
                .iter()
                .any(|it| matches!(&it.resource, ConfigResource::Topic(name) if has_rule(name))),
            _ => false,
        }
}

/// A command that keeps the rules.
pub struct Screened {
    /// It lacks the items that do not.
    pub command: Command,
    /// Why each of those was taken out.
    pub errors: ItemErrors,
    /// They fail if another command has drawn on the same budgets, or changed a topic of the same
    /// rule, since.
    pub guards: Vec<RecordChange>,
}

/// The rules of one image.
pub struct Screen<'a> {
    image: &'a ClusterImage,
    settings: &'a BrokerConfig,
    defaults: TopicConfig,
    /// Names the internal topics, without which the brokers cannot work.
    is_exempt: fn(&str) -> bool,
    rules: BTreeMap<String, Rule>,
    /// By prefix: the use of the budgets that were looked at, with the items that have passed.
    used: BTreeMap<String, Reservation>,
    /// The prefixes under which no other command may pass between this check and its effect.
    guarded: BTreeSet<String>,
}

impl<'a> Screen<'a> {
    /// The rules in `planned` replace the stored ones of their prefixes.
    pub fn new(
        (image, settings): (&'a ClusterImage, &'a BrokerConfig),
        is_exempt: fn(&str) -> bool,
        planned: Vec<Rule>,
    ) -> Self {
        let defaults = TopicConfig::defaults(settings);
        let all = super::all(image).into_iter().chain(planned);
        let rules = all.map(|rule| (rule.prefix.clone(), normalized(rule, &defaults))).collect();
        Self {
            image,
            settings,
            defaults,
            is_exempt,
            rules,
            used: BTreeMap::new(),
            guarded: BTreeSet::new(),
        }
    }

    /// Takes out of `command` what breaks a rule. No item of a topic with a rule stays unchecked,
    /// because the controller may have created or deleted that topic when it applies the command.
    pub fn command(mut self, mut command: Command) -> Screened {
        let errors = match &mut command {
            Command::CreateTopics(all) => ItemErrors::take(all, |it| self.create(it).err()),
            Command::CreatePartitions(all) => ItemErrors::take(all, |it| self.grow(it).err()),
            Command::AlterConfigs(all) => ItemErrors::take(all, |it| self.alter(it).err()),
            Command::Reassign { reassignments, .. } => {
                ItemErrors::take(reassignments, |it| self.reassign(it).err())
            }
            _ => ItemErrors::default(),
        };
        let guards = self.guarded.iter().filter_map(|it| super::guard(self.image, it)).collect();
        Screened { command, errors, guards }
    }

    /// Checks one step of a plan, after those that were checked before.
    ///
    /// # Errors
    /// The bounds that it breaks.
    pub fn planned(&mut self, planned: PlannedTopic) -> Result<(), CommandError> {
        let PlannedTopic { name, partitions, replicas, set, unset } = planned;
        let before = self.image.topic(&name).map(|topic| Shape::of(topic));
        let mut after = before.clone().unwrap_or_else(|| {
            let factor = self.factor(proposed_factor(self.settings, self.image));
            Shape::new(count(partitions.unwrap_or(self.settings.num_partitions)), factor, [].into())
        });
        after.grow_to(partitions.map_or(0, count));
        if let Some(factor) = replicas {
            after = Shape::new(after.partitions, count(factor), after.configs);
        }
        after.configs.retain(|key, _| !unset.contains(key));
        // The topic's own validation reports an invalid setting.
        let is_valid =
            |key: &str, value: &str| TopicConfig::check(key, value, self.settings).is_ok();
        let trimmed = set.into_iter().map(|(key, value)| (key, value.trim().to_owned()));
        after.configs.extend(trimmed.filter(|(key, value)| is_valid(key, value)));
        self.admit(&name, before.as_ref(), &after)
    }

    /// Returns a sentence for each bound that `topic` breaks now.
    pub fn violations(&self, topic: &Topic) -> Vec<String> {
        let Some(bounds) = self.bounds(&topic.name) else { return Vec::new() };
        let mut shape = Shape::of(topic);
        shape.factor = topic.partitions.iter().map(factor_of).min().unwrap_or(shape.factor);
        bounds.broken(None, &self.resolve(&shape))
    }

    /// Returns what the topics with `prefix` count against its budgets.
    pub fn reservation(&self, prefix: &str) -> Reservation {
        let mut sum = Reservation::default();
        // Neighbours mostly have the same settings, and resolving those is most of the work.
        let mut last = (&BTreeMap::new(), reserved_bytes(&self.defaults));
        for topic in self.image.topics_with_prefix(prefix).filter(|it| !(self.is_exempt)(&it.name))
        {
            if *last.0 != topic.configs {
                let config = TopicConfig::resolve(self.settings, &topic.configs);
                last = (&topic.configs, reserved_bytes(&config));
            }
            let bytes = last.1.unwrap_or(0).saturating_mul(replica_count(topic));
            sum.topics += 1;
            sum.partitions += topic.partitions.len() as u64;
            sum.bytes = sum.bytes.saturating_add(bytes);
            sum.unlimited_topics += u64::from(last.1.is_none());
        }
        sum
    }

    fn create(&mut self, new: &NewTopic) -> Result<(), CommandError> {
        if self.bounds(&new.name).is_some() && self.image.topic(&new.name).is_some() {
            return Err(CommandError::TopicAlreadyExists(new.name.clone()));
        }
        let (partitions, factor) = match new.assignments.first() {
            Some(first) => (new.assignments.len() as u64, first.brokers.len() as u64),
            None => (count(new.partition_count), self.factor(new.replication_factor)),
        };
        if partitions == 0 || factor == 0 {
            // The controller refuses it, with Kafka's error for that.
            return Ok(());
        }
        self.admit(&new.name, None, &Shape::new(partitions, factor, new.configs.clone()))
    }

    fn grow(&mut self, new: &NewPartitions) -> Result<(), CommandError> {
        let Some(topic) = self.ruled(&new.topic)? else { return Ok(()) };
        let (before, mut after) = (Shape::of(topic), Shape::of(topic));
        after.grow_to(count(new.total_count));
        self.admit(&topic.name, Some(&before), &after)
    }

    fn alter(&mut self, alteration: &ConfigAlteration) -> Result<(), CommandError> {
        let ConfigResource::Topic(name) = &alteration.resource else { return Ok(()) };
        let Some(topic) = self.ruled(name)? else { return Ok(()) };
        let (before, mut after) = (Shape::of(topic), Shape::of(topic));
        for change in &alteration.changes {
            match change {
                ConfigChange::Set { key, value } => {
                    after.configs.insert(key.clone(), value.clone())
                }
                ConfigChange::Delete { key } => after.configs.remove(key),
            };
        }
        self.admit(name, Some(&before), &after)
    }

    fn reassign(&mut self, asked: &Reassignment) -> Result<(), CommandError> {
        let Some(topic) = self.ruled(&asked.topic)? else { return Ok(()) };
        let partition = topic.partition(asked.partition).ok_or_else(unknown)?;
        // A cancellation goes back to the replicas from before.
        let Some(brokers) = asked.brokers.as_ref().filter(|it| !it.is_empty()) else {
            return Ok(());
        };
        // Only this partition's replicas change, so the others need not be counted for each.
        let shape = |factor| Shape {
            partitions: topic.partitions.len() as u64,
            factor,
            replicas: factor,
            configs: topic.configs.clone(),
        };
        self.admit(&topic.name, Some(&shape(factor_of(partition))), &shape(brokers.len() as u64))
    }

    /// Returns the topic if a rule holds for it.
    fn ruled(&self, name: &str) -> Result<Option<&'a Topic>, CommandError> {
        let topic = self.image.topic(name).map(|topic| &**topic);
        self.bounds(name).map(|_| topic.ok_or_else(unknown)).transpose()
    }

    /// Checks a change, and charges the budgets for it. What it frees is not credited, because the
    /// controller may still refuse it.
    fn admit(
        &mut self,
        name: &str,
        before: Option<&Shape>,
        after: &Shape,
    ) -> Result<(), CommandError> {
        let Some(bounds) = self.bounds(name) else { return Ok(()) };
        let (before, after) = (before.map(|shape| self.resolve(shape)), self.resolve(after));
        let mut broken = bounds.broken(before.as_ref(), &after);
        let bytes = |topic: &Resolved| {
            reserved_bytes(&topic.config).map(|each| each.saturating_mul(topic.shape.replicas))
        };
        let old = before.as_ref().map_or((0, Some(0)), |it| (it.shape.partitions, bytes(it)));
        let more_partitions = after.shape.partitions.saturating_sub(old.0);
        let more_bytes = bytes(&after).unwrap_or(0).saturating_sub(old.1.unwrap_or(0));
        let is_charged = |rule: &&&Rule| {
            more_partitions > 0 && rule.budget(TOTAL_PARTITIONS).is_some()
                || more_bytes > 0 && rule.budget(TOTAL_BYTES).is_some()
        };
        // Counting a prefix's topics takes time, which a refused item should not cost.
        let (is_due, mut charged) = (broken.is_empty(), Vec::new());
        for rule in bounds.rules.iter().filter(is_charged).filter(|_| is_due) {
            let known = self.used.get(&rule.prefix).cloned();
            let used = known.unwrap_or_else(|| self.reservation(&rule.prefix));
            broken.extend(excess(rule, TOTAL_PARTITIONS, used.partitions, more_partitions));
            broken.extend(excess(rule, TOTAL_BYTES, used.bytes, more_bytes));
            charged.push((rule.prefix.clone(), used));
        }
        // Two changes of one topic may break a bound together, although each keeps it.
        let own = before.and_then(|_| Some(bounds.rules.first()?.prefix.clone()));
        if broken.is_empty() {
            self.guarded.extend(charged.iter().map(|(prefix, _)| prefix.clone()).chain(own));
        }
        for (prefix, mut used) in charged {
            if broken.is_empty() {
                used.partitions += more_partitions;
                used.bytes = used.bytes.saturating_add(more_bytes);
            }
            self.used.insert(prefix, used);
        }
        match broken.is_empty() {
            true => Ok(()),
            false => Err(CommandError::PolicyViolation(format!(
                "Topic '{name:.249}': {:.30000}.",
                broken.join("; ")
            ))),
        }
    }

    fn bounds(&self, name: &str) -> Option<Bounds<'_>> {
        let rules = Vec::from_iter(prefixes(name).filter_map(|prefix| self.rules.get(prefix)));
        let has_rules = !rules.is_empty() && !(self.is_exempt)(name);
        has_rules.then_some(Bounds { rules, defaults: &self.defaults })
    }

    fn resolve<'s>(&self, shape: &'s Shape) -> Resolved<'s> {
        Resolved::new(self.image, self.settings, shape)
    }

    fn factor(&self, stated: i16) -> u64 {
        match stated {
            default_factor::UNSET => default_factor::of(self.image).into(),
            factor => count(factor),
        }
    }
}

fn count(stated: impl Into<i64>) -> u64 {
    stated.into().try_into().unwrap_or(0)
}

fn unknown() -> CommandError {
    CommandError::UnknownTopicOrPartition(
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION.message().to_owned(),
    )
}

fn excess(rule: &Rule, subject: &str, used: u64, more: u64) -> Option<String> {
    let budget = rule.budget(subject).filter(|it| more > 0 && used.saturating_add(more) > *it)?;
    let (more, used) = match subject {
        TOTAL_BYTES => (size(more), size(used)),
        _ => (format!("{more} partitions"), used.to_string()),
    };
    let (budget, rule) = (amount(subject, &budget.to_string()), name_of(&rule.prefix));
    Some(format!("{more} beside the {used} that are taken break {subject}<={budget} in {rule}"))
}
