//! Reads and writes Produce and Fetch one partition at a time, so that a broker needs few lists and
//! few instructions for each request. The bytes are those of the tables in [`crate::messages`],
//! which the tests compare.

use bytes::{Bytes, BytesMut};

use crate::error::{DecodeError, EncodeError};
use crate::field::{Context, ReadField, WriteField};
use crate::header::ResponseHeader;
use crate::messages::fetch::{self, FetchPartition, FetchRequest, FetchTopic, PartitionData};
use crate::messages::produce::{
    self, PartitionProduceData, PartitionProduceResponse, TopicProduceData,
};
use crate::primitives::{read_array_length, write_array_length};
use crate::{ApiKey, ErrorCode, Reader, Uuid, Writer, tagged};

/// KIP-516, in both APIs.
const TOPIC_IDS_FROM: i16 = 13;

/// The size of a partition without records in the largest version of a Fetch response.
const IDLE_PARTITION_BYTES_MAX: usize = 42;

/// The fields of a Produce request that apply to all its partitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProduceHead<'a> {
    /// As in [`produce::ProduceRequest`].
    pub transactional_id: Option<&'a str>,
    /// As in [`produce::ProduceRequest`].
    pub acks: i16,
    /// As in [`produce::ProduceRequest`].
    pub timeout_ms: i32,
}

/// Receives the topics and partitions of a Produce request, in order.
pub trait ProduceVisitor<'a> {
    /// A topic, whose partitions follow. The version has either its name or its id.
    fn topic(&mut self, name: &'a str, topic_id: Uuid, partition_count: usize);
    /// A partition of the last topic.
    fn partition(&mut self, partition: PartitionProduceData<'a>);
}

/// Reads a Produce request of a version that is served. Bytes after it are left in `r`.
///
/// # Errors
/// Where [`crate::Decode::decode`] fails. The visitor may have received a part of the request.
pub fn read_produce<'a>(
    r: &mut Reader<'a>,
    version: i16,
    visitor: &mut impl ProduceVisitor<'a>,
) -> Result<ProduceHead<'a>, DecodeError> {
    let context = context(ApiKey::Produce, version);
    let head = ProduceHead {
        transactional_id: ReadField::read(r, Context { nullable: true, ..context })?,
        acks: ReadField::read(r, context)?,
        timeout_ms: ReadField::read(r, context)?,
    };
    for _ in 0..read_array_length::<TopicProduceData<'a>>(r, context)? {
        let (name, topic_id) = read_topic(r, context)?;
        let count = read_array_length::<PartitionProduceData<'a>>(r, context)?;
        visitor.topic(name, topic_id, count);
        for _ in 0..count {
            visitor.partition(ReadField::read(r, context)?);
        }
        skip_tags(r, context)?;
    }
    skip_tags(r, context)?;
    Ok(head)
}

/// Reads a Fetch request of a version that is served. Bytes after it are left in `r`. A request
/// without a session consists mostly of partitions, which this reads faster than the table does.
///
/// # Errors
/// Where [`crate::Decode::decode`] fails.
pub fn read_fetch<'a>(r: &mut Reader<'a>, version: i16) -> Result<FetchRequest<'a>, DecodeError> {
    let context = context(ApiKey::Fetch, version);
    if !context.flexible {
        return ReadField::read(r, context);
    }
    let mut request = FetchRequest::default();
    if version <= 14 {
        request.replica_id = ReadField::read(r, context)?;
    }
    request.max_wait_ms = ReadField::read(r, context)?;
    request.min_bytes = ReadField::read(r, context)?;
    request.max_bytes = ReadField::read(r, context)?;
    request.isolation_level = ReadField::read(r, context)?;
    request.session_id = ReadField::read(r, context)?;
    request.session_epoch = ReadField::read(r, context)?;
    let topic_count = read_array_length::<FetchTopic<'a>>(r, context)?;
    request.topics = Vec::with_capacity(topic_count);
    for _ in 0..topic_count {
        let (topic, topic_id) = read_topic(r, context)?;
        let partitions = read_fetch_partitions(r, context)?;
        skip_tags(r, context)?;
        request.topics.push(FetchTopic { topic, topic_id, partitions });
    }
    request.forgotten_topics_data = ReadField::read(r, context)?;
    request.rack_id = ReadField::read(r, context)?;
    tagged::read(r, |tag, r| {
        match (tag, version) {
            (0, _) => {
                request.cluster_id = ReadField::read(r, Context { nullable: true, ..context })?
            }
            (1, 15..) => request.replica_state = ReadField::read(r, context)?,
            _ => return Ok(false),
        }
        Ok(true)
    })?;
    Ok(request)
}

/// In a flexible version, a partition without tagged fields has 33 bytes, the last of them 0.
fn read_fetch_partitions(
    r: &mut Reader<'_>,
    context: Context,
) -> Result<Vec<FetchPartition>, DecodeError> {
    fn field<const N: usize>(bytes: &[u8; 33], at: usize) -> [u8; N] {
        *bytes[at..].first_chunk().expect("the field is within the partition")
    }
    let count = read_array_length::<FetchPartition>(r, context)?;
    let mut partitions = Vec::with_capacity(count);
    while partitions.len() < count {
        let (before, (chunks, _)) = (partitions.len(), r.rest().as_chunks::<33>());
        let plain = chunks.iter().take(count - before).take_while(|bytes| bytes[32] == 0);
        partitions.extend(plain.map(|bytes| FetchPartition {
            partition: i32::from_be_bytes(field(bytes, 0)),
            current_leader_epoch: i32::from_be_bytes(field(bytes, 4)),
            fetch_offset: i64::from_be_bytes(field(bytes, 8)),
            last_fetched_epoch: i32::from_be_bytes(field(bytes, 16)),
            log_start_offset: i64::from_be_bytes(field(bytes, 20)),
            partition_max_bytes: i32::from_be_bytes(field(bytes, 28)),
            ..FetchPartition::default()
        }));
        r.take(33 * (partitions.len() - before))?;
        if partitions.len() < count {
            partitions.push(ReadField::read(r, context)?);
        }
    }
    Ok(partitions)
}

fn read_topic<'a>(r: &mut Reader<'a>, context: Context) -> Result<(&'a str, Uuid), DecodeError> {
    Ok(match context.version {
        ..TOPIC_IDS_FROM => (ReadField::read(r, context)?, Uuid::ZERO),
        _ => ("", ReadField::read(r, context)?),
    })
}

fn skip_tags(r: &mut Reader<'_>, context: Context) -> Result<(), DecodeError> {
    if context.flexible { tagged::skip(r) } else { Ok(()) }
}

fn context(api_key: ApiKey, version: i16) -> Context {
    Context { version, flexible: api_key.is_flexible(version), nullable: false }
}

/// What both responses have: a header, an array of topics, and the addresses of new leaders.
#[derive(Debug)]
struct Frame {
    w: Writer,
    context: Context,
    /// Where its length is in `w`.
    start: usize,
    has_topic: bool,
    /// The first error, which [`Frame::end`] reports.
    result: Result<(), EncodeError>,
}

impl Frame {
    fn new(buffer: BytesMut, api_key: ApiKey, version: i16, correlation_id: i32) -> Self {
        let (start, mut w) = (buffer.len(), Writer::after(buffer));
        w.put_slice(&[0; 4]);
        ResponseHeader { correlation_id }.encode(&mut w, api_key.response_header_version(version));
        Self { w, context: context(api_key, version), start, has_topic: false, result: Ok(()) }
    }

    #[inline]
    fn check(&mut self, result: Result<(), EncodeError>) {
        if result.is_err() && self.result.is_ok() {
            self.result = result;
        }
    }

    #[inline]
    fn write(&mut self, value: &impl WriteField) {
        let result = value.write(&mut self.w, self.context);
        self.check(result);
    }

    fn array(&mut self, length: usize) {
        let result = write_array_length(&mut self.w, self.context, length);
        self.check(result);
    }

    fn topic(&mut self, name: &str, topic_id: Uuid, partition_count: usize) {
        self.end_topic();
        self.has_topic = true;
        match self.context.version {
            ..TOPIC_IDS_FROM => self.write(&name),
            _ => self.write(&topic_id),
        }
        self.array(partition_count);
    }

    fn end_topic(&mut self) {
        if std::mem::take(&mut self.has_topic) && self.context.flexible {
            self.w.put_slice(&[0]);
        }
    }

    /// Returns the error codes that the response has.
    fn end(&mut self, endpoints: Option<impl WriteField>) -> Result<Vec<ErrorCode>, EncodeError> {
        std::mem::replace(&mut self.result, Ok(()))?;
        if self.context.flexible {
            self.w.put_slice(&[u8::from(endpoints.is_some())]);
        }
        if let Some(endpoints) = endpoints {
            tagged::write(&mut self.w, 0, &endpoints, self.context)?;
        }
        let (length, max) = (self.w.len() - self.start - 4, i32::MAX as usize);
        let length = i32::try_from(length).map_err(|_| EncodeError::TooLong { length, max })?;
        self.w.patch(self.start, length);
        Ok(self.w.take_errors().into_iter().map(ErrorCode).collect())
    }
}

/// Appends the frame of a Produce response to a buffer. The caller writes as many topics and
/// partitions as it has announced.
#[derive(Debug)]
pub struct ProduceResponseWriter<'a> {
    frame: Frame,
    buffer: &'a mut BytesMut,
}

impl<'a> ProduceResponseWriter<'a> {
    /// Begins a response with `topic_count` topics. `buffer` is empty until [`Self::finish`].
    pub fn new(
        buffer: &'a mut BytesMut,
        version: i16,
        correlation_id: i32,
        topic_count: usize,
    ) -> Self {
        let mut frame =
            Frame::new(std::mem::take(buffer), ApiKey::Produce, version, correlation_id);
        frame.array(topic_count);
        Self { frame, buffer }
    }

    /// Begins a topic.
    pub fn topic(&mut self, name: &str, topic_id: Uuid, partition_count: usize) {
        self.frame.topic(name, topic_id, partition_count);
    }

    /// Adds a partition to the last topic.
    pub fn partition(&mut self, partition: &PartitionProduceResponse<'_>) {
        self.frame.write(partition);
    }

    /// Completes the frame, and returns its error codes. Versions before 10 omit `endpoints`.
    ///
    /// # Errors
    /// As [`crate::Message::encode`]. The buffer is then as it was before [`Self::new`].
    pub fn finish(
        self,
        throttle_time_ms: i32,
        endpoints: Vec<produce::NodeEndpoint<'_>>,
    ) -> Result<Vec<ErrorCode>, EncodeError> {
        let Self { mut frame, buffer } = self;
        frame.end_topic();
        frame.write(&throttle_time_ms);
        let has_endpoints = frame.context.version >= 10 && !endpoints.is_empty();
        let errors = frame.end(has_endpoints.then_some(endpoints));
        *buffer = frame.w.into_buffer();
        errors.inspect_err(|_| buffer.truncate(frame.start))
    }
}

/// Writes the frame of a Fetch response that has no error of its own. The caller writes as many
/// topics and partitions as it has announced.
#[derive(Debug)]
pub struct FetchResponseWriter(Frame);

/// A partition of a Fetch response that has neither records nor an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct IdlePartition {
    /// As in [`PartitionData`].
    pub partition_index: i32,
    /// As in [`PartitionData`].
    pub high_watermark: i64,
    /// As in [`PartitionData`].
    pub last_stable_offset: i64,
    /// As in [`PartitionData`].
    pub log_start_offset: i64,
    /// Its list of aborted transactions is empty, and not null.
    pub read_committed: bool,
}

impl FetchResponseWriter {
    /// Begins a response. `counts` are its topics, and the partitions of all of them.
    #[must_use]
    pub fn new(
        version: i16,
        correlation_id: i32,
        throttle_time_ms: i32,
        session_id: i32,
        counts: (usize, usize),
    ) -> Self {
        Self::with_room(version, correlation_id, throttle_time_ms, session_id, counts, 0)
    }

    /// Like [`Self::new`], for a response that copies `record_bytes`.
    #[must_use]
    pub fn with_room(
        version: i16,
        correlation_id: i32,
        throttle_time_ms: i32,
        session_id: i32,
        (topic_count, partition_count): (usize, usize),
        record_bytes: usize,
    ) -> Self {
        let capacity =
            256 + (topic_count + partition_count) * IDLE_PARTITION_BYTES_MAX + record_bytes;
        let buffer = BytesMut::with_capacity(capacity);
        let mut frame = Frame::new(buffer, ApiKey::Fetch, version, correlation_id);
        frame.write(&throttle_time_ms);
        if version >= 7 {
            frame.write(&ErrorCode::NONE);
            frame.write(&session_id);
        }
        frame.array(topic_count);
        Self(frame)
    }

    /// Begins a topic.
    pub fn topic(&mut self, name: &str, topic_id: Uuid, partition_count: usize) {
        self.0.topic(name, topic_id, partition_count);
    }

    /// Adds a partition to the last topic.
    pub fn partition(&mut self, partition: &PartitionData<'_>) {
        self.0.write(partition);
    }

    /// Like [`Self::partition`], in a few stores. A response without a session consists mostly of
    /// these.
    #[inline]
    pub fn idle_partition(&mut self, idle: IdlePartition) {
        let Context { version, flexible, .. } = self.0.context;
        let mut bytes = [0; 37];
        bytes[..4].copy_from_slice(&idle.partition_index.to_be_bytes());
        bytes[6..14].copy_from_slice(&idle.high_watermark.to_be_bytes());
        bytes[14..22].copy_from_slice(&idle.last_stable_offset.to_be_bytes());
        bytes[22..30].copy_from_slice(&idle.log_start_offset.to_be_bytes());
        let w = &mut self.0.w;
        // Then come the aborted transactions, the preferred replica, the records and the tags.
        if flexible {
            let aborted = u8::from(idle.read_committed);
            bytes[30..].copy_from_slice(&[aborted, 0xff, 0xff, 0xff, 0xff, 1, 0]);
            return w.put_slice(&bytes);
        }
        w.put_slice(&bytes[..if version >= 5 { 30 } else { 22 }]);
        w.put_slice(&[if idle.read_committed { 0 } else { 0xff }; 4]);
        if version >= 11 {
            w.put_slice(&[0xff; 4]);
        }
        w.put_slice(&[0; 4]);
    }

    /// Returns the parts of the frame, as `Writer::finish_around` does, and its error codes.
    /// Versions before 16 omit `endpoints`.
    ///
    /// # Errors
    /// As [`crate::Message::encode`].
    pub fn finish<T: From<Bytes>>(
        self,
        endpoints: Vec<fetch::NodeEndpoint<'_>>,
        elsewhere: impl FnMut(usize) -> T,
    ) -> Result<(Vec<T>, Vec<ErrorCode>), EncodeError> {
        let Self(mut frame) = self;
        frame.end_topic();
        let has_endpoints = frame.context.version >= 16 && !endpoints.is_empty();
        let errors = frame.end(has_endpoints.then_some(endpoints))?;
        Ok((frame.w.finish_around(elsewhere), errors))
    }
}
