//! Requests that the client library does not send.

use ringlane_wire::messages::ShareFetchRequest;
use ringlane_wire::messages::share_fetch::{AcknowledgementBatch, FetchPartition, FetchTopic};
use ringlane_wire::{ErrorCode, Uuid};

use super::*;
use crate::client::{Client as RawClient, decode};
use crate::multi_broker::scenarios::leader_and_follower;

/// A share session with the broker of its client.
pub(super) struct Session {
    client: RawClient,
    topic_id: Uuid,
    epoch: i32,
}

pub(super) struct Fetched {
    /// The first error at any level.
    error: Option<ErrorCode>,
    pub(super) records: i64,
}

type Change = fn(&mut ShareFetchRequest<'_>);

impl Session {
    pub(super) async fn open(client: RawClient) -> Self {
        let topic_id = client.library().await.topic(TOPIC).await.unwrap().id;
        let mut session = Self { client, topic_id, epoch: 0 };
        assert_eq!(session.fetch(|_| {}).await.error, None);
        session
    }

    /// Fetches and accepts the record at offset 0.
    pub(super) async fn accept_first(client: RawClient) {
        let topic_id = client.library().await.topic(TOPIC).await.unwrap().id;
        let mut session = Self { client, topic_id, epoch: 0 };
        while session.fetch(|_| {}).await.records == 0 {}
        let accept = |request: &mut ShareFetchRequest<'_>| {
            request.max_records = 0;
            acknowledge(request, 1);
        };
        assert_eq!(session.fetch(accept).await.error, None);
    }

    pub(super) async fn try_fetch(&mut self, change: Change) -> Option<Fetched> {
        let partitions = vec![FetchPartition::default()];
        let mut request = ShareFetchRequest {
            group_id: Some(GROUP),
            member_id: Some("member"),
            share_session_epoch: self.epoch,
            max_wait_ms: 1000,
            max_records: 500,
            topics: vec![FetchTopic { topic_id: self.topic_id, partitions }],
            ..Default::default()
        };
        change(&mut request);
        let frame = self.client.ask(&request).await.ok()?;
        let response = decode::<ShareFetchRequest<'_>>(&frame);
        self.epoch += i32::from(response.error_code.is_none() && request.group_id == Some(GROUP));
        let all = response.responses.iter().flat_map(|topic| &topic.partitions);
        let errors = all.clone().flat_map(|it| [it.error_code, it.acknowledge_error_code]);
        let acquired = all.flat_map(|partition| &partition.acquired_records);
        Some(Fetched {
            error: errors.chain([response.error_code]).find(|code| !code.is_none()),
            records: acquired.map(|range| range.last_offset - range.first_offset + 1).sum(),
        })
    }

    pub(super) async fn fetch(&mut self, change: Change) -> Fetched {
        self.try_fetch(change).await.expect("a good network")
    }
}

fn with_session(act: impl AsyncFnOnce(Session) + 'static) {
    let mut brokers = start(&[], &[]);
    run(&mut brokers, async |client| reset(client, 0).await.unwrap());
    let (leader, _) = leader_and_follower(&mut brokers);
    brokers.client_of(leader, |client| async move { act(Session::open(client).await).await });
}

fn acknowledge(request: &mut ShareFetchRequest<'_>, kind: i8) {
    let batch = AcknowledgementBatch { acknowledge_types: vec![kind], ..Default::default() };
    request.topics[0].partitions[0].acknowledgement_batches.push(batch);
}

#[test]
fn bad_requests_get_kafkas_errors() {
    let cases: [(Change, ErrorCode); 9] = [
        (|it| it.group_id = None, ErrorCode::INVALID_REQUEST),
        (|it| it.member_id = Some(""), ErrorCode::INVALID_REQUEST),
        (|it| it.member_id = Some("other"), ErrorCode::SHARE_SESSION_NOT_FOUND),
        (|it| it.share_session_epoch = 9, ErrorCode::INVALID_SHARE_SESSION_EPOCH),
        (|it| it.is_renew_ack = true, ErrorCode::INVALID_REQUEST),
        (|it| acknowledge(it, 9), ErrorCode::INVALID_REQUEST),
        (|it| acknowledge(it, 1), ErrorCode::INVALID_RECORD_STATE),
        (
            |it| (it.group_id, it.share_session_epoch) = (Some("unknown"), 0),
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
        ),
        (|it| it.topics[0].topic_id = Uuid([9; 16]), ErrorCode::UNKNOWN_TOPIC_ID),
    ];
    with_session(async move |mut session| {
        for (index, (change, expected)) in cases.into_iter().enumerate() {
            assert_eq!(session.fetch(change).await.error, Some(expected), "case {index}");
        }
    });
}

#[test]
fn an_unknown_topic_leaves_the_other_partitions_their_wait() {
    with_session(async |mut session| {
        let reactor = session.client.reactor().clone();
        for _ in 0..2 {
            let began = reactor.now();
            let fetched = session.fetch(|request| request.topics[0].topic_id = Uuid([9; 16])).await;
            assert_eq!(fetched.error, Some(ErrorCode::UNKNOWN_TOPIC_ID));
            assert!(reactor.now() >= began + SECOND);
        }
    });
}

#[test]
fn a_half_closed_connection_ends_its_waiting_fetch_with_a_response() {
    with_session(async |mut session| {
        let request = ShareFetchRequest {
            group_id: Some(GROUP),
            member_id: Some("member"),
            share_session_epoch: session.epoch,
            max_wait_ms: 20_000,
            max_records: 500,
            ..Default::default()
        };
        let reactor = session.client.reactor().clone();
        let connection = session.client.connection().await.unwrap();
        connection.send(&request).await.unwrap();
        connection.shutdown_write();
        let frame = reactor.timeout(SECOND, connection.receive()).await.expect("at once").unwrap();
        assert_eq!(decode::<ShareFetchRequest<'_>>(&frame).error_code, ErrorCode::NONE);
    });
}

#[test]
fn a_session_continues_on_connections_to_other_shards() {
    with_session(async |mut session| {
        let mut open = Vec::new();
        for _ in 0..8 {
            let next = session.client.restarted();
            open.push(std::mem::replace(&mut session.client, next));
            assert_eq!(session.fetch(|it| it.max_wait_ms = 0).await.error, None);
        }
    });
}

#[test]
fn a_fetch_keeps_to_its_limits_of_bytes() {
    with_session(async |mut session| {
        let client = session.client.library().await;
        for _ in 0..3 {
            produce(&client, (TOPIC, 0), &["a"]).await;
        }
        let began = client.reactor().now();
        assert_eq!(session.fetch(|it| it.max_bytes = 0).await.records, 0);
        assert_eq!(session.fetch(|it| it.max_bytes = 1).await.records, 1);
        assert_eq!(session.fetch(|it| (it.min_bytes, it.max_records) = (100, 1)).await.records, 1);
        assert!(client.reactor().now() < began + SECOND);
        assert_eq!(session.fetch(|it| it.min_bytes = 1000).await.records, 1);
        assert!(client.reactor().now() >= began + SECOND);
    });
}

#[test]
fn the_last_request_of_a_session_acknowledges_before_the_records_are_released() {
    const FINAL_EPOCH: i32 = -1;
    let mut brokers = start(&[], &[]);
    let (leader, _) = leader_and_follower(&mut brokers);
    run(&mut brokers, async |client| produce(client, (TOPIC, 0), &["a"]).await);
    // Each connection may be accepted by the partition's shard, or by the other.
    for round in 0..8 {
        run(&mut brokers, async |client| reset(client, 0).await.unwrap());
        let error = brokers.client_of(leader, async |client| {
            let topic_id = client.library().await.topic(TOPIC).await.unwrap().id;
            let mut session = Session { client, topic_id, epoch: 0 };
            while session.fetch(|_| {}).await.records == 0 {}
            session.epoch = FINAL_EPOCH;
            session.fetch(|request| acknowledge(request, 1)).await.error
        });
        assert_eq!(error, None, "round {round}");
    }
}
