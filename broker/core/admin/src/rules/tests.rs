//! Commands against rules, on the image of three brokers.

use ringlane_batch::{PartitionIndex, TopicId};
use ringlane_client::rules::{PlannedTopic, Rule};
use ringlane_config::BrokerConfig;
use ringlane_controller::{
    BrokerId, BrokerRegistration, ClusterImage, Command, CommandError, ConfigAlteration,
    ConfigChange, ConfigResource, Extension, GuardedCommand, ManualAssignment, MetadataLevel,
    NewPartitions, NewTopic, Outcome, Reassignment, apply, apply_extension,
};

use super::{Screen, Screened, validate};

struct Cluster(ClusterImage, BrokerConfig);

/// Reads bounds such as `replicas>=3 cleanup.policy=delete`.
fn rule(prefix: &str, bounds: &str) -> Rule {
    let mut rule = Rule { prefix: prefix.into(), ..Rule::default() };
    for (key, value) in bounds.split_whitespace().filter_map(|bound| bound.split_once('=')) {
        match (key.strip_suffix('>'), key.strip_suffix('<')) {
            (Some(key), _) => _ = rule.min.insert(key.into(), value.into()),
            (_, Some(key)) => _ = rule.max.insert(key.into(), value.into()),
            _ => rule.allow.entry(key.into()).or_default().push(value.into()),
        }
    }
    rule
}

fn pairs(settings: &str) -> impl Iterator<Item = (String, String)> {
    let pairs = settings.split_whitespace().filter_map(|it| it.split_once('='));
    pairs.map(|(key, value)| (key.to_owned(), value.to_owned()))
}

fn topic(
    name: &str,
    (partition_count, replication_factor): (i32, i16),
    settings: &str,
) -> NewTopic {
    let mut id = [1; 16];
    id[..name.len()].copy_from_slice(name.as_bytes());
    let (name, id, configs) = (name.to_owned(), TopicId(id), pairs(settings).collect());
    NewTopic { name, id, partition_count, replication_factor, assignments: Vec::new(), configs }
}

fn create(name: &str, counts: (i32, i16), settings: &str) -> Command {
    Command::CreateTopics(vec![topic(name, counts, settings)])
}

/// An empty value deletes its setting.
fn alter(name: &str, settings: &str) -> Command {
    let change = |(key, value): (String, String)| match value.is_empty() {
        true => ConfigChange::Delete { key },
        false => ConfigChange::Set { key, value },
    };
    let (resource, changes) =
        (ConfigResource::Topic(name.into()), pairs(settings).map(change).collect());
    Command::AlterConfigs(vec![ConfigAlteration { resource, changes }])
}

fn grow(name: &str, total_count: i32) -> Command {
    Command::CreatePartitions(vec![NewPartitions {
        topic: name.into(),
        total_count,
        assignments: None,
    }])
}

fn reassign(name: &str, replicas: i32) -> Command {
    let brokers = Some((1..=replicas).map(BrokerId).collect());
    let asked = Reassignment { topic: name.into(), partition: PartitionIndex(0), brokers };
    Command::Reassign { may_change_replication: true, reassignments: vec![asked] }
}

impl Cluster {
    fn new() -> Self {
        let mut cluster = Self(ClusterImage::default(), BrokerConfig::defaults());
        cluster.extend(Extension::finalize(MetadataLevel::LATEST));
        for broker in (1..=3).map(BrokerId) {
            let command = Command::RegisterBroker(BrokerRegistration {
                broker,
                core_count: 1,
                endpoints: Vec::new(),
                core_endpoints: Vec::new(),
                rack: None,
                fenced: false,
                is_clean: true,
                settings: [("min.insync.replicas".into(), "unset".into())].into(),
            });
            cluster.0 = apply(cluster.0.clone(), cluster.0.version() + 1, &command).0;
        }
        cluster
    }

    fn extend(&mut self, extension: Extension) -> Outcome {
        let (image, outcome) = apply_extension(self.0.clone(), self.0.version() + 1, &extension);
        self.0 = image;
        outcome
    }

    fn set(&mut self, prefix: &str, bounds: &str) {
        let rule = rule(prefix, bounds);
        validate(&rule, &self.1).unwrap();
        self.extend(Extension::AlterRecords(vec![super::store(&self.0, &rule)]));
    }

    fn screen(&self) -> Screen<'_> {
        Screen::new((&self.0, &self.1), |name| name == "__internal", Vec::new())
    }

    /// Returns the error of each item, or an empty text.
    fn submit(&mut self, Screened { command, errors, guards }: Screened) -> Vec<String> {
        let text = |error: Option<CommandError>| error.map(|it| it.to_string()).unwrap_or_default();
        match errors.merge(self.extend(Extension::Guarded(GuardedCommand { guards, command }))) {
            Outcome::TopicsCreated(all) => all.into_iter().map(|it| text(it.err())).collect(),
            Outcome::PartitionsCreated(all)
            | Outcome::ConfigsAltered(all)
            | Outcome::Reassigned(all) => all.into_iter().map(|it| text(it.err())).collect(),
            other => vec![format!("{other:?}")],
        }
    }

    #[track_caller]
    fn accepts(&mut self, command: Command) {
        assert_eq!(self.submit(self.screen().command(command)), [""]);
    }

    #[track_caller]
    fn refuses(&mut self, command: Command, words: &str) {
        let text = self.submit(self.screen().command(command)).concat();
        assert!(text.contains(words), "{text}");
    }
}

#[test]
fn a_bound_holds_for_every_way_to_create_or_change_a_topic() {
    let mut cluster = Cluster::new();
    cluster.set("a.", "replicas>=3 partitions<=4 retention.ms<=3600000 ringlane.durable=TRUE");
    let hour = "retention.ms=3600000";
    cluster.refuses(
        create("a.x", (1, 1), hour),
        "replicas=1 breaks replicas>=3 in the rule for the prefix 'a.'",
    );
    cluster.refuses(create("a.x", (i32::MAX, 3), hour), "partitions<=4");
    cluster.refuses(create("a.x", (1, 3), ""), "retention.ms=604800000 breaks");
    let by_hand =
        vec![ManualAssignment { partition: PartitionIndex(0), brokers: vec![BrokerId(1)] }];
    let by_hand = NewTopic { assignments: by_hand, ..topic("a.x", (-1, -1), hour) };
    cluster.refuses(Command::CreateTopics(vec![by_hand]), "replicas>=3");
    cluster.refuses(grow("a.x", 9), "does not host");
    cluster.accepts(create("a.x", (4, 3), hour));
    cluster.refuses(create("a.x", (1, 1), ""), "already exists");
    cluster.refuses(grow("a.x", 5), "partitions=5 breaks");
    cluster.refuses(reassign("a.x", 2), "replicas=2 breaks");
    cluster.refuses(alter("a.x", "retention.ms=-1"), "(no limit)");
    cluster.refuses(alter("a.x", "retention.ms="), "retention.ms=604800000");
    cluster.refuses(alter("a.x", "ringlane.durable=False"), "breaks ringlane.durable=true");
    cluster.accepts(create("b.x", (9, 1), "ringlane.durable=false"));
}

#[test]
fn a_bound_holds_for_the_value_that_takes_effect() {
    let mut cluster = Cluster::new();
    cluster.set("", "min.insync.replicas>=2 segment.bytes>=1000000 retention.ms<=604800000");
    cluster.refuses(create("x", (1, 1), "min.insync.replicas=2"), "min.insync.replicas=1");
    cluster.accepts(create("x", (1, 3), ""));
    cluster.refuses(alter("x", "internal.segment.bytes=1024"), "segment.bytes=1024");
    for setting in [
        "cleanup.policy=compact",
        "file.delete.delay.ms=9999999",
        "segment.ms=9999999999",
        "message.timestamp.after.max.ms=9999999999",
    ] {
        cluster.refuses(alter("x", setting), "which keeps records beyond retention.ms");
    }
    cluster.accepts(alter("x", "cleanup.policy=compact,delete"));
    cluster.set("x", "cleanup.policy=delete cleanup.policy=compact");
    cluster.accepts(alter("x", "cleanup.policy=compact"));
    cluster.accepts(create("__internal", (1, 1), "cleanup.policy=compact"));
}

#[test]
fn the_longest_prefix_decides_each_subject_and_an_older_topic_may_come_nearer() {
    let mut cluster = Cluster::new();
    cluster.accepts(create("old", (8, 1), "retention.ms=-1"));
    cluster.set("", "replicas>=3 partitions<=4 retention.ms<=604800000");
    cluster.set("test.", "replicas>=1");
    cluster.accepts(create("test.a", (4, 1), ""));
    cluster.refuses(create("test.b", (5, 1), ""), "partitions<=4 in the rule for all topics");
    assert_eq!(cluster.screen().violations(cluster.0.topic("old").unwrap()).len(), 3);
    cluster.accepts(alter("old", "segment.ms=1000"));
    cluster.accepts(alter("old", "retention.ms=999999999999"));
    cluster.refuses(alter("old", "retention.ms=-1"), "retention.ms<=");
    cluster.accepts(reassign("old", 2));
    cluster.refuses(grow("old", 9), "partitions<=4");
}

#[test]
fn budgets_count_every_topic_and_each_item_of_a_command() {
    let mut cluster = Cluster::new();
    cluster.set("", "total.partitions<=7");
    cluster.set("a.", "total.partitions<=100 total.bytes<=1200");
    let small = "retention.bytes=80 segment.bytes=20";
    cluster.refuses(
        create("a.x", (1, 1), ""),
        "retention.bytes=-1 (no limit; set one) breaks total.bytes",
    );
    cluster.refuses(
        create("a.x", (1, 1), &format!("{small} cleanup.policy=compact")),
        "cleanup.policy",
    );
    let three = ["a.x", "a.y", "a.z"].map(|name| topic(name, (2, 3), small));
    let errors = cluster.submit(cluster.screen().command(Command::CreateTopics(three.into())));
    assert!(
        errors[..2] == ["", ""] && errors[2].contains("600 B beside the 1.2 KiB"),
        "{errors:?}"
    );
    for more in [grow("a.x", 3), alter("a.x", "retention.bytes=81"), alter("a.x", "segment.bytes=")]
    {
        cluster.refuses(more, "total.bytes<=1200");
    }
    cluster.accepts(alter("a.x", "retention.bytes=30"));
    cluster.accepts(grow("a.x", 4));
    cluster.refuses(create("b", (2, 1), ""), "2 partitions beside the 6");
    let reserved = cluster.screen().reservation("a.");
    assert_eq!((reserved.topics, reserved.partitions, reserved.bytes), (2, 6, 1200));
    let mut screen = cluster.screen();
    let planned = |name: &str| PlannedTopic {
        name: name.into(),
        partitions: Some(1),
        replicas: None,
        set: Vec::new(),
        unset: Vec::new(),
    };
    assert!(screen.planned(planned("c")).is_ok() && screen.planned(planned("d")).is_err());
}

#[test]
fn two_brokers_cannot_both_take_the_rest_of_a_budget() {
    let mut cluster = Cluster::new();
    cluster.set("a.", "total.partitions<=3");
    let [first, second] = ["a.x", "a.y"].map(|it| cluster.screen().command(create(it, (2, 1), "")));
    assert_eq!(cluster.submit(first), [""]);
    assert_eq!(cluster.submit(second), ["Refused(InvalidUpdateVersion)"]);
    assert_eq!(cluster.0.partition_count(), 2);
}

#[test]
fn two_changes_of_a_topic_cannot_break_a_bound_together() {
    let mut cluster = Cluster::new();
    cluster.set("", "segment.bytes>=2000000");
    cluster.accepts(create("x", (1, 1), "internal.segment.bytes=2000000"));
    let [first, second] = ["segment.bytes=1048576", "internal.segment.bytes="]
        .map(|change| cluster.screen().command(alter("x", change)));
    assert_eq!(cluster.submit(first), [""]);
    assert_eq!(cluster.submit(second), ["Refused(InvalidUpdateVersion)"]);
}

#[test]
fn an_older_topic_gains_nothing_from_what_it_may_keep() {
    let mut cluster = Cluster::new();
    cluster.accepts(create("late", (1, 1), "retention.bytes=9 file.delete.delay.ms=99999"));
    cluster.accepts(create("endless", (1, 1), ""));
    cluster.set("", "retention.ms<=604800000 total.bytes<=9000000000");
    for change in ["retention.ms=-1", "retention.bytes=-1", "file.delete.delay.ms=100000"] {
        cluster.refuses(alter("late", change), change);
    }
    cluster.accepts(alter("late", "file.delete.delay.ms=99998"));
    cluster.refuses(alter("endless", "retention.bytes=9223372036854775807"), "total.bytes");
    cluster.accepts(alter("endless", "retention.bytes=1000"));
}

#[test]
fn a_rule_that_would_not_do_what_it_says_is_refused() {
    for (prefix, bounds, words) in [
        ("ml.*", "replicas>=3", "no wildcard"),
        ("", "retention.m<=1", "did you mean retention.ms?"),
        ("", "total.bytes>=1", "only a maximum"),
        ("", "total.bytes<=-1", "whole number"),
        ("", "cleanup.policy<=delete", "no number"),
        ("", "ringlane.durable=yes", "true or false"),
        ("", "retention.ms>=-1 retention.ms<=5", "both"),
        ("", "replicas=3 replicas>=2", "either"),
    ] {
        let text = validate(&rule(prefix, bounds), &BrokerConfig::defaults()).unwrap_err().1;
        assert!(text.contains(words), "{text}");
    }
}
