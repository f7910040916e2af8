//! `ringlane rule usage`: what each prefix takes of its budgets and of the disks.

use std::time::Duration;

use clap::Args;
use ringlane_client::rules::{DescribeReservations, ListRules, TOTAL_BYTES, TOTAL_PARTITIONS};
use ringlane_client::usage::{DescribeGrowth, Growth};
use ringlane_client::{Client, manage};
use ringlane_command::failure::Failure;
use ringlane_command::output::{Table, eprint_line, print, print_json};
use ringlane_properties::rounded::{duration, size};
use serde_json::json;

use super::shown;
use crate::rows::warn_of_missing;

const TIMEOUT: Duration = Duration::from_secs(20);
const DAY_MS: i64 = 86_400_000;

/// Show what each prefix uses of its budgets, how it grows in a day, and when each disk is full.
///
/// RESERVED is what retention.bytes lets the topics keep, and SIZE what their replicas have now.
/// Growth continues the last one or two days, or the time since a broker's startup, until
/// retention holds a log.
#[derive(Args, Clone)]
pub(super) struct Usage {
    /// The prefixes, which need no rule [default: those of the rules, and all topics].
    #[arg(value_name = "PREFIX")]
    prefixes: Vec<String>,
    /// As JSON.
    #[arg(long)]
    json: bool,
}

impl Usage {
    pub(super) async fn run(self, client: &Client) -> Result<(), Failure> {
        let (rules, mut prefixes) = (manage::call(client, &ListRules {}).await?, self.prefixes);
        if prefixes.is_empty() {
            prefixes.extend(rules.iter().map(|rule| rule.prefix.clone()).chain([String::new()]));
        }
        prefixes.sort();
        prefixes.dedup();
        let reserved =
            manage::call(client, &DescribeReservations { prefixes: prefixes.clone() }).await?;
        let call = DescribeGrowth { prefixes: prefixes.clone() };
        let brokers = manage::call_brokers(client, TIMEOUT, &call).await?;
        warn_of_missing(&brokers.failed);
        for broker in &brokers.fenced {
            eprint_line(format!(
                "ringlane: warning: the result lacks broker {broker}, which is fenced"
            ));
        }
        let head = ["PREFIX", "TOPICS", "PARTITIONS", "RESERVED", "SIZE", "GROWTH/DAY"];
        let (mut table, mut of_prefixes) = (Table::new(&head), Vec::new());
        for (at, (prefix, reserved)) in prefixes.iter().zip(reserved).enumerate() {
            let rule = rules.iter().find(|rule| rule.prefix == *prefix);
            let [partitions_max, bytes_max] =
                [TOTAL_PARTITIONS, TOTAL_BYTES].map(|it| rule?.budget(it));
            let mut sum = Growth::default();
            for own in brokers.responses.iter().filter_map(|(_, broker)| broker.prefixes.get(at)) {
                sum.bytes += own.bytes;
                sum.daily_bytes = sum.daily_bytes.saturating_add(own.daily_bytes);
            }
            let of = |max: Option<String>| max.map(|max| format!(" of {max}")).unwrap_or_default();
            let unlimited = match reserved.unlimited_topics {
                0 => String::new(),
                count => format!(" (+{count} unlimited)"),
            };
            table.row(vec![
                shown(prefix),
                reserved.topics.to_string(),
                format!("{}{}", reserved.partitions, of(partitions_max.map(|it| it.to_string()))),
                format!("{}{}{unlimited}", size(reserved.bytes), of(bytes_max.map(size))),
                size(sum.bytes),
                signed_size(sum.daily_bytes),
            ]);
            of_prefixes.push(json!({
                "prefix": prefix, "topics": reserved.topics, "partitions": reserved.partitions,
                "partitions_max": partitions_max, "reserved_bytes": reserved.bytes,
                "reserved_bytes_max": bytes_max, "unlimited_topics": reserved.unlimited_topics,
                "size_bytes": sum.bytes, "daily_growth_bytes": sum.daily_bytes,
            }));
        }
        let head = ["BROKER", "DIRECTORY", "SIZE", "FREE", "GROWTH/DAY", "FULL-IN"];
        let (mut disks, mut of_disks) = (Table::new(&head), Vec::new());
        for (id, broker) in &brokers.responses {
            for it in &broker.directories {
                let Growth { bytes, daily_bytes } = it.growth;
                let full = it.full_in_ms.map_or("never".to_owned(), duration);
                let sizes = [size(bytes), size(it.free_bytes), signed_size(daily_bytes), full];
                disks.row([id.to_string(), it.path.clone()].into_iter().chain(sizes).collect());
                of_disks.push(json!({
                    "broker": id, "directory": it.path, "size_bytes": bytes,
                    "free_bytes": it.free_bytes, "daily_growth_bytes": daily_bytes,
                    "full_in_ms": it.full_in_ms, "measured_ms": broker.measured_ms,
                }));
            }
        }
        if self.json {
            return print_json(&json!({ "prefixes": of_prefixes, "directories": of_disks }));
        }
        print(format!("{}\n{}", table.text(), disks.text()))?;
        let measured = brokers.responses.iter().map(|(_, broker)| broker.measured_ms);
        if let Some(ms) = measured.filter(|ms| (1..DAY_MS).contains(ms)).min() {
            eprint_line(format!(
                "note: the growth is projected from only the last {}",
                duration(ms)
            ));
        }
        Ok(())
    }
}

fn signed_size(bytes: i64) -> String {
    format!("{}{}", if bytes < 0 { "-" } else { "+" }, size(bytes.unsigned_abs()))
}
