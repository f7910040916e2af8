//! Optional settings of a scenario. Like those of [`crate::settings`], each is a flag and a key of
//! a scenario file. Results mention them only if they are set.

use clap::{Args, ValueEnum};
use ringlane_reactor::Rng;
use serde::{Deserialize, Serialize};

use crate::record::HEADER_BYTES;
use crate::scenario::Scenario;
use crate::units::Span;

/// Each producer and group member has its own connections.
const CLIENTS_MAX: u64 = 20_000;
const POOL_BYTES_MAX: u64 = 256 << 20;

/// Replication, and the settings that OpenMessaging workloads need.
#[derive(Args, Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
#[command(next_help_heading = "Scenario (each is also a key of a scenario file)")]
pub struct Extras {
    /// Replication factor of the topics [default: the target's default.replication.factor]
    #[arg(long, value_name = "COUNT")]
    pub replicas: Option<i16>,
    /// When Ringlane commits a record (ringlane.commit). Other brokers always wait for the ISR
    /// [default: the target's setting]
    #[arg(long, value_name = "MODE")]
    pub commit: Option<Commit>,
    /// Give each topic its own producers and groups, instead of sharing them [default: false]
    #[arg(long, value_name = "BOOL")]
    pub per_topic: Option<bool>,
    /// The fraction of each value that is random. The rest is zeros, which compress [default: 1]
    #[arg(long, value_name = "FRACTION")]
    pub random_share: Option<f64>,
    /// Number of distinct values [default: 1000 with --random-share]
    #[arg(long, value_name = "COUNT")]
    pub payload_pool: Option<u32>,
    /// Send records without a key to one random partition until a batch is full, as Java's producer
    /// does, instead of round-robin [default: false]
    #[arg(long, value_name = "BOOL")]
    pub sticky: Option<bool>,
    /// With --rate max, measure the rate that the target can sustain. Producers wait for consumers
    /// that fall behind. The warm-up and the measurement are each extended by up to this time,
    /// until the page cache of a broker on this host is steady [default: off; compare: 45s]
    #[arg(long, value_name = "TIME")]
    pub sustain: Option<Span>,
    /// With --rate max and one producer, send a record only when the last one is acknowledged, like
    /// an application that waits for each send [default: false]
    #[arg(long, value_name = "BOOL")]
    pub one_at_a_time: Option<bool>,
}

/// Which replicas of a Ringlane topic must have a record before `acks=all` is acknowledged.
#[derive(ValueEnum, Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Commit {
    /// All in-sync replicas, as in Kafka
    Isr,
    /// A majority of the replicas, and at least min.insync.replicas
    Quorum,
}

impl Commit {
    /// Returns the topic's setting.
    pub(crate) fn setting(self) -> (String, String) {
        let value = if self == Self::Quorum { "quorum" } else { "isr" };
        ("ringlane.commit".to_owned(), value.to_owned())
    }
}

impl Extras {
    /// Fills the unset values from `others`.
    pub(crate) fn or(self, others: Self) -> Self {
        Self {
            replicas: self.replicas.or(others.replicas),
            commit: self.commit.or(others.commit),
            per_topic: self.per_topic.or(others.per_topic),
            random_share: self.random_share.or(others.random_share),
            payload_pool: self.payload_pool.or(others.payload_pool),
            sticky: self.sticky.or(others.sticky),
            sustain: self.sustain.or(others.sustain),
            one_at_a_time: self.one_at_a_time.or(others.one_at_a_time),
        }
    }

    pub(crate) fn is_one_at_a_time(&self) -> bool {
        self.one_at_a_time == Some(true)
    }

    /// Checks the values against each other and against `scenario`.
    pub(crate) fn check(&self, scenario: &Scenario) -> Result<(), String> {
        let per_set = u64::from(scenario.producers + scenario.groups * scenario.consumers);
        let clients = per_set * u64::from(self.client_sets(scenario));
        if self.replicas.is_some_and(|replicas| replicas < 1) || self.payload_pool == Some(0) {
            return Err("replicas and payload-pool must be at least 1".into());
        }
        if self.random_share.is_some_and(|share| !(0.0..=1.0).contains(&share)) {
            return Err("random-share must be from 0 to 1".into());
        }
        let has_old_records = scenario.late_readers > 0 || scenario.history.0 > 0;
        if self.sustain.is_some() && (scenario.is_open_loop() || has_old_records) {
            return Err(
                "sustain needs --rate max, and cannot be combined with --backlog or --history"
                    .into(),
            );
        }
        let is_alone = scenario.producers * self.client_sets(scenario) == 1;
        let can_wait = is_alone && !scenario.is_open_loop() && !scenario.has_transactions();
        if self.is_one_at_a_time() && !can_wait {
            return Err(
                "one-at-a-time needs --rate max and --producers 1, without transactions".into()
            );
        }
        if self.per_topic == Some(true) && clients > CLIENTS_MAX {
            return Err(format!(
                "{clients} producers and consumers exceed the limit of {CLIENTS_MAX}: lower \
                 --topics, or share the clients with --per-topic false"
            ));
        }
        Ok(())
    }

    /// How many times the scenario's producers and groups exist.
    pub(crate) fn client_sets(&self, scenario: &Scenario) -> u32 {
        if self.per_topic == Some(true) { scenario.topics } else { 1 }
    }

    /// The bodies of the pool, concatenated. `None` if values are plain random bytes.
    pub(crate) fn payloads(&self, scenario: &Scenario) -> Option<Vec<u8>> {
        let count = self.payload_pool.or(self.random_share.map(|_| 1000))?;
        let body_bytes = (scenario.record_size.range().1 - HEADER_BYTES as u64).max(1);
        let random_bytes = (body_bytes as f64 * self.random_share.unwrap_or(1.0)) as u64;
        let pool_bytes = u64::from(count).min(POOL_BYTES_MAX / body_bytes) * body_bytes;
        let mut rng = Rng::new(1);
        let byte = |at: u64| if at % body_bytes < random_bytes { rng.next_u64() as u8 } else { 0 };
        Some((0..pool_bytes).map(byte).collect())
    }

    /// The text of a scenario file with these settings and `scenario`.
    pub(crate) fn write_with(&self, scenario: &Scenario) -> String {
        scenario.write() + &toml::to_string(self).expect("settings are plain values")
    }

    /// Adds the values that are set to a result's `scenario`.
    pub(crate) fn add_to(&self, scenario: &mut serde_json::Value) {
        let own = serde_json::to_value(self).expect("settings are plain values");
        for (key, value) in own.as_object().into_iter().flatten().filter(|it| !it.1.is_null()) {
            scenario[key] = value.clone();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::Settings;

    #[test]
    fn a_scenario_file_repeats_the_extras() {
        let text = "Replicas = 3\ncommit = \"quorum\"\nrandom-share = 0.25\npayload-pool = 2\n\
                    record-size = 132";
        let (settings, extras) = Settings::read_with_extras(text).expect("valid");
        let scenario = Scenario::new(settings).expect("valid");
        let (_, again) = Settings::read_with_extras(&extras.write_with(&scenario)).expect("valid");
        assert_eq!((again, again.replicas, again.commit), (extras, Some(3), Some(Commit::Quorum)));

        let pool = extras.payloads(&scenario).expect("a pool");
        assert_eq!(pool.len(), 200);
        assert!(pool[..25] != pool[100..125] && pool[125..] == [0; 75]);
    }
}
