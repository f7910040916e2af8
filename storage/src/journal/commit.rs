//! The group commit: closes the open group, writes it, tells its logs, and repeats that while there
//! are entries.

use std::collections::BTreeSet;
use std::future::{Future, poll_fn};
use std::io;
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use ringlane_reactor::{DirectFile, FlightRecord, Queue};

use super::files::Placement;
use super::format::Place;
use super::group::{ClosedGroup, Member};
use super::names::file_path;
use super::{BLOCK_BYTES, Journal, JournalState};

/// How long a group waits for an entry that a client waits for.
const UNAWAITED_DELAY: Duration = Duration::from_millis(5);

/// The next step of the commit.
enum Step {
    /// The open group is empty.
    Rest,
    /// The group needs a file and none is free, or zeros are on their way to its place.
    Wait,
    Write(Write),
}

/// A group on its way to its place.
struct Write {
    group: ClosedGroup,
    bytes: usize,
    place: Place,
    file: DirectFile,
}

impl Journal {
    /// Starts the task of the group commit. An idle task does not keep the journal alive.
    pub(super) fn start_commits(&self) {
        let shared = Rc::downgrade(&self.0);
        let commits = async move {
            while let Some(journal) = shared.upgrade().map(Self) {
                while !journal.is_idle() {
                    journal.commit().await;
                }
                let wanted = journal.0.commit_wanted.notified();
                drop(journal);
                wanted.await;
            }
        };
        self.0.reactor.spawn(Queue::Journal, commits).detach();
    }

    /// Runs until the journal has nothing to write.
    async fn commit(&self) {
        // The logs of the last completed group. They are told while the next write is on its way,
        // so that the device does not wait for them.
        let mut waiting = Vec::new();
        // The record of the open group, once that has had to wait for its place.
        let mut record = None;
        let device = &self.0.device;
        loop {
            if record.is_none() && self.may_linger() {
                tell(&std::mem::take(&mut waiting));
                _ = self.0.reactor.timeout(UNAWAITED_DELAY, self.linger()).await;
            }
            let delay = self.pacing_delay(!waiting.is_empty());
            if !delay.is_zero() {
                tell(&std::mem::take(&mut waiting));
                self.0.reactor.sleep(delay).await;
            }
            match self.next_step() {
                Step::Rest => {
                    tell(&waiting);
                    self.0.became_idle.notify_all();
                    return self.0.changed.notify_all();
                }
                Step::Wait => {
                    tell(&std::mem::take(&mut waiting));
                    let record = record.get_or_insert_with(|| FlightRecord::begin(device));
                    let began = self.0.reactor.now();
                    record.wait_for_journal(self.0.changed.notified()).await;
                    device.appends_queued(began);
                }
                Step::Write(write) => {
                    let record = record.take().unwrap_or_else(|| FlightRecord::begin(device));
                    waiting = self.write(write, waiting, record).await;
                }
            }
        }
    }

    /// Returns whether the open group has entries, and nobody waits for them or for their space.
    fn may_linger(&self) -> bool {
        let state = self.0.state.borrow();
        !state.open.is_awaited
            && !state.open.is_empty()
            && state.check_open().is_ok()
            && self.0.reservations.demand() == 0
    }

    async fn linger(&self) {
        while self.may_linger() {
            self.0.changed.notified().await;
        }
    }

    /// Returns how long the open group waits for more entries. `has_queued`: they arrived during
    /// the last write.
    fn pacing_delay(&self, has_queued: bool) -> Duration {
        let state = self.0.state.borrow();
        if !self.0.paces_commits || state.open.is_empty() || state.waiting_for_file {
            return Duration::ZERO;
        }
        // A small group between large ones is the rest of a load that needs the device's time.
        self.0
            .device
            .commit_delay(state.open.padded_bytes().max(state.last_group_bytes), has_queued)
    }

    fn next_step(&self) -> Step {
        let (step, ring) = {
            let mut state = self.0.state.borrow_mut();
            let full_before = state.files.full_count();
            let step = state.next_step(&self.0.reactor);
            if state.files.wants_file() {
                self.0.file_wanted.notify_all();
            }
            let has_filled_one = state.files.full_count() > full_before;
            (step, has_filled_one && state.files.want_trimming())
        };
        if ring {
            self.0.checkpoint_wanted.notify_all();
        }
        if let Step::Write(write) = &step {
            if write.place.block == 0 {
                self.fill_with_zeros();
            }
            // The next group has opened, so there is space again.
            self.0.changed.notify_all();
        }
        step
    }

    /// Writes a group, and tells `before` during the write. Returns the logs of this group.
    async fn write(
        &self,
        write: Write,
        before: Vec<Member>,
        mut record: FlightRecord,
    ) -> Vec<Member> {
        let Write { group, bytes, place, file } = write;
        let ClosedGroup { buffer, builder, members } = group;
        let at = u64::from(place.block) * BLOCK_BYTES as u64;
        let commit = self.0.device.begin_commit(bytes);
        let mut writing = pin!(file.write_durable(buffer, bytes, at));
        let begun = poll_fn(|cx| Poll::Ready(writing.as_mut().poll(cx))).await;
        tell(&before);
        let (written, buffer) = match begun {
            Poll::Ready(outcome) => outcome,
            Poll::Pending => record.wait_for_io(writing).await,
        };
        drop(commit);
        record.finish("journal", bytes as u64);
        if let Err(error) = written {
            self.fail(members, place, &error);
            return Vec::new();
        }
        let mut state = self.0.state.borrow_mut();
        state.acknowledge(builder.sequence());
        state.open.recycle(buffer);
        state.last_group_bytes = bytes;
        state.stats.groups += 1;
        state.stats.entries += u64::from(builder.entries());
        state.stats.bytes += bytes as u64;
        members
    }

    /// Ends the journal. Nothing in flight or waiting is acknowledged, and nothing more is taken.
    /// The write is not repeated: the kernel may call a second one good and have lost the bytes.
    fn fail(&self, in_flight: Vec<Member>, place: Place, error: &io::Error) {
        let path = file_path(&self.0.dir, self.0.shard, place.file);
        let reason = format!("cannot write the journal {}: {error}", path.display());
        let waiting = {
            let mut state = self.0.state.borrow_mut();
            state.failed = Some(reason.clone());
            state.in_flight = None;
            state.open.abandon()
        };
        let mut told = BTreeSet::new();
        for member in in_flight.iter().chain(&waiting) {
            if told.insert((member.log.topic_id, member.log.partition)) {
                member.listener.journal_failed(&reason);
            }
        }
        self.0.checkpoint_wanted.notify_all();
    }
}

/// All entries that these have in their group are durable.
fn tell(members: &[Member]) {
    members.iter().for_each(|member| member.listener.durable(member.log.last_log_sequence));
}

impl JournalState {
    fn next_step(&mut self, reactor: &ringlane_reactor::Reactor) -> Step {
        assert_eq!(self.in_flight, None, "one group is in flight at a time");
        if self.failed.is_some() || self.open.is_empty() {
            self.committing = false;
            return Step::Rest;
        }
        let bytes = self.open.padded_bytes();
        let (place, file) = match self.files.place(bytes as u64, self.open.sequence()) {
            Placement::At(place, file) => (place, file),
            Placement::AfterZeros => return Step::Wait,
            Placement::None => {
                if !std::mem::replace(&mut self.waiting_for_file, true) {
                    self.stats.waits_full += 1;
                }
                return Step::Wait;
            }
        };
        self.waiting_for_file = false;
        let mut group = self.open.close(reactor);
        let written = group.builder.finish(&mut group.buffer, place);
        assert_eq!(written, bytes, "a group takes the place that was found for it");
        self.in_flight = Some(group.builder.sequence());
        Step::Write(Write { group, bytes, place, file })
    }

    /// The write of the group `sequence` has completed.
    fn acknowledge(&mut self, sequence: u64) {
        assert_eq!(self.in_flight.take(), Some(sequence), "only what is in flight completes");
        assert_eq!(self.acknowledged + 1, sequence, "groups complete in order, once each");
        self.acknowledged = sequence;
    }
}
