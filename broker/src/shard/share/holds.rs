//! Bounds how long retention waits for share groups.

use std::collections::VecDeque;
use std::time::Duration;

use ringlane_batch::Offset;
use ringlane_reactor::Instant;

/// The expired records of a partition that a share group has not settled.
#[derive(Default)]
pub(crate) struct Hold {
    /// Each end of the expired records, and when it was first seen.
    expired: VecDeque<(Offset, Instant)>,
    /// What the previous check found settled.
    settled: Option<Offset>,
    /// Retention has been told to delete up to here regardless.
    pub(crate) forced: Option<Offset>,
}

impl Hold {
    /// Notes that the offsets from `settled` to `end` are held. Returns the end of those that may
    /// be held no longer. Without progress, a disk that `lacks_space` ends the hold at once.
    pub(crate) fn check(
        &mut self,
        (settled, end): (Offset, Offset),
        (hold_max, lacks_space): (Duration, bool),
        now: Instant,
    ) -> Option<Offset> {
        self.expired.retain(|(earlier, _)| settled < *earlier && *earlier <= end);
        if self.expired.back().is_none_or(|(last, _)| *last < end) {
            self.expired.push_back((end, now));
        }
        if self.settled.replace(settled) == Some(settled) && lacks_space {
            return Some(end);
        }
        self.expired.iter().rfind(|(_, since)| now - *since >= hold_max).map(|(end, _)| *end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_offset_is_held_for_the_maximum_unless_a_stalled_group_fills_the_disk() {
        let mut hold = Hold::default();
        let mut check = |settled, end, lacks_space, second| {
            let now = Instant::default() + Duration::from_secs(second);
            let bounds = (Duration::from_secs(10), lacks_space);
            hold.check((Offset(settled), Offset(end)), bounds, now).map(|offset| offset.0)
        };
        assert_eq!(check(0, 5, true, 0), None);
        assert_eq!(check(0, 8, false, 9), None);
        assert_eq!(check(0, 9, false, 10), Some(5));
        assert_eq!(check(5, 9, true, 18), None);
        assert_eq!(check(5, 9, true, 18), Some(9));
    }
}
