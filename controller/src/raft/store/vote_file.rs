//! Writes the vote, also on a full disk. A node that cannot persist the vote of a new leader
//! receives no more metadata, so members of a cluster keep a spare file with an allocated block.

use std::cell::Cell;
use std::io;
use std::path::PathBuf;

use ringlane_reactor::OpenOptions;

use super::frame::HEADER_LEN;
use super::records::ArchivedVoteRecord;
use super::space::{Space, is_full};

/// The length of the frame of a vote.
const VOTE_LEN: usize = HEADER_LEN + size_of::<ArchivedVoteRecord>().next_multiple_of(HEADER_LEN);

/// Only the log's writer task uses it, one call at a time.
pub(in crate::raft) struct VoteFile {
    space: Space,
    path: PathBuf,
    spare: PathBuf,
    has_spare: Cell<bool>,
}

impl VoteFile {
    pub(in crate::raft) fn new(space: &Space, path: PathBuf) -> Self {
        let spare = path.with_extension("spare");
        Self { space: space.clone(), path, spare, has_spare: Cell::new(false) }
    }

    pub(in crate::raft) fn has_spare(&self) -> bool {
        self.has_spare.get()
    }

    /// Creates the spare file, if there is space for it.
    pub(in crate::raft) async fn reserve(&self) {
        self.has_spare.set(self.write_spare(&[0; VOTE_LEN]).await.is_ok());
    }

    pub(in crate::raft) async fn replace(&self, frame: &[u8]) -> io::Result<()> {
        let disk = self.space.disk();
        let attempt = async || match disk.replace(&self.path, frame).await {
            Err(error) if is_full(&error) => self.replace_with_spare(frame).await,
            replaced => replaced,
        };
        self.space.retry(&self.path, attempt).await
    }

    async fn replace_with_spare(&self, frame: &[u8]) -> io::Result<()> {
        let disk = self.space.disk();
        self.write_spare(frame).await?;
        disk.rename(&self.spare, &self.path).await?;
        disk.sync_dir(self.path.parent().expect("it is in a directory")).await?;
        // The old vote has just freed a block.
        self.reserve().await;
        Ok(())
    }

    /// Overwrites in place. All votes have the same length.
    async fn write_spare(&self, bytes: &[u8]) -> io::Result<()> {
        let file = self.space.disk().open(&self.spare, OpenOptions::CREATE).await?;
        file.write_behind(bytes.to_vec().into(), 0).await?;
        file.sync_data().await
    }
}
