//! Carries a client's command across a failover of the controller. As a Kafka broker does, it sends
//! the command again, so a topic that the old controller had just created then exists already.

use std::time::Duration;

use ringlane_controller::{ControllerError, Outcome};

use crate::shard::Shard;

/// Covers an election after the longest lease.
const SUCCESSOR_TIMEOUT: Duration = Duration::from_secs(12);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// What happens to a command to which the active controller does not respond.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum OnFailover {
    /// It fails, and the caller decides.
    Fail,
    /// It is sent once more, to the next active controller.
    Resend,
}

/// Calls `submit` on the controller's shard. It is never repeated at the same controller, where the
/// first copy could still take effect after the client's next command.
pub(super) async fn submit(
    shard: &Shard,
    submit: impl AsyncFn() -> Result<Outcome, ControllerError>,
) -> Result<Outcome, ControllerError> {
    let (term, began) = (shard.controller().quorum().term, shard.reactor.now());
    let result = submit().await;
    if !matches!(result, Err(ControllerError::Unanswered(_))) {
        return result;
    }
    while shard.reactor.now() < began + SUCCESSOR_TIMEOUT {
        let quorum = shard.controller().quorum();
        if quorum.term > term && quorum.active.is_some() {
            return submit().await;
        }
        shard.reactor.sleep(POLL_INTERVAL).await;
    }
    result
}
