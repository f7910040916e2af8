//! The topology of a Kafka Streams application: the topics that each subtopology reads and writes.

use std::collections::{BTreeMap, BTreeSet};

use ringlane_wire::messages::streams_group_heartbeat as wire;

/// Bounds the names that are copied many times. No topic has a longer one.
const NAME_BYTES_MAX: usize = 255;

/// What a member sends when it joins.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Topology {
    /// The application's version of it.
    pub epoch: i32,
    /// By id.
    pub subtopologies: BTreeMap<String, Subtopology>,
    /// The id of the subtopology that reads each input.
    pub(super) readers: BTreeMap<String, String>,
}

/// Processors that run together: one task for each partition of their largest input.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Subtopology {
    /// The inputs that the user creates.
    pub sources: BTreeSet<String>,
    /// The inputs that a subtopology writes.
    pub repartition_sources: BTreeMap<String, InternalTopic>,
    /// The repartition topics that it writes.
    pub repartition_sinks: BTreeSet<String>,
    /// The topics that back its state stores.
    pub changelogs: BTreeMap<String, InternalTopic>,
    /// Sets of inputs that are joined, and so need equal partition counts.
    pub copartitioned: BTreeSet<BTreeSet<String>>,
}

/// A topic that the broker creates for the application.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct InternalTopic {
    /// 0 if it follows from the source topics.
    pub partitions: i32,
    /// 0 or -1 for the broker's default.
    pub replication_factor: i16,
    /// Its topic settings.
    pub configs: BTreeMap<String, String>,
}

impl Topology {
    /// Converts the wire form.
    ///
    /// # Errors
    /// Why the topology can never run.
    pub(crate) fn from_wire(topology: &wire::Topology<'_>) -> Result<Self, String> {
        let (mut subtopologies, mut readers) = (BTreeMap::new(), BTreeMap::new());
        for part in &topology.subtopologies {
            let id = part.subtopology_id;
            if id.len() > NAME_BYTES_MAX {
                return Err(format!("A subtopology id exceeds {NAME_BYTES_MAX} bytes."));
            }
            let part =
                Subtopology::from_wire(part).map_err(|why| format!("Subtopology {id} {why}."))?;
            for topic in part.inputs() {
                if readers.insert(topic.clone(), id.to_owned()).is_some_and(|other| other != id) {
                    return Err(format!("Two subtopologies read the topic {topic}."));
                }
            }
            if subtopologies.insert(id.to_owned(), part).is_some() {
                return Err(format!("Subtopology {id} is defined twice."));
            }
        }
        Ok(Self { epoch: topology.epoch, subtopologies, readers })
    }

    /// Returns every topic that it names, some more than once.
    pub fn topics(&self) -> impl Iterator<Item = &String> {
        let parts = self.subtopologies.values();
        parts.flat_map(|part| {
            part.inputs().chain(&part.repartition_sinks).chain(part.changelogs.keys())
        })
    }
}

impl Subtopology {
    fn from_wire(part: &wire::Subtopology<'_>) -> Result<Self, &'static str> {
        if part.source_topics.is_empty() && part.repartition_source_topics.is_empty() {
            return Err("has no source topic");
        }
        if part.state_changelog_topics.iter().any(|topic| topic.partitions != 0) {
            return Err("sets the partition count of a changelog topic");
        }
        if part.repartition_source_topics.iter().any(|topic| topic.partitions < 0) {
            return Err("has a negative partition count");
        }
        // An index of two bytes becomes a copy of a name, so their number needs a bound.
        let groups = part.copartition_groups.iter();
        let listed =
            groups.clone().map(|it| it.source_topics.len() + it.repartition_source_topics.len());
        if listed.sum::<usize>()
            > 4 * (part.source_topics.len() + part.repartition_source_topics.len())
        {
            return Err("has too many copartition groups");
        }
        let copartitioned: Option<_> = groups.map(|group| copartitioned(part, group)).collect();
        let names = |topics: &[&str]| topics.iter().map(|name| (*name).to_owned()).collect();
        Ok(Self {
            sources: names(&part.source_topics),
            repartition_sources: part.repartition_source_topics.iter().map(internal).collect(),
            repartition_sinks: names(&part.repartition_sink_topics),
            changelogs: part.state_changelog_topics.iter().map(internal).collect(),
            copartitioned: copartitioned.ok_or("has a copartition group with an unknown topic")?,
        })
    }

    /// Returns the topics that its tasks consume.
    pub fn inputs(&self) -> impl Iterator<Item = &String> {
        self.sources.iter().chain(self.repartition_sources.keys())
    }
}

fn copartitioned(
    part: &wire::Subtopology<'_>,
    group: &wire::CopartitionGroup,
) -> Option<BTreeSet<String>> {
    let index = |at: &i16| usize::try_from(*at).ok();
    let sources = group.source_topics.iter().map(|at| part.source_topics.get(index(at)?).copied());
    let repartitioned = group.repartition_source_topics.iter();
    let repartitioned =
        repartitioned.map(|at| Some(part.repartition_source_topics.get(index(at)?)?.name));
    let names = sources.chain(repartitioned);
    names.map(|name| name.filter(|it| it.len() <= NAME_BYTES_MAX).map(str::to_owned)).collect()
}

fn internal(topic: &wire::TopicInfo<'_>) -> (String, InternalTopic) {
    let wire::TopicInfo { name, partitions, replication_factor, .. } = *topic;
    let configs = topic.topic_configs.iter().map(|it| (it.key.into(), it.value.into())).collect();
    (name.to_owned(), InternalTopic { partitions, replication_factor, configs })
}
