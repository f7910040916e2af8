//! What the group coordinator's core has to do with its topic, `__consumer_offsets`.

use std::cell::LazyCell;
use std::convert::Infallible;
use std::sync::Arc;

use ringlane_batch::{BatchView, EndMarker, LeaderEpoch, Offset};
use ringlane_config::BrokerConfig;
use ringlane_coordinator::group::{
    AppendError, AppendId, Effects, GroupConfig, Groups, Metadata, Now, Producer, Replay,
    RequestToken, Response,
};
use ringlane_reactor::{ClockSteps, Instant};
use tracing::warn;

use super::{Append, Coordinators, Job, OFFSETS_TOPIC, StateMachine, Work};

/// What a batch of records may decompress to.
pub(super) const BATCH_BYTES_MAX: usize = 100 << 20;

/// Returns the settings of the group coordinator.
pub(crate) fn group_config(config: &BrokerConfig) -> GroupConfig {
    let offsets_retention_ms = i64::from(config.offsets_retention_minutes) * 60_000;
    let offsets_retention_max_ms = match config.was_given("offsets.retention.minutes") {
        true => offsets_retention_ms,
        false => GroupConfig::default().offsets_retention_max_ms,
    };
    GroupConfig {
        min_session_timeout_ms: config.group_min_session_timeout_ms,
        max_session_timeout_ms: config.group_max_session_timeout_ms,
        initial_rebalance_delay_ms: config.group_initial_rebalance_delay_ms,
        max_size: config.group_max_size as usize,
        pending_members_max: config.group_pending_members_max as usize,
        groups_max: config.groups_per_partition_max as usize,
        offset_metadata_max_bytes: config.offset_metadata_max_bytes as usize,
        offsets_retention_ms,
        offsets_retention_max_ms,
        offsets_retention_check_interval_ms: config.offsets_retention_check_interval_ms as u64,
    }
}

impl Coordinators<Groups> {
    /// Gives a new view of the cluster to all coordinators, including those that are still loading.
    pub(crate) fn set_metadata(&self, view: impl FnOnce() -> Arc<dyn Metadata>) {
        let view = LazyCell::new(view);
        for coordinator in self.all() {
            coordinator.settings.borrow_mut().1 = Arc::clone(&view);
            // Without groups it is loading, or has just resigned.
            let _ = coordinator.with(|groups, now| {
                groups.set_metadata(Arc::clone(&view));
                (groups.give_origins(now), Effects::default())
            });
        }
    }

    /// Lets every group forget its offsets of topics that were deleted.
    pub(crate) fn forget_topics(&self, topics: &[&str]) {
        for coordinator in self.all() {
            // Without groups it is loading, or has just resigned.
            let _ = coordinator.with(|groups, _| ((), groups.forget_topics(topics)));
        }
    }
}

impl StateMachine for Groups {
    const TOPIC: &'static str = OFFSETS_TOPIC;
    const HOLDS: &'static str = "groups";
    type Settings = (GroupConfig, Arc<dyn Metadata>);
    type Replay = Replay;
    type Effects = Effects;
    type AppendId = AppendId;
    type Response = Response;
    type External = Infallible;

    fn replay(replay: &mut Replay, batch: &BatchView<'_>) -> Result<(), String> {
        if batch.is_control() {
            if let Ok(marker) = EndMarker::decode(batch) {
                let (producer, at) = (batch.producer_id(), batch.base_offset());
                replay.end_transaction(producer, marker.committed, at);
            }
            return Ok(());
        }
        let producer = batch
            .is_transactional()
            .then(|| Producer { id: batch.producer_id(), epoch: batch.producer_epoch() });
        let records = batch.records(BATCH_BYTES_MAX).map_err(|error| error.to_string())?;
        for record in records.iter() {
            let record = record.map_err(|error| error.to_string())?;
            let Some(key) = record.key else { continue };
            if let Err(error) = replay.apply(key, record.value, record.offset, producer) {
                let offset = record.offset.0;
                warn!(offset, "skipped a record of {OFFSETS_TOPIC}: {error}");
            }
        }
        Ok(())
    }

    fn load(
        replay: Replay,
        (config, metadata): Self::Settings,
        _epoch: LeaderEpoch,
        now: Now,
    ) -> (Self, Effects) {
        replay.finish_with(config, metadata, now)
    }

    fn stored(
        &mut self,
        append: AppendId,
        result: Result<Offset, AppendError>,
        now: Now,
    ) -> Effects {
        self.appended(append, result, now)
    }

    fn wakes_at(&self) -> Option<Instant> {
        Some(self.next_deadline())
    }

    fn wake(&mut self, now: Now) -> Effects {
        self.tick(now)
    }

    fn set_clock(&mut self, is_trusted: bool, steps: ClockSteps) {
        self.pause_expiry(!is_trusted);
        self.hold_back(steps);
    }

    fn resign(self, now: Now) -> Vec<Response> {
        self.unload(now)
    }

    fn token(answer: &Response) -> RequestToken {
        answer.token()
    }

    fn jobs(&mut self) -> Vec<Job<Self>> {
        let jobs = self.take_jobs().into_iter().map(|job| -> Job<Self> {
            Box::new(move || {
                let finished = job.run();
                Box::new(move |groups, now| groups.finish_job(finished, now))
            })
        });
        jobs.collect()
    }

    fn work(effects: Effects) -> Work<Self> {
        let appends = effects.appends.into_iter().map(|append| Append {
            id: append.id,
            records: append.records,
            producer: append.producer,
        });
        Work { answers: effects.answers, appends: appends.collect(), external: Vec::new() }
    }
}
