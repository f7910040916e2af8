//! A fetch names a partition that is deleted or denied, beside an idle one. Consumers repeat it
//! without a pause, so it has to wait as any other does.

use std::time::Duration;

use ringlane_acl::Operation::{Describe, Read};
use ringlane_acl::Permission::{Allow, Deny};
use ringlane_reactor::Queue;
use ringlane_reactor::sim::Options;
use ringlane_wire::ErrorCode;

use super::{TOPIC, create, put_once};
use crate::client::{Client, FetchLimits, FetchSession, TopicSpec, Wanted, fetch_many};
use crate::multi_broker::Brokers;
use crate::multi_broker::guarded::{self, acl};

const MAX_WAIT: Duration = Duration::from_secs(10);
const OTHER: &str = "other";

/// Runs `steps` with a fetch session and without.
fn with_two_topics(steps: impl AsyncFn(Client, Option<FetchSession>) + Copy + 'static) {
    for has_session in [false, true] {
        let mut brokers = Brokers::new(Options::seed(has_session.into()), 1);
        guarded::enable(&mut brokers);
        brokers.start();
        create(&mut brokers, 1);
        brokers.client(async move |mut client| {
            client.create_topic(&TopicSpec::durable(OTHER, 1)).await.unwrap();
            steps(client, has_session.then(FetchSession::default)).await;
        });
    }
}

/// Returns whether the fetch waited in full, and the error of its last partition.
async fn fetch(
    client: &mut Client,
    session: &mut Option<FetchSession>,
    partitions: &[(&str, i32, i64)],
) -> (bool, Option<ErrorCode>) {
    let leader = client.leader(TOPIC, 0).await.unwrap();
    let wanted = partitions.iter().map(|&(topic, partition, offset)| Wanted {
        topic: topic.to_owned(),
        partition,
        leader,
        offset,
    });
    let wanted: Vec<_> = wanted.collect();
    let max_wait_ms = MAX_WAIT.as_millis() as i32;
    let limits = FetchLimits { min_bytes: 1, max_bytes: 1 << 20, max_wait_ms };
    let began = client.reactor().now();
    let mut results = fetch_many(client, session.as_mut(), &wanted, limits).await.unwrap();
    let error = results.pop().and_then(|result| result.err()?.code());
    assert!(results.iter().all(Result::is_ok), "{results:?}");
    (client.reactor().now() >= began + MAX_WAIT, error)
}

#[test]
fn a_deletion_ends_the_wait_and_later_fetches_wait_for_the_other_partitions() {
    with_two_topics(async |mut client, mut session| {
        const UNKNOWN: Option<ErrorCode> = Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
        let both = [(TOPIC, 0, 0), (OTHER, 0, 0)];
        let mut admin = client.restarted();
        let deletion = client.reactor().spawn(Queue::Client, async move {
            admin.reactor().sleep(MAX_WAIT / 10).await;
            admin.delete_topic(OTHER).await.unwrap();
        });
        let (has_waited, error) = fetch(&mut client, &mut session, &both).await;
        assert!(!has_waited && error.is_some(), "{error:?}");
        deletion.await;
        for _ in 0..2 {
            assert_eq!(fetch(&mut client, &mut session, &both).await, (true, UNKNOWN));
        }
        assert_eq!(fetch(&mut client, &mut session, &both[1..]).await, (false, UNKNOWN));
        let beyond = [(TOPIC, 0, 0), (TOPIC, 1, 0)];
        assert_eq!(fetch(&mut client, &mut session, &beyond).await, (true, UNKNOWN));

        let mut producer = client.restarted();
        let _producing = client.reactor().spawn(Queue::Client, async move {
            producer.reactor().sleep(MAX_WAIT / 10).await;
            put_once(&mut producer, "one").await;
        });
        assert_eq!(fetch(&mut client, &mut session, &both).await, (false, UNKNOWN));
    });
}

#[test]
fn a_denial_does_not_end_the_wait_but_an_error_of_the_log_does() {
    with_two_topics(async |mut client, mut session| {
        let beyond = [(TOPIC, 0, 0), (OTHER, 0, 7)];
        let expected = (false, Some(ErrorCode::OFFSET_OUT_OF_RANGE));
        assert_eq!(fetch(&mut client, &mut session, &beyond).await, expected);
        let acls = [acl(Allow, Describe, OTHER), acl(Deny, Read, OTHER)];
        guarded::create(&mut client, &acls).await.unwrap();
        let expected = (true, Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED));
        assert_eq!(fetch(&mut client, &mut session, &beyond).await, expected);
    });
}
