//! Connects the share coordinator to its topic, `__share_group_state`.

use std::convert::Infallible;

use ringlane_batch::{BatchView, LeaderEpoch, Offset};
use ringlane_coordinator::group::records::Record;
use ringlane_coordinator::group::{AppendError, Now, RequestToken};
use ringlane_reactor::Instant;
use ringlane_share::state::{Effects, Response, ShareStates};
use ringlane_wire::ErrorCode;

use super::groups::BATCH_BYTES_MAX;
use super::topics::SHARE_STATE_TOPIC;
use super::{Append, StateMachine, Work};

impl StateMachine for ShareStates {
    const TOPIC: &'static str = SHARE_STATE_TOPIC;
    const HOLDS: &'static str = "share partitions";
    type Settings = ();
    type Replay = Self;
    type Effects = Effects;
    type AppendId = u64;
    type Response = (u64, Response);
    type External = Infallible;

    fn replay(states: &mut Self, batch: &BatchView<'_>) -> Result<(), String> {
        if batch.is_control() {
            return Ok(());
        }
        let records = batch.records(BATCH_BYTES_MAX).map_err(|error| error.to_string())?;
        for record in records.iter() {
            let record = record.map_err(|error| error.to_string())?;
            let replayed = states.replay(record.key.unwrap_or_default(), record.value);
            replayed.map_err(|problem| format!("offset {}: {problem}", record.offset))?;
        }
        Ok(())
    }

    fn load(states: Self, (): (), _: LeaderEpoch, _: Now) -> (Self, Effects) {
        (states, Effects::default())
    }

    fn stored(&mut self, append: u64, result: Result<Offset, AppendError>, _: Now) -> Effects {
        let result = result.map(drop).map_err(|error| match error {
            AppendError::Unavailable => ErrorCode::COORDINATOR_NOT_AVAILABLE,
            AppendError::TooLarge => ErrorCode::MESSAGE_TOO_LARGE,
            _ => ErrorCode::NOT_COORDINATOR,
        });
        self.appended(append, result)
    }

    fn wakes_at(&self) -> Option<Instant> {
        None
    }

    fn wake(&mut self, _: Now) -> Effects {
        Effects::default()
    }

    /// A request without a response fails with NOT_COORDINATOR.
    fn resign(self, _: Now) -> Vec<Self::Response> {
        Vec::new()
    }

    fn token(answer: &Self::Response) -> RequestToken {
        RequestToken(answer.0)
    }

    fn work(effects: Effects) -> Work<Self> {
        let appends = effects.appends.into_iter().map(|(id, records)| {
            let records = records.into_iter().map(|(key, value)| Record { key, value });
            Append { id, records: records.collect(), producer: None }
        });
        Work { answers: effects.responses, appends: appends.collect(), external: Vec::new() }
    }
}
