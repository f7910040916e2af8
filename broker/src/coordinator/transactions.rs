//! What the transaction coordinator's core has to do with its topic, `__transaction_state`.

use ringlane_batch::{BatchView, LeaderEpoch, Offset};
use ringlane_config::BrokerConfig;
use ringlane_controller::ClusterImage;
use ringlane_coordinator::transaction::{
    AppendError, AppendId, Effects, Markers, Now, ProducerIdRequest, Replay, RequestToken,
    Response, TransactionConfig, TransactionVersion, Transactions,
};
use ringlane_reactor::{ClockSteps, Instant};
use tracing::warn;

use super::groups::BATCH_BYTES_MAX;
use super::{Append, Coordinators, StateMachine, TRANSACTIONS_TOPIC, Work};

/// The feature that says how transactions follow each other (KIP-890).
pub(crate) const TRANSACTION_VERSION: &str = "transaction.version";

/// What a transaction coordinator wants of the rest of the broker.
pub(crate) enum TransactionEffect {
    /// A producer id that nobody had.
    ProducerId(ProducerIdRequest),
    /// The ends of a transaction, in the logs of its partitions.
    Markers(Markers),
}

/// Returns the level of the feature that is in force: the newest, where none was finalized.
pub(crate) fn transaction_version(image: &ClusterImage) -> TransactionVersion {
    let level = image.features().get(TRANSACTION_VERSION).copied();
    level.and_then(TransactionVersion::from_level).unwrap_or(TransactionVersion::V2)
}

/// Returns the settings of the transaction coordinator.
pub(crate) fn transaction_config(config: &BrokerConfig, image: &ClusterImage) -> TransactionConfig {
    TransactionConfig {
        max_timeout_ms: config.transaction_max_timeout_ms,
        id_expiration_ms: i64::from(config.transactional_id_expiration_ms),
        version: transaction_version(image),
        ids_max: config.transactional_ids_per_partition_max as usize,
        partitions_max: config.transaction_partitions_max as usize,
        ..TransactionConfig::default()
    }
}

impl Coordinators<Transactions> {
    /// Applies new settings to all coordinators, including those that are still loading.
    pub(crate) fn configure(&self, config: &TransactionConfig) {
        for coordinator in self.all() {
            if coordinator.settings.replace(config.clone()) != *config
                && let Some(state) = coordinator.core.borrow_mut().as_mut()
            {
                state.configure(config.clone());
            }
        }
    }
}

impl StateMachine for Transactions {
    const TOPIC: &'static str = TRANSACTIONS_TOPIC;
    const HOLDS: &'static str = "transactional ids";
    type Settings = TransactionConfig;
    type Replay = Replay;
    type Effects = Effects;
    type AppendId = AppendId;
    type Response = Response;
    type External = TransactionEffect;

    fn replay(replay: &mut Replay, batch: &BatchView<'_>) -> Result<(), String> {
        if batch.is_control() {
            return Ok(());
        }
        let records = batch.records(BATCH_BYTES_MAX).map_err(|error| error.to_string())?;
        for record in records.iter() {
            let record = record.map_err(|error| error.to_string())?;
            let Some(key) = record.key else { continue };
            if let Err(error) = replay.apply(key, record.value) {
                let offset = record.offset.0;
                warn!(offset, "skipped a record of {TRANSACTIONS_TOPIC}: {error}");
            }
        }
        Ok(())
    }

    fn load(
        replay: Replay,
        settings: TransactionConfig,
        epoch: LeaderEpoch,
        now: Now,
    ) -> (Self, Effects) {
        replay.finish(settings, epoch, now)
    }

    fn stored(
        &mut self,
        append: AppendId,
        result: Result<Offset, AppendError>,
        now: Now,
    ) -> Effects {
        self.appended(append, result.map(|_| ()), now)
    }

    fn wakes_at(&self) -> Option<Instant> {
        self.next_deadline()
    }

    fn wake(&mut self, now: Now) -> Effects {
        self.tick(now)
    }

    fn set_clock(&mut self, is_trusted: bool, steps: ClockSteps) {
        self.pause_expiry(!is_trusted);
        self.hold_back(steps);
    }

    fn resign(self, _now: Now) -> Vec<Response> {
        self.unload()
    }

    fn token(answer: &Response) -> RequestToken {
        answer.token()
    }

    fn work(effects: Effects) -> Work<Self> {
        let appends = effects.appends.into_iter();
        let appends =
            appends.map(|append| Append { id: append.id, records: append.records, producer: None });
        let ids = effects.producer_ids.into_iter().map(TransactionEffect::ProducerId);
        let external = ids.chain(effects.markers.into_iter().map(TransactionEffect::Markers));
        Work { answers: effects.answers, appends: appends.collect(), external: external.collect() }
    }
}
