//! The topics of a group's member, and how they change while it runs.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use ringlane_wire::{ErrorCode, Uuid};

use crate::client::Client;
use crate::error::Error;

/// What a member reads.
#[derive(Clone)]
pub enum Subscription {
    /// Its share of these topics.
    Topics(Vec<String>),
    /// Its share of the topics whose names the function accepts, except for internal ones.
    Matching(Rc<dyn Fn(&str) -> bool>),
    /// These partitions by topic. It uses the group's offsets, and does not join.
    Partitions(BTreeMap<String, Vec<i32>>),
}

pub(super) struct Topics {
    pub(super) subscription: Subscription,
    /// Those that the subscription stands for, as of the last refresh.
    pub(super) names: Vec<String>,
    /// The id and the number of partitions of each topic, when they were last compared.
    known: Option<BTreeMap<String, (Uuid, usize)>>,
    /// The numbers of partitions at the first refresh of this subscription that succeeded.
    first_counts: Option<BTreeMap<String, usize>>,
    /// The topics whose ids it has seen change.
    recreated: BTreeSet<String>,
    /// Whether a deleted topic counts as a change.
    pub(super) follows_deletions: bool,
}

impl Topics {
    pub(super) fn new(subscription: Subscription) -> Self {
        let names = match &subscription {
            Subscription::Topics(names) => names.clone(),
            Subscription::Matching(_) => Vec::new(),
            Subscription::Partitions(partitions) => partitions.keys().cloned().collect(),
        };
        Self {
            subscription,
            names,
            known: None,
            first_counts: None,
            recreated: BTreeSet::new(),
            follows_deletions: false,
        }
    }

    /// Refreshes the client's metadata of the subscription's topics, and of `others`.
    pub(super) async fn refresh(&mut self, client: &Client, others: &[&str]) -> Result<(), Error> {
        if let Subscription::Matching(accepts) = &self.subscription {
            let all = client.all_topics().await?.into_iter();
            let matching = all.filter(|topic| !topic.is_internal && accepts(&topic.name));
            self.names = matching.map(|topic| topic.name.to_string()).collect();
        } else {
            let own = self.names.iter().map(String::as_str);
            let names = BTreeSet::from_iter(own.chain(others.iter().copied()));
            match client.refresh(&Vec::from_iter(names)).await {
                Err(error) if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {}
                refreshed => refreshed?,
            }
        }
        let counts = self.names.iter().map(|name| (name.clone(), partition_count(client, name)));
        self.first_counts.get_or_insert_with(|| counts.collect());
        Ok(())
    }

    /// Returns whether the client knows other topics or partitions than at the last call.
    pub(super) fn compare(&mut self, client: &Client) -> bool {
        let is_first = self.known.is_none();
        let known = self.known.get_or_insert_default();
        let mut has_changed = false;
        for (name, (_, count)) in known.iter_mut() {
            if client.known_topic(name).is_none() {
                has_changed |= std::mem::take(count) > 0 && self.follows_deletions;
            }
        }
        for topic in self.names.iter().filter_map(|name| client.known_topic(name)) {
            let current = (topic.id, topic.partitions.len());
            let before = known.insert(topic.name.to_string(), current);
            if before.is_some_and(|(topic_id, _)| topic_id != topic.id) {
                self.recreated.insert(topic.name.to_string());
            }
            has_changed |= !is_first && before != Some(current);
        }
        has_changed
    }

    pub(super) fn is_recreated(&self, topic: &str) -> bool {
        self.recreated.contains(topic)
    }

    /// Returns whether the partition did not exist when the member subscribed.
    pub(super) fn is_new(&self, topic: &str, partition: i32) -> bool {
        let count = |counts: &BTreeMap<String, usize>| counts.get(topic).copied().unwrap_or(0);
        self.first_counts.as_ref().is_some_and(|counts| partition as usize >= count(counts))
    }
}

pub(super) fn partition_count(client: &Client, topic: &str) -> usize {
    client.known_topic(topic).map_or(0, |topic| topic.partitions.len())
}
