//! What a broker's streams to one follower share, because they share its link: what they know of
//! it, one window for their history, and the memory for reading that ahead.

use std::sync::{Arc, Weak};
use std::time::Duration;

use ringlane_controller::BrokerId;
use ringlane_isr::{Window, WindowLimits};
use ringlane_reactor::{Instant, SharedCell, SharedPool};

/// The history that a broker has read and not sent. Its followers have equal parts of it.
const READ_AHEAD_BYTES: usize = 256 << 20;

/// A follower and its registration. Its next process may run on another host.
type Process = (BrokerId, i64);

/// The links that have a stream. All shards of a broker have clones of it.
#[derive(Clone, Default)]
pub(crate) struct FollowerLinks(Arc<SharedCell<Vec<(Process, WeakLink)>>>);

pub(crate) type FollowerLink = Arc<SharedCell<LinkState>>;
type WeakLink = Weak<SharedCell<LinkState>>;

pub(crate) struct LinkState {
    /// The window of the history of all streams, and how much of that has arrived.
    pub(crate) history: Window,
    pub(crate) history_received: u64,
    /// The largest window of a stream that met no queue, since the link was last full.
    pub(crate) stream_size: usize,
    /// The base that a stream has last found.
    pub(crate) stream_base: Duration,
    /// The bytes of history from their read until they are in a frame.
    pub(crate) reading: SharedPool,
    /// From then until the follower has received them.
    pub(crate) sending: SharedPool,
}

impl FollowerLinks {
    pub(crate) fn to(&self, process: Process, now: Instant, wall_clock_ms: i64) -> FollowerLink {
        self.0.with(|all| {
            all.retain(|(_, link)| link.strong_count() > 0);
            let mut known = all.iter().filter(|(known, _)| *known == process);
            known.find_map(|(_, link)| link.upgrade()).unwrap_or_else(|| {
                let link = Arc::new(SharedCell::new(LinkState {
                    history: Window::new(&WindowLimits::HISTORY, now).aligned_to(wall_clock_ms),
                    history_received: 0,
                    stream_size: 0,
                    stream_base: Duration::MAX,
                    reading: SharedPool::default(),
                    sending: SharedPool::default(),
                }));
                all.push((process, Arc::downgrade(&link)));
                link
            })
        })
    }

    /// Returns the capacity of each link's [`LinkState::reading`].
    pub(crate) fn read_ahead_bytes(&self) -> usize {
        let open = self.0.with(|all| all.iter().filter(|(_, it)| it.strong_count() > 0).count());
        READ_AHEAD_BYTES / open.max(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn link(links: &FollowerLinks, broker: i32, epoch: i64) -> FollowerLink {
        links.to((BrokerId(broker), epoch), Instant::default(), 0)
    }

    #[test]
    fn only_the_streams_to_one_process_share_a_link() {
        let links = FollowerLinks::default();
        let first = link(&links, 2, 1);
        let is_shared = |broker, epoch| Arc::ptr_eq(&first, &link(&links, broker, epoch));
        assert_eq!([is_shared(2, 1), is_shared(2, 2), is_shared(253, 1)], [true, false, false]);
        assert_eq!(links.read_ahead_bytes(), READ_AHEAD_BYTES);
        let _second = link(&links, 3, 1);
        assert_eq!(links.read_ahead_bytes(), READ_AHEAD_BYTES / 2);
    }
}
