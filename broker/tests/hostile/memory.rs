//! Connections that would hold memory: the broker bounds what they hold together, and serves others meanwhile.

use std::io::Write;
use std::net::TcpStream;
use std::time::Duration;

use bytes::Bytes;
use ringlane_batch::{BatchBuilder, BatchFields, Codec, TimestampMs};
use ringlane_wire::messages::describe_groups::DescribeGroupsRequest;
use ringlane_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use ringlane_wire::messages::find_coordinator::FindCoordinatorRequest;
use ringlane_wire::messages::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use ringlane_wire::messages::offset_fetch::OffsetFetchRequest;
use ringlane_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use ringlane_wire::messages::sync_group::{SyncGroupRequest, SyncGroupRequestAssignment};
use ringlane_wire::{ErrorCode, Records, frame};

use super::topic_id;
use crate::support::broker::{Broker, wait_until};
use crate::support::raw::{Raw, ask, assert_serves};

const MIB: usize = 1 << 20;

/// Requests of at most 8 MiB, and 32 MiB for all connections together.
const SETTINGS: [&str; 3] =
    ["socket.request.max.bytes=8388608", "queued.max.request.bytes=33554432", "num.partitions=1"];

/// What the broker may grow by at that bound: frames double as they grow, and sockets have buffers.
const GROWTH_KIB: u64 = 160 * 1024;

fn assert_grew_little(broker: &Broker, before_kib: u64) {
    let grown_kib = broker.memory_peak_kib() - before_kib;
    assert!(grown_kib < GROWTH_KIB, "memory grew by {grown_kib} KiB");
}

fn join(parts: Vec<Bytes>) -> Vec<u8> {
    parts.concat()
}

/// The largest frames, claimed on 200 connections that each send an eighth of one and then wait.
#[test]
fn claimed_frames_are_bounded_together() {
    let broker = Broker::start(&SETTINGS);
    assert_serves(&broker.address);
    let before_kib = broker.memory_peak_kib();
    let mut frame = (8 * MIB as i32).to_be_bytes().to_vec();
    frame.resize(MIB, 0);
    let mut held = Vec::new();
    for _ in 0..200 {
        let mut connection = TcpStream::connect(&broker.address).expect("the broker accepts");
        connection.set_nonblocking(true).expect("a socket option");
        let mut sent = 0;
        while let Ok(count @ 1..) = connection.write(&frame[sent..]) {
            sent += count;
        }
        held.push(connection);
    }
    assert_serves(&broker.address);
    assert_grew_little(&broker, before_kib);
}

fn anonymous_mib(broker: &Broker) -> usize {
    let path = format!("/proc/{}/status", broker.process_id());
    let status = ringlane_reactor::read_to_string(path.as_ref()).expect("the broker runs");
    let kib = status.split_whitespace().skip_while(|word| *word != "RssAnon:").nth(1);
    kib.and_then(|kib| kib.parse::<usize>().ok()).expect("a number of KiB") / 1024
}

#[test]
fn an_idle_broker_returns_the_memory_of_a_burst() {
    let broker = Broker::start(&["ringlane.shards=1"]);
    let before_mib = anonymous_mib(&broker);
    assert!(before_mib < 12, "{before_mib} MiB after startup");
    let mut incomplete = (MIB as i32).to_be_bytes().to_vec();
    incomplete.resize(MIB, 0);
    let clients: Vec<_> = (0..100).map(|_| Raw::send(&broker.address, &incomplete)).collect();
    wait_until("the frames are in memory", || (anonymous_mib(&broker) >= 100).then_some(()));
    drop(clients);
    wait_until("the memory is returned", || {
        (anonymous_mib(&broker) < before_mib + 10).then_some(())
    });
}

fn produce_one_mib(address: &str) {
    let mut builder = BatchBuilder::new(Codec::None);
    let value = vec![7; MIB - 1024];
    builder.append(TimestampMs(1), None, Some(&value), &[]);
    let batch = builder.finish(&BatchFields::default());
    let partition = PartitionProduceData { index: 0, records: Some(Records::Borrowed(&batch)) };
    let topic =
        TopicProduceData { name: "hostile", partition_data: vec![partition], ..Default::default() };
    let request = ProduceRequest {
        acks: 1,
        timeout_ms: 10_000,
        topic_data: vec![topic],
        ..Default::default()
    };
    let parts = frame::encode_request(9, 1, None, &request).expect("a request");
    let answer = Raw::send(address, &join(parts)).answer().expect("an answer");
    assert!(answer.len() > 8, "the records are stored");
}

/// Their last members could not join either, so the rebalances would last until their timeouts.
#[test]
fn members_that_wait_for_their_groups_leave_room_for_other_requests() {
    let delay = ["group.initial.rebalance.delay.ms=300000", "ringlane.shards=1"];
    let broker = Broker::start(&[&SETTINGS[..], &delay].concat());
    topic_id(&broker.address);
    let mut asking = Raw::connect(&broker.address);
    let find = FindCoordinatorRequest { key: "waits", ..Default::default() };
    let fetch = OffsetFetchRequest { group_id: "waits", ..Default::default() };
    wait_until("the coordinator is loaded", || {
        ask(&mut asking, 1, &find, |_| ());
        ask(&mut asking, 2, &fetch, |it| it.error_code == ErrorCode::NONE).then_some(())
    });
    let subscription = vec![0; MIB];
    let request = JoinGroupRequest {
        group_id: "waits",
        session_timeout_ms: 300_000,
        rebalance_timeout_ms: 300_000,
        protocol_type: "test",
        protocols: vec![JoinGroupRequestProtocol { name: "range", metadata: &subscription }],
        ..Default::default()
    };
    let frame = join(frame::encode_request(3, 1, None, &request).expect("a request"));
    let members: Vec<_> = (0..40).map(|_| Raw::send(&broker.address, &frame)).collect();
    let describe = DescribeGroupsRequest { groups: vec!["waits"], ..Default::default() };
    wait_until("all members have joined", || {
        let joined = ask(&mut asking, 0, &describe, |it| it.groups[0].members.len());
        (joined == members.len()).then_some(())
    });
    produce_one_mib(&broker.address);
}

fn fetch_all() -> Vec<u8> {
    let partition = FetchPartition {
        partition: 0,
        fetch_offset: 0,
        partition_max_bytes: 16 * MIB as i32,
        ..Default::default()
    };
    let topic = FetchTopic { topic: "hostile", partitions: vec![partition], ..Default::default() };
    let request = FetchRequest {
        max_wait_ms: 1000,
        min_bytes: 1,
        max_bytes: 16 * MIB as i32,
        session_epoch: -1,
        topics: vec![topic],
        ..Default::default()
    };
    join(frame::encode_request(12, 1, None, &request).expect("a request"))
}

/// 50 clients that ask for 16 MiB several times and read none of it; then one who reads.
#[test]
fn answers_that_nobody_reads_are_bounded_together() {
    let broker = Broker::start(&SETTINGS);
    topic_id(&broker.address);
    (0..16).for_each(|_| produce_one_mib(&broker.address));
    let before_kib = broker.memory_peak_kib();
    let fetches = fetch_all().repeat(8);
    let deaf: Vec<Raw> = (0..50).map(|_| Raw::send(&broker.address, &fetches)).collect();
    let answer = Raw::send(&broker.address, &fetch_all()).answer().expect("others are served");
    assert!(answer.len() > 64 * 1024, "with records");
    assert_serves(&broker.address);
    assert_grew_little(&broker, before_kib);
    drop(deaf);
}

/// The assignments reach the coordinator only after the fetch's response has been sent.
#[test]
fn requests_behind_a_response_that_nobody_reads_are_bounded_together() {
    let broker = Broker::start(&SETTINGS);
    topic_id(&broker.address);
    (0..16).for_each(|_| produce_one_mib(&broker.address));
    let (before_kib, assignment) = (broker.memory_peak_kib(), vec![0; 7 * MIB]);
    let assignments = vec![SyncGroupRequestAssignment { member_id: "", assignment: &assignment }];
    let sync = SyncGroupRequest { group_id: "late", assignments, ..Default::default() };
    let sync = join(frame::encode_request(3, 2, None, &sync).expect("a request"));
    let frames = [fetch_all(), sync].concat();
    let _deaf: Vec<Raw> = (0..30).map(|_| Raw::send(&broker.address, &frames)).collect();
    assert_grew_little(&broker, before_kib);
}

/// A client that leaves while its requests wait at the bound on requests under way is noticed, though nothing is read from
/// it any more: a broker with room for one connection takes the next.
#[test]
fn a_client_that_leaves_with_a_full_queue_is_noticed() {
    let broker = Broker::start(&["max.connections=1", "ringlane.connection.requests.max=2"]);
    let mut leaving = Raw::connect(&broker.address);
    leaving.write(&super::frame(super::API_VERSIONS, 0, 1, &[]).repeat(100_000));
    drop(leaving);
    crate::support::broker::wait_until("there is room again", || {
        let mut next = TcpStream::connect(&broker.address).expect("the broker accepts");
        next.set_read_timeout(Some(Duration::from_secs(5))).expect("a socket option");
        next.write_all(&super::frame(super::API_VERSIONS, 0, 1, &[])).ok()?;
        std::io::Read::read_exact(&mut next, &mut [0; 4]).ok()
    });
}
