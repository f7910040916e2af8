//! Remembers across restarts that a node's first join is incomplete. Only that join asks for a
//! vote, so that a vote that an operator has removed does not come back with a restart.

use std::io::ErrorKind;

use crate::error::{ControllerError, io_error};
use crate::raft::node::Node;

const MARKER: &str = "joining";

/// Returns whether this is the first join. `is_new` means that the node has no Raft data.
pub(in crate::raft) async fn begin(node: &Node, is_new: bool) -> Result<bool, ControllerError> {
    // `meta.properties` is written after the join, so its absence serves as the marker.
    if node.0.lineage.expected_id().is_none() {
        return Ok(true);
    }
    let (disk, path) = (node.0.reactor.disk(), node.0.lineage.dir().join(MARKER));
    if is_new {
        disk.replace(&path, b"\n").await.map_err(io_error(&path))?;
    }
    match disk.metadata(&path).await {
        Ok(_) => Ok(true),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        Err(error) => Err(io_error(&path)(error)),
    }
}

pub(in crate::raft) async fn complete(node: &Node) -> Result<(), ControllerError> {
    let (disk, dir) = (node.0.reactor.disk(), node.0.lineage.dir());
    match disk.remove_file(&dir.join(MARKER)).await {
        Ok(()) => disk.sync_dir(dir).await.map_err(io_error(dir)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(io_error(dir)(error)),
    }
}
