//! `ringlane rule`: bounds and budgets for the topics with a prefix.

mod usage;

use clap::{ArgGroup, Args, Subcommand};
use ringlane_client::rules::{ListRules, ListViolations, Rule, SetRule};
use ringlane_client::{Client, manage};
use ringlane_command::amounts::convert_settings;
use ringlane_command::connect::Connect;
use ringlane_command::failure::Failure;
use ringlane_command::key_value;
use ringlane_command::output::{Table, eprint_line, print, print_json, print_line};
use ringlane_properties::did_you_mean;
use serde_json::json;

use crate::rows::Rows;

/// Bound the replicas, partitions, settings and disk space of topics, by prefix.
#[derive(Args)]
#[command(after_help = "What a rule can bound:
  replicas, partitions   of each topic
  any topic setting      the value that takes effect, also if that is the default
  total.partitions       of all topics with the prefix
  total.bytes            what they reserve: replicas x (retention.bytes + segment.bytes)

For each of these, the longest prefix that bounds it decides. All totals hold.

Examples:
  ringlane rule set '' --min replicas=3 --allow ringlane.durable=true
  ringlane rule set ml. --max retention.ms=7d --max total.bytes=5TiB
  ringlane rule set ml. --allow cleanup.policy=delete --allow cleanup.policy=compact
  ringlane rule violations
  ringlane rule usage")]
pub struct Rules {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Subcommand, Clone)]
enum Command {
    /// List the rules.
    List {
        #[command(flatten)]
        rows: Rows,
    },
    Set(Set),
    /// Delete the rule of a prefix.
    Delete {
        /// The prefix, or '' for the rule for all topics.
        prefix: String,
    },
    /// List the topics that break a rule, such as those that are older than it.
    Violations {
        /// Only topics with this prefix.
        #[arg(default_value = "", hide_default_value = true)]
        prefix: String,
        #[command(flatten)]
        rows: Rows,
    },
    Usage(usage::Usage),
}

/// Create the rule of a prefix, or change its bounds. Bounds that are not named stay.
///
/// A request that would break a rule gets POLICY_VIOLATION, whoever sends it. Existing topics stay
/// as they are, and may be changed in any way that does not take them further from a bound.
#[derive(Args, Clone)]
#[command(group = ArgGroup::new("bound").required(true).multiple(true))]
struct Set {
    /// The rule holds for the topics whose names begin with this. '' covers all topics.
    prefix: String,
    /// A lowest value, such as replicas=3. May be given more than once, as may the next three.
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value, group = "bound")]
    min: Vec<(String, String)>,
    /// A highest value, such as retention.ms=7d or total.bytes=5TiB.
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value, group = "bound")]
    max: Vec<(String, String)>,
    /// An allowed value, such as ringlane.durable=true. Those of one key replace its earlier ones.
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value, group = "bound")]
    allow: Vec<(String, String)>,
    /// Remove the bounds of this key.
    #[arg(long, value_name = "KEY", group = "bound")]
    unset: Vec<String>,
    /// Print the new rule as JSON.
    #[arg(long)]
    json: bool,
}

impl Rules {
    /// Runs the command.
    pub fn run(mut self) -> Result<(), Failure> {
        if let Command::Set(Set { min, max, allow, .. }) = &mut self.command {
            [min, max, allow].into_iter().try_for_each(|bounds| convert_settings(bounds))?;
        }
        self.connect.run(move |client| run(client, self.command.clone()))
    }
}

async fn run(client: Client, command: Command) -> Result<(), Failure> {
    let client = &client;
    match command {
        Command::List { rows } => {
            let rules = manage::call(client, &ListRules {}).await?;
            if rows.json {
                return print_json(&json!(rules));
            }
            let mut table = Table::new(&["PREFIX", "RULE"]);
            rules.iter().for_each(|rule| table.row(vec![shown(&rule.prefix), rule.to_string()]));
            print(table.text())
        }
        Command::Set(args) => set(client, args).await,
        Command::Delete { prefix } => {
            let rules = manage::call(client, &ListRules {}).await?;
            if rules.iter().all(|rule| rule.prefix != prefix) {
                let hint = did_you_mean(&prefix, rules.iter().map(|rule| rule.prefix.as_str()));
                return Err(format!("there is no rule for {}{hint}", shown(&prefix)).into());
            }
            let rule = Rule { prefix: prefix.clone(), ..Rule::default() };
            manage::call(client, &SetRule { rule, validate_only: false }).await?;
            print_line(format!("deleted the rule for {}", shown(&prefix)))
        }
        Command::Violations { prefix, rows } => {
            let topics = manage::call(client, &ListViolations { prefix }).await?;
            let each = topics.iter().flat_map(|(topic, all)| all.iter().map(move |it| (topic, it)));
            rows.print(
                "topic violation",
                each.map(|(topic, it)| json!({ "topic": topic, "violation": it })),
            )
        }
        Command::Usage(args) => args.run(client).await,
    }
}

/// No topic name has a parenthesis.
pub(crate) fn shown(prefix: &str) -> String {
    if prefix.is_empty() { "(all)".to_owned() } else { prefix.to_owned() }
}

async fn set(client: &Client, args: Set) -> Result<(), Failure> {
    let Set { prefix, min, max, allow, unset, json } = args;
    let stored =
        manage::call(client, &ListRules {}).await?.into_iter().find(|it| it.prefix == prefix);
    let mut rule = stored.unwrap_or_else(|| Rule { prefix: prefix.clone(), ..Rule::default() });
    if let Some(key) = unset.iter().find(|key| rule.subjects().all(|it| it != *key)) {
        let hint = did_you_mean(key, rule.subjects());
        return Err(format!("the rule for {} does not bound {key}{hint}", shown(&prefix)).into());
    }
    // A key has either a range or allowed values.
    for key in unset.iter().chain(allow.iter().map(|(key, _)| key)) {
        _ = (rule.min.remove(key), rule.max.remove(key), rule.allow.remove(key));
    }
    min.iter().chain(&max).for_each(|(key, _)| drop(rule.allow.remove(key)));
    rule.min.extend(min);
    rule.max.extend(max);
    allow.into_iter().for_each(|(key, value)| rule.allow.entry(key).or_default().push(value));
    manage::call(client, &SetRule { rule: rule.clone(), validate_only: false }).await?;
    match (json, rule.is_empty()) {
        (true, _) => print_json(&json!(rule))?,
        (false, true) => print_line(format!("deleted the rule for {}", shown(&prefix)))?,
        (false, false) => print_line(format!("{}: {rule}", shown(&prefix)))?,
    }
    let violations = manage::call(client, &ListViolations { prefix }).await.unwrap_or_default();
    if !violations.is_empty() {
        eprint_line(format!(
            "note: existing topics break a rule ({}); `ringlane rule violations` lists them",
            violations.len()
        ));
    }
    Ok(())
}
