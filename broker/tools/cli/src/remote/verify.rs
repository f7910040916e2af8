//! `ringlane remote verify`: checks a store without a cluster.

use std::io;
use std::path::Path;

use clap::Args;
use ringlane_command::failure::Failure;
use ringlane_command::output::{Table, print, print_json};
use ringlane_command::progress::in_units;
use ringlane_properties::{HIDDEN, expand_home, is_sensitive};
use ringlane_reactor::{Reactor, ShardConfig, run_shards};
use ringlane_remote::verify::{self, Depth, Report};
use ringlane_remote::{Cache, CacheConfig, Error, Location, Store, StoreConfig, catalog, owner};
use serde_json::json;

use crate::linked::BrokerLibrary;

const FILE_BYTES_MAX: u64 = 1 << 20;

/// Check that a remote store is complete and undamaged. The exit code is 1 if it is not.
///
/// This reads the store directly, with the credentials of the AWS_* variables and files. It changes
/// nothing, and the cluster may be running or gone.
#[derive(Args, Clone)]
#[command(after_help = "Examples:
  ringlane remote verify server.properties
  ringlane remote verify s3://history/prod --topic orders --quick
  ringlane remote verify s3://history/prod --endpoint http://localhost:9000
  ringlane remote verify file:///mnt/history --json")]
pub(super) struct Verify {
    /// The store's URL, or a broker's properties file that has ringlane.remote.url.
    store: String,
    /// The URL of the S3 server, if it is not Amazon's.
    #[arg(long)]
    endpoint: Option<String>,
    /// The bucket's region [default: AWS_REGION, or us-east-1].
    #[arg(long)]
    region: Option<String>,
    /// Use the role of this instance or container if there are no other credentials.
    #[arg(long)]
    instance_role: bool,
    /// A broker setting for the remote store, such as its proxy. Overrides the file. May be
    /// repeated.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    settings: Vec<String>,
    /// Check only this topic. May be repeated.
    #[arg(long = "topic", value_name = "TOPIC")]
    topics: Vec<String>,
    /// Check manifests and indexes, but download no records.
    #[arg(long)]
    quick: bool,
    /// As JSON.
    #[arg(long)]
    json: bool,
}

impl Verify {
    pub(super) fn run(self, broker: &dyn BrokerLibrary) -> Result<(), Failure> {
        let mut config = self.config(broker).map_err(Failure::Usage)?;
        config.region = self.region.clone().or(config.region);
        config.instance_role |= self.instance_role;
        let main = move |reactor: Reactor| {
            let (args, store) = (self.clone(), Store::new(&reactor, config.clone()));
            async move { args.verify(&store).await.map_err(io::Error::other) }
        };
        run_shards(&ShardConfig::single(), main)
            .map_err(|error| error.downcast().unwrap_or_else(|error| error.to_string().into()))
    }

    fn config(&self, broker: &dyn BrokerLibrary) -> Result<StoreConfig, String> {
        let name = &self.store;
        let mut settings = self.settings.clone();
        settings.extend(self.endpoint.iter().map(|url| format!("ringlane.remote.endpoint={url}")));
        let loaded = if name.contains("://") {
            name.parse::<Location>().map_err(|problem| format!("the URL {problem}"))?;
            settings.push(format!("ringlane.remote.url={name}"));
            broker.store_config(None, &settings)
        } else {
            let path = expand_home(Path::new(name));
            let content =
                ringlane_command::input::read_file(&path, FILE_BYTES_MAX).map_err(|error| {
                    let name = if is_sensitive("", name) { HIDDEN } else { name };
                    format!(
                        "cannot read {name}: {error}; a store's URL begins with s3:// or file://"
                    )
                })?;
            broker.store_config(Some((name, &content)), &settings)
        };
        loaded?.ok_or(format!("{name} does not set ringlane.remote.url"))
    }

    async fn verify(&self, store: &Store) -> Result<(), Failure> {
        let (cluster_id, reports) = self.check(store).await.map_err(|error| error.to_string())?;
        let problems: usize = reports.iter().map(|report| report.problems.len()).sum();
        let url = store.location().to_string();
        if self.json {
            let ok = problems == 0;
            print_json(
                &json!({ "url": url, "cluster_id": cluster_id, "ok": ok, "partitions": reports }),
            )?;
        } else {
            print(format!("{url} belongs to cluster {cluster_id}.\n\n{}", text(&reports)))?;
        }
        if problems > 0 {
            return Err(format!("{url} is damaged; problems found: {problems}").into());
        }
        Ok(())
    }

    /// Returns the owner's cluster id, and a report for each partition.
    async fn check(&self, store: &Store) -> Result<(String, Vec<Report>), Error> {
        let lacks = |what: &str| Error::Config(format!("{} has no {what}", store.location()));
        let marker = owner::marker(store).await?;
        let marker = marker.ok_or_else(|| lacks("cluster.json; check the URL and its prefix"))?;
        let mut names = catalog::topic_names(store).await?;
        if let Some(unknown) = self.topics.iter().find(|name| !names.contains(name)) {
            return Err(lacks(&format!("topic {unknown}")));
        }
        names.retain(|name| self.topics.is_empty() || self.topics.contains(name));
        let depth = if self.quick { Depth::Indexes } else { Depth::Records };
        let (cache, mut reports) = (Cache::new(store, CacheConfig::default()), Vec::new());
        for name in &names {
            reports.extend(verify::topic(&cache, name, depth).await?);
        }
        Ok((marker.cluster_id, reports))
    }
}

fn text(reports: &[Report]) -> String {
    let head = ["TOPIC", "PARTITION", "OFFSETS", "SEGMENTS", "SIZE", "ORPHANS", "RESULT"];
    let (mut table, mut problems) = (Table::new(&head), String::new());
    for report in reports {
        let result = if report.problems.is_empty() { "ok" } else { "damaged" };
        table.row(vec![
            report.topic.clone(),
            report.partition.to_string(),
            format!("{}..{}", report.start_offset, report.end_offset),
            report.segments.to_string(),
            in_units(report.bytes),
            report.orphans.to_string(),
            if report.is_being_deleted { "being deleted" } else { result }.to_owned(),
        ]);
        for problem in &report.problems {
            problems += &format!("{}-{}: {problem}\n", report.topic, report.partition);
        }
    }
    let problems = if problems.is_empty() { "No problems found.\n" } else { &problems };
    format!("{}\n{problems}", table.text())
}
