//! What the members of a share group saw, and what must hold for it (KIP-932, KIP-1191):
//!
//! - A fetch that is sent after a confirmed acknowledgement does not get the record again or, after
//!   a release, gets it with a higher delivery count.
//! - No record is delivered while another member holds its lock.
//! - Every record is accepted or has a dead letter. With `latest`, that holds for those that are
//!   sent after a member was first assigned their partition.

use std::collections::{BTreeMap, BTreeSet};

use ringlane_client::share::Acknowledge;
use ringlane_reactor::Instant;

/// From this count on, deliveries that nobody saw may have taken a record to its limit of 10.
const NEAR_LIMIT: i16 = 5;

/// One delivery of a record. Its lock began between the two times.
#[derive(Clone, Copy, Debug)]
pub(super) struct Delivery {
    pub(super) requested_at: Instant,
    pub(super) received_at: Instant,
    pub(super) count: i16,
}

#[derive(Default, Debug)]
struct History {
    deliveries: Vec<Delivery>,
    /// The accepts and rejects that were sent, whatever their result.
    verdicts: Vec<Acknowledge>,
    /// Fetches after each time must see a higher delivery count than this.
    confirmed: Vec<(Instant, i16)>,
}

#[derive(Default)]
pub(super) struct Ledger {
    /// By the unique value of each record.
    histories: BTreeMap<String, History>,
    /// The topics in which the group must not skip any further record.
    started: BTreeSet<&'static str>,
    /// The records that were sent before that.
    early: BTreeSet<String>,
}

impl Ledger {
    pub(super) fn start_at_earliest(&mut self) {
        self.assigned(&super::TOPICS);
    }

    pub(super) fn assigned(&mut self, topics: &[&'static str]) {
        self.started.extend(topics);
    }

    pub(super) fn producing(&mut self, topic: &str, value: &str) {
        if !self.started.contains(topic) {
            self.early.insert(value.to_owned());
        }
    }

    pub(super) fn delivered(&mut self, value: &str, delivery: Delivery) {
        let history = self.histories.entry(value.to_owned()).or_default();
        history.deliveries.push(delivery);
        let mut known = history.confirmed.iter().filter(|(at, _)| *at < delivery.requested_at);
        let is_new = known.all(|(_, count)| *count < delivery.count);
        assert!(is_new, "queues: an acknowledgement of {value} was forgotten: {history:?}");
    }

    pub(super) fn sent(&mut self, value: &str, kind: Acknowledge) {
        let history = self.histories.entry(value.to_owned()).or_default();
        history.verdicts.extend(Some(kind).filter(|kind| *kind != Acknowledge::Release));
    }

    /// Notes an acknowledgement that has succeeded, with the times of its request and response.
    pub(super) fn confirmed(
        &mut self,
        value: &str,
        (own, kind): (Delivery, Acknowledge),
        (sent_at, now): (Instant, Instant),
    ) {
        let history = self.histories.entry(value.to_owned()).or_default();
        let is_verdict = kind != Acknowledge::Release;
        history.confirmed.push((now, if is_verdict { i16::MAX } else { own.count }));
        // Success proves that the lock was held throughout, unless the record was settled before.
        let may_be_settled = history.verdicts.len() > usize::from(is_verdict)
            || history.deliveries.iter().any(|delivery| delivery.count >= NEAR_LIMIT);
        let overlaps =
            |it: &Delivery| it.requested_at > own.received_at && it.received_at < sent_at;
        let is_exclusive = may_be_settled || !history.deliveries.iter().any(overlaps);
        assert!(is_exclusive, "queues: {value} was locked twice: {own:?} in {history:?}");
    }

    pub(super) fn check_settled(&self, value: &str, has_dead_letter: bool) {
        let history = self.histories.get(value);
        if history.is_none() && self.early.contains(value) {
            return;
        }
        let is_accepted = history.is_some_and(|it| it.verdicts.contains(&Acknowledge::Accept));
        assert!(is_accepted || has_dead_letter, "queues: {value} is lost: {history:?}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A record is delivered at 1, and accepted from 10 to 11. A second delivery is at `time`.
    fn deliver_again_at(time: u64) {
        let (mut ledger, at) = (Ledger::default(), Instant::from_nanos);
        let delivery = |time| Delivery { requested_at: at(time), received_at: at(time), count: 1 };
        ledger.delivered("a", delivery(time.min(10)));
        ledger.sent("a", Acknowledge::Accept);
        ledger.confirmed("a", (delivery(1), Acknowledge::Accept), (at(10), at(11)));
        ledger.delivered("a", delivery(time));
    }

    #[test]
    #[should_panic(expected = "locked twice")]
    fn a_delivery_during_a_lock_is_found() {
        deliver_again_at(5);
    }

    #[test]
    #[should_panic(expected = "late is lost")]
    fn a_record_that_is_skipped_after_the_assignment_is_found() {
        let mut ledger = Ledger::default();
        ledger.producing("t", "early");
        ledger.assigned(&["t"]);
        ledger.producing("t", "late");
        ["early", "late"].into_iter().for_each(|value| ledger.check_settled(value, false));
    }

    #[test]
    #[should_panic(expected = "forgotten")]
    fn a_delivery_after_an_acknowledgement_is_found() {
        deliver_again_at(12);
    }
}
