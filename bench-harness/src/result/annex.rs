//! What a result says besides the fields of `RunResult`: its conditions, and the requests that its
//! producers sent.
//!
//! Programs build that struct by its fields, so it cannot grow. These parts therefore live in its
//! `scenario`, and stand beside the scenario in `result.json`.

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

use crate::conditions::Conditions;
use crate::generator::Requests;
use crate::terminal::thousands;

const CONDITIONS: &str = "conditions";
const REQUESTS: &str = "requests";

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

pub(super) fn set_conditions(scenario: &mut Value, conditions: Option<&Conditions>) {
    scenario[CONDITIONS] = serde_json::to_value(conditions).expect("plain values");
}

pub(super) fn set_packing(scenario: &mut Value, packing: Option<Packing>) {
    scenario[REQUESTS] = serde_json::to_value(packing).expect("plain values");
}

pub(super) fn conditions(scenario: &Value) -> Option<Conditions> {
    Conditions::deserialize(&scenario[CONDITIONS]).ok()
}

pub(super) fn packing(scenario: &Value) -> Option<Packing> {
    Packing::deserialize(&scenario[REQUESTS]).ok()
}

/// Whether this key of a result's `scenario` is a setting.
pub(super) fn is_setting(key: &str) -> bool {
    ![CONDITIONS, REQUESTS].contains(&key)
}

/// The keys of `result.json` that the field `scenario` holds.
#[derive(Serialize, Deserialize)]
struct Keys {
    scenario: Value,
    #[serde(default)]
    conditions: Value,
    #[serde(default)]
    requests: Value,
}

pub(super) fn serialize<S: Serializer>(scenario: &Value, serializer: S) -> Result<S::Ok, S::Error> {
    let mut scenario = scenario.clone();
    let mut take =
        |key| scenario.as_object_mut().and_then(|all| all.remove(key)).unwrap_or_default();
    let (conditions, requests) = (take(CONDITIONS), take(REQUESTS));
    Keys { scenario, conditions, requests }.serialize(serializer)
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Value, D::Error> {
    let Keys { mut scenario, conditions, requests } = Keys::deserialize(deserializer)?;
    if let Some(all) = scenario.as_object_mut() {
        all.extend([(CONDITIONS.to_owned(), conditions), (REQUESTS.to_owned(), requests)]);
    }
    Ok(scenario)
}

#[test]
fn they_stand_beside_the_scenario_in_the_file_and_older_files_lack_them() {
    use super::RunResult;
    use crate::validity::tests::{result_of, sound};

    let mut measured = sound();
    measured.breakdown.conditions = Some(Conditions { brokers: 3, ..Conditions::default() });
    measured.breakdown.requests = Some(Requests { requests: 30, batches: 60, records: 900 });
    let result = result_of(&measured);
    let mut json = serde_json::to_value(&result).expect("plain values");
    assert!(json["conditions"]["brokers"] == 3 && json["scenario"].get(CONDITIONS).is_none());
    assert!(json["requests"]["per_s"] == 2.0 && json["requests"]["records_per_batch"] == 15.0);
    assert_eq!(RunResult::deserialize(&json).ok(), Some(result));
    json.as_object_mut().expect("an object").retain(|key, _| is_setting(key));
    let older = RunResult::deserialize(&json).expect("a result");
    assert_eq!((older.conditions(), older.packing()), (None, None));
}
