//! Which records were stored and which were not, by the order in which they were sent: for programs that
//! have to say where to go on.

use std::collections::VecDeque;
use std::ops::Range;
use std::rc::Rc;

use super::batch::{Delivery, End, Outcome};
use crate::error::Error;

/// Records are numbered from 0 as they are added. Keeps those that have not ended yet, and those that failed.
#[derive(Default)]
pub struct Ledger {
    next: u64,
    open: VecDeque<Run>,
    failed: Vec<FailedRecords>,
}

/// Records that were not stored, or of which that is unknown, for one reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedRecords {
    /// Their numbers.
    pub records: Range<u64>,
    /// Why.
    pub error: Error,
}

/// Records that follow each other, also in their batch.
struct Run {
    batch: Rc<Outcome>,
    /// The place of the first in the batch.
    index: i32,
    records: Range<u64>,
}

impl Ledger {
    /// Takes in the next record.
    pub fn add(&mut self, delivery: &Delivery) {
        let number = self.next;
        self.next += 1;
        let (batch, index) = delivery.place();
        if let Some(last) = self.open.back_mut()
            && Rc::ptr_eq(&last.batch, batch)
            && last.index + (number - last.records.start) as i32 == index
        {
            last.records.end += 1;
            return;
        }
        self.open.push_back(Run { batch: batch.clone(), index, records: number..number + 1 });
        self.take_ended();
    }

    /// How many records were added.
    pub fn record_count(&self) -> u64 {
        self.next
    }

    /// The records that are known to have failed, in order. All are known after [`Producer::flush`](super::Producer::flush).
    pub fn failed(&mut self) -> &[FailedRecords] {
        self.take_ended();
        &self.failed
    }

    /// Counts every record that is still unacknowledged as failed with `error`, for a program that
    /// exits without waiting. A broker may still store them.
    pub fn abandon(&mut self, error: &Error) {
        self.take_ended();
        while let Some(run) = self.open.pop_front() {
            self.fail(run.records, error.clone());
            self.take_ended();
        }
    }

    /// Forgets the records that were stored, up to the first one that has not ended.
    fn take_ended(&mut self) {
        while let Some(end) = self.open.front().and_then(|first| first.batch.ended()) {
            let run = self.open.pop_front().expect("it was just seen");
            match end {
                End::Whole(Ok(_)) => {}
                End::Whole(Err(error)) => self.fail(run.records, error),
                End::Split { at, parts } => self.divide(&run, at, parts),
            }
        }
    }

    fn fail(&mut self, records: Range<u64>, error: Error) {
        match self.failed.last_mut() {
            Some(last) if last.records.end == records.start && last.error == error => {
                last.records.end = records.end;
            }
            _ => self.failed.push(FailedRecords { records, error }),
        }
    }

    /// Puts the parts of a run back whose batch was split at its record `at`.
    fn divide(&mut self, run: &Run, at: i32, [first, rest]: [Rc<Outcome>; 2]) {
        let Range { start, end } = run.records;
        let middle = (start + (at - run.index).max(0) as u64).min(end);
        if middle < end {
            let index = (run.index - at).max(0);
            self.open.push_front(Run { batch: rest, index, records: middle..end });
        }
        if start < middle {
            self.open.push_front(Run { batch: first, index: run.index, records: start..middle });
        }
    }
}
