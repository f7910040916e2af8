//! `ringlane debug bundle`: the state of a cluster in one file, for a bug report.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use regex::Regex;
use ringlane_acl::Acl;
use ringlane_client::configs::Resource;
use ringlane_client::metrics::{ReadMetrics, WITHHELD};
use ringlane_client::rules::ListRules;
use ringlane_client::support::DescribeProcess;
use ringlane_client::{
    Admin, Client, ConfigResource, ConfigSource, NodeId, balance, cluster, groups, load, log_dirs,
    manage, transactions,
};
use ringlane_command::connect::Connect;
use ringlane_command::failure::Failure;
use ringlane_command::output::{eprint_line, overwrite_line, print, print_line};
use ringlane_http::http::Request;
use ringlane_properties::{HIDDEN, is_secret, is_sensitive};
use ringlane_reactor::{Instant, LocalFuture, Queue, join_all, join_bounded};
use serde_json::{Value, json};

use crate::{acl, quota, transaction};

const AT_ONCE: usize = 32;
/// How long the status may take, and in an unhealthy cluster all other parts together.
const OUTAGE_WAIT: Duration = Duration::from_secs(15);
const METRICS_BYTES_MAX: usize = 64 << 20;

/// Collect what a bug report needs.
#[derive(Args)]
pub struct Diagnostics {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    Bundle(Bundle),
}

/// Write the state of the cluster to one JSON file, without secrets and without records.
///
/// It has the status, the moves, the load, all topics, groups, quotas and ACLs, and the open
/// transactions. For each broker it has the settings, the disks, the host and the latest 200
/// warnings. It does contain the names of hosts, topics, groups, users and clients. A part that
/// cannot be read is replaced by its error.
#[derive(Args, Clone)]
#[command(after_help = "Examples:
  ringlane debug bundle
  kubectl exec ringlane-0 -- ringlane debug bundle --out - > incident.json
  ringlane debug bundle --out incident.json --metrics kafka1:9404,kafka2:9404,kafka3:9404")]
struct Bundle {
    /// The file, or - for standard output. An existing file is replaced.
    #[arg(long, value_name = "FILE", default_value = "ringlane-debug.json")]
    out: PathBuf,
    /// Add the metrics from these listeners (ringlane.metrics.listener). Series that need a login
    /// are read from the brokers, with the credentials of this command.
    #[arg(long, value_name = "HOST:PORT,...", value_delimiter = ',')]
    metrics: Vec<String>,
    #[command(flatten)]
    connect: Connect,
}

impl Diagnostics {
    /// Runs the command.
    pub fn run(self) -> Result<(), Failure> {
        let Command::Bundle(args) = self.command;
        if args.metrics.iter().any(|address| address.contains('@')) {
            return Err(Failure::Usage("--metrics takes HOST:PORT, without credentials".into()));
        }
        let (connect, needs_broker) = (args.connect.clone(), args.metrics.is_empty());
        let command = move |client| bundle(client, args.clone());
        // The metrics are worth having when no broker responds.
        if needs_broker { connect.run(command) } else { connect.run_unconnected(command) }
    }
}

async fn bundle(client: Client, args: Bundle) -> Result<(), Failure> {
    let (client, timeout) = (&client, args.connect.timeout());
    let after = |wait: Duration| client.reactor().now() + wait.min(timeout);
    let status = crate::cluster::status_json(client);
    let mut status = part(client, "the status", after(OUTAGE_WAIT), status).await;
    let deadline = after(if status["healthy"] == true { timeout } else { OUTAGE_WAIT });
    let parts: Vec<LocalFuture<'_, Value>> = vec![
        Box::pin(part(client, "the moves", deadline, moves(client))),
        Box::pin(part(client, "the load", deadline, busiest(client))),
        Box::pin(part(client, "the topics", deadline, topics(client))),
        Box::pin(part(client, "the groups", deadline, all_groups(client))),
        Box::pin(part(client, "the transactions", deadline, open_transactions(client))),
        Box::pin(part(client, "the quotas", deadline, quota::all(client))),
        Box::pin(part(client, "the ACLs", deadline, acls(client))),
        Box::pin(part(client, "the rules", deadline, rules(client))),
        Box::pin(brokers(client, deadline, &status["unreachable"])),
        Box::pin(metrics_pages(client, deadline, &args.metrics)),
    ];
    let names = [
        "moves",
        "load",
        "topics",
        "groups",
        "transactions",
        "quotas",
        "acls",
        "rules",
        "brokers",
        "metrics",
    ];
    let parts = names.into_iter().zip(join_all(parts).await);
    let mut all: Value = parts.filter(|(_, part)| !part.is_null()).collect();
    overwrite_line("");
    hide_secret_racks(&mut status);
    all["status"] = status;
    all["command_version"] = env!("CARGO_PKG_VERSION").into();
    all["time_ms"] = client.reactor().wall_clock_ms().into();
    let (text, out) = (without_url_secrets(&format!("{all:#}\n")), args.out.display());
    if ["-", "/dev/stdout"].map(PathBuf::from).contains(&args.out) {
        return print(text);
    }
    let path = std::path::absolute(&args.out).unwrap_or_else(|_| args.out.clone());
    let written = client.reactor().disk().replace(&path, text.as_bytes()).await;
    let remedy = "name another file with --out, or - for standard output";
    written.map_err(|error| format!("cannot write {out}: {error}; {remedy}"))?;
    print_line(format!("wrote {out}"))
}

async fn rules(client: &Client) -> Result<Value, Failure> {
    match manage::call(client, &ListRules {}).await {
        Err(error) if error.is_unsupported() => Ok(Value::Null),
        rules => Ok(json!(rules?)),
    }
}

async fn part(
    client: &Client,
    name: &str,
    deadline: Instant,
    collect: impl Future<Output = Result<Value, Failure>>,
) -> Value {
    overwrite_line(&format!("collecting {name}"));
    let reactor = client.reactor();
    let collected = reactor.timeout(deadline.saturating_since(reactor.now()), collect).await;
    collected.unwrap_or_else(|_| Err("the request timed out".to_owned().into())).unwrap_or_else(
        |failure| {
            eprint_line(format!("could not collect {name}: {failure}"));
            json!({ "error": failure.to_string() })
        },
    )
}

async fn moves(client: &Client) -> Result<Value, Failure> {
    Ok(json!(balance::status(client).await?))
}

async fn busiest(client: &Client) -> Result<Value, Failure> {
    Ok(json!(load::describe(client, &load::DescribeLoad::new(100)).await?))
}

/// `unreachable` lists the brokers that did not respond a moment ago.
async fn brokers(client: &Client, deadline: Instant, unreachable: &Value) -> Value {
    let describe = async |id: NodeId| {
        if unreachable.as_array().is_some_and(|ids| ids.contains(&id.into())) {
            let error = json!({ "error": "the broker is unreachable" });
            return json!({ "settings": error, "disks": error, "process": error });
        }
        let name = |part| format!("the {part} of broker {id}");
        let process =
            async { Ok(json!(manage::call_node(client, id, &DescribeProcess {}).await?)) };
        json!({
            "settings": part(client, &name("settings"), deadline, settings(client, id)).await,
            "disks": part(client, &name("disks"), deadline, disks(client, id)).await,
            "process": part(client, &name("host and warnings"), deadline, process).await,
        })
    };
    of_live_brokers(client, deadline, describe).await
}

/// Returns what `describe` gives for each live broker, by its id.
async fn of_live_brokers(
    client: &Client,
    deadline: Instant,
    describe: impl AsyncFn(NodeId) -> Value,
) -> Value {
    let mut ids = Vec::new();
    let list = async {
        let brokers = cluster::describe(client).await?.brokers;
        ids.extend(brokers.iter().filter(|broker| !broker.is_fenced).map(|broker| broker.id));
        Ok(json!({}))
    };
    let mut all = part(client, "the brokers", deadline, list).await;
    let described = join_bounded(AT_ONCE, ids.iter().map(|id| Box::pin(describe(*id)))).await;
    ids.iter().zip(described).for_each(|(id, broker)| all[id.to_string()] = broker);
    all
}

async fn metrics_pages(client: &Client, deadline: Instant, addresses: &[String]) -> Value {
    let page = |address| Box::pin(part(client, "the metrics", deadline, metrics(client, address)));
    let pages = join_bounded(AT_ONCE, addresses.iter().map(String::as_str).map(page)).await;
    let lacks_names = pages.iter().any(|page| page[0] == WITHHELD);
    let mut all = Value::Null;
    for (at, (address, page)) in addresses.iter().zip(pages).enumerate() {
        all[at.to_string()] = json!({ "address": address, "page": page });
    }
    if lacks_names {
        all["with_names"] = whole_pages(client, deadline).await;
    }
    all
}

/// Returns the page of each live broker, by its id. The metrics listener has no TLS, so the
/// command's password must not go there.
async fn whole_pages(client: &Client, deadline: Instant) -> Value {
    let page = async |id: NodeId| {
        let read = async { Ok(series(&manage::call_node(client, id, &ReadMetrics {}).await?)) };
        part(client, &format!("the metrics of broker {id}"), deadline, read).await
    };
    of_live_brokers(client, deadline, page).await
}

fn series(page: &str) -> Value {
    page.lines().filter(|line| !line.starts_with('#') || *line == WITHHELD).collect()
}

async fn settings(client: &Client, id: NodeId) -> Result<Value, Failure> {
    let mut settings = Resource::broker(Some(id)).describe(client).await?;
    // Kafka's brokers do not know which settings of their plugins are secret.
    for row in settings.iter_mut().filter(|row| row["name"].as_str().is_some_and(is_secret)) {
        row["value"] = HIDDEN.into();
    }
    Ok(json!(settings))
}

async fn disks(client: &Client, id: NodeId) -> Result<Value, Failure> {
    let directory = |it: &log_dirs::LogDir| {
        let logs = it.logs.iter().map(|log| json!([log.topic, log.partition, log.bytes]));
        json!({
            "directory": it.path, "online": it.online, "free_bytes": it.free_bytes,
            "total_bytes": it.total_bytes, "log_bytes": Vec::from_iter(logs),
        })
    };
    Ok(log_dirs::describe(client, id).await?.iter().map(directory).collect())
}

async fn topics(client: &Client) -> Result<Value, Failure> {
    let mut all = serde_json::Map::new();
    for ((topic, index), info) in cluster::partitions(client).await? {
        all.entry(topic).or_insert(Value::Null)["partitions"][index.to_string()] = json!({
            "leader": info.leader, "leader_epoch": info.leader_epoch, "replicas": info.replicas,
            "isr": info.isr,
        });
    }
    let own = client.clone();
    let settings = async move |topic: String| match Admin::new(&own)
        .describe_configs(&ConfigResource::Topic(topic))
        .await
    {
        Ok(entries) => {
            let set = entries.into_iter().filter(|it| it.source == ConfigSource::Topic);
            let pairs = set.map(|entry| (entry.name, json!(entry.value)));
            pairs
                .filter(|(name, value)| !is_sensitive(name, value.as_str().unwrap_or("")))
                .collect()
        }
        Err(error) => json!({ "error": error.to_string() }),
    };
    let names = all.keys().cloned().collect();
    let settings = client.reactor().for_each(Queue::Client, AT_ONCE, names, settings).await;
    all.values_mut().zip(settings).for_each(|(topic, settings)| topic["settings"] = settings);
    Ok(all.into())
}

async fn all_groups(client: &Client) -> Result<Value, Failure> {
    let own = client.clone();
    let describe = async move |id: String| {
        let described = crate::group::description(&own, &id).await;
        described.unwrap_or_else(|failure| json!({ "group": id, "error": failure.to_string() }))
    };
    let ids = groups::list(client).await?.into_iter().map(|group| group.id).collect();
    Ok(client.reactor().for_each(Queue::Client, AT_ONCE, ids, describe).await.into())
}

async fn open_transactions(client: &Client) -> Result<Value, Failure> {
    let own = client.clone();
    let describe = async move |id: String| match transactions::describe(&own, &id).await {
        Ok(description) => json!(description),
        Err(error) => json!({ "transactional_id": id, "error": error.to_string() }),
    };
    let open = transactions::list(client).await?.into_iter().filter(transaction::is_open);
    let ids = open.map(|listing| listing.transactional_id).collect();
    Ok(client.reactor().for_each(Queue::Client, AT_ONCE, ids, describe).await.into())
}

/// Returns null, and so no part, if the cluster has no authorizer.
async fn acls(client: &Client) -> Result<Value, Failure> {
    // With --metrics, the client begins without metadata.
    client.refresh(&[]).await?;
    let all = acl::requests::all(client).await?;
    Ok(all.map_or(Value::Null, |all| all.iter().map(Acl::to_json).collect()))
}

async fn metrics(client: &Client, address: &str) -> Result<Value, Failure> {
    let config = ringlane_http::ClientConfig {
        body_bytes_max: METRICS_BYTES_MAX,
        ..ringlane_http::ClientConfig::default()
    };
    let request = Request::get(format!("http://{address}/metrics")).body(Vec::new().into());
    let request = request.map_err(|_| format!("{address} is not HOST:PORT"))?;
    let response = ringlane_http::Client::new(client.reactor(), config).send(request).await;
    let response = response.map_err(|error| format!("{address}: {error}"))?;
    if !response.status().is_success() {
        return Err(format!("{address} responds with {}", response.status()).into());
    }
    Ok(series(&String::from_utf8_lossy(response.body())))
}

/// Kafka and older brokers publish a rack to which a stray backslash has joined a secret.
fn hide_secret_racks(value: &mut Value) {
    if value["rack"].as_str().is_some_and(|rack| is_sensitive("broker.rack", rack)) {
        value["rack"] = HIDDEN.into();
    }
    match value {
        Value::Array(items) => items.iter_mut().for_each(hide_secret_racks),
        Value::Object(fields) => fields.values_mut().for_each(hide_secret_racks),
        _ => {}
    }
}

/// Hides the credentials and the query of each URL in a JSON text. A password may contain any
/// character, so it ends only at the last `@` of its string.
fn without_url_secrets(json: &str) -> String {
    let user = Regex::new(r#"://([^"\\]|\\.)*@"#).expect("a valid pattern");
    let query = Regex::new(r#"(://[^\s"\\?]*\?)[^\s"\\]*"#).expect("a valid pattern");
    let json = user.replace_all(json, format!("://{HIDDEN}@"));
    query.replace_all(&json, format!("${{1}}{HIDDEN}")).into_owned()
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_url_loses_its_credentials_and_its_query() {
        let json = r#"["https://me:p@ss@idp/keys?token=1", "PLAINTEXT://a:1", "1@a:9093"]"#;
        let clean = r#"["https://[hidden]@idp/keys?[hidden]", "PLAINTEXT://a:1", "1@a:9093"]"#;
        assert_eq!(super::without_url_secrets(json), clean);
        for password in ["a/b", "a b", "a#b", "a?b", "a@b/c", r#"a\"b"#, r"a\\"] {
            let json = format!(r#"["at http://me:{password}@idp/keys", "a@b"]"#);
            assert_eq!(
                super::without_url_secrets(&json),
                r#"["at http://[hidden]@idp/keys", "a@b"]"#
            );
        }
    }

    #[test]
    fn a_rack_with_a_secret_is_hidden() {
        let racks = |second| serde_json::json!({ "nodes": [{ "rack": "a" }, { "rack": second }] });
        let mut status = racks("assl.key.password=tulip");
        super::hide_secret_racks(&mut status);
        assert_eq!(status, racks("[hidden]"));
    }
}
