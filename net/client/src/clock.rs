//! The calls that show and confirm the steps of the brokers' clocks.

use std::time::Duration;

use ringlane_reactor::Queue;
use serde::{Deserialize, Serialize};

use crate::client::Client;
use crate::error::Error;
use crate::manage::{self, Call};
use crate::metadata::NodeId;

const BROKERS_AT_ONCE: usize = 64;
const TIMEOUT: Duration = Duration::from_secs(3);

/// An older step no longer matters to the default retention, so only `ringlane cluster clock`
/// shows it.
pub(crate) const RECENT_MS: i64 = 7 * 86_400_000;
/// Recent steps that add up to less are not worth an operator's attention.
const NOTABLE_MS: i64 = 60_000;

/// Asks one broker about its clock.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct DescribeClock {}

impl Call for DescribeClock {
    const NAME: &str = "clock.describe";
    type Response = ClockStatus;
}

/// A broker's clock.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct ClockStatus {
    /// Its time, in milliseconds since 1970.
    pub time_ms: i64,
    /// For how long the broker has run without a step of its clock.
    pub steady_ms: i64,
    /// The steps forward that do not count towards any age, the oldest first.
    pub steps: Vec<Step>,
    /// The same in the form from which a new broker goes on.
    pub encoded: String,
}

/// A step forward that was neither undone nor confirmed.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct Step {
    /// `forward`, `return` or `outage`.
    pub kind: String,
    /// Its size.
    pub by_ms: i64,
    /// The time that has passed since.
    pub age_ms: i64,
}

impl ClockStatus {
    /// Returns the sum of the recent steps.
    pub fn recent_ms(&self) -> i64 {
        let recent = self.steps.iter().filter(|step| step.age_ms < RECENT_MS);
        recent.fold(0, |sum, step| step.by_ms.saturating_add(sum))
    }

    /// Returns what an operator should know of the recent steps, beginning with "clock".
    pub fn notice(&self) -> Option<String> {
        let recent_ms = Some(self.recent_ms()).filter(|ms| *ms >= NOTABLE_MS)?;
        Some(format!(
            "clock has advanced by {} that the broker did not see pass, so that time does not \
             count for retention and expiry; if the clock is right, `ringlane cluster clock \
             --confirm` makes it count",
            in_words(recent_ms)
        ))
    }
}

/// Returns the size of a difference between clocks, rounded, for people.
pub fn in_words(ms: i64) -> String {
    match ms.unsigned_abs().saturating_add(30_000) / 60_000 {
        ..2 => format!("{} seconds", ms.unsigned_abs() / 1000),
        minutes @ ..120 => format!("{minutes} minutes"),
        minutes @ ..2880 => format!("{} hours", (minutes + 30) / 60),
        minutes => format!("{} days", (minutes + 720) / 1440),
    }
}

/// Tells one broker that its clock is right, so that what has expired by it is deleted.
#[derive(Serialize, Deserialize, Clone, Debug)]
pub struct ConfirmClock {
    /// The time that the operator takes for the right one. A clock that is far from it stays
    /// unconfirmed.
    pub time_ms: i64,
}

impl Call for ConfirmClock {
    const NAME: &str = "clock.confirm";
    type Response = ();
}

/// Asks each of `brokers` about its clock. `None` stands for no response in time.
pub async fn of_brokers(
    client: &Client,
    brokers: Vec<NodeId>,
) -> Vec<(NodeId, Option<Result<ClockStatus, Error>>)> {
    let shared = client.clone();
    let ask = async move |id: NodeId| {
        let call = manage::call_node(&shared, id, &DescribeClock {});
        (id, shared.reactor().timeout(TIMEOUT, call).await.ok())
    };
    client.reactor().for_each(Queue::Client, BROKERS_AT_ONCE, brokers, ask).await
}
