//! Consumer groups (KIP-848) through whole brokers: patterns with ACLs, records that do not fit,
//! and the mixed workload.

use std::time::Duration;

use ringlane_acl::Operation::Describe;
use ringlane_acl::Permission::Deny;
use ringlane_reactor::sim::Options;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::{ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest};

use super::{TOPIC, create, insist};
use crate::client::{Client, Failure, TopicSpec, check, decode};
use crate::faults::Fault;
use crate::multi_broker::guarded::{self, acl};
use crate::multi_broker::{Brokers, mixed_group, seeds};

const GROUP: &str = "readers";

fn one_broker() -> Brokers {
    let mut brokers = Brokers::new(Options::seed(0), 1);
    guarded::enable(&mut brokers);
    brokers.set("offsets.topic.segment.bytes=4096");
    brokers.start();
    create(&mut brokers, 1);
    brokers
}

fn join<'a>(topics: &[&'a str], pattern: Option<&'a str>) -> ConsumerGroupHeartbeatRequest<'a> {
    ConsumerGroupHeartbeatRequest {
        group_id: GROUP,
        member_id: "ann",
        rebalance_timeout_ms: 10_000,
        subscribed_topic_names: Some(topics.to_vec()),
        subscribed_topic_regex: pattern,
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    }
}

/// Returns the member's epoch and its number of topics.
async fn beat(
    client: &mut Client,
    request: &ConsumerGroupHeartbeatRequest<'_>,
) -> Result<(i32, usize), Failure> {
    let frame = client.ask_coordinator(GROUP, request).await?;
    let response = decode::<ConsumerGroupHeartbeatRequest<'_>>(&frame);
    check(response.error_code)?;
    Ok((response.member_epoch, response.assignment.unwrap_or_default().topic_partitions.len()))
}

async fn refusal(client: &mut Client, request: &ConsumerGroupHeartbeatRequest<'_>) -> ErrorCode {
    beat(client, request).await.expect_err("it is refused").code().expect("a good network")
}

#[test]
fn a_pattern_finds_new_topics_that_the_member_may_describe() {
    one_broker().client(async |mut client| {
        let first = join(&[], Some("ord.*"));
        let (mut member_epoch, _) = insist(&mut client, async |it| beat(it, &first).await).await;
        guarded::create(&mut client, &[acl(Deny, Describe, "orders-secret")]).await.unwrap();
        for name in ["orders-2", "orders-secret", "reorders"] {
            client.create_topic(&TopicSpec::durable(name, 1)).await.unwrap();
        }
        for expected in [1, 2, 2] {
            client.reactor().sleep(Duration::from_secs(5)).await;
            let request = ConsumerGroupHeartbeatRequest { member_epoch, ..join(&[], None) };
            let (epoch, topic_count) = beat(&mut client, &request).await.unwrap();
            assert_eq!(topic_count, expected);
            member_epoch = epoch;
        }
        let invalid = refusal(&mut client, &join(&[], Some("("))).await;
        assert_eq!(invalid, ErrorCode::INVALID_REGULAR_EXPRESSION);
        let denied = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
        assert_eq!(refusal(&mut client, &join(&["orders-secret"], None)).await, denied);
        guarded::create(&mut client, &[acl(Deny, Describe, TOPIC)]).await.unwrap();
        let request = ConsumerGroupDescribeRequest { group_ids: vec![GROUP], ..Default::default() };
        let frame = client.ask_coordinator(GROUP, &request).await.unwrap();
        assert_eq!(decode::<ConsumerGroupDescribeRequest<'_>>(&frame).groups[0].error_code, denied);
    });
}

#[test]
fn only_the_response_that_revokes_after_a_resubscription_is_held_back() {
    one_broker().client(async |mut client| {
        let first = join(&[TOPIC], None);
        let (member_epoch, _) =
            insist(&mut client, async |client| beat(client, &first).await).await;
        for (topics, is_held) in [(&[TOPIC], false), (&["other"], true)] {
            let request = ConsumerGroupHeartbeatRequest {
                member_epoch,
                rebalance_timeout_ms: -1,
                topic_partitions: None,
                ..join(topics, None)
            };
            let began = client.reactor().now();
            beat(&mut client, &request).await.unwrap();
            assert_eq!(client.reactor().now() - began >= Duration::from_millis(200), is_held);
        }
    });
}

#[test]
fn a_subscription_that_fits_no_batch_is_rolled_back() {
    one_broker().client(async |mut client| {
        let before = insist(&mut client, async |it| beat(it, &join(&[TOPIC], None)).await).await;
        let refused = refusal(&mut client, &join(&[&"x".repeat(5_000)], None)).await;
        assert_eq!(refused, ErrorCode::UNKNOWN_SERVER_ERROR);
        assert_eq!(beat(&mut client, &join(&[TOPIC], None)).await.unwrap(), before);
    });
}

#[test]
fn a_mixed_group_converges_after_kills_and_compaction() {
    let seed = (0..).find(|seed| mixed_group::of_seed(*seed).is_some()).expect("one in four");
    seeds::run_with(seed, 3, &[Fault::Kill, Fault::Compaction]);
}
