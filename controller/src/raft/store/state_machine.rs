//! The state machine: applies committed entries to the image and publishes the result.

use std::cell::RefCell;
use std::io;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;

use futures_util::{Stream, StreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::type_config::alias::SnapshotOf;
use openraft::{EntryPayload, OptionalSend};
use ringlane_reactor::{Notify, Reactor};

use super::snapshot::{self, Builder, SnapshotFile};
use super::space::Space;
use crate::apply::{apply_proposal, partitions_visited};
use crate::error::ControllerError;
use crate::extension::Proposal;
use crate::image::ClusterImage;
use crate::outcome::Outcome;
use crate::raft::types::{Entry, LogId, SnapshotMeta, StoredMembership, TypeConfig};

/// Commands that visit this many partitions are applied off the shard.
const OFFLOAD_FROM: usize = 500;

/// The snapshot of a large image waits until commands have visited one in so many partitions.
/// Otherwise each small change would pay for a share of the whole image.
const SNAPSHOT_AFTER_ONE_IN: usize = 32;

/// The newest image, for whoever reads it on this shard.
#[derive(Clone, Default)]
pub(crate) struct Published(Rc<Publication>);

#[derive(Default)]
struct Publication {
    image: RefCell<Arc<ClusterImage>>,
    bell: Notify,
}

impl Published {
    /// The newest image.
    pub(crate) fn image(&self) -> Arc<ClusterImage> {
        self.0.image.borrow().clone()
    }

    /// Rings at every new image.
    pub(crate) fn bell(&self) -> &Notify {
        &self.0.bell
    }

    /// Waits for an image that reflects the entry of that index.
    pub(crate) async fn reach(&self, index: u64) {
        loop {
            let changed = self.0.bell.notified();
            if self.image().version() >= index {
                return;
            }
            changed.await;
        }
    }

    /// Returns the image before.
    fn publish(&self, image: ClusterImage) -> Arc<ClusterImage> {
        let before = self.0.image.replace(Arc::new(image));
        assert!(before.version() <= self.image().version(), "images only move forward");
        self.0.bell.notify_all();
        before
    }
}

/// The image with the Raft position it reflects.
pub(in crate::raft) struct StateMachine {
    reactor: Reactor,
    file: Rc<SnapshotFile>,
    /// How many partitions the commands since the last snapshot have visited.
    visited: usize,
    last_applied: Option<LogId>,
    membership: StoredMembership,
    published: Published,
}

impl StateMachine {
    /// Opens the state machine at the snapshot in `dir`; openraft applies the committed entries after it.
    pub(in crate::raft) async fn open(
        space: &Space,
        dir: &Path,
        published: Published,
    ) -> Result<Self, ControllerError> {
        let snapshot_path = dir.join("snapshot");
        let loaded = snapshot::load(&space.disk(), &snapshot_path).await?;
        let (meta, image) = loaded.unwrap_or_default();
        published.publish(image);
        Ok(Self {
            reactor: space.reactor().clone(),
            visited: 0,
            file: Rc::new(SnapshotFile::new(space, snapshot_path, meta.last_log_id)),
            last_applied: meta.last_log_id,
            membership: meta.last_membership,
            published,
        })
    }

    /// The voters at the newest membership that is known to be committed.
    pub(in crate::raft) fn voters(&self) -> Vec<u64> {
        self.membership.voter_ids().collect()
    }

    /// Takes the position and the membership of an entry, and returns its command.
    fn take_entry(&mut self, entry: Entry) -> Option<(u64, Proposal)> {
        let log_id = entry.log_id;
        assert!(self.last_applied < Some(log_id), "entries are applied once, in order");
        self.last_applied = Some(log_id);
        match entry.payload {
            EntryPayload::Normal(command) => return Some((log_id.index, command)),
            EntryPayload::Membership(membership) => {
                self.membership = StoredMembership::new(Some(log_id), membership);
            }
            EntryPayload::Blank => {}
        }
        None
    }

    /// Publishes `image`. What only the image before it had is freed off the shard if `is_long`.
    async fn publish(&self, image: ClusterImage, is_long: bool) {
        let before = self.published.publish(image);
        if is_long {
            self.reactor.offload(true, move || drop(before)).await;
        }
    }
}

/// Applies the commands of some entries, and returns the outcome of each entry.
fn apply_all(
    mut image: ClusterImage,
    commands: Vec<Option<(u64, Proposal)>>,
) -> (ClusterImage, Vec<Outcome>) {
    let mut outcomes = vec![Outcome::Done; commands.len()];
    for (outcome, command) in outcomes.iter_mut().zip(commands) {
        if let Some((index, command)) = command {
            (image, *outcome) = apply_proposal(image, index, &command);
        }
    }
    (image, outcomes)
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = Vec<u8>;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        Ok((self.last_applied, self.membership.clone()))
    }

    /// One image for all the entries of a call, published before any of them is answered.
    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        let (mut commands, mut responders) = (Vec::new(), Vec::new());
        while let Some(entry) = entries.next().await {
            let (entry, responder) = entry?;
            commands.push(self.take_entry(entry));
            responders.push(responder);
        }
        let image = ClusterImage::clone(&self.published.image());
        let all = commands.iter().flatten();
        let visited: usize = all.map(|(_, command)| partitions_visited(&image, command)).sum();
        self.visited = self.visited.saturating_add(visited.max(commands.len()));
        let (before, is_long) = (image.version(), visited >= OFFLOAD_FROM);
        let applied = self.reactor.offload(is_long, move || apply_all(image, commands));
        let (image, outcomes) = applied.await;
        if image.version() > before {
            self.publish(image, is_long).await;
        }
        for (responder, outcome) in responders.into_iter().zip(outcomes) {
            if let Some(responder) = responder {
                responder.send(outcome);
            }
        }
        Ok(())
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<Builder> {
        let image = self.published.image();
        let can_wait =
            image.is_large() && self.visited < image.partition_count() / SNAPSHOT_AFTER_ONE_IN;
        if can_wait && !force {
            return None;
        }
        self.visited = 0;
        Some(self.get_snapshot_builder().await)
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder {
            file: self.file.clone(),
            meta: SnapshotMeta {
                last_log_id: self.last_applied,
                last_membership: self.membership.clone(),
            },
            image: self.published.image(),
        }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        bytes: Vec<u8>,
    ) -> Result<(), io::Error> {
        let is_large = bytes.len() >= snapshot::LARGE_BYTES;
        let decode = move || snapshot::decode(&bytes).map(|(_, image)| (image, bytes));
        let (image, bytes) = (self.reactor.offload(is_large, decode).await)
            .map_err(|error| io::Error::other(format!("the snapshot is invalid: {error:?}")))?;
        self.file.write(meta.last_log_id, &bytes).await?;
        self.last_applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        self.publish(image, is_large).await;
        Ok(())
    }

    async fn get_current_snapshot(
        &mut self,
    ) -> Result<Option<SnapshotOf<TypeConfig, Vec<u8>>>, io::Error> {
        self.file.read().await
    }
}
