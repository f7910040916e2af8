//! Where one record after the other is written and handed to its producer, or to the lane that runs its producer's
//! transactions.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use ringlane_client::{Error, ProducerRecord};
use ringlane_reactor::Instant;

use super::outgoing::{Outgoing, Waiting};
use super::plan::{Place, Placer, Run, SharedTimes, key_bytes};
use super::send::Senders;
use super::transact::Lanes;
use crate::record::{Stamp, write};

/// A wait for the producer from which on its buffer was full, not merely looked at.
const BLOCKED_MIN: Duration = Duration::from_micros(100);

/// See the file's head.
pub(super) struct Desk {
    pub(super) senders: Rc<Senders>,
    pub(super) run: Run,
    pub(super) times: SharedTimes,
    pub(super) placer: Placer,
    /// When a producer last had room again: what was meant to be sent before is late through no fault of ours.
    unblocked_at: Cell<Instant>,
    /// One moment on both clocks.
    wall_clock: (Instant, i64),
}

impl Desk {
    pub(super) fn new(senders: &Rc<Senders>, run: Run, times: SharedTimes) -> Self {
        let placer = Placer::new(&senders.job.scenario, senders.job.client_sets(), run.id);
        let placer = placer.sticky(senders.job.extras.sticky == Some(true));
        let wall_clock = (senders.reactor.now(), senders.reactor.wall_clock_ms());
        let (senders, unblocked_at) = (senders.clone(), Cell::default());
        Self { senders, run, times, placer, unblocked_at, wall_clock }
    }

    /// The record with this number in the schedule is due. `value` is scratch.
    pub(super) async fn send(
        &self,
        lanes: &Lanes,
        number: u64,
        intended: Instant,
        now: Instant,
        value: &mut Vec<u8>,
    ) -> Result<(), Error> {
        let place = self.placer.place(number);
        let senders = &self.senders;
        let lag = now - intended.max(self.unblocked_at.get());
        senders.tally.sent(lag, self.times.get().is_measured(intended));
        if lanes.take(&place, intended) {
            return Ok(());
        }
        if self.hand_over(&place, intended, value).await? {
            self.unblocked_at.set(senders.reactor.now());
        }
        Ok(())
    }

    /// Gives a record to its producer. Whether that had no room for it at first.
    pub(super) async fn hand_over(
        &self,
        place: &Place,
        intended: Instant,
        value: &mut Vec<u8>,
    ) -> Result<bool, Error> {
        let senders = &self.senders;
        let topic = &self.run.topics[place.topic as usize];
        let producer = &senders.producers[&place.producer];
        // A value names its stream, so its partition must be known before it is written.
        let partition = match place.partition {
            Some(partition) => partition,
            None => producer.choose_partition(topic, None, place.len_bytes).await?.unsigned_abs(),
        };
        let (sequence, waiting) = self.write(place, partition, intended, value);
        let key = place.key.map(key_bytes);
        let record = ProducerRecord {
            key: key.as_ref().map(<[u8; 10]>::as_slice),
            value: Some(value),
            timestamp: Some(self.wall_clock_ms()),
            ..ProducerRecord::default()
        };
        waiting.begin(sequence);
        let mut sending = pin!(producer.send(topic, Some(partition as i32), &record));
        // The clock is read only for a record that waits: a read costs 3 % of a small record.
        let mut waits_since = None;
        let sent = poll_fn(|context| {
            let poll = sending.as_mut().poll(context);
            if poll.is_pending() {
                waits_since.get_or_insert_with(|| senders.reactor.now());
            }
            poll
        });
        match sent.await {
            Ok(delivery) => waiting.has(delivery, intended, sequence),
            Err(error) => {
                waiting.give_up(sequence);
                return Err(error);
            }
        }
        let waited = waits_since.map_or(Duration::ZERO, |since| senders.reactor.now() - since);
        if waited >= BLOCKED_MIN {
            senders.tally.count(|counts| counts.blocked += waited);
        }
        Ok(waited >= BLOCKED_MIN)
    }

    /// Returns the wall clock without reading it, which costs 2 % of a record.
    fn wall_clock_ms(&self) -> i64 {
        let (at, wall_clock_ms) = self.wall_clock;
        wall_clock_ms + (self.senders.reactor.coarse_now() - at).as_millis() as i64
    }

    /// Writes the value; its sequence and where its acknowledgement is waited for.
    fn write(
        &self,
        place: &Place,
        partition: u32,
        intended: Instant,
        value: &mut Vec<u8>,
    ) -> (u64, Rc<Waiting>) {
        let (senders, stream) = (&self.senders, self.placer.stream(place, partition));
        let mut streams = senders.streams.borrow_mut();
        let outgoing = streams.entry(stream).or_insert_with(|| {
            let partition = stream / senders.job.scenario.producers;
            Outgoing::open(&senders.reactor, &senders.tally, partition as usize, self.times.clone())
        });
        let sequence = outgoing.next_sequence;
        outgoing.next_sequence += 1;
        self.senders.body.borrow_mut().fill(value, place.len_bytes);
        let intended = self.times.get().encode(intended);
        write(value, &Stamp { run: self.run.id, stream, sequence, intended });
        (sequence, outgoing.waiting.clone())
    }
}
