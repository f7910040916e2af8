//! The cluster images that a shard follows. The controller's shard knows, too, how far all shards
//! have come.

use std::cell::{Cell, Ref, RefCell};
use std::sync::Arc;

use ringlane_controller::ClusterImage;
use ringlane_reactor::{Notified, Notify};

/// The images that a shard follows.
#[derive(Default)]
pub(crate) struct Published {
    /// Whose roles its partitions have.
    image: RefCell<Arc<ClusterImage>>,
    /// Whose logs it has.
    settled: RefCell<Arc<ClusterImage>>,
    /// On the controller's shard: what every shard has done.
    roles_everywhere: Cell<u64>,
    logs_everywhere: Cell<u64>,
    /// A shard has deleted a log that is to be created again.
    wants_creation: Cell<bool>,
    /// The version at which a request last waited in vain for a coordinator.
    pub(crate) waited_in_vain_at: Cell<Option<u64>>,
    moved: Notify,
    /// Rings when this shard has another image.
    changed: Notify,
}

impl Published {
    /// Returns the newest image that this shard acts on.
    pub(crate) fn current(&self) -> Arc<ClusterImage> {
        self.image.borrow().clone()
    }

    /// Like [`Self::current`], for the path of a record: all cores would write to the one
    /// reference count.
    pub(crate) fn borrow(&self) -> Ref<'_, ClusterImage> {
        Ref::map(self.image.borrow(), Arc::as_ref)
    }

    /// Returns the image whose logs are open on this shard.
    pub(crate) fn settled(&self) -> Arc<ClusterImage> {
        self.settled.borrow().clone()
    }

    /// Makes `image` the newest one.
    pub(crate) fn set(&self, image: Arc<ClusterImage>) {
        assert!(image.version() >= self.image.borrow().version(), "images come in order");
        *self.image.borrow_mut() = image;
        self.changed.notify_all();
    }

    /// Rings at the next image of this shard.
    pub(crate) fn changed(&self) -> Notified {
        self.changed.notified()
    }

    /// Notes that the logs of `image` are open on this shard.
    pub(crate) fn settle(&self, image: Arc<ClusterImage>) {
        assert!(image.version() >= self.settled.borrow().version(), "images come in order");
        *self.settled.borrow_mut() = image;
        self.moved.notify_all();
    }

    /// Returns, on the controller's shard, the version whose roles every shard has.
    pub(crate) fn roles_everywhere(&self) -> u64 {
        self.roles_everywhere.get()
    }

    /// Returns, on the controller's shard, the version whose logs every shard has.
    pub(crate) fn logs_everywhere(&self) -> u64 {
        self.logs_everywhere.get()
    }

    /// Notes that every shard has the roles of `version`.
    pub(crate) fn note_roles(&self, version: u64) {
        self.roles_everywhere.set(version);
        self.moved.notify_all();
    }

    /// Notes that every shard has the logs of `version`.
    pub(crate) fn note_logs(&self, version: u64) {
        self.logs_everywhere.set(version);
        self.moved.notify_all();
    }

    /// Asks, on the controller's shard, for the logs that wait to be created.
    pub(crate) fn request_creation(&self) {
        self.wants_creation.set(true);
        self.moved.notify_all();
    }

    /// Returns whether that was asked since the last call.
    pub(crate) fn take_creation_request(&self) -> bool {
        self.wants_creation.take()
    }

    /// Rings when this shard has settled an image, and when every shard has come further.
    pub(crate) fn moved(&self) -> Notified {
        self.moved.notified()
    }

    /// Waits, on the controller's shard, until every shard has the roles of `version`.
    pub(crate) async fn wait_for_roles(&self, version: u64) {
        loop {
            let moved = self.moved.notified();
            if self.roles_everywhere.get() >= version {
                return;
            }
            moved.await;
        }
    }

    /// Waits, on the controller's shard, until every shard has the logs of `version`.
    pub(crate) async fn wait_for_logs(&self, version: u64) {
        loop {
            let moved = self.moved.notified();
            if self.logs_everywhere.get() >= version {
                return;
            }
            moved.await;
        }
    }
}
