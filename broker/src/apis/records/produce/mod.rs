//! Produce: record batches in, offsets out (KIP-98, KIP-467, KIP-516, KIP-896).
//!
//! Every batch is admitted and appended on its partition's shard, in the order of the connection's
//! requests, and then put on the partition's list of waits. The commit that completes the request
//! wakes the connection's writer. A steady produce has no task, future or list of its own: the
//! connection reuses the lists of an earlier one. The batches are stamped inside their frame, which
//! the log may keep.

mod acknowledgement;
mod append;
mod codecs;
mod ordering;
mod response;
mod result;
mod routing;
mod slicing;
mod unacknowledged;

use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use bytes::{Buf, BytesMut};

use crate::apis::scatter::ByOwner;
use crate::apis::{Handled, Request, ResponseAction, Started};
use crate::quota::QuotaKind;
use crate::shard::{Forwarded, Reply, Shard};
use acknowledgement::{ForwardedBatches, Results};
use append::PartitionAppend;
use routing::Requested;
pub(crate) use unacknowledged::await_unacknowledged;

/// A connection keeps the lists of this many produces, as many as a Java producer has in flight.
const SPARE_LISTS_MAX: usize = 5;

/// Lists that have grown beyond this many topics and partitions are not kept.
const SPARE_LENGTH_MAX: usize = 32;

/// The memory of one produce, which the next one reuses.
struct Lists {
    /// Set from the submission of its batches until its response.
    request: Option<Request>,
    acks: i16,
    requested: Requested,
    /// Of the partitions of this shard, and of those that have no route.
    results: Rc<Results>,
    forwarded: Vec<Reply<ForwardedBatches>>,
}

/// A produce whose batches have all been submitted, or a spare one.
pub(crate) struct Produce(Box<Lists>);

pub(crate) async fn handle(mut request: Request) -> Handled {
    let spare = request.peer.spare_produces.borrow_mut().pop();
    let Produce(mut lists) = spare.unwrap_or_else(|| Produce::new(&request.shard));
    let options = lists.requested.read(&request)?;
    let mut frame = request.take_frame();
    let (shard, results) = (&request.shard, &lists.results);
    let (request_bytes, frame_bytes, mut position) = (frame.len(), frame.capacity(), 0);
    let (mut elsewhere, mut job) = (ByOwner::new(), slicing::Job::default());
    results.begin(&options, request.held.clone());
    for (slot, partition) in lists.requested.partitions.iter().enumerate() {
        let (owner, key) = match partition.route {
            Ok(route) => route,
            Err(error_code) => {
                results.push(slot, error_code.into());
                continue;
            }
        };
        // Each piece of the frame can be changed on its own, without a copy.
        if !partition.records.is_empty() {
            frame.advance(partition.records.start - position);
            position = partition.records.end;
        }
        let records = frame.split_to(partition.records.len());
        let (follows_refusal, inspection) = (request.peer.has_refused_batch.get(), None);
        let mut work =
            PartitionAppend { slot, key, records, frame_bytes, follows_refusal, inspection };
        if !job.takes(&work.records) {
            shard.reactor.yield_if_due().await;
        }
        if owner != shard.reactor.shard() {
            work.inspection = codecs::inspect_for(shard, owner, &work.records);
            elsewhere.push(owner, work);
            continue;
        }
        append::start(shard, work, &options, results);
    }
    results.release();
    for (owner, batches) in elsewhere.into_iter() {
        for batches in slicing::jobs(batches) {
            if !lists.forwarded.is_empty() {
                shard.reactor.yield_if_due().await;
            }
            let results = Vec::with_capacity(batches.len());
            let job = ForwardedBatches { batches, options: options.clone(), results };
            // The request's bytes stay counted until the job ends, even if the client has left.
            let sent = shard.router.forward(shard, owner, job, receive, request.held.clone());
            lists.forwarded.push(sent.await);
        }
    }
    let is_limited = request.is_limited(QuotaKind::ProducerBytes);
    (lists.request, lists.acks) = (Some(request), options.acks);
    Ok(match is_limited {
        true => Started::Waiting(Box::pin(Produce(lists).finish(Some(request_bytes)))),
        false => Started::Producing(Produce(lists)),
    })
}

/// Appends the batches that another shard has forwarded. They return with their results.
fn receive(shard: &Rc<Shard>, mut job: Forwarded<ForwardedBatches>) {
    let (results, ForwardedBatches { batches, options, results: list }) =
        (Results::new(shard), job.value());
    results.begin_forwarded(options, std::mem::take(list));
    batches.drain(..).for_each(|work| append::start(shard, work, options, &results));
    results.return_with(job);
}

impl Produce {
    fn new(shard: &Rc<Shard>) -> Self {
        let (requested, results) = (Requested::default(), Results::new(shard));
        Self(Box::new(Lists { request: None, acks: 0, requested, results, forwarded: Vec::new() }))
    }

    /// Ready when every partition has its result.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let Lists { results, forwarded, .. } = &mut *self.0;
        while let Some(reply) = forwarded.last_mut() {
            let job = ready!(Pin::new(reply).poll(cx));
            job.results.into_iter().for_each(|(slot, result)| _ = results.push(slot, result));
            forwarded.pop();
        }
        results.poll(cx)
    }

    /// Appends the response to `buffer`, once [`Self::poll`] is ready.
    pub(crate) fn respond(mut self, buffer: &mut BytesMut) -> ResponseAction {
        let Lists { request, acks, requested, results, .. } = &mut *self.0;
        let request = request.take().expect("a produce gets one response");
        let answer = results.take(|all| response::write(&request, *acks, requested, all, buffer));
        let mut spare = request.peer.spare_produces.borrow_mut();
        if spare.len() < SPARE_LISTS_MAX && requested.fits(SPARE_LENGTH_MAX) {
            spare.push(self);
        }
        answer
    }

    /// Waits for the results, and charges `request_bytes` to the client's quota.
    pub(crate) async fn finish(mut self, request_bytes: Option<usize>) -> ResponseAction {
        poll_fn(|cx| self.poll(cx)).await;
        if let Some((request, bytes)) = self.0.request.as_ref().zip(request_bytes) {
            request.charge(QuotaKind::ProducerBytes, bytes).await;
        }
        let mut buffer = BytesMut::new();
        match self.respond(&mut buffer) {
            ResponseAction::Buffered => ResponseAction::Send(vec![buffer.freeze().into()]),
            answer => answer,
        }
    }
}
