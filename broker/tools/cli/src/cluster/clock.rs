//! `ringlane cluster clock`: shows and confirms the steps of the brokers' clocks.

use clap::Args;
use ringlane_client::clock::{self, ClockStatus, ConfirmClock, in_words};
use ringlane_client::{Client, cluster, manage};
use ringlane_command::connect::Connect;
use ringlane_command::failure::Failure;
use serde_json::{Value, json};

use crate::rows::Rows;

/// Show the time of each live broker, and the steps of its clock that it holds back.
///
/// A broker counts only the time that it has seen pass towards retention and expiry. A clock that
/// is set forward, a suspended host and a long outage thus delete nothing at once. Nothing needs
/// to be done: what is stored stays for at most one more retention period.
#[derive(Args, Clone)]
#[command(after_help = "Examples:
  ringlane cluster clock
  ringlane cluster clock --confirm")]
pub(super) struct Clock {
    /// Let the steps count as time that has passed. This deletes the records and offsets that have
    /// expired by the clock. A broker that is over ten minutes away from this host's time refuses.
    #[arg(long)]
    confirm: bool,
    #[command(flatten)]
    rows: Rows,
    #[command(flatten)]
    connect: Connect,
}

impl Clock {
    pub(super) fn run(self) -> Result<(), Failure> {
        self.connect.clone().run(move |client| show(client, self.clone()))
    }
}

async fn show(client: Client, args: Clock) -> Result<(), Failure> {
    let brokers = cluster::describe(&client).await?.brokers;
    let live = brokers.iter().filter(|broker| !broker.is_fenced).map(|broker| broker.id);
    let (mut rows, mut failures) = (Vec::new(), Vec::new());
    for (id, response) in clock::of_brokers(&client, live.collect()).await {
        let mut fail = |reason: String| failures.push(format!("broker {id}: {reason}"));
        let status = match response {
            Some(Ok(status)) => status,
            other => {
                let error = other.and_then(Result::err).map(Failure::from);
                fail(error.map_or("it has not responded".to_owned(), |it| it.to_string()));
                continue;
            }
        };
        let mut row = row(id, &status);
        if args.confirm && !status.steps.is_empty() {
            let call = ConfirmClock { time_ms: client.reactor().wall_clock_ms() };
            let result = manage::call_node(&client, id, &call).await;
            row["confirmed"] =
                result.map_err(|it| fail(Failure::from(it).to_string())).is_ok().into();
        }
        rows.push(row);
    }
    let confirmed = if args.confirm { " confirmed" } else { "" };
    let printed = args.rows.print(&format!("broker clock_time_ms held_back{confirmed}"), rows);
    if failures.is_empty() { printed } else { Err(Failure::Lines(failures)) }
}

fn row(id: i32, status: &ClockStatus) -> Value {
    let sum_ms = status.steps.iter().fold(0, |sum, step| step.by_ms.saturating_add(sum));
    let held_back = status.steps.last().map(|last| {
        format!("{}, last {} ago ({})", in_words(sum_ms), in_words(last.age_ms), last.kind)
    });
    json!({
        "broker": id, "clock_time_ms": status.time_ms, "held_back": held_back,
        "steps": status.steps,
    })
}
