//! A consumer instance: a task that carries out requests one at a time. Between them it follows its
//! group's rebalances, so that the other members do not wait for its next poll.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use ringlane_client::{CommittedOffset, Position};
use ringlane_reactor::{Either, Notify, OneshotSender, Queue, Task, oneshot, race};
use serde::Deserialize;
use serde_json::{Value, json};

use super::forward::{Operation, Reply};
use super::options::Options;
use super::reader::{Place, Reader, Topics};
use crate::caller::{Caller, check_topic_name};
use crate::error::{self, Error, Result};
use crate::json::{self, List, Number};
use crate::service::Service;

/// Confluent's default.
const IDLE_MAX: Duration = Duration::from_secs(300);
const WAITING_MAX: usize = 8;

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
    /// The ids of the last polls whose callers have gone.
    abandoned: RefCell<VecDeque<u64>>,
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
        caller: &Caller,
        group: &str,
        options: Options,
    ) -> Self {
        let (mailbox, reactor) = (Rc::<Mailbox>::default(), service.reactor.clone());
        let reader = Reader::new(service, caller, group, options);
        Self {
            _task: reactor.spawn(Queue::Client, Box::pin(run(mailbox.clone(), reader))),
            mailbox,
        }
    }

    pub(super) fn has_ended(&self) -> bool {
        self.mailbox.has_ended.get()
    }

    /// Returns `None` if the instance has ended first.
    pub(super) async fn call(&self, operation: Operation) -> Option<Reply> {
        if operation.abandons {
            let mut abandoned = self.mailbox.abandoned.borrow_mut();
            abandoned.push_front(operation.id);
            abandoned.truncate(WAITING_MAX + 1);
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

async fn run(mailbox: Rc<Mailbox>, mut reader: Reader) {
    let reactor = reader.service.reactor.clone();
    let mut expires_at = reactor.now() + IDLE_MAX;
    let deletion = loop {
        let next = mailbox.waiting.borrow_mut().pop_front();
        let Some((operation, sender)) = next else {
            match race(
                mailbox.arrived.notified(),
                race(reactor.sleep_until(expires_at), reader.may_rejoin()),
            )
            .await
            {
                Either::First(()) => {}
                Either::Second(Either::First(())) => break None,
                Either::Second(Either::Second(())) => Box::pin(reader.rejoin()).await,
            }
            continue;
        };
        if (operation.method.as_str(), operation.path.as_str()) == ("DELETE", "") {
            break Some(sender);
        }
        // The records of such a poll would reach nobody.
        let is_abandoned = || mailbox.abandoned.borrow().contains(&operation.id);
        if sender.is_closed() || is_abandoned() {
            continue;
        }
        let before = reader.positions();
        let reply = Box::pin(serve(&mut reader, &operation)).await.unwrap_or_else(Reply::from);
        if (is_abandoned() || sender.send(reply).is_err()) && operation.path == "records" {
            reader.take_back(before);
        }
        expires_at = reactor.now() + IDLE_MAX;
    };
    Box::pin(reader.release()).await;
    mailbox.has_ended.set(true);
    mailbox.waiting.take();
    deletion.map(|sender| sender.send(Reply::empty()));
}

async fn serve(reader: &mut Reader, operation: &Operation) -> Result<Reply> {
    let is_empty = json::without_mark(operation.body.as_bytes()).trim_ascii().is_empty();
    let body: Body = if is_empty {
        Body::default()
    } else {
        json::parse(operation.body.as_bytes()).map_err(unprocessable)?
    };
    let places = || body.partitions.0.iter().map(Entry::place).collect::<Result<Vec<_>>>();
    reader.act_from(operation.address);
    match (operation.method.as_str(), operation.path.as_str()) {
        ("GET", "records") => return reader.poll(operation).await,
        ("GET", "subscription") => {
            return Ok(Reply::json(json!({ "topics": reader.subscription() })));
        }
        ("POST", "subscription") => reader.subscribe(body.topics()?).await?,
        ("DELETE", "subscription") => reader.release().await,
        ("GET", "assignments") => {
            let place = |((topic, partition), _)| json!({ "topic": topic, "partition": partition });
            return Ok(Reply::json(
                json!({ "partitions": Vec::from_iter(reader.positions().into_iter().map(place)) }),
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
    fn topics(&self) -> Result<Topics> {
        match (&self.topics, &self.topic_pattern) {
            (Some(List(names)), None) => {
                names.iter().try_for_each(|name| check_topic_name(name))?;
                Ok(Topics::Named(names.clone()))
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
                whole.map(Topics::Matching).ok_or_else(|| {
                    Error::new(
                        error::UNPROCESSABLE,
                        "topic_pattern is no regular expression, or too large.",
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
