//! What the schema registries of other brokers ask the leader of `_schemas`.

use ringlane_registry::log::{Append, Appended, Chunk, Read};
use ringlane_wire::ErrorCode;

use super::preconditions::Failure;
use crate::apis::Request;
use crate::registry::leader;

fn failure(reason: String) -> Failure {
    (ErrorCode::NOT_LEADER_OR_FOLLOWER, reason)
}

pub(super) async fn read(request: &Request, call: Read) -> Result<Chunk, Failure> {
    leader::read(&request.shard, call).await.map_err(failure)
}

pub(super) async fn append(request: &Request, call: Append) -> Result<Appended, Failure> {
    leader::append(&request.shard, call).await.map_err(failure)
}
