//! `ringlane apply` and `ringlane export`: topics and users as Strimzi's `KafkaTopic` and
//! `KafkaUser` resources. There is no state file: the files are compared with the cluster, which
//! records what was declared.

mod execute;
mod export;
mod field;
mod files;
mod kustomize;
mod model;
mod omissions;
mod outages;
mod ownership;
mod passwords;
mod plan;
mod pruning;
mod resources;
mod rollback;
mod rules;
mod scalars;
mod secrets;
mod step;
mod survey;
mod yaml;

use std::path::PathBuf;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use model::{Declared, Scope};
use ringlane_client::Client;
use ringlane_client::managed::Names;
use ringlane_command::connect::Connect;
use ringlane_command::failure::Failure;
use ringlane_command::output::{Table, eprint_line, print, print_json, print_line};
use serde_json::{Value, json};
use step::Step;

use crate::question;

/// Create and update topics, users, ACLs, quotas and rules to match Strimzi KafkaTopic and
/// KafkaUser files, and TopicRule files.
///
/// The command prints the plan, validates it with the cluster, and applies it. For each topic or
/// user in the files, it removes the settings, ACLs and quotas that the files omit. Other topics
/// and users are kept, unless --prune selects them. Notes list everything that is skipped, is
/// exempt from pruning, or cannot be made to match.
#[derive(Args, Clone)]
#[command(after_help = "Examples:
  ringlane export > cluster.yaml
  ringlane apply -f cluster.yaml --dry-run            exit code 3 if anything would change
  ringlane apply -f kafka/ --secrets /run/secrets
  ringlane apply -f shop/ --prune shop.               also deletes shop.* no longer in the files
  kubectl kustomize prod/ | ringlane apply -f -

A SCRAM user's password is the first of:
  the variable RINGLANE_PASSWORD_NAME   the user's name in capitals, with _ for other characters
  a Secret among the files              named by secretKeyRef; by default NAME, key `password`
  the file DIR/SECRET/KEY of --secrets  the same Secret, as Kubernetes mounts it
If there is none, an existing user keeps the current password.")]
pub struct Apply {
    /// A YAML or JSON file, a directory with such files, or - for standard input. May be given more
    /// than once.
    #[arg(long = "file", short, value_name = "PATH", required = true)]
    files: Vec<PathBuf>,
    /// Show and validate the plan, and change nothing. The exit code is 3 if anything would change.
    #[arg(long)]
    dry_run: bool,
    /// Delete topics (with all their records) and users that have this name prefix, were applied by
    /// an earlier run, and are no longer in the files. Topics are pruned only if the files contain
    /// a KafkaTopic, and users only if they contain a KafkaUser. May be given more than once.
    #[arg(long, value_name = "PREFIX", value_parser = NonEmptyStringValueParser::new())]
    prune: Vec<String>,
    /// Let --prune also delete topics and users that `apply` does not manage, such as topics that
    /// applications created.
    #[arg(long, requires = "prune")]
    prune_unmanaged: bool,
    /// Do not ask for confirmation before a change that deletes records.
    #[arg(long, short)]
    yes: bool,
    /// Roll back to an earlier revision of the files. No topic, user or record is deleted, and
    /// changes that cannot be undone are skipped. Whatever --prune selects is kept, but is no
    /// longer managed.
    #[arg(long)]
    rollback: bool,
    /// A directory with one directory for each Secret, and in it one file for each key.
    #[arg(long, value_name = "DIR")]
    secrets: Option<PathBuf>,
    /// Apply only the resources whose label strimzi.io/cluster has this value or is absent.
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
    /// Print the plan as JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: Connect,
}

/// Print the topics, users, ACLs, quotas and rules as files for `ringlane apply` or for Strimzi.
///
/// Notes on standard error name what is left out, such as passwords, internal topics, logins with
/// SCRAM-SHA-256, and the quotas of client ids, of addresses and of the default user.
#[derive(Args, Clone)]
#[command(after_help = "Examples:
  ringlane export > cluster.yaml
  ringlane export --only topics --prefix shop. --cluster my-cluster")]
pub struct Export {
    /// Only this kind.
    #[arg(long, value_name = "KIND", value_parser = ["topics", "users", "rules"])]
    only: Option<String>,
    /// Only names that begin with this.
    #[arg(long, default_value = "", hide_default_value = true)]
    prefix: String,
    /// Add the label strimzi.io/cluster with this value. Strimzi's operators select resources by
    /// it.
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
    /// As one JSON document of the kind List.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: Connect,
}

impl Apply {
    /// Runs the command.
    pub fn run(self) -> Result<(), Failure> {
        let files::Input { mut files, skipped } = files::read(&self.files)?;
        kustomize::remove_plain(&mut files, self.cluster.is_some())?;
        let documents: Vec<_> = files.into_iter().flat_map(|file| file.documents).collect();
        let (mut declared, secrets) = resources::parse(&documents, self.cluster.as_deref())?;
        for path in skipped {
            let note = format!(
                "skipped {}: it is hidden, or its extension is not .yaml, .yml or .json",
                path.display()
            );
            if !self.prune.is_empty() {
                let remedy = "rename, expand or remove the file, because --prune could otherwise \
                     delete the resources in it";
                return Err(format!("{note}; {remedy}").into());
            }
            declared.notes.push(note);
        }
        passwords::resolve(&mut declared, &secrets, self.secrets.as_deref())?;
        declared.notes.iter().for_each(|note| eprint_line(format!("note: {note}")));
        self.connect.clone().run(move |client| apply(client, declared.clone(), self.clone()))
    }
}

async fn apply(client: Client, declared: Declared, args: Apply) -> Result<(), Failure> {
    let scope = Scope {
        prefixes: args.prune,
        takes_unmanaged: args.prune_unmanaged,
        is_rollback: args.rollback,
    };
    let found = survey::compare(&client, &declared, &scope.prefixes).await?;
    let mut plan = plan::plan(&declared, &found, &scope)?;
    let warnings = execute::validate(&client, &mut plan, scope.is_rollback).await;
    if args.dry_run && !plan.steps.iter().all(Step::is_drift) {
        plan.notes.push(
            "passwords cannot be compared, because this listener does not offer SCRAM-SHA-512"
                .into(),
        );
    }
    print_plan(&plan.steps, args.json)?;
    plan.notes.iter().for_each(|note| eprint_line(format!("note: {note}")));
    let warnings = warnings.map_err(|failure| failure.and("nothing was changed"))?;
    warnings.iter().for_each(|warning| eprint_line(format!("warning: {warning}")));
    if !args.dry_run {
        let changes = Vec::from_iter(plan.steps.iter().filter_map(Step::change));
        question::ask_about_loss(&client, args.yes, &changes).await?;
        let done = execute::carry_out(&client, &plan.steps).await;
        // After a failure, too: what was created is managed, and what was not deleted still is.
        let released = if done.is_ok() { &plan.released } else { &Names::default() };
        let calls = ownership::changes(&declared, &found, released);
        let refused = ownership::record(&client, &calls).await;
        done?;
        let refused = refused?.join(", ");
        if !refused.is_empty() && !scope.prefixes.is_empty() {
            let needs = "this requires an upgraded cluster, and permission to delete them";
            eprint_line(format!(
                "warning: cannot record whether {refused} are managed by `apply`: {needs}"
            ));
        }
    }
    let count = plan.steps.iter().filter(|step| step.is_drift()).flat_map(Step::rows).count();
    if !args.json {
        print_line(summary(count, declared.notes.len() + plan.notes.len(), args.dry_run))?;
    }
    if args.dry_run && count > 0 { Err(Failure::Drift) } else { Ok(()) }
}

fn summary(changes: usize, notes: usize, is_dry_run: bool) -> String {
    let counted = format!("{changes} change{}", if changes == 1 { "" } else { "s" });
    let outcome = match changes {
        0 if notes == 0 => "the cluster matches the files".to_owned(),
        0 => "no changes".to_owned(),
        _ if is_dry_run => format!("dry run: {counted} to make"),
        _ => format!("made {counted}"),
    };
    match notes {
        0 => outcome,
        1 => format!("{outcome}; see the note for what is left unchanged"),
        _ => format!("{outcome}; see the {notes} notes for what is left unchanged"),
    }
}

fn print_plan(steps: &[Step], is_json: bool) -> Result<(), Failure> {
    let rows = steps.iter().flat_map(Step::rows);
    if is_json {
        let keys = ["action", "kind", "name", "change"];
        let object = |row: [String; 4]| keys.into_iter().zip(row).collect::<Value>();
        return print_json(&rows.map(object).collect());
    }
    let mut table = Table::new(&["ACTION", "KIND", "NAME", "CHANGE"]);
    rows.for_each(|row| table.row(row.into()));
    if steps.is_empty() { Ok(()) } else { print(table.text() + "\n") }
}

impl Export {
    /// Runs the command.
    pub fn run(self) -> Result<(), Failure> {
        self.connect.clone().run(move |client| export(client, self.clone()))
    }
}

async fn export(client: Client, args: Export) -> Result<(), Failure> {
    let (mut items, cluster) = (Vec::new(), args.cluster.as_deref());
    let mut notes = omissions::Notes::default();
    let wants = |kind| args.only.as_deref().is_none_or(|only| only == kind);
    if wants("rules") {
        match rules::list(&client).await {
            Ok(mut all) => {
                all.retain(|rule| rule.prefix.starts_with(&args.prefix));
                items.extend(all.iter().map(|rule| export::rule(rule, cluster)));
            }
            Err(error) if args.only.is_some() => return Err(error.into()),
            Err(error) => notes.0.push(format!("the rules for topics are left out: {error}")),
        }
    }
    if wants("topics") {
        let is_wanted =
            |name: &str| name.starts_with(&args.prefix) && name != ringlane_registry::TOPIC;
        let (topics, names) = survey::topics(&client, &is_wanted).await?;
        notes.topics(&topics, names.keys().filter(|name| name.starts_with(&args.prefix)));
        items.extend(topics.iter().map(|(name, topic)| export::topic(name, topic, cluster)));
    }
    if wants("users") {
        let mut users = survey::users(&client).await?.0;
        users.retain(|name, _| !name.is_empty() && model::has_prefix(name, &args.prefix));
        notes.users(&users);
        notes.shared_access(&client).await?;
        items.extend(users.iter().map(|(name, user)| export::user(name, user, cluster)));
    }
    if args.only.is_none() && args.prefix.is_empty() {
        notes.other_kinds(&client).await;
    }
    notes.0.iter().for_each(|note| eprint_line(format!("note: {note}")));
    if args.json {
        return print_json(&json!({ "apiVersion": "v1", "kind": "List", "items": items }));
    }
    print(items.iter().map(yaml::write).collect::<String>())
}
