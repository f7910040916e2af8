//! The arguments that define a mirror and select its topics.

use std::path::{Path, PathBuf};

use clap::Args;
use regex::RegexSet;
use ringlane_client::Client;
use ringlane_client::mirror::{Change, Credentials, Spec, Tiering, TopicStatus};
use ringlane_command::amounts::{self};
use ringlane_command::failure::Failure;
use ringlane_properties::{Properties, Unit};
use ringlane_transport::{Dialer, TlsSource};

use crate::cluster::balance::parse_rate;

#[derive(Args, Clone)]
pub(super) struct Definition {
    /// Bootstrap brokers of the source cluster, separated by commas. Every broker of the
    /// destination must be able to reach them.
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', required = true)]
    source: Vec<String>,
    /// Kafka client properties for a secured source. The file and the keystores and truststores
    /// that it names are read on this host, stored in the cluster's metadata, and never shown
    /// again.
    #[arg(long, value_name = "FILE")]
    source_config: Option<PathBuf>,
    /// Only these topics, present and future: names or regular expressions, separated by commas.
    #[arg(long, alias = "topic", value_name = "PATTERN")]
    topics: Vec<String>,
    /// Exclude these topics.
    #[arg(long, value_name = "PATTERN")]
    exclude: Vec<String>,
    /// Add this prefix to the name of each mirrored topic, so that one cluster can mirror several
    /// sources.
    #[arg(long, value_name = "TEXT")]
    prefix: Option<String>,
    /// Copy the offsets of these groups only.
    #[arg(long, value_name = "PATTERN")]
    groups: Vec<String>,
    /// Do not copy the offsets of these groups.
    #[arg(long, alias = "exclude-group", value_name = "PATTERN")]
    exclude_groups: Vec<String>,
    /// Copy no group offsets.
    #[arg(long, conflicts_with_all = ["groups", "exclude_groups"])]
    no_groups: bool,
    /// Copy no ACLs.
    #[arg(long)]
    no_acls: bool,
    /// The replication factor of the mirrored topics. The default is the source's, limited to the
    /// number of brokers. Without default.replication.factor it is at least that of a new topic.
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(i16).range(1..))]
    replication_factor: Option<i16>,
    /// Bytes per second for the whole mirror, such as 50MiB.
    #[arg(long, value_name = "RATE", value_parser = rate)]
    throttle: Option<u64>,
    /// When failing back: truncate the records that the source never received from the local
    /// topics, and save them in truncated/ in the log directories.
    #[arg(long)]
    truncate: bool,
    /// When failing back: let retention and deletions on the source also delete the older records
    /// of the local topics.
    #[arg(long)]
    delete_history: bool,
    /// Skip records that the source deleted before they were copied, instead of stopping. The
    /// initial copy always skips them.
    #[arg(long)]
    skip_trimmed: bool,
    /// Enable tiered storage for every mirrored topic that is not compacted.
    #[arg(long)]
    tier: bool,
    /// How long uploaded records stay on the brokers' disks, such as 30m, 6h or 2d. The default is
    /// that of the source's topic if it is tiered, and else log.local.retention.ms.
    #[arg(long, value_name = "TIME", requires = "tier", value_parser = millis)]
    local_retention: Option<i64>,
    /// Like --local-retention, but as a size per partition, such as 10GiB.
    #[arg(long, value_name = "SIZE", requires = "tier", value_parser = size)]
    local_retention_bytes: Option<i64>,
}

#[derive(Args, Clone)]
#[group(required = true, multiple = true)]
pub(super) struct Changes {
    /// Bytes per second for the whole mirror, such as 50MiB. `none` removes the limit.
    #[arg(long, value_name = "RATE", value_parser = rate)]
    throttle: Option<u64>,
    /// New bootstrap addresses of the same source cluster. If it uses SASL, pass --source-config
    /// again.
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    source: Vec<String>,
    /// New client properties for the source. They are tested before they replace the old ones.
    #[arg(long, value_name = "FILE")]
    source_config: Option<PathBuf>,
    /// Select these topics from now on. Existing copies continue until they are deleted.
    #[arg(long, alias = "topic", value_name = "PATTERN")]
    topics: Vec<String>,
    /// Exclude these topics from now on. '' excludes none.
    #[arg(long, value_name = "PATTERN")]
    exclude: Vec<String>,
    /// Copy the offsets of these groups from now on. '.*' selects all.
    #[arg(long, value_name = "PATTERN")]
    groups: Vec<String>,
    /// Exclude these groups from now on. '' excludes none. Offsets that were already copied stay.
    #[arg(long, alias = "exclude-group", value_name = "PATTERN")]
    exclude_groups: Vec<String>,
    /// Copy no group offsets from now on.
    #[arg(long, conflicts_with_all = ["groups", "exclude_groups"])]
    no_groups: bool,
    /// Copy no ACLs from now on. Those that were copied stay.
    #[arg(long)]
    no_acls: bool,
    /// When failing back, truncate the records that the source never received. See `create`.
    #[arg(long)]
    truncate: bool,
    /// When failing back, let the source's deletions also delete older local records. See `create`.
    #[arg(long)]
    delete_history: bool,
    /// Skip records that the source deleted before they were copied, instead of stopping.
    #[arg(long)]
    skip_trimmed: bool,
    /// Undo --skip-trimmed: stop if the source deleted records before they were copied.
    #[arg(long, conflicts_with = "skip_trimmed")]
    no_skip_trimmed: bool,
    /// Turn on tiered storage for present and future copies that are not compacted.
    #[arg(long)]
    tier: bool,
    /// How long uploaded records stay on the brokers' disks, such as 30m, 6h or 2d.
    #[arg(long, value_name = "TIME", requires = "tier", value_parser = millis)]
    local_retention: Option<i64>,
    /// Like --local-retention, but as a size per partition, such as 10GiB.
    #[arg(long, value_name = "SIZE", requires = "tier", value_parser = size)]
    local_retention_bytes: Option<i64>,
    /// Do not enable tiered storage for new mirrored topics. Topics that are already tiered stay
    /// tiered.
    #[arg(long, conflicts_with = "tier")]
    no_tier: bool,
}

#[derive(Args, Clone)]
pub(super) struct Topics {
    /// The mirror's name.
    pub(super) name: String,
    /// Only these mirrored topics: names or regular expressions, separated by commas.
    #[arg(long, alias = "topic", value_name = "PATTERN")]
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    topics: Vec<String>,
}

impl Definition {
    pub(super) async fn spec(&self, client: &Client) -> Result<Spec, Failure> {
        let mut spec = Spec::default();
        if let Some(path) = &self.source_config {
            spec.credentials = credentials(client, path).await?;
        }
        (spec.source, spec.groups) = (split(&self.source), split(&self.groups));
        (spec.topics, spec.exclude) = (split(&self.topics), split(&self.exclude));
        spec.prefix = self.prefix.clone().unwrap_or_default();
        (spec.skips_groups, spec.skips_acls) = (self.no_groups, self.no_acls);
        spec.replication_factor = self.replication_factor;
        (spec.throttle, spec.truncates) = (self.throttle.unwrap_or(0), self.truncate);
        (spec.exclude_groups, spec.skips_trimmed) =
            (split(&self.exclude_groups), self.skip_trimmed);
        spec.tiering = self.tier.then(|| tiering(self.local_retention, self.local_retention_bytes));
        spec.deletes_history = self.delete_history;
        Ok(spec)
    }
}

impl Changes {
    pub(super) async fn list(&self, client: &Client) -> Result<Vec<Change>, Failure> {
        let given = |values: &[String]| (!values.is_empty()).then(|| split(values));
        let mut changes = Vec::from_iter(self.throttle.map(Change::Throttle));
        changes.extend(given(&self.source).map(Change::Source));
        changes.extend(given(&self.topics).map(Change::Topics));
        changes.extend(given(&self.exclude).map(Change::Exclude));
        changes.extend(given(&self.groups).map(Change::Groups));
        changes.extend(given(&self.exclude_groups).map(Change::ExcludeGroups));
        changes.extend(self.no_groups.then_some(Change::SkipGroups));
        if self.skip_trimmed || self.no_skip_trimmed {
            changes.push(Change::AlwaysSkipTrimmed(self.skip_trimmed));
        }
        if self.tier || self.no_tier {
            let tiering = tiering(self.local_retention, self.local_retention_bytes);
            changes.push(Change::Tiering(self.tier.then_some(tiering)));
        }
        changes.extend(self.no_acls.then_some(Change::SkipAcls));
        changes.extend(self.truncate.then_some(Change::Truncate));
        changes.extend(self.delete_history.then_some(Change::DeleteHistory));
        if let Some(path) = &self.source_config {
            changes.push(Change::Credentials(credentials(client, path).await?));
        }
        Ok(changes)
    }
}

impl Topics {
    pub(super) fn patterns(&self) -> Vec<String> {
        split(&self.topics)
    }

    pub(super) fn select(&self, mut all: Vec<TopicStatus>) -> Result<Vec<TopicStatus>, Failure> {
        let patterns = RegexSet::new(self.patterns().iter().map(|it| format!("^(?:{it})$")));
        let patterns = patterns.map_err(|error| Failure::Usage(format!("--topics: {error}")))?;
        all.retain(|topic| patterns.is_empty() || patterns.is_match(&topic.name));
        if all.is_empty() {
            return Err(format!("the mirror {} has no such topics", self.name).into());
        }
        Ok(all)
    }
}

fn tiering(ms: Option<i64>, bytes: Option<i64>) -> Tiering {
    let mut tiering = Tiering::default();
    (tiering.local_retention_ms, tiering.local_retention_bytes) = (ms, bytes);
    tiering
}

/// Splits at commas, except in a repetition such as `{1,3}`.
fn split(values: &[String]) -> Vec<String> {
    let parts = values.iter().flat_map(|value| {
        let mut is_inside = false;
        value.split(move |next| {
            is_inside = next == '{' || is_inside && next != '}';
            next == ',' && !is_inside
        })
    });
    parts.map(|part| part.trim().to_owned()).collect()
}

async fn credentials(client: &Client, path: &Path) -> Result<Credentials, String> {
    let read = async {
        let properties = Properties::read(path)?;
        // Here, errors can name the line.
        Dialer::for_client(client.reactor(), &properties).await?;
        TlsSource::read(client.reactor(), &properties).await?.inline()
    };
    let inline = read.await.map_err(|error| format!("--source-config: {error}"))?;
    let prefixes = [
        "security.protocol",
        "ssl.",
        "sasl.",
        "enable.ssl.",
        "client.id",
        "ringlane.ssl.",
        "jdk.certpath.",
    ];
    let keys = inline.keys().filter(|key| prefixes.iter().any(|prefix| key.starts_with(prefix)));
    Ok(Credentials(keys.filter_map(|key| Some((key.into(), inline.get(key)?.into()))).collect()))
}

fn rate(text: &str) -> Result<u64, String> {
    parse_rate(text).map(|rate| if rate == i64::MAX { 0 } else { rate.unsigned_abs() })
}

fn size(text: &str) -> Result<i64, &'static str> {
    let bytes = parse_rate(text).ok().filter(|bytes| *bytes < i64::MAX && !text.ends_with("/s"));
    bytes.ok_or("expected a size such as 500MiB or 10GB")
}

pub(super) fn millis(text: &str) -> Result<i64, &'static str> {
    let millis = amounts::read(Unit::MS, text).ok();
    millis.filter(|millis| *millis > 0).ok_or("expected a time such as 30s, 10m, 1h or 1d")
}
