//! A consumer instance: a task that carries out requests one at a time. Between them it follows its
//! group's rebalances, so that the other members do not wait for its next poll.
//!
//! A poll's records count as consumed only after a receipt says that its response has arrived.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use ringlane_client::{CommittedOffset, Position, Subscription};
use ringlane_reactor::{Either, Notify, OneshotSender, Queue, Reactor, Task, oneshot, race};
use serde::Deserialize;
use serde_json::{Value, json};

use super::options::Options;
use super::reader::{Place, Reader};
use crate::call::{Operation, Reply};
use crate::caller::{Caller, check_topic_name};
use crate::error::{self, Error, Result};
use crate::json::{self, List, Number};
use crate::login;
use crate::service::{SHUTDOWN_GRACE, Service};

/// Confluent's default.
const IDLE_MAX: Duration = Duration::from_secs(300);
const WAITING_MAX: usize = 8;
/// How long a request waits for the receipt of the poll before it, which it may have overtaken.
const RECEIPT_WAIT: Duration = Duration::from_secs(2);
/// A poll gives way to another one after this time. Two callers would otherwise poll without pause.
const POLL_WAIT_MIN: Duration = Duration::from_secs(1);

/// Dropping it ends the task.
pub(super) struct Instance {
    mailbox: Rc<Mailbox>,
    _task: Task<()>,
}

#[derive(Default)]
struct Mailbox {
    waiting: RefCell<VecDeque<(Operation, OneshotSender<Reply>)>>,
    arrived: Notify,
    has_ended: Cell<bool>,
    /// The ids of the last polls with a receipt, and whether their responses have arrived.
    receipts: RefCell<VecDeque<(u64, bool)>>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Body {
    topics: Option<List<String>>,
    topic_pattern: Option<String>,
    partitions: List<Entry>,
    offsets: Option<List<Entry>>,
    timestamps: List<Entry>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    topic: String,
    partition: Number<i32>,
    offset: Option<Number<i64>>,
    timestamp: Option<Value>,
    metadata: Option<String>,
}

impl Instance {
    pub(super) fn start(
        service: Rc<Service>,
        caller: Rc<Caller>,
        group: &str,
        options: Options,
    ) -> Result<Self> {
        let held = (caller.accounts.consumers.take(1)?, service.begin_activity());
        let (mailbox, reactor) = (Rc::<Mailbox>::default(), service.reactor.clone());
        let running = run(mailbox.clone(), Reader::new(service, caller, group, options), held);
        Ok(Self { _task: reactor.spawn(Queue::Client, Box::pin(running)), mailbox })
    }

    pub(super) fn has_ended(&self) -> bool {
        self.mailbox.has_ended.get()
    }

    /// Returns `None` if the instance has ended first.
    pub(super) async fn call(&self, operation: Operation) -> Option<Reply> {
        if operation.is_receipt() {
            let mut receipts = self.mailbox.receipts.borrow_mut();
            receipts.push_front((operation.id, !operation.abandons));
            receipts.truncate(WAITING_MAX + 1);
            self.mailbox.arrived.notify_all();
            return Some(Reply::empty());
        }
        if self.mailbox.waiting.borrow().len() >= WAITING_MAX {
            return Some(
                Error::new(error::TOO_MANY, "The instance serves one request at a time.").into(),
            );
        }
        let (sender, reply) = oneshot();
        self.mailbox.waiting.borrow_mut().push_back((operation, sender));
        self.mailbox.arrived.notify_all();
        reply.await
    }
}

impl Mailbox {
    fn receipt(&self, poll: u64) -> Option<bool> {
        self.receipts
            .borrow()
            .iter()
            .find(|(id, _)| *id == poll)
            .map(|(_, has_arrived)| *has_arrived)
    }

    fn has_waiting(&self, is_wanted: impl Fn(&Operation) -> bool) -> bool {
        self.waiting.borrow().iter().any(|(operation, _)| is_wanted(operation))
    }

    async fn until(&self, condition: impl Fn() -> bool) {
        while !condition() {
            self.arrived.notified().await;
        }
    }

    /// Returns once `poll` must not wait for records any longer. Its caller may be gone without a
    /// receipt, if a load balancer or the broker that has forwarded it keeps quiet.
    async fn interruption(&self, reactor: &Reactor, poll: u64) {
        let is_unwanted = || self.receipt(poll).is_some();
        let for_others = async {
            reactor.sleep(POLL_WAIT_MIN).await;
            self.until(|| self.has_waiting(|_| true)).await;
        };
        race(self.until(|| is_unwanted() || self.has_waiting(|next| !next.is_poll())), for_others)
            .await;
    }

    /// Applies the receipt of the poll `unconfirmed`, if it arrives within `wait`.
    async fn settle(&self, reader: &mut Reader, unconfirmed: &mut Option<u64>, wait: Duration) {
        let Some(poll) = *unconfirmed else { return };
        _ = reader.service.reactor.timeout(wait, self.until(|| self.receipt(poll).is_some())).await;
        if let Some(has_arrived) = self.receipt(poll) {
            *unconfirmed = None;
            if has_arrived {
                reader.confirm();
            }
        }
    }
}

/// `held` is dropped when the instance ends.
async fn run(mailbox: Rc<Mailbox>, mut reader: Reader, held: impl Sized) {
    let service = reader.service.clone();
    let reactor = &service.reactor;
    let mut expires_at = reactor.now() + IDLE_MAX;
    let mut unconfirmed = None;
    // A deleted user cannot delete the instance, which would keep its partitions from the group.
    let principal = reader.principal().to_owned();
    let mut user_deleted = Box::pin(login::deleted(&service, &principal));
    let deletion = loop {
        let next = mailbox.waiting.borrow_mut().pop_front();
        let Some((operation, sender)) = next else {
            // The caller can still commit its last poll through another broker.
            let stop_at = reader.processing_deadline(SHUTDOWN_GRACE);
            let stop = async {
                service.shutdown.begun().await;
                reactor.sleep_until(stop_at).await;
            };
            let end = race(race(reactor.sleep_until(expires_at), user_deleted.as_mut()), stop);
            let request = mailbox.until(|| mailbox.has_waiting(|_| true));
            match race(race(request, end), Box::pin(reader.rejoin_due())).await {
                Either::First(Either::First(())) => {}
                Either::First(Either::Second(_)) => break None,
                Either::Second(()) => {
                    mailbox.settle(&mut reader, &mut unconfirmed, Duration::ZERO).await;
                    race(Box::pin(reader.rejoin()), ending(&service, &mailbox)).await;
                }
            }
            continue;
        };
        if operation.is_deletion() {
            break Some(sender);
        }
        mailbox.settle(&mut reader, &mut unconfirmed, RECEIPT_WAIT).await;
        if sender.is_closed() || mailbox.receipt(operation.id).is_some() {
            continue;
        }
        reader.act_from(operation.address);
        if operation.is_poll() {
            let polling = reader.poll(&operation, mailbox.interruption(reactor, operation.id));
            let mut reply = match race(ending(&service, &mailbox), Box::pin(polling)).await {
                Either::First(()) => Reply::json("[]"),
                Either::Second(reply) => reply.unwrap_or_else(Reply::from),
            };
            let has_records = reply.needs_confirmation;
            reply.needs_confirmation &= operation.will_confirm;
            unconfirmed = reply.needs_confirmation.then_some(operation.id);
            let is_sent = sender.send(reply).is_ok() && mailbox.receipt(operation.id).is_none();
            if has_records && is_sent && !operation.will_confirm {
                reader.confirm();
            }
        } else {
            _ = sender
                .send(Box::pin(serve(&mut reader, &operation)).await.unwrap_or_else(Reply::from));
        }
        expires_at = reactor.now() + IDLE_MAX;
    };
    mailbox.settle(&mut reader, &mut unconfirmed, RECEIPT_WAIT).await;
    match deletion {
        Some(_) => Box::pin(reader.release()).await,
        None => Box::pin(reader.expire()).await,
    }
    mailbox.has_ended.set(true);
    mailbox.waiting.take();
    drop(held);
    deletion.map(|sender| sender.send(Reply::empty()));
}

/// Returns once the instance is about to end, and must not wait for its group or for records.
async fn ending(service: &Service, mailbox: &Mailbox) {
    race(service.shutdown.begun(), mailbox.until(|| mailbox.has_waiting(Operation::is_deletion)))
        .await;
}

async fn serve(reader: &mut Reader, operation: &Operation) -> Result<Reply> {
    let is_empty =
        ringlane_properties::without_mark(operation.body.as_bytes()).trim_ascii().is_empty();
    let body: Body = if is_empty {
        Body::default()
    } else {
        json::parse(operation.body.as_bytes()).map_err(unprocessable)?
    };
    let places = || body.partitions.0.iter().map(Entry::place).collect::<Result<Vec<_>>>();
    match (operation.method.as_str(), operation.path.as_str()) {
        ("GET", "subscription") => {
            return Ok(Reply::json(json!({ "topics": reader.subscription() })));
        }
        ("POST", "subscription") => reader.subscribe(body.topics()?).await?,
        ("DELETE", "subscription") => reader.release().await,
        ("GET", "assignments") => {
            let place =
                |(topic, partition): &Place| json!({ "topic": topic, "partition": partition });
            return Ok(Reply::json(
                json!({ "partitions": Vec::from_iter(reader.places().map(place)) }),
            ));
        }
        ("POST", "assignments") => reader.assign(places()?).await?,
        ("POST", "positions") => reader.seek(body.positions()?).await?,
        ("POST", "positions/beginning") => reader.seek_all(places()?, Position::Earliest).await?,
        ("POST", "positions/end") => reader.seek_all(places()?, Position::Latest).await?,
        ("POST", "offsets") => {
            return reader.commit(body.commits()?).await.map(|()| Reply::json("[]"));
        }
        ("GET", "offsets") => {
            let entry = |CommittedOffset { topic, partition, offset, metadata, .. }| {
                json!({
                    "topic": topic, "partition": partition, "offset": offset, "metadata": metadata,
                })
            };
            let offsets = reader.committed(places()?).await?.into_iter().map(entry);
            return Ok(Reply::json(json!({ "offsets": Vec::from_iter(offsets) })));
        }
        (_, "" | "records" | "subscription" | "assignments" | "offsets" | "positions") => {
            return Err(Error::wrong_method());
        }
        _ => return Err(Error::no_route()),
    }
    Ok(Reply::empty())
}

fn unprocessable(error: Error) -> Error {
    Error { code: error::UNPROCESSABLE, ..error }
}

impl Entry {
    fn place(&self) -> Result<Place> {
        check_topic_name(&self.topic).map(|()| (self.topic.clone(), self.partition.0))
    }

    fn offset(&self, least: i64) -> Result<i64> {
        let offset =
            self.offset.map(|offset| offset.0).filter(|offset| (least..i64::MAX).contains(offset));
        offset.ok_or_else(|| {
            Error::new(
                error::UNPROCESSABLE,
                format!("Each entry needs an offset of at least {least}."),
            )
        })
    }
}

impl Body {
    fn topics(&self) -> Result<Subscription> {
        match (&self.topics, &self.topic_pattern) {
            (Some(List(names)), None) => {
                names.iter().try_for_each(|name| check_topic_name(name))?;
                Ok(Subscription::Topics(names.clone()))
            }
            (None, Some(pattern)) => {
                // A larger one would keep the shard for milliseconds.
                let compile = |text: &str| {
                    regex::RegexBuilder::new(text)
                        .size_limit(1 << 20)
                        .dfa_size_limit(64 << 10)
                        .build()
                };
                let whole =
                    Some(pattern).filter(|text| text.len() <= 1000 && compile(text).is_ok());
                let whole = whole.and_then(|text| compile(&format!("^(?:{text})$")).ok());
                let accepts =
                    |regex: regex::Regex| Rc::new(move |name: &str| regex.is_match(name)) as _;
                whole.map(accepts).map(Subscription::Matching).ok_or_else(|| {
                    Error::new(
                        error::UNPROCESSABLE,
                        "topic_pattern is not a valid regular expression, or is too large.",
                    )
                })
            }
            (Some(_), Some(_)) => Err(Error::new(
                error::ILLEGAL_STATE,
                "Illegal state: give topics or topic_pattern, not both.",
            )),
            (None, None) => Err(Error::new(error::UNPROCESSABLE, "Give topics or topic_pattern.")),
        }
    }

    fn positions(&self) -> Result<Vec<(Place, Position)>> {
        let by_offset = self
            .offsets
            .iter()
            .flat_map(|list| &list.0)
            .map(|entry| Ok((entry.place()?, Position::Offset(entry.offset(0)?))));
        let by_time = self.timestamps.0.iter().map(|entry| {
            let ms = json::time_of(entry.timestamp.as_ref().unwrap_or(&Value::Null))?;
            Ok((entry.place()?, Position::Timestamp(ms)))
        });
        by_offset.chain(by_time).collect()
    }

    /// A request names the last record that was processed, and a group stores the next one.
    fn commits(&self) -> Result<Option<Vec<CommittedOffset>>> {
        let commit = |entry: &Entry| {
            let (topic, partition) = entry.place()?;
            let mut commit = CommittedOffset::new(topic, partition, entry.offset(-1)? + 1);
            commit.metadata = entry.metadata.clone().unwrap_or_default();
            Ok(commit)
        };
        self.offsets.as_ref().map(|list| list.0.iter().map(commit).collect()).transpose()
    }
}
