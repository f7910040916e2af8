//! What may be said of a result: what an acknowledgement promised, and which settings and costs
//! really were those of the run.

use std::time::Duration;

use super::RunResult;
use crate::server::ServerUse;
use crate::units::Span;
use crate::validity::Cause;
use crate::workload::RecordSize;

impl RunResult {
    /// How long each round was to be measured.
    pub(crate) fn duration(&self) -> Duration {
        let span = self.scenario["duration"].as_str().and_then(|text| text.parse::<Span>().ok());
        span.map_or_else(|| Duration::from_secs_f64(self.seconds), |span| span.0)
    }

    /// The mean size of a value before compression, in MB.
    pub(crate) fn record_megabytes(&self) -> f64 {
        let size = self.scenario["record-size"].as_str().and_then(|text| text.parse().ok());
        let (shortest, longest) = size.map_or((0, 0), |size: RecordSize| size.range());
        shortest.midpoint(longest) as f64 / 1e6
    }

    /// `None` in a closed loop.
    pub(crate) fn asked_megabytes_per_s(&self) -> Option<f64> {
        Some(self.rates.asked_per_s? * self.record_megabytes())
    }

    /// Where an acknowledged record is, in a few words. `durability` alone is the topic's setting.
    pub(crate) fn effective_durability(&self) -> String {
        let is_in_memory = self.judgement.warning(Cause::DataInMemory).is_some();
        let place = if is_in_memory { "memory" } else { &self.durability };
        match self.scenario["acks"].as_str() {
            Some("0") => "none (acks=0)".to_owned(),
            Some("1") if self.scenario["replicas"] != 1 => format!("{place} (leader only)"),
            _ => place.to_owned(),
        }
    }

    /// The same as a sentence about the target.
    pub(crate) fn promise(&self) -> String {
        let (target, durability) = (&self.target, self.effective_durability());
        let place = match durability.split(' ').next() {
            Some("none") => return format!("{target} acknowledges nothing (acks=0)"),
            Some("disk") => "synced to disk",
            Some("page-cache") => "in the page cache",
            Some("memory") => "on a file system in memory",
            _ => return format!("{target} does not report whether it syncs records to disk"),
        };
        let replicas = match (self.scenario["replicas"].as_u64(), self.scenario["acks"] == "1") {
            (Some(1), _) | (None, false) => "",
            (_, true) => " on the leader",
            _ if self.scenario["commit"] == "quorum" => " on a majority of the replicas",
            _ => " on all replicas in sync",
        };
        format!("{target} acknowledges a record when it is {place}{replicas}")
    }

    /// Records that a sync of this target reaches no drive.
    pub(crate) fn note_data_in_memory(&mut self) {
        let sentence =
            "the broker's data is on a file system in memory, so a sync reaches no drive";
        self.judgement.warn(Cause::DataInMemory, sentence);
    }

    /// Only a durable topic of Ringlane commits by quorum.
    pub(crate) fn correct_commit_mode(&mut self) {
        let can_commit_by_quorum = self.driver.is_some() && self.durability == "disk";
        if self.scenario["commit"] == "quorum" && !can_commit_by_quorum {
            self.scenario["commit"] = "isr".into();
            self.judgement.warn(
                Cause::Other,
                "--commit quorum applies only to durable topics of Ringlane, so this run waited \
                 for all replicas in sync",
            );
        }
    }

    /// Drops the costs if they are those of fewer processes than the target has brokers.
    pub(crate) fn drop_partial_costs(&mut self, processes: usize, brokers: usize) {
        if !(1..brokers).contains(&processes) {
            return;
        }
        self.server = ServerUse::default();
        for second in &mut self.intervals {
            (second.server_cpu_cores, second.server_rss_mib) = (None, None);
        }
        self.judgement.warn(
            Cause::Other,
            format!(
                "there are no CPU, memory or disk figures, because only {processes} of {brokers} \
             brokers were found on this host: list all brokers in --target, or use --broker-agents"
            ),
        );
    }

    /// Whether the run was stopped before it had read all. `records.lost` then counts those.
    pub(crate) fn has_unread_records(&self) -> bool {
        self.judgement.invalid.iter().any(|reason| reason.cause == Cause::Stopped)
    }

    pub(crate) fn lost_or_unread(&self) -> &'static str {
        if self.has_unread_records() { "not yet read" } else { "lost" }
    }

    /// What a chart says of this result if it is invalid.
    pub(crate) fn invalid_note(&self) -> Option<String> {
        (!self.valid).then(|| format!("the result of {} is invalid{}", self.target, self.mark()))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::report::{Colors, report};
    use crate::validity::tests::{result_of, sound};

    fn durable(scenario: serde_json::Value) -> RunResult {
        RunResult { target: "a".into(), durability: "disk".into(), scenario, ..result_of(&sound()) }
    }

    #[test]
    fn the_promise_follows_from_acks_replicas_and_the_file_system() {
        let promise =
            |acks, replicas| durable(json!({"acks": acks, "replicas": replicas})).promise();
        assert_eq!(promise("0", 3), "a acknowledges nothing (acks=0)");
        assert!(promise("1", 3).ends_with("synced to disk on the leader"));
        assert!(promise("all", 3).ends_with("synced to disk on all replicas in sync"));
        assert!(promise("1", 1).ends_with("synced to disk"));
        let mut result = durable(json!({"acks": "all"}));
        result.note_data_in_memory();
        assert_eq!(result.effective_durability(), "memory");
    }

    #[test]
    fn a_commit_mode_that_did_not_apply_is_not_claimed() {
        for (driver, mode) in [(None, "isr"), (Some("epoll".to_owned()), "quorum")] {
            let mut result = RunResult { driver, ..durable(json!({"commit": "quorum"})) };
            result.correct_commit_mode();
            assert_eq!(result.scenario["commit"], mode);
        }
    }

    #[test]
    fn the_costs_of_one_broker_are_not_those_of_a_cluster() {
        let mut result = durable(json!({}));
        result.server.rss_mib = Some(1.0);
        result.drop_partial_costs(3, 3);
        assert_eq!(result.server.rss_mib, Some(1.0));
        result.drop_partial_costs(1, 3);
        assert_eq!(result.server.rss_mib, None);
    }

    #[test]
    fn a_stopped_run_has_lost_nothing() {
        let mut measured = sound();
        (measured.faults.lost, measured.stopped) = (7, Some("interrupted".into()));
        let text = report(&result_of(&measured), &measured.total.produce, Colors(false));
        assert!(text.contains("7 not yet read") && !text.contains("lost"), "{text}");
    }
}
