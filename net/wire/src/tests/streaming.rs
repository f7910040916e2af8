//! The streaming reader and writers agree with the message tables, in every version.

use bytes::{Bytes, BytesMut};

use super::generate::{Generate, Generator};
use super::{context, encode};
use crate::frame::encode_throttled_response;
use crate::messages::fetch::{FetchPartition, FetchRequest, FetchResponse, PartitionData};
use crate::messages::produce::{
    PartitionProduceData, PartitionProduceResponse, ProduceRequest, ProduceResponse,
    TopicProduceData,
};
use crate::streaming::{
    FetchResponseWriter, IdlePartition, ProduceResponseWriter, ProduceVisitor, read_fetch,
    read_produce,
};
use crate::{ApiKey, Decode, ErrorCode, Message, Reader, Records, Uuid};

fn cases<M: Message + Generate>() -> impl Iterator<Item = (i16, M)> {
    M::API_KEY.versions().flat_map(|version| {
        let context = context(M::API_KEY, version);
        (0..40).map(move |seed| (version, M::generate(&mut Generator::new(seed), context)))
    })
}

fn frame_of(version: i16, response: &impl Message) -> (Vec<u8>, Vec<ErrorCode>) {
    let (parts, errors) =
        encode_throttled_response(version, 7, 0, response, |_| Bytes::new()).expect("it encodes");
    (parts.concat(), errors)
}

impl<'a> ProduceVisitor<'a> for Vec<TopicProduceData<'a>> {
    fn topic(&mut self, name: &'a str, topic_id: Uuid, _: usize) {
        self.push(TopicProduceData { name, topic_id, partition_data: Vec::new() });
    }

    fn partition(&mut self, partition: PartitionProduceData<'a>) {
        self.last_mut().expect("a topic precedes it").partition_data.push(partition);
    }
}

fn streamed(bytes: &[u8], version: i16) -> Option<ProduceRequest<'_>> {
    let mut topic_data = Vec::new();
    let head = read_produce(&mut Reader::new(bytes), version, &mut topic_data).ok()?;
    let (transactional_id, acks, timeout_ms) = (head.transactional_id, head.acks, head.timeout_ms);
    Some(ProduceRequest { transactional_id, acks, timeout_ms, topic_data })
}

#[test]
fn a_produce_request_is_read_or_rejected_as_by_its_table() {
    for (version, request) in cases::<ProduceRequest<'static>>() {
        let mut bytes = encode(&request, version).expect("it encodes");
        assert_eq!(streamed(&bytes, version), Some(request), "version {version}");
        let mut generator = Generator::new(bytes.len() as u64);
        for _ in 0..8 {
            let at = generator.below(bytes.len());
            bytes[at] = generator.next() as u8;
            let decoded = ProduceRequest::decode(&mut Reader::new(&bytes), version).ok();
            assert_eq!(streamed(&bytes, version), decoded, "version {version}");
        }
    }
}

#[test]
fn a_fetch_request_is_read_or_rejected_as_by_its_table() {
    for (version, mut request) in cases::<FetchRequest<'static>>() {
        let partitions = request.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
        for partition in partitions.filter(|partition| partition.partition % 3 != 1) {
            let FetchPartition { replica_directory_id, high_watermark, .. } = Default::default();
            partition.replica_directory_id = replica_directory_id;
            partition.high_watermark = high_watermark;
        }
        let mut bytes = encode(&request, version).expect("it encodes");
        assert_eq!(read_fetch(&mut Reader::new(&bytes), version), Ok(request), "{version}");
        let mut generator = Generator::new(bytes.len() as u64);
        for _ in 0..8 {
            let at = generator.below(bytes.len());
            bytes[at] = generator.next() as u8;
            let decoded = FetchRequest::decode(&mut Reader::new(&bytes), version).ok();
            assert_eq!(read_fetch(&mut Reader::new(&bytes), version).ok(), decoded, "{version}");
        }
    }
}

#[test]
fn a_produce_response_follows_the_earlier_bytes_of_its_buffer() {
    for (version, response) in cases::<ProduceResponse<'static>>() {
        let mut buffer = BytesMut::from(&b"earlier"[..]);
        let mut w = ProduceResponseWriter::new(&mut buffer, version, 7, response.responses.len());
        for topic in &response.responses {
            w.topic(topic.name, topic.topic_id, topic.partition_responses.len());
            topic.partition_responses.iter().for_each(|partition| w.partition(partition));
        }
        let errors = w.finish(response.throttle_time_ms, response.node_endpoints.clone());
        let written = (buffer[7..].to_vec(), errors.expect("it encodes"));
        assert_eq!(written, frame_of(version, &response), "version {version}");
        assert!(buffer.starts_with(b"earlier"));
    }
}

#[test]
fn a_produce_response_that_does_not_encode_leaves_its_buffer_unchanged() {
    let (mut buffer, message) = (BytesMut::from(&b"earlier"[..]), "x".repeat(40_000));
    let mut w = ProduceResponseWriter::new(&mut buffer, 8, 7, 1);
    w.topic("orders", Uuid::ZERO, 1);
    w.partition(&PartitionProduceResponse { error_message: Some(&message), ..Default::default() });
    assert!(w.finish(0, Vec::new()).is_err());
    assert_eq!(&buffer[..], b"earlier");
}

#[test]
fn a_fetch_response_is_written_as_by_its_table() {
    assert_eq!(*ApiKey::Fetch.versions().start(), 4, "older versions lack more fields");
    for (version, mut response) in cases::<FetchResponse<'static>>() {
        response.error_code = ErrorCode::NONE;
        let (pause, id, topics) =
            (response.throttle_time_ms, response.session_id, &mut response.responses);
        let mut w = FetchResponseWriter::new(version, 7, pause, id, (topics.len(), 0));
        for topic in topics {
            w.topic(topic.topic, topic.topic_id, topic.partitions.len());
            for data in &mut topic.partitions {
                if data.partition_index % 2 == 0 {
                    w.partition(data);
                    continue;
                }
                *data = PartitionData {
                    partition_index: data.partition_index,
                    high_watermark: data.high_watermark,
                    last_stable_offset: data.last_stable_offset,
                    log_start_offset: data.log_start_offset,
                    aborted_transactions: data.aborted_transactions.as_ref().map(|_| Vec::new()),
                    records: Some(Records::default()),
                    ..Default::default()
                };
                w.idle_partition(IdlePartition {
                    partition_index: data.partition_index,
                    high_watermark: data.high_watermark,
                    last_stable_offset: data.last_stable_offset,
                    log_start_offset: data.log_start_offset,
                    read_committed: data.aborted_transactions.is_some(),
                });
            }
        }
        let finished = w.finish(response.node_endpoints.clone(), |_| Bytes::new());
        let (parts, errors) = finished.expect("it encodes");
        assert_eq!((parts.concat(), errors), frame_of(version, &response), "version {version}");
    }
}
