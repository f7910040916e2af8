//! `ringlane schema`: the daily work with a schema registry.

mod source;

use clap::{Args, Subcommand};
use ringlane_command::connect::{Connect, run_on_shard};
use ringlane_command::failure::Failure;
use ringlane_command::output::{print, print_json};
use ringlane_command::registry::RegistryUrl;
use ringlane_http::http::Method;
use ringlane_registry::Level;
use ringlane_registry::client::{Client, Error, escape, is_about_invalid_schema};
use serde_json::{Value, json};
use source::Source;

use crate::rows::Rows;

/// The most rows that a registry returns at once.
const PAGE_ROWS: usize = 1000;

/// List, show, register, check and delete the schemas of a schema registry.
///
/// A subject is the history of one schema. Serializers keep the schema of a topic's values under
/// the subject TOPIC-value, and that of its keys under TOPIC-key. Each version has an id, which
/// records carry. A broker runs a registry if ringlane.registry.listener is set.
#[derive(Args, Clone)]
#[command(after_help = "Examples:
  ringlane schema register orders-value order.avsc
  ringlane schema register orders-value order.proto --reference money.proto=money:1
  ringlane schema check orders-value order.avsc          fails if it is incompatible
  ringlane schema list
  ringlane schema list --context .prod                   only the subjects of this context
  ringlane schema versions orders-value
  ringlane schema show orders-value --version 1
  ringlane schema show --id 7
  ringlane schema config orders-value --compatibility FULL
  ringlane schema delete orders-value --version 1")]
pub struct Schema {
    #[command(subcommand)]
    command: Command,
    /// As JSON.
    #[arg(long, global = true)]
    json: bool,
    #[command(flatten)]
    registry: RegistryUrl,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Subcommand, Clone)]
enum Command {
    /// List the subjects, each with its latest version.
    List {
        /// Only subjects that begin with this.
        prefix: Option<String>,
        /// Include soft-deleted subjects.
        #[arg(long)]
        deleted: bool,
    },
    /// List the contexts. Each has its own subjects and its own schema ids.
    Contexts,
    /// List the versions of a subject, soft-deleted ones included.
    Versions {
        /// The subject.
        subject: String,
    },
    /// Print a schema.
    Show {
        /// The subject.
        #[arg(required_unless_present = "id", conflicts_with = "id")]
        subject: Option<String>,
        /// The version. The default is the latest.
        #[arg(long, conflicts_with = "id")]
        version: Option<u32>,
        /// The schema with this id, as in a record.
        #[arg(long)]
        id: Option<u32>,
    },
    /// Add a schema as the next version of a subject, unless the subject has it already.
    Register(Source),
    /// Check whether a schema could be the next version of a subject, and say why not.
    Check(Source),
    /// Soft-delete a subject or one of its versions. Records that use it can still be decoded,
    /// unless you pass --permanent.
    Delete {
        /// The subject.
        subject: String,
        /// Only this version.
        #[arg(long)]
        version: Option<u32>,
        /// Permanently delete a subject or version that was soft-deleted. Records that use it can
        /// no longer be decoded.
        #[arg(long)]
        permanent: bool,
    },
    /// Show or change the compatibility level and the mode of a subject, or of the registry.
    Config(Config),
}

#[derive(Args, Clone)]
struct Config {
    /// The subject. If omitted, the command applies to the default for all subjects in the context.
    subject: Option<String>,
    /// BACKWARD: a new version reads old records, so update consumers first. FORWARD: old versions
    /// read new records. FULL: both. With _TRANSITIVE, against all versions and not only the
    /// latest. NONE: no check.
    #[arg(long, value_name = "LEVEL")]
    compatibility: Option<Level>,
    /// The compatibility policy for JSON Schema. LENIENT allows adding and removing optional
    /// properties in both open and closed content models.
    #[arg(long, ignore_case = true, value_parser = ["STRICT", "LENIENT"])]
    policy: Option<String>,
    /// READONLY rejects changes. IMPORT allows registering schemas with the ids from another
    /// registry.
    #[arg(long, ignore_case = true)]
    #[arg(value_parser = ["READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT"])]
    mode: Option<String>,
    /// Switch to IMPORT mode even if schemas already exist.
    #[arg(long, requires = "mode")]
    force: bool,
    /// Reset the subject to the registry's compatibility level and mode.
    #[arg(long, requires = "subject", conflicts_with_all = ["compatibility", "policy", "mode"])]
    reset: bool,
}

impl Schema {
    /// Runs the command.
    pub fn run(self) -> Result<(), Failure> {
        let body = match &self.command {
            Command::Register(source) | Command::Check(source) => source.read()?,
            _ => Value::Null,
        };
        run_on_shard(move |reactor| {
            let (args, body) = (self.clone(), body.clone());
            async move {
                let client = args.registry.client(&reactor, &args.connect).await?;
                execute(&client, args.command, &body, Rows { json: args.json }).await
            }
        })
    }
}

async fn execute(
    client: &Client,
    command: Command,
    body: &Value,
    rows: Rows,
) -> Result<(), Failure> {
    match command {
        Command::List { prefix, deleted } => {
            let prefix = escape(&in_all_contexts(client, prefix.unwrap_or_default()).await);
            let query = format!("subjectPrefix={prefix}&latestOnly=true&deleted={deleted}");
            rows.print("subject version id type deleted", list(client, &query).await?)
        }
        Command::Contexts => {
            let names = client.get("/contexts").await?;
            let names = names.as_array().into_iter().flatten();
            rows.print("context", names.map(|name| json!({ "context": name })))
        }
        Command::Versions { subject } => {
            rows.print("version id type deleted", versions(client, &subject).await?)
        }
        Command::Show { subject, version, id } => {
            let subject = escape(&subject.unwrap_or_default());
            let path = match (id, version) {
                (Some(id), _) => format!("/schemas/ids/{id}"),
                (None, Some(version)) => {
                    format!("/subjects/{subject}/versions/{version}?deleted=true")
                }
                (None, None) => format!("/subjects/{subject}/versions/latest"),
            };
            let schema = client.get(&path).await?;
            report(rows, &schema, readable(schema["schema"].as_str().unwrap_or_default()))
        }
        Command::Register(source) => {
            let path = format!("/subjects/{}/versions{}", escape(&source.subject), source.query());
            let added = client.call(Method::POST, &path, body).await?;
            let version = added["version"].as_i64().map(|it| format!(" as version {it}"));
            let (id, version) = (&added["id"], version.unwrap_or_default());
            report(
                rows,
                &added,
                format!("{} has the schema{version}, with id {id}", source.subject),
            )
        }
        Command::Check(source) => check(client, &source, body, rows).await,
        Command::Delete { subject, version, permanent } => {
            let version = version.map(|it| format!("/versions/{it}")).unwrap_or_default();
            let path = format!("/subjects/{}{version}?permanent={permanent}", escape(&subject));
            let deleted = client.call(Method::DELETE, &path, &Value::Null).await?;
            let how = if permanent { "permanently deleted" } else { "soft-deleted" };
            let versions = deleted.to_string().replace(['[', ']'], "");
            report(rows, &deleted, format!("{how} version {versions} of {subject}"))
        }
        Command::Config(config) => configure(client, config, rows).await,
    }
}

fn report(rows: Rows, json: &Value, text: String) -> Result<(), Failure> {
    if rows.json { print_json(json) } else { print(text + "\n") }
}

/// Others wrote the text, and must not control the terminal with it.
fn readable(text: &str) -> String {
    text.trim_end().replace(|c: char| c.is_control() && !"\n\t".contains(c), "\u{fffd}")
}

/// Adds the wildcard for contexts only where there are some: not every registry knows it.
async fn in_all_contexts(client: &Client, prefix: String) -> String {
    if client.has_context() || prefix.starts_with(":.") || prefix.starts_with(":*:") {
        return prefix;
    }
    let contexts = client.get("/contexts").await.unwrap_or_default();
    if contexts[1].is_null() { prefix } else { format!(":*:{prefix}") }
}

async fn versions(client: &Client, subject: &str) -> Result<Vec<Value>, Failure> {
    let path = format!("/subjects/{}/versions", escape(subject));
    let numbers = client.get(&format!("{path}?deleted=true")).await?;
    // Rows have the qualified name.
    let first = client.get(&format!("{path}/{}?deleted=true", numbers[0])).await?;
    let mut all = list(client, &format!("subjectPrefix={}&deleted=true", escape(subject))).await?;
    all.retain(|it| it["subject"] == first["subject"]);
    Ok(all)
}

async fn list(client: &Client, query: &str) -> Result<Vec<Value>, Failure> {
    let (mut rows, mut limit) = (Vec::new(), PAGE_ROWS);
    loop {
        let path = format!("/schemas?{query}&offset={}&limit={limit}", rows.len());
        let page = match client.get(&path).await {
            // The schemas are too large for one response.
            Err(Error::Api { code: 422, .. }) if limit > 1 => {
                limit /= 2;
                continue;
            }
            page => page?,
        };
        let page = page.as_array().map_or(&[][..], Vec::as_slice);
        rows.extend(page.iter().map(|it| {
            json!({
                "subject": it["subject"],
                "version": it["version"],
                "id": it["id"],
                "type": it["schemaType"].as_str().unwrap_or("AVRO"),
                "deleted": it["deleted"] == true,
            })
        }));
        if page.len() != limit {
            return Ok(rows);
        }
    }
}

async fn check(client: &Client, source: &Source, body: &Value, rows: Rows) -> Result<(), Failure> {
    let (subject, query) = (&source.subject, source.query());
    let path = format!("/compatibility/subjects/{}/versions{query}&verbose=true", escape(subject));
    let result = client.call(Method::POST, &path, body).await?;
    if result["is_compatible"] == true {
        return report(rows, &result, format!("the schema is compatible with {subject}"));
    }
    let reasons = result["messages"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let reasons = readable(&reasons.collect::<Vec<_>>().join("\n"));
    if is_about_invalid_schema(&reasons) {
        return Err(Failure::Failed(reasons));
    }
    report(rows, &result, reasons)?;
    Err(Failure::Failed(format!("the schema is incompatible with {subject}")))
}

async fn configure(client: &Client, args: Config, rows: Rows) -> Result<(), Failure> {
    let subject = args.subject.as_deref().map(|it| format!("/{}", escape(it))).unwrap_or_default();
    let (config, mode) = (format!("/config{subject}"), format!("/mode{subject}"));
    let set_mode = async || match &args.mode {
        Some(wanted) => {
            let path = format!("{mode}?force={}", args.force);
            client.call(Method::PUT, &path, &json!({ "mode": wanted })).await.map(drop)
        }
        None => Ok(()),
    };
    // A read-only mode would refuse the new level.
    let locks = args.mode.as_ref().is_some_and(|it| it.to_uppercase().starts_with("READONLY"));
    if !locks {
        set_mode().await?;
    }
    if let Some(level) = args.compatibility {
        client.call(Method::PUT, &config, &json!({ "compatibility": level.to_string() })).await?;
    }
    if let Some(policy) = &args.policy {
        let body = json!({ "compatibilityPolicy": policy.to_uppercase() });
        client.call(Method::PUT, &config, &body).await?;
    }
    if locks {
        set_mode().await?;
    }
    for path in [&mode, &config].into_iter().filter(|_| args.reset) {
        match client.call(Method::DELETE, path, &Value::Null).await {
            Err(error) if !error.is_not_found() => return Err(error.into()),
            _ => {}
        }
    }
    let config = client.get(&format!("{config}?defaultToGlobal=true")).await?;
    let mode = client.get(&format!("{mode}?defaultToGlobal=true")).await?;
    let (level, mode) = (&config["compatibilityLevel"], &mode["mode"]);
    let mut row = json!({ "subject": args.subject, "compatibility": level, "mode": mode });
    let mut columns = "subject compatibility mode";
    if let Some(policy) = config.get("compatibilityPolicy") {
        (row["policy"], columns) = (policy.clone(), "subject compatibility mode policy");
    }
    if rows.json { print_json(&row) } else { rows.print(columns, [row]) }
}
