//! The order of a login's requests, its bounds, and re-authentication.

use std::time::Duration;

use ringlane_batch::Codec;
use ringlane_reactor::Rng;
use ringlane_sasl::scram::{Client, Hash};
use ringlane_wire::ErrorCode;
use ringlane_wire::frame::{decode_response, encode_request};
use ringlane_wire::messages::create_topics::CreatableTopic;
use ringlane_wire::messages::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use ringlane_wire::messages::{
    ApiVersionsRequest, CreateTopicsRequest, FindCoordinatorRequest, ProduceRequest,
    SaslAuthenticateRequest,
};

use super::session::{CLOSED, HANDSHAKE, Session, prove};
use super::{connected, logged_in, secured};
use crate::client::{Acks, ProduceSpec, batch_of, decode, produce_request};

const REJECTED: ErrorCode = ErrorCode::SASL_AUTHENTICATION_FAILED;

fn on_one_broker(steps: impl AsyncFnOnce(Session) + 'static) {
    let mut brokers = secured(0, 1);
    brokers.set("connections.max.reauth.ms=10000");
    brokers.set("ringlane.security.login.timeout.ms=10000");
    brokers.set("group.initial.rebalance.delay.ms=15000");
    brokers.start();
    connected(&mut brokers, 1, steps);
}

#[test]
fn nothing_is_served_before_a_login_is_complete() {
    on_one_broker(async |mut session| {
        assert_eq!(session.another().await.metadata().await, Err(CLOSED));
        let early = session.another().await.authenticate(b"n,,n=admin,r=x").await;
        assert_eq!(early, Err(ErrorCode::ILLEGAL_SASL_STATE));
        session.call(&HANDSHAKE).await.unwrap();
        session.begin("admin", "first", false).await.unwrap();
        assert_eq!(session.metadata().await, Err(CLOSED));
    });
}

#[test]
fn api_versions_within_a_login_gets_an_error_before_the_connection_ends() {
    on_one_broker(async |mut session| {
        session.call(&HANDSHAKE).await.unwrap();
        let frame = session.call(&ApiVersionsRequest::default()).await.unwrap();
        let error_code = decode::<ApiVersionsRequest<'_>>(&frame).error_code;
        assert_eq!(error_code, ErrorCode::ILLEGAL_SASL_STATE);
        assert_eq!(session.metadata().await, Err(CLOSED));
    });
}

#[test]
fn a_failure_is_delayed_and_ends_the_connection() {
    on_one_broker(async |mut session| {
        let start = session.reactor.now();
        assert_eq!(session.log_in("admin", "wrong", false).await, Err(REJECTED));
        assert!(session.reactor.now() - start >= Duration::from_millis(100));
        assert_eq!(session.log_in("admin", "first", false).await, Err(CLOSED));
    });
}

#[test]
fn bytes_and_requests_before_a_login_are_bounded() {
    on_one_broker(async |mut session| {
        let (mut large, start) = (session.another().await, session.reactor.now());
        large.write(524_289_u32.to_be_bytes().to_vec()).await;
        assert_eq!(large.receive().await, Err(CLOSED));
        assert!(session.reactor.now() - start < Duration::from_secs(1));
        for count in 1..=11 {
            assert_eq!(session.call(&ApiVersionsRequest::default()).await.is_ok(), count <= 10);
        }
    });
}

#[test]
fn mutated_logins_end_their_connection_only() {
    on_one_broker(async |mut session| {
        let first = SaslAuthenticateRequest { auth_bytes: b"n,,n=admin,r=x" };
        let frames = [encode_request(1, 0, None, &HANDSHAKE), encode_request(2, 0, None, &first)];
        let (valid, mut rng) = (frames.map(|frame| frame.unwrap().concat()).concat(), Rng::new(0));
        for at in (0..valid.len()).cycle().take(3 * valid.len()) {
            let (mut bytes, mut other) = (valid.repeat(2), session.another().await);
            bytes[at] ^= 1 << rng.below(8);
            other.write(bytes).await;
            while other.receive().await.is_ok() {}
        }
        session = session.another().await;
        session.log_in("admin", "first", false).await.unwrap();
    });
}

#[test]
fn tokens_are_bare_frames_after_handshake_version_0() {
    on_one_broker(async |mut session| {
        session.send(0, &HANDSHAKE).await;
        session.receive().await.unwrap();
        let mut exchange = async |token: &[u8]| {
            session.write([&(token.len() as u32).to_be_bytes()[..], token].concat()).await;
            session.receive().await.unwrap()
        };
        let (client, first) = Client::start(Hash::Sha256, "admin", false, &[0; 24]);
        let proof = prove(client, &exchange(&first).await, "first");
        assert!(exchange(&proof).await.starts_with(b"v="));
        assert_eq!(session.metadata().await, Ok(()));
    });
}

#[test]
fn only_the_same_user_can_extend_a_session() {
    on_one_broker(async |mut session| {
        let (mut expiring, mut changing) = (session.another().await, session.another().await);
        for one in [&mut session, &mut expiring, &mut changing] {
            assert_eq!(one.log_in("admin", "first", false).await, Ok(10_000));
        }
        assert_eq!(changing.log_in("node", "first", false).await, Err(REJECTED));
        session.reactor.sleep(Duration::from_secs(11)).await;
        expiring.call(&HANDSHAKE).await.unwrap();
        assert_eq!(expiring.metadata().await, Err(CLOSED));
        assert_eq!(session.log_in("admin", "first", false).await, Ok(10_000));
        assert_eq!(session.metadata().await, Ok(()));
    });
}

#[test]
fn a_waiting_request_gets_its_response_during_reauthentication() {
    on_one_broker(async |mut session| {
        session.log_in("admin", "first", false).await.unwrap();
        let find = FindCoordinatorRequest { coordinator_keys: vec!["g"], ..Default::default() };
        session.call(&find).await.unwrap();
        session.reactor.sleep(Duration::from_secs(3)).await;
        let join = JoinGroupRequest {
            group_id: "g",
            session_timeout_ms: 30_000,
            rebalance_timeout_ms: 30_000,
            protocol_type: "any",
            protocols: vec![JoinGroupRequestProtocol { name: "any", metadata: b"" }],
            ..Default::default()
        };
        session.send(3, &join).await;
        let joined = session.call(&HANDSHAKE).await.unwrap();
        assert_eq!(decode::<JoinGroupRequest>(&joined).generation_id, 1);
        session.receive().await.unwrap();
        let proof = session.begin("admin", "first", false).await.unwrap();
        session.authenticate(&proof).await.unwrap();
        assert_eq!(session.metadata().await, Ok(()));
    });
}

#[test]
fn a_backlog_of_produces_keeps_its_order_through_reauthentication() {
    const BACKLOG: i64 = 40;
    let mut brokers = secured(0, 1);
    brokers.set("connections.max.reauth.ms=10000");
    brokers.start();
    logged_in(&mut brokers, 1, "admin", async |mut session| {
        let topic = CreatableTopic {
            name: "t",
            num_partitions: 1,
            replication_factor: 1,
            ..Default::default()
        };
        session
            .call(&CreateTopicsRequest { topics: vec![topic], ..Default::default() })
            .await
            .unwrap();
    });
    brokers.set_disk_latency(1, Duration::from_millis(100));
    logged_in(&mut brokers, 1, "admin", async |mut session| {
        let batch = batch_of(&[b"value".to_vec()], Codec::None, None);
        let request =
            produce_request(&ProduceSpec { topic: "t", partition: 0, acks: Acks::All, batch });
        // Together the rounds outlast two sessions.
        for round in 0..4 {
            session.reactor.sleep(Duration::from_secs(6)).await;
            for _ in 0..BACKLOG {
                session.send(9, &request).await;
            }
            session.send(1, &HANDSHAKE).await;
            for offset in round * BACKLOG..(round + 1) * BACKLOG {
                let frame = session.receive().await.unwrap();
                let (_, response) = decode_response::<ProduceRequest<'_>>(&frame, 9).unwrap();
                assert_eq!(response.responses[0].partition_responses[0].base_offset, offset);
            }
            session.receive().await.unwrap();
            let proof = session.begin("admin", "first", false).await.unwrap();
            assert_eq!(session.authenticate(&proof).await.unwrap().1, 10_000);
        }
    });
}

#[test]
fn a_user_deleted_after_the_challenge_is_rejected() {
    on_one_broker(async |mut session| {
        session.call(&HANDSHAKE).await.unwrap();
        let proof = session.begin("admin", "first", false).await.unwrap();
        let mut operator = session.another().await;
        operator.log_in("node", "first", false).await.unwrap();
        operator.alter("admin", None).await;
        assert_eq!(session.authenticate(&proof).await, Err(REJECTED));
    });
}
