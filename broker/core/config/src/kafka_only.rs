//! The broker settings of Apache Kafka 4.4 that have no effect here, with Kafka's types and
//! defaults. They are described like any other, and those that Kafka changes without a restart are
//! checked and stored.

use super::broker::BrokerConfig;
use super::security::security_setting;
use super::value::Type::{self, Boolean, Double, Int, List, Long, String as Text};
use super::value::{Value, within};

/// A setting of Kafka's broker without effect.
pub struct KafkaOnly {
    /// The setting's name.
    pub name: &'static str,
    /// The type that DescribeConfigs reports.
    pub kind: Type,
    /// Kafka's default, unless that is null.
    pub default: Option<&'static str>,
    /// Whether Kafka changes it while the broker runs.
    pub is_dynamic: bool,
    least: Option<i64>,
}

impl KafkaOnly {
    /// Returns them all. A setting that Ringlane implements is never among them.
    pub fn all() -> impl Iterator<Item = &'static Self> {
        ALL.iter().filter(|row| row.is_unimplemented())
    }

    /// Returns the one called `name`.
    pub fn find(name: &str) -> Option<&'static Self> {
        ALL.iter().find(|row| row.name == name && row.is_unimplemented())
    }

    fn is_unimplemented(&self) -> bool {
        BrokerConfig::SETTINGS.iter().all(|setting| setting.name != self.name)
            && security_setting(self.name).is_none()
    }

    /// Checks `text` against the type and the least value. The error says what is allowed.
    pub fn check(&self, text: &str) -> Result<(), String> {
        let number = match self.kind {
            Int => i32::parse(text)?.into(),
            Long => i64::parse(text)?,
            Boolean => return bool::parse(text).map(drop),
            Double => return f64::parse(text).map(drop),
            Text | List => return Ok(()),
        };
        let most = if self.kind == Int { i32::MAX.into() } else { i64::MAX };
        within(self.least.unwrap_or(i64::MIN), most)(&number)
    }
}

type Initial = Option<&'static str>;

const fn live(name: &'static str, kind: Type, default: Initial, least: Option<i64>) -> KafkaOnly {
    KafkaOnly { name, kind, default, is_dynamic: true, least }
}

const fn fixed(name: &'static str, kind: Type, default: Initial) -> KafkaOnly {
    KafkaOnly { name, kind, default, is_dynamic: false, least: None }
}

/// Defaults that name a Java class are left out.
const ALL: &[KafkaOnly] = &[
    live("background.threads", Int, Some("10"), Some(1)),
    live("follower.fetch.last.tiered.offset.enable", Boolean, Some("false"), None),
    live("group.coordinator.cached.buffer.max.bytes", Int, Some("1048588"), Some(524_288)),
    live("log.cleaner.threads", Int, Some("1"), Some(0)),
    live("log.preallocate", Boolean, Some("false"), None),
    live("metric.reporters", List, Some(""), None),
    live("num.io.threads", Int, Some("8"), Some(1)),
    live("num.network.threads", Int, Some("3"), Some(1)),
    live("num.recovery.threads.per.data.dir", Int, Some("2"), Some(1)),
    live("num.replica.fetchers", Int, Some("1"), Some(1)),
    live("remote.log.index.file.cache.total.size.bytes", Long, Some("1073741824"), Some(1)),
    live("remote.log.manager.copier.thread.pool.size", Int, Some("10"), Some(1)),
    live("remote.log.manager.expiration.thread.pool.size", Int, Some("10"), Some(1)),
    live("remote.log.manager.follower.thread.pool.size", Int, Some("2"), Some(1)),
    live("remote.log.reader.threads", Int, Some("10"), Some(1)),
    live("sasl.kerberos.kinit.cmd", Text, Some("/usr/bin/kinit"), None),
    live("sasl.kerberos.min.time.before.relogin", Long, Some("60000"), None),
    live("sasl.kerberos.ticket.renew.jitter", Double, Some("0.05"), None),
    live("sasl.kerberos.ticket.renew.window.factor", Double, Some("0.8"), None),
    live("sasl.login.refresh.buffer.seconds", Int, Some("300"), None),
    live("sasl.login.refresh.min.period.seconds", Int, Some("60"), None),
    live("sasl.login.refresh.window.factor", Double, Some("0.8"), None),
    live("sasl.login.refresh.window.jitter", Double, Some("0.05"), None),
    live("share.coordinator.cached.buffer.max.bytes", Int, Some("1048588"), Some(524_288)),
    live("ssl.keymanager.algorithm", Text, Some("SunX509"), None),
    live("ssl.provider", Text, None, None),
    live("ssl.secure.random.implementation", Text, None, None),
    live("ssl.trustmanager.algorithm", Text, Some("PKIX"), None),
    fixed("add.partitions.to.txn.retry.backoff.max.ms", Int, Some("100")),
    fixed("add.partitions.to.txn.retry.backoff.ms", Int, Some("20")),
    fixed("alter.log.dirs.replication.quota.window.num", Int, Some("11")),
    fixed("alter.log.dirs.replication.quota.window.size.seconds", Int, Some("1")),
    fixed("client.quota.callback.class", Text, None),
    fixed("controller.quorum.append.linger.ms", Int, Some("25")),
    fixed("controller.quorum.auto.join.enable", Boolean, Some("false")),
    fixed("controller.quorum.election.backoff.max.ms", Int, Some("1000")),
    fixed("controller.quorum.election.timeout.ms", Int, Some("1000")),
    fixed("controller.quorum.fetch.max.bytes", Int, Some("1048576")),
    fixed("controller.quorum.fetch.snapshot.max.bytes", Int, Some("1048576")),
    fixed("controller.quorum.fetch.timeout.ms", Int, Some("2000")),
    fixed("controller.quorum.request.timeout.ms", Int, Some("2000")),
    fixed("controller.quorum.retry.backoff.ms", Int, Some("20")),
    fixed("controller.socket.timeout.ms", Int, Some("30000")),
    fixed("delete.records.purgatory.purge.interval.requests", Int, Some("1")),
    fixed("early.start.listeners", List, None),
    fixed("fetch.purgatory.purge.interval.requests", Int, Some("1000")),
    fixed("group.coordinator.append.linger.ms", Int, Some("-1")),
    fixed("group.coordinator.background.threads", Int, Some("2")),
    fixed("group.coordinator.threads", Int, Some("4")),
    fixed("group.streams.topology.description.plugin.class", Text, None),
    fixed("initial.broker.registration.timeout.ms", Int, Some("60000")),
    fixed("kafka.metrics.polling.interval.secs", Int, Some("10")),
    fixed("kafka.metrics.reporters", List, Some("")),
    fixed("log.dir.failure.timeout.ms", Long, Some("30000")),
    fixed("log.flush.offset.checkpoint.interval.ms", Int, Some("60000")),
    fixed("log.flush.start.offset.checkpoint.interval.ms", Int, Some("60000")),
    fixed("metadata.log.max.record.bytes.between.snapshots", Long, Some("20971520")),
    fixed("metadata.log.max.snapshot.interval.ms", Long, Some("3600000")),
    fixed("metadata.log.segment.bytes", Int, Some("1073741824")),
    fixed("metadata.log.segment.ms", Long, Some("604800000")),
    fixed("metadata.max.idle.interval.ms", Int, Some("500")),
    fixed("metadata.max.retention.bytes", Long, Some("104857600")),
    fixed("metadata.max.retention.ms", Long, Some("604800000")),
    fixed("metrics.num.samples", Int, Some("2")),
    fixed("metrics.recording.level", Text, Some("INFO")),
    fixed("metrics.sample.window.ms", Long, Some("30000")),
    fixed("num.replica.alter.log.dirs.threads", Int, None),
    fixed("offsets.commit.timeout.ms", Int, Some("5000")),
    fixed("offsets.load.buffer.size", Int, Some("5242880")),
    fixed("offsets.topic.compression.codec", Int, Some("0")),
    fixed("producer.purgatory.purge.interval.requests", Int, Some("1000")),
    fixed("queued.max.requests", Int, Some("500")),
    fixed("remote.log.manager.copy.quota.window.num", Int, Some("11")),
    fixed("remote.log.manager.copy.quota.window.size.seconds", Int, Some("1")),
    fixed("remote.log.manager.fetch.quota.window.num", Int, Some("11")),
    fixed("remote.log.manager.fetch.quota.window.size.seconds", Int, Some("1")),
    fixed("remote.log.manager.thread.pool.size", Int, Some("2")),
    fixed("remote.log.metadata.custom.metadata.max.bytes", Int, Some("128")),
    fixed("remote.log.metadata.manager.class.name", Text, None),
    fixed("remote.log.metadata.manager.class.path", Text, None),
    fixed("remote.log.metadata.manager.impl.prefix", Text, Some("rlmm.config.")),
    fixed("remote.log.metadata.manager.listener.name", Text, None),
    fixed("remote.log.reader.max.pending.tasks", Int, Some("100")),
    fixed("remote.log.storage.manager.class.name", Text, None),
    fixed("remote.log.storage.manager.class.path", Text, None),
    fixed("remote.log.storage.manager.impl.prefix", Text, Some("rsm.config.")),
    fixed("replica.fetch.backoff.ms", Int, Some("1000")),
    fixed("replica.fetch.max.bytes", Int, Some("1048576")),
    fixed("replica.fetch.min.bytes", Int, Some("1")),
    fixed("replica.fetch.response.max.bytes", Int, Some("10485760")),
    fixed("replica.fetch.wait.max.ms", Int, Some("500")),
    fixed("replica.high.watermark.checkpoint.interval.ms", Long, Some("5000")),
    fixed("replica.socket.timeout.ms", Int, Some("30000")),
    fixed("replication.quota.window.num", Int, Some("11")),
    fixed("replication.quota.window.size.seconds", Int, Some("1")),
    fixed("request.timeout.ms", Int, Some("30000")),
    fixed("sasl.login.retry.backoff.max.ms", Long, Some("10000")),
    fixed("sasl.login.retry.backoff.ms", Long, Some("100")),
    fixed("sasl.oauthbearer.scope.claim.name", Text, Some("scope")),
    fixed("share.coordinator.append.linger.ms", Int, Some("-1")),
    fixed("share.coordinator.load.buffer.size", Int, Some("5242880")),
    fixed("share.coordinator.snapshot.update.records.per.snapshot", Int, Some("500")),
    fixed("share.coordinator.state.topic.compression.codec", Int, Some("0")),
    fixed("share.coordinator.threads", Int, Some("1")),
    fixed("share.coordinator.write.timeout.ms", Int, Some("5000")),
    fixed("share.fetch.purgatory.purge.interval.requests", Int, Some("1000")),
    fixed("socket.connection.setup.timeout.max.ms", Long, Some("30000")),
    fixed("socket.connection.setup.timeout.ms", Long, Some("10000")),
    fixed("transaction.abort.timed.out.transaction.cleanup.interval.ms", Int, Some("10000")),
    fixed("transaction.remove.expired.transaction.cleanup.interval.ms", Int, Some("3600000")),
    fixed("transaction.state.log.load.buffer.size", Int, Some("5242880")),
    fixed("transaction.two.phase.commit.enable", Boolean, Some("false")),
];
