//! The requests that the producers of a run have sent.

use serde::{Deserialize, Serialize};

use crate::generator::Requests;
use crate::terminal::thousands;

/// How the producers packed the records of the measured time.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
pub(crate) struct Packing {
    /// Produce requests a second.
    pub(crate) per_s: f64,
    pub(crate) records_per_batch: f64,
    pub(crate) batches_per_request: f64,
}

impl Packing {
    /// `None` if nothing was sent.
    pub(crate) fn of(sent: Requests, seconds: f64) -> Option<Self> {
        (sent.requests > 0 && seconds > 0.0).then(|| Self {
            per_s: sent.requests as f64 / seconds,
            records_per_batch: sent.records as f64 / sent.batches as f64,
            batches_per_request: sent.batches as f64 / sent.requests as f64,
        })
    }

    pub(crate) fn sentence(&self) -> String {
        let Self { per_s, records_per_batch, batches_per_request } = *self;
        let per_s = if per_s < 10.0 { format!("{per_s:.1}") } else { thousands(per_s) };
        format!(
            "{per_s} requests/s, with {batches_per_request:.1} batches in a request and \
             {records_per_batch:.1} records in a batch"
        )
    }
}

#[test]
fn they_stand_beside_the_scenario_in_the_file_and_older_files_lack_them() {
    use super::RunResult;
    use crate::conditions::Conditions;
    use crate::validity::tests::{result_of, sound};

    let mut measured = sound();
    measured.breakdown.conditions = Some(Conditions { brokers: 3, ..Conditions::default() });
    measured.breakdown.requests = Some(Requests { requests: 30, batches: 60, records: 900 });
    let result = result_of(&measured);
    let mut json = serde_json::to_value(&result).expect("plain values");
    assert!(json["conditions"]["brokers"] == 3 && json["scenario"].get("conditions").is_none());
    assert!(json["requests"]["per_s"] == 2.0 && json["requests"]["records_per_batch"] == 15.0);
    assert_eq!(RunResult::deserialize(&json).ok(), Some(result));
    json.as_object_mut()
        .expect("an object")
        .retain(|key, _| !["conditions", "requests"].contains(&key.as_str()));
    let older = RunResult::deserialize(&json).expect("a result");
    assert_eq!((older.conditions.clone(), older.packing), (None, None));
}
