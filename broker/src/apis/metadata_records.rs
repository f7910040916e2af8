//! Stores what a request changes as metadata records.

use ringlane_controller::{Extension, Outcome, RecordChange};
use ringlane_wire::ErrorCode;

use super::{Request, errors};
use crate::cluster;

/// Makes all changes or none. On success this broker has applied them and every earlier command.
pub(super) async fn alter(
    request: &Request,
    changes: Vec<RecordChange>,
) -> Result<(), (ErrorCode, String)> {
    let shard = &request.shard;
    match cluster::forward_extension(shard, Extension::AlterRecords(changes)).await {
        Ok(Outcome::Done) => Ok(()),
        Ok(Outcome::Refused(error)) => Err((errors::of_command(&error), error.to_string())),
        _ => {
            let text = "No active controller responded; the change may still take effect.";
            Err((ErrorCode::REQUEST_TIMED_OUT, text.to_owned()))
        }
    }
}
