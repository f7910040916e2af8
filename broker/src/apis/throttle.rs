//! Holds clients to their quotas (KIP-13, KIP-124, KIP-599). An answer leaves at once and says how
//! long the client has to pause. Until then its connection takes up no request (KIP-219).

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use ringlane_acl::{Operation, Resource};
use ringlane_reactor::{Instant, Meter, Queue};
use ringlane_wire::{ApiKey, ErrorCode};

use super::Request;
use crate::quota::{Allowance, QuotaKind, Usage, percentage};
use crate::shard::{Shard, home_of};

/// How quotas treat one request.
#[derive(Default)]
pub(super) struct Throttle {
    /// The longest pause that it has cost so far.
    pause: Cell<Duration>,
    /// Whether the client's request time is limited.
    is_timed: bool,
}

/// Returns whether only brokers ask so. They are not limited.
fn is_of_brokers(api: ApiKey, version: i16) -> bool {
    let share_state = [
        ApiKey::InitializeShareGroupState,
        ApiKey::ReadShareGroupState,
        ApiKey::WriteShareGroupState,
        ApiKey::DeleteShareGroupState,
        ApiKey::ReadShareGroupStateSummary,
    ];
    api == ApiKey::WriteTxnMarkers
        || share_state.contains(&api)
        || api == ApiKey::AddPartitionsToTxn && version >= 4
}

impl Request {
    /// Returns the connection's meter if the client's request time is limited. It then counts all
    /// work for the connection, so what follows a response, such as its encryption, is charged with
    /// the next one.
    pub(super) fn meter(&mut self) -> Option<Meter> {
        let is_broker = is_of_brokers(self.key, self.version)
            && self.is_allowed(Operation::ClusterAction, Resource::CLUSTER);
        let is_limited = !is_broker && self.allowance(QuotaKind::RequestPercentage).is_some();
        self.throttle.is_timed = is_limited;
        self.peer.usage.borrow_mut().cpu.limit(is_limited)
    }

    fn allowance(&self, kind: QuotaKind) -> Option<Allowance> {
        // It has no principal, and would use up the quota of anonymous clients.
        if self.peer.is_own_broker {
            return None;
        }
        let image = self.shard.image.borrow();
        self.shard.clients.quotas.find(&image, kind, &self.session.principal, &self.client_id)
    }

    /// Returns whether the client has a quota of that kind.
    pub(super) fn is_limited(&self, kind: QuotaKind) -> bool {
        self.allowance(kind).is_some()
    }

    fn pause(&self, pause: Duration) {
        if pause.is_zero() {
            return;
        }
        let throttle = &self.throttle;
        throttle.pause.set(throttle.pause.get().max(pause));
        let until = self.shard.reactor.now() + pause;
        let paused_until = &self.peer.paused_until;
        paused_until.set(paused_until.get().max(Some(until)));
    }

    /// Has the shard that counts an account note what the client used.
    async fn note<T: Send + 'static>(
        &self,
        allowance: Allowance,
        note: impl FnOnce(&Usage, &Allowance, Instant) -> T + Send + 'static,
    ) -> T {
        let shard = &self.shard;
        let home = home_of(&allowance.account, shard.reactor.shard_count());
        let job = move |shard: &Rc<Shard>| {
            let noted = note(&shard.clients.quotas.usage, &allowance, shard.reactor.now());
            std::future::ready(noted)
        };
        shard.router.call(shard, home, job).await
    }

    /// Notes what the client used.
    pub(super) async fn charge(&self, kind: QuotaKind, amount: usize) {
        let Some(allowance) = self.allowance(kind) else { return };
        let note = move |usage: &Usage, allowance: &Allowance, now| {
            usage.record(kind, allowance, amount as f64, now)
        };
        self.pause(self.note(allowance, note).await);
    }

    /// Returns how many bytes the client may fetch at once.
    pub(super) fn fetched_bytes_max(&self) -> usize {
        let allowance = self.allowance(QuotaKind::ConsumerBytes);
        let usage = &self.shard.clients.quotas.usage;
        allowance.map_or(usize::MAX, |allowance| usage.most_fetched_at_once(&allowance) as usize)
    }

    /// Notes that the client would get `bytes` of records. Returns whether it has to pause first,
    /// and ask again.
    pub(super) async fn charge_fetch(&self, bytes: usize) -> bool {
        let Some(allowance) = self.allowance(QuotaKind::ConsumerBytes) else { return false };
        let note = move |usage: &Usage, allowance: &Allowance, now| {
            usage.fetch(allowance, bytes as f64, now)
        };
        let (pause, comes_later) = self.note(allowance, note).await;
        self.pause(pause);
        comes_later
    }

    /// Notes that the client changes `partitions` partitions. Clients before `strict_from` do not
    /// know the error: they only have to pause.
    pub(super) async fn charge_mutation(
        &self,
        partitions: usize,
        strict_from: i16,
    ) -> Result<(), (ErrorCode, String)> {
        let kind = QuotaKind::ControllerMutations;
        let Some(allowance) = self.allowance(kind) else { return Ok(()) };
        if self.version < strict_from {
            self.charge(kind, partitions).await;
            return Ok(());
        }
        let partitions = u32::try_from(partitions).unwrap_or(u32::MAX);
        let note = move |usage: &Usage, allowance: &Allowance, now| {
            usage.accept(allowance, partitions, now)
        };
        self.note(allowance, note).await.map_err(|pause| {
            self.pause(pause);
            let code = ErrorCode::THROTTLING_QUOTA_EXCEEDED;
            (code, code.message().to_owned())
        })
    }

    /// Adds request time to the account, which all shards share. The response does not wait for
    /// another shard: a pause that is computed there applies to the connection's next response.
    fn charge_time(&self, allowance: Allowance, spent: f64) {
        let reactor = &self.shard.reactor;
        let home = home_of(&allowance.account, reactor.shard_count());
        let record = move |shard: &Rc<Shard>| {
            let (kind, now) = (QuotaKind::RequestPercentage, shard.reactor.now());
            shard.clients.quotas.usage.record(kind, &allowance, spent, now)
        };
        if home == reactor.shard() {
            return self.pause(record(&self.shard));
        }
        self.pause(self.peer.over_quota_until.get().saturating_since(reactor.now()));
        let (shard, peer) = (self.shard.clone(), self.peer.clone());
        let task = async move {
            let job = move |shard: &Rc<Shard>| std::future::ready(record(shard));
            let pause = shard.router.call(&shard, home, job).await;
            peer.over_quota_until.set(shard.reactor.now() + pause);
        };
        reactor.spawn(Queue::Client, task).detach();
    }

    /// Charges the time of this request to nobody. As in Kafka, that applies to a produce without a
    /// response, which could not tell its client to pause.
    pub(super) fn exempt_time(&self) {
        if self.throttle.is_timed {
            self.peer.usage.borrow_mut().cpu.take_uncharged();
        }
    }

    /// Returns what the answer tells the client, which includes the time that was spent on it.
    pub(super) fn throttle_time_ms(&self) -> i32 {
        if self.throttle.is_timed
            && let Some(allowance) = self.allowance(QuotaKind::RequestPercentage)
        {
            let spent = self.peer.usage.borrow_mut().cpu.take_uncharged();
            self.charge_time(allowance, percentage(spent));
        }
        i32::try_from(self.throttle.pause.get().as_millis()).unwrap_or(i32::MAX)
    }
}
