//! Has a broker check every topic, and take the store over if the result would be complete.

use std::collections::BTreeMap;
use std::time::Duration;

use ringlane_client::remote::{PollTakeOver, TakeOverReport};
use ringlane_client::{Client, manage};
use ringlane_command::failure::Failure;
use ringlane_command::output::eprint_line;
use ringlane_wire::ErrorCode;

const FIRST_REPORT: Duration = Duration::from_secs(2);
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// Polls `call` until it is done, and prints what it changes. It fails on a gap that `call` does
/// not accept.
pub(super) async fn run(client: &Client, call: &PollTakeOver) -> Result<TakeOverReport, Failure> {
    let report = poll(client, call).await?;
    let mut by_reason = BTreeMap::<&str, Vec<&str>>::new();
    for (topic, gap) in &report.gaps {
        by_reason.entry(gap).or_default().push(topic);
    }
    let line =
        |(gap, topics): (&&str, &Vec<&str>)| format!("cannot restore {}: {gap}", topics.join(", "));
    let gaps = Vec::from_iter(by_reason.iter().map(line));
    if !gaps.is_empty() && !call.accept_gaps {
        return Err(Failure::Lines(gaps).and(
            "Nothing was changed, and this cluster did not take ownership of the remote store. \
             Remove the causes, name only the topics that you want, or add --accept-gaps.",
        ));
    }
    gaps.iter().for_each(|gap| eprint_line(format!("Warning: {gap}")));
    let prefix = if report.is_taken { "Topic" } else { "After the takeover, topic" };
    report
        .changes
        .iter()
        .for_each(|(topic, change)| eprint_line(format!("{prefix} {topic}: {change}.")));
    if report.is_taken {
        eprint_line("This cluster owns the remote store.");
    }
    Ok(report)
}

async fn poll(client: &Client, call: &PollTakeOver) -> Result<TakeOverReport, Failure> {
    let mut next_report = client.reactor().now() + FIRST_REPORT;
    loop {
        let polled = match manage::call(client, call).await {
            Err(error) if error.code() == Some(ErrorCode::UNSUPPORTED_VERSION) => {
                let problem = "the broker's release cannot check a takeover before it changes \
                               anything; upgrade the brokers first";
                return Err(problem.to_owned().into());
            }
            polled => polled?,
        };
        if let Some(report) = polled.report {
            return Ok(report);
        } else if client.reactor().now() >= next_report {
            eprint_line(format!(
                "Checking: {} of {} topics done",
                polled.topics_done, polled.topics
            ));
            next_report = client.reactor().now() + REPORT_INTERVAL;
        }
    }
}
