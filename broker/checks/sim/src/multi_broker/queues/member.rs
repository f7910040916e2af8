//! A member of the share group. It acknowledges before it polls again, so it never holds two
//! deliveries of one record from the same session.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use ringlane_client::Client;
use ringlane_client::share::{Acknowledge, ShareConfig, ShareConsumer, ShareRecords};
use ringlane_reactor::{Queue, Reactor, Rng};
use ringlane_wire::ErrorCode;

use super::ledger::{Delivery, Ledger};
use super::{GROUP, LOCK};

/// Records whose value starts with this are always released.
pub(super) const POISON: &str = "poison";

struct Member {
    reactor: Reactor,
    ledger: Rc<RefCell<Ledger>>,
    rng: Rng,
}

/// Runs one consumer after the other. Each ends by closing or crashing.
pub(super) async fn run(
    client: Client,
    ledger: Rc<RefCell<Ledger>>,
    rng: Rng,
    topics: &'static [&'static str],
    delay: Duration,
) {
    let mut member = Member { reactor: client.reactor().clone(), ledger, rng };
    member.reactor.sleep(delay).await;
    loop {
        let mut config = ShareConfig::new(GROUP, topics.iter().copied());
        config.records_max = 1 + member.rng.below(12) as i32;
        config.is_strict = member.rng.one_in(2);
        config.max_wait = Duration::from_millis(500 + member.rng.below(3000));
        let mut consumer = ShareConsumer::new(&client, config);
        // Each topic has one partition.
        while consumer.assigned_count() < topics.len() {
            member.reactor.sleep(Duration::from_millis(100)).await;
        }
        member.ledger.borrow_mut().assigned(topics);
        // Records that come before the first fetch must not be skipped.
        member.reactor.sleep(Duration::from_millis(member.rng.below(2000))).await;
        while !member.rng.one_in(25) {
            match consumer.poll().await {
                Ok(records) => member.process(&consumer, &records).await,
                Err(error) if error.code() == Some(ErrorCode::UNSUPPORTED_VERSION) => {}
                Err(error) => assert!(error.code().is_none_or(ErrorCode::is_retriable), "{error}"),
            }
        }
        if member.rng.one_in(2) {
            let _ = consumer.close().await;
        }
    }
}

impl Member {
    async fn process(&mut self, consumer: &ShareConsumer, records: &ShareRecords) {
        let (requested_at, received_at) = (records.requested_at, self.reactor.now());
        let mut all = Vec::new();
        let read = records.for_each(|record, count| {
            let value = record.value.unwrap_or_default().escape_ascii().to_string();
            let delivery = Delivery { requested_at, received_at, count };
            self.ledger.borrow_mut().delivered(&value, delivery);
            all.push((record.offset.0, value, delivery));
        });
        read.expect("brokers check what they deliver");
        for _ in 0..if self.rng.one_in(8) { 2 } else { 0 } {
            self.reactor.sleep(LOCK * 2 / 3).await;
            if self.rng.one_in(2) {
                let _ = consumer.acknowledge_all(records, Acknowledge::Renew).await;
            }
        }
        self.reactor.sleep(Duration::from_millis(self.rng.below(200))).await;
        all.into_iter().for_each(|record| self.acknowledge(consumer, records, record));
    }

    fn acknowledge(
        &mut self,
        consumer: &ShareConsumer,
        records: &ShareRecords,
        (offset, value, delivery): (i64, String, Delivery),
    ) {
        let kind = match self.rng.below(20) {
            _ if value.starts_with(POISON) => Acknowledge::Release,
            0 => return,
            1 | 2 => Acknowledge::Reject,
            3..=6 => Acknowledge::Release,
            _ => Acknowledge::Accept,
        };
        self.ledger.borrow_mut().sent(&value, kind);
        let result = consumer.acknowledge(records, offset..offset + 1, kind);
        let (reactor, ledger) = (self.reactor.clone(), self.ledger.clone());
        let sent_at = reactor.now();
        let note = async move {
            if result.await.is_ok() {
                ledger.borrow_mut().confirmed(&value, (delivery, kind), (sent_at, reactor.now()));
            }
        };
        self.reactor.spawn(Queue::Client, note).detach();
    }
}
