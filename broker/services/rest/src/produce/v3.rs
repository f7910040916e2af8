//! `POST /v3/clusters/ID/topics/TOPIC/records`: any number of records, and a report for each, in
//! their order. Both flow for as long as the caller keeps the request open.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::{pending, ready};
use std::io::Write;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{FutureExt, stream};
use ringlane_client::Acknowledged;
use ringlane_http::{Progress, Request, ResponseBody};
use ringlane_reactor::{Either, LocalFuture, Notify, Queue, race};
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

use super::backlog::Backlog;
use super::outcome::Outcome;
use super::splitter::Splitter;
use super::{Encoding, Outgoing, PENDING_BYTES_MAX, PENDING_MAX};
use crate::body::{self, Body};
use crate::budget::{Account, Charge};
use crate::caller::Caller;
use crate::error::{self, Error, Result};
use crate::json::{self, List, Number};
use crate::login::Recheck;
use crate::media::Format;
use crate::schemas::{Choice, Naming, Wanted};
use crate::service::Service;
use crate::waiting;
use crate::writer::Writer;

/// What a record takes beside its bytes, until it is reported.
const RECORD_OVERHEAD_BYTES: usize = 512;
/// A client that pauses this long within a body of known length may be waiting for its reports.
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// The client of a stream may be waiting for the head of the response after this pause.
const STREAM_PAUSE_MAX: Duration = Duration::from_millis(200);
/// After so long, a stream whose records all fail gets its reports although it has not ended.
const FIRST_REPORT_DELAY_MAX: Duration = Duration::from_secs(1);
/// How long the rest of a stream is read after its last report.
const DISCARD_MAX: Duration = Duration::from_secs(30);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Record {
    partition_id: Option<Number<i32>>,
    #[serde(default)]
    headers: List<Header>,
    key: Option<Part>,
    value: Option<Part>,
    timestamp: Option<Box<RawValue>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Header {
    name: String,
    value: Option<String>,
}

/// A key or a value.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Part {
    #[serde(rename = "type")]
    format: Option<String>,
    subject: Option<String>,
    subject_name_strategy: Option<String>,
    schema_id: Option<Number<i32>>,
    schema_version: Option<Number<i32>>,
    schema: Option<String>,
    data: Option<Box<RawValue>>,
}

/// A report, once its record is acknowledged.
type Report = LocalFuture<'static, Result<Vec<u8>>>;

struct Producing {
    service: Rc<Service>,
    caller: Rc<Caller>,
    recheck: Recheck,
    topic: String,
    /// `None` at its end, and after an error that ends the stream.
    body: Option<Body>,
    /// The body after such an error.
    unread: Option<Body>,
    progress: Progress,
    /// Chosen again for each chunk, because ACLs change.
    writer: Rc<Writer>,
    splitter: Splitter,
    /// For the bytes of the chunk and of the object that is not complete.
    unparsed: Charge,
    /// With the size of each record.
    reports: VecDeque<(Report, usize)>,
    pending_bytes: usize,
    /// The schemas of the last key and value, until the next chunk.
    recent: [Option<(Wanted, Encoding)>; 2],
    /// Why the topic was not found, until the next chunk. Each lookup waits for it a while.
    unavailable: Option<Error>,
    outcome: Outcome,
}

/// Passes reports from the task that produces to the response.
struct Outbox {
    backlog: RefCell<Backlog>,
    has_ended: Cell<bool>,
    changed: Notify,
}

/// Returns the status and the reports. The status is that of an error if the request has ended
/// without a stored record before the response had to begin.
pub(crate) async fn produce(
    (service, caller): (Rc<Service>, Rc<Caller>),
    (request, body): (Request, &mut Option<Body>),
    topic: String,
) -> Result<(u16, ResponseBody)> {
    let len_bytes = body.as_ref().and_then(|body| body.raw().remaining());
    let is_small = len_bytes.is_some_and(|bytes| bytes <= service.config.body_bytes_max as u64);
    service.check_reachable(&topic)?;
    let stream_charge = (!is_small).then(|| caller.accounts.streams.take(1)).transpose()?;
    let account = caller.accounts.bytes.for_topic(&topic);
    let mut overhead = account.force(0);
    if is_small {
        waiting::grow_reading(&mut overhead, super::REQUEST_OVERHEAD_BYTES, len_bytes).await?;
        // The body has a charge of its own, which may need the overdraft.
        overhead.renew(super::REQUEST_OVERHEAD_BYTES);
    }
    let body = body.take().expect("nothing has read it");
    let is_withheld = body.raw().is_withheld();
    let mut producing = Box::new(Producing::new((service.clone(), caller), (request, body), topic));
    let mut backlog = Backlog::new(account.force(0));
    let has_ended = if len_bytes.is_some() {
        // nginx stops sending a body once its response has begun.
        let has_ended = producing.read_whole(&mut backlog).await;
        producing.discard_unread().await;
        has_ended
    } else {
        if is_withheld {
            // Reading asks a client that has sent `Expect: 100-continue` for its body.
            let chunk = producing.body.as_mut().expect("it is new").chunk().await;
            producing.take_chunk(chunk).await;
        }
        producing.read_start(&mut backlog).await
    };
    let status = match producing.outcome.failure() {
        _ if !has_ended || producing.outcome.has_stored() => 200,
        Some(error) => error.status(),
        None => return Err(Error::new(error::EMPTY_PAYLOAD, "Payload error. The body is empty.")),
    };
    if has_ended && len_bytes.is_some() && !backlog.is_compressed() {
        let all = Vec::from_iter(std::iter::from_fn(|| backlog.pop())).concat();
        return Ok((status, ResponseBody::Whole(account.hold(all))));
    }
    let outbox = Rc::new(Outbox {
        backlog: backlog.into(),
        has_ended: false.into(),
        changed: Notify::new(),
    });
    // A task, so that the body is read also while the client takes no reports.
    let task = service.reactor.spawn(Queue::Client, Box::pin(producing.fill(outbox.clone())));
    let next = |(outbox, account, kept): (Rc<Outbox>, Account, _)| async move {
        let reports = account.hold(outbox.next().await?);
        Some((reports, (outbox, account, kept)))
    };
    let state = (outbox, account, (task, stream_charge));
    Ok((status, ResponseBody::Stream(Box::pin(stream::unfold(state, next)))))
}

impl Outbox {
    async fn next(&self) -> Option<Vec<u8>> {
        loop {
            let reports = self.backlog.borrow_mut().pop();
            if reports.is_some() || self.has_ended.get() {
                return reports;
            }
            self.changed.notified().await;
        }
    }
}

impl Producing {
    fn new(
        (service, caller): (Rc<Service>, Rc<Caller>),
        (request, body): (Request, Body),
        topic: String,
    ) -> Self {
        Self {
            recheck: Recheck::new(&service, request),
            writer: service.writer(&caller.identity, &topic, None),
            progress: body.progress(),
            body: Some(body),
            unread: None,
            splitter: Splitter::default(),
            unparsed: caller.accounts.bytes.for_topic(&topic).force(0),
            reports: VecDeque::new(),
            pending_bytes: 0,
            recent: [None, None],
            unavailable: None,
            outcome: Outcome::default(),
            service,
            caller,
            topic,
        }
    }

    /// Reads a body of known length unless its client pauses. Returns whether it has ended.
    async fn read_whole(&mut self, backlog: &mut Backlog) -> bool {
        loop {
            match self.next_reports(PAUSE_MAX).await {
                Some(reports) if reports.is_empty() => return false,
                Some(reports) => backlog.push(&reports),
                None => return true,
            }
        }
    }

    /// Reads a stream until a record is stored, or its client may be waiting for the response.
    /// Returns whether it has ended.
    async fn read_start(&mut self, backlog: &mut Backlog) -> bool {
        let mut first_report_at = None;
        loop {
            let Some(reports) = self.next_reports(STREAM_PAUSE_MAX).await else { return true };
            backlog.push(&reports);
            let now = self.service.reactor.now();
            let is_late = now - *first_report_at.get_or_insert(now) >= FIRST_REPORT_DELAY_MAX;
            if reports.is_empty() || self.outcome.has_stored() || is_late && self.body.is_some() {
                return false;
            }
        }
    }

    async fn fill(mut self: Box<Self>, outbox: Rc<Outbox>) {
        while let Some(reports) = self.next_reports(PAUSE_MAX).await {
            outbox.backlog.borrow_mut().push(&reports);
            outbox.changed.notify_all();
        }
        self.discard_unread().await;
        outbox.has_ended.set(true);
        outbox.changed.notify_all();
    }

    async fn discard_unread(&mut self) {
        if let Some(mut body) = self.unread.take() {
            Box::pin(body.discard(DISCARD_MAX)).await;
        }
    }

    /// Reads and sends records until a report is ready. Returns all that are, none if the client
    /// sends nothing for `pause`, or `None` at the end.
    async fn next_reports(&mut self, pause: Duration) -> Option<Vec<u8>> {
        let first = loop {
            let has_room = self.has_room();
            if has_room && self.send_next().await {
                continue;
            }
            let body = self.body.as_mut().filter(|_| has_room);
            if body.is_none() && self.reports.is_empty() {
                return None;
            }
            let service = &self.service;
            let report = async {
                let Some((report, _)) = self.reports.front_mut() else {
                    service.reactor.sleep(pause).await;
                    return None;
                };
                Some(report.await)
            };
            let chunk = async {
                let Some(body) = body else { return pending().await };
                match race(service.grace_ended(), body.chunk()).await {
                    Either::First(error) => Err(error),
                    Either::Second(chunk) => chunk,
                }
            };
            match race(report, chunk).await {
                Either::First(Some(report)) => break report,
                Either::First(None) => return Some(Vec::new()),
                Either::Second(chunk) => self.take_chunk(chunk).await,
            }
        };
        self.progress.note();
        let mut all = self.pop_report(first);
        while let Some(report) =
            self.reports.front_mut().and_then(|(report, _)| report.now_or_never())
        {
            all.extend(self.pop_report(report));
        }
        Some(all)
    }

    /// At the limit of its budget, a stream has one record at a time.
    fn has_room(&self) -> bool {
        self.reports.is_empty()
            || self.reports.len() < PENDING_MAX
                && self.pending_bytes < PENDING_BYTES_MAX
                && self.unparsed.account().has_room(RECORD_OVERHEAD_BYTES)
    }

    /// Removes the first report, which has yielded `result`, and returns its line.
    fn pop_report(&mut self, result: Result<Vec<u8>>) -> Vec<u8> {
        self.pending_bytes -= self.reports.pop_front().expect("it was ready").1;
        let result = result.map_err(|error| match error.code {
            error::CONVERSION => Error { code: error::BAD_REQUEST, ..error },
            _ => error,
        });
        self.outcome.note(&result);
        result.unwrap_or_else(|error| (error.to_json() + "\r\n").into_bytes())
    }

    async fn take_chunk(&mut self, chunk: Result<Option<Bytes>>) {
        (self.recent, self.unavailable) = Default::default();
        self.unparsed.set(self.splitter.partial_bytes());
        let taken = async {
            let Some(chunk) = chunk? else {
                self.body = None;
                let cut = || Error::new(error::BAD_REQUEST, "The body ends inside a record.");
                return self.splitter.is_empty().then_some(()).ok_or_else(cut);
            };
            self.recheck.check(&self.service).await?;
            self.writer =
                self.service.writer(&self.caller.identity, &self.topic, Some(self.writer.clone()));
            // Its pending records cannot make room while it waits.
            if self.reports.is_empty() {
                waiting::grow_reading(&mut self.unparsed, chunk.len(), None).await?;
            } else {
                self.unparsed.set(self.splitter.partial_bytes() + chunk.len());
            }
            self.splitter.push(chunk);
            Ok(())
        };
        if let Err(error) = taken.await {
            self.end_with(error);
        }
    }

    /// Reports `error` after the records before it, and takes no more.
    fn end_with(&mut self, error: Error) {
        self.unread = self.body.take();
        self.splitter = Splitter::default();
        self.reports.push_back((Box::pin(ready(Err(error))), 0));
    }

    /// Sends the next complete object, and returns whether there was one.
    async fn send_next(&mut self) -> bool {
        let (next, bytes_max) = (self.splitter.next(), self.service.config.body_bytes_max);
        let len_bytes =
            next.iter().flatten().map(Vec::len).sum::<usize>() + self.splitter.partial_bytes();
        let object = match next {
            _ if len_bytes > bytes_max => Err(body::too_large(bytes_max)),
            Ok(None) => return false,
            Ok(Some(object)) => self.service.check_grace().map(|()| object),
            Err(error) => Err(error),
        };
        match object {
            Ok(object) => {
                let (report, len_bytes) = self
                    .send(object)
                    .await
                    .unwrap_or_else(|error| (Box::pin(ready(Err(error))), 0));
                self.unparsed.renew(self.splitter.unread_bytes());
                self.pending_bytes += len_bytes;
                self.reports.push_back((report, len_bytes));
                self.service.reactor.yield_if_due().await;
            }
            Err(error) => self.end_with(error),
        }
        true
    }

    async fn send(&mut self, object: Vec<u8>) -> Result<(Report, usize)> {
        let (service, len_bytes) = (self.service.clone(), object.len());
        let record = service.convert(len_bytes, move || json::parse::<Record>(&object)).await?;
        let mut record = record.map_err(|error| Error { code: error::BAD_REQUEST, ..error })?;
        self.unavailable.clone().map_or(Ok(()), Err)?;
        let topic = super::topic_for(&self.writer, &self.topic).await;
        let topic = topic.inspect_err(|error| self.unavailable = Some(error.clone()))?;
        let encodings = [
            self.encoding(record.key.as_mut(), true).await?,
            self.encoding(record.value.as_mut(), false).await?,
        ];
        let (own, now_ms) = (encodings.clone(), service.reactor.wall_clock_ms());
        let len_bytes = len_bytes + own.iter().flatten().map(Encoding::added_bytes).sum::<usize>();
        let mut outgoing =
            service.convert(len_bytes, move || record.encode(&own, now_ms)).await??;
        let len_bytes = outgoing.len_bytes();
        // Its JSON has had room, and `has_room` holds back the next record.
        let mut charge = self.unparsed.account().force(len_bytes + RECORD_OVERHEAD_BYTES);
        charge.settle();
        let mut report = self.report_head(&outgoing, &encodings);
        outgoing.place((&service, &self.caller), &self.writer, &topic).await?;
        let delivery = outgoing.send((&*service.host, &self.writer), &topic.name).await?;
        let report = async move {
            let (delivered, _charge) = (delivery.await, charge);
            delivered.map(|Acknowledged { partition, offset }| {
                _ = write!(report, "\"partition_id\":{partition},\"offset\":{offset}}}\r\n");
                report
            })
        };
        Ok((Box::pin(report), len_bytes))
    }

    async fn encoding(
        &mut self,
        part: Option<&mut Part>,
        is_key: bool,
    ) -> Result<Option<Encoding>> {
        let Some(part) = part else { return Ok(None) };
        let wanted = match part.source(&self.topic, is_key)? {
            Either::First(plain) => return Ok(Some(plain)),
            Either::Second(wanted) => wanted,
        };
        let recent = &mut self.recent[usize::from(is_key)];
        if recent.as_ref().is_none_or(|(last, _)| *last != wanted) {
            let registered =
                Box::pin(self.service.schemas.find(&self.caller.identity, wanted.clone())).await?;
            *recent = Some((wanted, Encoding::Schema(registered)));
        }
        Ok(recent.as_ref().map(|(_, encoding)| encoding.clone()))
    }

    /// Returns a report of success, up to its partition and offset.
    fn report_head(&self, record: &Outgoing, encodings: &[Option<Encoding>; 2]) -> Vec<u8> {
        let (mut json, topic) = (Vec::with_capacity(320), &self.topic);
        json.extend_from_slice(b"{\"error_code\":200,\"cluster_id\":");
        json::push_string(&mut json, &self.writer.client.cluster_id().unwrap_or_default());
        _ = write!(json, ",\"topic_name\":\"{topic}\",");
        if let Some(Ok(time)) = record.timestamp.map(jiff::Timestamp::from_millisecond) {
            _ = write!(json, "\"timestamp\":\"{time}\",");
        }
        for ((name, bytes), encoding) in
            [("key", &record.key), ("value", &record.value)].into_iter().zip(encodings)
        {
            let format = match encoding {
                None | Some(Encoding::Missing { .. }) => continue,
                Some(Encoding::Binary | Encoding::PresumedBinary) => Format::Binary,
                Some(Encoding::Json) => Format::Json,
                Some(Encoding::String) => Format::String,
                Some(Encoding::Schema(registered)) => {
                    Format::Schema(registered.schema.schema_type())
                }
            };
            _ = write!(json, "\"{name}\":{{\"type\":\"{}\",", format.name());
            if let Some(Encoding::Schema(registered)) = encoding
                && let Some((subject, version)) = &registered.subject_version
            {
                _ = write!(
                    json,
                    "\"schema_id\":{},\"schema_version\":{version},\"subject\":",
                    registered.id
                );
                json::push_string(&mut json, subject);
                json.push(b',');
            }
            _ = write!(json, "\"size\":{}}},", bytes.as_ref().map_or(0, Vec::len));
        }
        json
    }
}

impl Record {
    fn encode(self, [keys, values]: &[Option<Encoding>; 2], now_ms: i64) -> Result<Outgoing> {
        let encode =
            |part: Option<Part>, encoding: &Option<Encoding>| match part.zip(encoding.as_ref()) {
                Some((part, encoding)) => encoding.encode(part.data.as_deref()),
                None => Ok(None),
            };
        let header = |Header { name, value }| {
            Ok((name, value.as_deref().map(json::decode_base64).transpose()?))
        };
        let time = |raw: Box<RawValue>| {
            // No time is this long, and a `Value` takes many times its text.
            let short = Some(raw.get()).filter(|text| text.len() < 100);
            json::time_of(
                &short
                    .and_then(|text| serde_json::from_str::<Value>(text).ok())
                    .unwrap_or_default(),
            )
        };
        Ok(Outgoing {
            partition: self.partition_id.map(|number| number.0),
            key: encode(self.key, keys)?,
            value: encode(self.value, values)?,
            headers: self.headers.0.into_iter().map(header).collect::<Result<_>>()?,
            was_compressed: false,
            timestamp: Some(self.timestamp.map(time).transpose()?.unwrap_or(now_ms)),
        })
    }
}

impl Part {
    /// Returns its encoding, or the schema to look for. The rules are those of Confluent's API.
    fn source(&mut self, topic: &str, is_key: bool) -> Result<Either<Encoding, Wanted>> {
        let wrong =
            |problem: &str| Err(Error::new(error::BAD_REQUEST, format!("Bad Request: {problem}")));
        let naming = match (self.subject.take(), self.subject_name_strategy.as_deref()) {
            (None, None) => None,
            (Some(subject), None) => Some(Naming::Subject(subject)),
            (None, Some("TOPIC_NAME")) => Some(Naming::Topic),
            (None, Some("RECORD_NAME")) => Some(Naming::Record),
            (None, Some("TOPIC_RECORD_NAME")) => Some(Naming::TopicAndRecord),
            _ => {
                return wrong(
                    "give either a subject, or a subject_name_strategy of TOPIC_NAME, RECORD_NAME \
                     or TOPIC_RECORD_NAME.",
                );
            }
        };
        let format = self.format.as_deref().map(Format::parse);
        let choice = match (format, self.schema_id, self.schema_version, self.schema.take()) {
            (Some(None), ..) => {
                return wrong(
                    "the type must be BINARY, JSON, STRING, AVRO, JSONSCHEMA or PROTOBUF.",
                );
            }
            (Some(Some(Format::Schema(schema_type))), None, None, Some(text)) => {
                Choice::Text(schema_type, text)
            }
            (Some(Some(Format::Schema(_))), ..) => {
                return wrong(
                    "this type needs a schema. To use a schema_id, a schema_version or the latest \
                     version, omit the type.",
                );
            }
            (Some(Some(plain)), None, None, None) if naming.is_none() => {
                return Ok(Either::First(Encoding::plain(plain).expect("it has no schema")));
            }
            (Some(_), ..) => {
                return wrong("this type cannot be combined with a schema or a subject.");
            }
            (None, Some(Number(id)), None, None) => Choice::Id(id),
            (None, None, Some(Number(version)), None) => Choice::Version(version),
            (None, None, None, None) => Choice::Latest,
            (None, ..) => {
                return wrong(
                    "give only one of schema_id, schema_version, and schema with its type.",
                );
            }
        };
        let (topic, naming) = (topic.to_owned(), naming.unwrap_or(Naming::Topic));
        Ok(Either::Second(Wanted { topic, is_key, naming, choice }))
    }
}
