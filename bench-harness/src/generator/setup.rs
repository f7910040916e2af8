//! Before the first record: topics of the run's own, with the durability that is asked for, each partition led.

use std::collections::BTreeMap;
use std::sync::Arc;

use ringlane_client::groups::GroupOffset;
use ringlane_client::{Admin, Client, ConfigEntry, ConfigResource, Error, NewTopic, Position};
use ringlane_reactor::{Instant, Reactor};
use ringlane_wire::ApiKey;

use super::addresses;
use super::breakdown::Layout;
use super::clean_up::{delete_groups, delete_topics, refusal_to_delete};
use super::kept::KeptTopics;
use super::plan::Run;
use super::route::RouteInquiry;
use super::shard_job::ShardJob;
use super::survey::{Target, survey};
use crate::conditions::Conditions;
use crate::extras::Commit;
use crate::workload::Durability;

/// A target that is ready.
pub(super) struct Prepared {
    pub(super) run: Run,
    /// Where acknowledged records are, as the target says; none when it does not.
    pub(super) durability: Option<Durability>,
    /// What carries the input and output of Ringlane's shards, as it says; none where the target is another.
    pub(super) driver: Option<String>,
    pub(super) conditions: Conditions,
    /// The topics that may exist.
    created: Vec<String>,
    client: Client,
    admin: Admin,
}

/// Settings that tell brokers apart, and decide when a record is on disk.
const RINGLANE_DURABLE: &str = "ringlane.durable";
const RINGLANE_REACTOR: &str = "ringlane.reactor";
const FLUSH_MESSAGES: &str = "flush.messages";
const NEVER: &str = "9223372036854775807";

/// The driver of a Ringlane broker whose settings the user may not read.
pub(crate) const UNKNOWN_DRIVER: &str = "unknown";

/// The remedy for a secured listener. That for an agent is another.
pub(crate) const ADD_CLIENT_FILE: &str = "add --command-config";

/// Descriptors besides the clients' connections.
const OWN_FILES: u64 = 16;

/// Reaches the target and creates the topics.
///
/// # Errors
/// A sentence.
pub(super) async fn prepare(job: &ShardJob, reactor: &Reactor) -> Result<Prepared, String> {
    let (client, bootstrap) = reach(job, reactor).await?;
    if job.scenario.has_transactions() {
        check_transactions(&client).await?;
    }
    let admin = Admin::new(&client);
    let has_history = job.scenario.history.0 > 0;
    // Generators that share a schedule but no topics need names of their own.
    let known = job.part.filter(|part| job.role.is_some() || part.count == 1);
    let id = known.map_or_else(|| reactor.random_u64(), |part| part.seed);
    let mut run = Run::new(id, &bootstrap, job.scenario.topics, has_history);
    job.reused.iter().for_each(|kept| run.topics.clone_from(&kept.names));
    let (durability, driver, conditions, created) = Default::default();
    let mut prepared = Prepared { run, durability, driver, conditions, created, client, admin };
    let Err(why) = prepared.set_up(job).await else { return Ok(prepared) };
    match prepared.clean_up(job).await {
        Ok(()) => Err(why),
        Err(remaining) => Err(format!("{why}; {remaining}")),
    }
}

/// Returns a client of the first broker that answers, and that broker's address.
///
/// # Errors
/// A sentence, where none does.
async fn reach(job: &ShardJob, reactor: &Reactor) -> Result<(Client, String), String> {
    let mut refusals = Vec::new();
    for address in addresses(&job.target) {
        match job.connect_to(reactor, address, "setup").await {
            Ok(client) => return Ok((client, address.to_owned())),
            Err(error) => refusals.push(error),
        }
    }
    match refusals.pop() {
        None => Err("--target names no broker: write HOST:PORT".into()),
        Some(last) => {
            let mut earlier: String = refusals.iter().map(|error| format!("{error}; ")).collect();
            earlier.push_str(&unreachable(&last));
            Err(earlier)
        }
    }
}

/// # Errors
/// A sentence, where the target has no transactions.
async fn check_transactions(client: &Client) -> Result<(), String> {
    match client.supports(ApiKey::EndTxn).await {
        Ok(true) => Ok(()),
        Ok(false) => {
            Err("the target does not offer transactions (it lacks the EndTxn API); leave out \
             --transaction-duration, or measure a broker that supports them"
                .into())
        }
        Err(error) => Err(unreachable(&error)),
    }
}

fn unreachable(error: &Error) -> String {
    match error {
        Error::Connect { .. } | Error::Resolve { .. } => {
            format!("{error}; start a broker there, or name another with --target HOST:PORT")
        }
        Error::Protocol { .. } => {
            format!("{error}; --target must name a plaintext listener, or {ADD_CLIENT_FILE}")
        }
        _ => error.to_string(),
    }
}

/// Ringlane's driver, if these settings of a broker or topic are Ringlane's.
fn driver(settings: &[ConfigEntry]) -> Option<String> {
    let find = |name: &str| settings.iter().find(|setting| setting.name == name);
    find(RINGLANE_DURABLE)?;
    let named = find(RINGLANE_REACTOR).and_then(|setting| setting.value.clone());
    Some(named.unwrap_or_else(|| UNKNOWN_DRIVER.to_owned()))
}

/// Checks that the process can open a connection from each client to each of `leaders` nodes.
fn check_open_files(job: &ShardJob, leaders: usize) -> Result<(), String> {
    let (scenario, sets) = (&job.scenario, u64::from(job.client_sets()));
    let leaders = (leaders as u64).min(scenario.partition_count() / sets);
    let members = u64::from(job.group_count()) * u64::from(scenario.consumers);
    let clients = u64::from(scenario.producers) * sets + u64::from(scenario.readers);
    let generators = job.role.and(job.part).map_or(1, |part| u64::from(part.count));
    let needed = (clients * leaders + members) / generators + OWN_FILES;
    let limit = job.open_files_max;
    if needed > limit {
        return Err(format!(
            "the load needs at least {needed} open files, but the limit of this process is \
             {limit}: raise the hard limit (`ulimit -Hn`), or use fewer clients"
        ));
    }
    Ok(())
}

/// The settings of a topic with this durability.
pub(crate) fn topic_settings(durability: Durability, is_ringlane: bool) -> Vec<(String, String)> {
    let setting = match (durability, is_ringlane) {
        (Durability::Target, _) => return Vec::new(),
        (Durability::Disk, true) => (RINGLANE_DURABLE, "true"),
        (Durability::PageCache, true) => (RINGLANE_DURABLE, "false"),
        (Durability::Disk, false) => (FLUSH_MESSAGES, "1"),
        (Durability::PageCache, false) => (FLUSH_MESSAGES, NEVER),
    };
    vec![(setting.0.to_owned(), setting.1.to_owned())]
}

/// The settings of a topic whose partitions keep so many bytes: four segments of a fourth.
fn retention_settings(bytes: u64) -> Vec<(String, String)> {
    let settings = [("retention.bytes", bytes), ("segment.bytes", bytes / 4)];
    settings.map(|(name, value)| (name.to_owned(), value.to_string())).to_vec()
}

/// What a topic's settings mean for its durability.
fn durability(settings: &[ConfigEntry]) -> Option<Durability> {
    let value = |name: &str| {
        settings.iter().find(|setting| setting.name == name).and_then(|s| s.value.as_deref())
    };
    let (durable, flush) = (value(RINGLANE_DURABLE), value(FLUSH_MESSAGES));
    match (durable, flush) {
        (Some("true"), _) | (_, Some("1")) => Some(Durability::Disk),
        (Some(_), _) | (_, Some(_)) => Some(Durability::PageCache),
        (None, None) => None,
    }
}

impl Prepared {
    async fn set_up(&mut self, job: &ShardJob) -> Result<(), String> {
        let settings = self.identifying_settings(job).await?;
        self.driver = driver(&settings);
        if job.reused.is_some() {
            let skipped = self.skip_earlier_records(job).await;
            skipped
                .map_err(|error| format!("the topics of the last trial are unusable: {error}"))?;
        } else if job.owns_topics() {
            self.warn_unless_deletable(job).await;
            self.create_topics(job).await?;
        }
        self.finish(job, &settings).await
    }

    /// Has the readers and the groups begin at the ends of reused topics.
    async fn skip_earlier_records(&mut self, job: &ShardJob) -> Result<(), Error> {
        let ends =
            Vec::from_iter((0..job.scenario.partitions as i32).map(|it| (it, Position::Latest)));
        for topic in &self.run.topics {
            let found = self.client.list_offsets(topic, &ends).await?.into_iter();
            self.run.start_offsets.push(found.map(|at| at.offset).collect());
        }
        for group in 0..job.group_count() {
            let mut offsets = Vec::new();
            for topic in job.topics_of(group / job.scenario.groups, &self.run.topics) {
                offsets.extend(ends.iter().map(|&(partition, _)| {
                    let offset = self.run.start_offset(topic, partition);
                    GroupOffset { topic: topic.clone(), partition, offset }
                }));
            }
            self.admin.set_group_offsets(&self.run.group(group), &offsets).await?;
        }
        Ok(())
    }

    /// Deletes a topic that does not exist, which a broker refuses as it would a real one.
    async fn warn_unless_deletable(&self, job: &ShardJob) {
        if job.live.is_quiet() {
            return;
        }
        let name = format!("{}-absent", self.run.prefix());
        if let Some(why) = refusal_to_delete(self.client.reactor(), &self.admin, &name).await {
            let prefix = self.run.prefix();
            eprintln!("warning: the topics {prefix}-* will remain after the run ({why})");
        }
    }

    fn is_ringlane(&self) -> bool {
        self.driver.is_some()
    }

    /// The settings of a broker, or of an empty topic if the user may not describe the cluster.
    async fn identifying_settings(&mut self, job: &ShardJob) -> Result<Vec<ConfigEntry>, String> {
        let Some(broker) = self.client.brokers().first().cloned() else { return Ok(Vec::new()) };
        if let Ok(settings) = self.admin.describe_configs(&ConfigResource::Broker(broker.id)).await
        {
            return Ok(settings);
        }
        let mut name = self.run.topics[0].clone();
        if job.owns_topics() {
            name = format!("{}-probe", self.run.prefix());
            self.create(&NewTopic::new(&name, 1)).await?;
        }
        Ok(self.admin.describe_configs(&ConfigResource::Topic(name)).await.unwrap_or_default())
    }

    async fn create(&mut self, topic: &NewTopic) -> Result<(), String> {
        let outcome = self.admin.create_topic(topic).await;
        // After a timeout, the topic may exist.
        if outcome.as_ref().err().is_none_or(Error::is_retriable) {
            self.created.push(topic.name.clone());
        }
        outcome
            .map(drop)
            .map_err(|error| format!("the topic of the run cannot be created: {error}"))
    }

    async fn create_topics(&mut self, job: &ShardJob) -> Result<(), String> {
        let mut configs = topic_settings(job.scenario.durability, self.is_ringlane());
        if let Some(commit) = job.extras.commit.filter(|_| self.is_ringlane()) {
            // Only a durable topic can commit by quorum, and a comparison has turns of both kinds.
            let is_durable = job.scenario.durability != Durability::PageCache;
            configs.push(if is_durable { commit } else { Commit::Isr }.setting());
        }
        let mut trimmed = configs.clone();
        if job.scenario.retention.0 > 0 {
            trimmed.extend(retention_settings(job.scenario.retention.0));
        }
        let run = self.run.clone();
        let topics = run.topics.iter().map(|name| (name, &trimmed));
        let history = run.history.iter().map(|name| (name, &configs));
        for (name, configs) in topics.chain(history) {
            let mut topic = NewTopic::new(name, job.scenario.partitions as i32);
            topic.replication_factor = job.extras.replicas;
            topic.configs.clone_from(configs);
            self.create(&topic).await?;
        }
        Ok(())
    }

    async fn finish(&mut self, job: &ShardJob, of_broker: &[ConfigEntry]) -> Result<(), String> {
        self.wait_for_leaders(job).await?;
        self.run.layout = Arc::new(self.layout());
        let resource = ConfigResource::Topic(self.run.topics[0].clone());
        check_open_files(job, self.run.layout.leaders.len())?;
        let settings = self.admin.describe_configs(&resource).await;
        self.durability = settings.as_deref().ok().and_then(durability);
        let target = Target {
            client: &self.client,
            is_ringlane: self.is_ringlane(),
            topic: &self.run.topics[0],
            topic_settings: settings.as_deref().unwrap_or_default(),
            broker_settings: of_broker,
        };
        self.conditions = survey(target, &job.client).await;
        let asked = job.scenario.durability;
        if asked == Durability::Target || self.durability == Some(asked) {
            return Ok(());
        }
        if let Err(error) = settings {
            return Err(format!(
                "durability {asked} cannot be checked without DescribeConfigs on the topics \
                 ringlane-bench-*: {error}"
            ));
        }
        let told = self.durability.map_or("unknown".to_owned(), |told| told.to_string());
        Err(format!(
            "durability {asked} was requested, but the target reports the topic's durability as \
             {told}"
        ))
    }

    async fn wait_for_leaders(&self, job: &ShardJob) -> Result<(), String> {
        let reactor = self.client.reactor();
        let deadline = reactor.now() + job.scenario.patience.0;
        let names: Vec<&str> =
            self.run.topics.iter().chain(&self.run.history).map(String::as_str).collect();
        loop {
            let outcome = self.client.refresh(&names).await;
            let is_led = |name: &&str| {
                self.client.known_topic(name).is_some_and(|topic| {
                    let partitions = &topic.partitions;
                    partitions.len() == job.scenario.partitions as usize
                        && partitions.iter().all(|partition| partition.leader.is_some())
                })
            };
            if names.iter().all(is_led) {
                return Ok(());
            }
            if reactor.now() >= deadline {
                let reason = outcome.err().map_or_else(String::new, |error| format!(": {error}"));
                let patience = job.scenario.patience;
                return Err(format!(
                    "the run's partitions have no leaders after {patience}{reason}"
                ));
            }
            reactor.sleep(self.client.config().backoff_min).await;
        }
    }

    /// Who leads what; they all have leaders.
    fn layout(&self) -> Layout {
        let topics = self.run.topics.iter().filter_map(|name| self.client.known_topic(name));
        let leaders: Vec<i32> = topics
            .flat_map(|topic| topic.partitions.iter().filter_map(|p| p.leader).collect::<Vec<_>>())
            .collect();
        let brokers = self.client.brokers().into_iter();
        let addresses: BTreeMap<i32, String> =
            brokers.map(|broker| (broker.id, broker.address.to_string())).collect();
        Layout::new(&leaders, &addresses, self.is_ringlane())
    }

    /// Waits until every group has all its members, and they have all partitions.
    ///
    /// # Errors
    /// A sentence, when that takes longer than the scenario's patience.
    pub(super) async fn wait_for_groups(&self, job: &ShardJob) -> Result<(), String> {
        let scenario = &job.scenario;
        let reactor = self.client.reactor();
        let deadline = reactor.now() + scenario.patience.0;
        for group in (0..job.group_count()).map(|number| self.run.group(number)) {
            loop {
                let described = self.admin.describe_group(&group).await;
                let why = match described {
                    Ok(group) => {
                        let assigned = group.members.iter().flat_map(|member| &member.assigned);
                        let assigned = assigned.map(|(_, of)| of.len() as u64).sum::<u64>();
                        let members = group.members.len();
                        if members == scenario.consumers as usize
                            && assigned * u64::from(job.client_sets()) == scenario.partition_count()
                        {
                            break;
                        }
                        format!("its state is {}, with {members} members", group.state)
                    }
                    Err(error) => error.to_string(),
                };
                if reactor.now() >= deadline {
                    let patience = scenario.patience;
                    return Err(format!(
                        "a consumer group did not get all of its members and partitions within \
                         {patience}: {why}"
                    ));
                }
                reactor.sleep(self.client.config().backoff_min).await;
            }
        }
        Ok(())
    }

    /// `None` unless the target is Ringlane, and syncs.
    pub(super) fn ask_for_route(&self, end: Instant) -> Option<RouteInquiry> {
        let has_journal = self.driver.is_some() && self.durability == Some(Durability::Disk);
        has_journal.then(|| RouteInquiry::before(end, &self.client))
    }

    /// Records that retention has deleted; none where the target does not tell.
    pub(super) async fn deleted_records(&self, job: &ShardJob) -> Option<u64> {
        let wanted: Vec<(i32, Position)> = (0..job.scenario.partitions)
            .map(|partition| (partition as i32, Position::Earliest))
            .collect();
        let mut deleted = 0;
        for topic in &self.run.topics {
            let found = self.client.list_offsets(topic, &wanted).await.ok()?;
            deleted += found.iter().map(|at| at.offset.max(0).unsigned_abs()).sum::<u64>();
        }
        Some(deleted)
    }

    /// Leaves the topics to the job's keeper, if it has one.
    pub(super) fn hand_over_topics(&mut self, job: &ShardJob) {
        let Some(keeper) = job.keeper.as_ref().filter(|_| job.reused.is_none()) else { return };
        let kept = KeptTopics {
            bootstrap: self.run.bootstrap.clone(),
            names: self.created.clone(),
            prefix: self.run.prefix(),
            client: job.client.clone(),
            timeout: job.scenario.patience.0,
        };
        if keeper.send(kept).is_ok() {
            self.created.clear();
        }
    }

    /// Deletes the topics and groups. An error says what remains.
    pub(super) async fn clean_up(&self, job: &ShardJob) -> Result<(), String> {
        if !job.owns_topics() {
            return Ok(());
        }
        let reactor = self.client.reactor();
        delete_topics(reactor, &self.admin, &self.run.prefix(), &self.created).await?;
        let groups: Vec<_> = (0..job.group_count()).map(|number| self.run.group(number)).collect();
        delete_groups(reactor, &self.admin, &groups).await;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use ringlane_client::ConfigSource;

    use super::*;

    fn told(settings: &[(&str, &str)]) -> Option<Durability> {
        let entry = |&(name, value): &(&str, &str)| ConfigEntry {
            name: name.to_owned(),
            value: Some(value.to_owned()),
            source: ConfigSource::Default,
            is_read_only: false,
        };
        durability(&settings.iter().map(entry).collect::<Vec<_>>())
    }

    #[test]
    fn durability_is_what_the_topics_settings_say() {
        assert_eq!(
            told(&[("ringlane.durable", "true"), ("flush.messages", NEVER)]),
            Some(Durability::Disk)
        );
        assert_eq!(
            told(&[("ringlane.durable", "false"), ("flush.messages", NEVER)]),
            Some(Durability::PageCache)
        );
        assert_eq!(told(&[("flush.messages", "1")]), Some(Durability::Disk));
        assert_eq!(told(&[("flush.messages", NEVER)]), Some(Durability::PageCache));
        assert_eq!(told(&[("retention.ms", "1")]), None);
    }

    #[test]
    fn what_is_asked_for_is_what_is_told() {
        for durability in [Durability::Disk, Durability::PageCache] {
            for is_ringlane in [true, false] {
                let settings = topic_settings(durability, is_ringlane);
                let settings: Vec<_> =
                    settings.iter().map(|(n, v)| (n.as_str(), v.as_str())).collect();
                assert_eq!(told(&settings), Some(durability));
            }
        }
    }
}
