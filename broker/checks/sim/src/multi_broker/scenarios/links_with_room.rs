//! Links between brokers become longer, carry the flows of others, or are idle between bursts.
//!
//! Invariant: flow control slows nothing that the link would carry, and only history yields.

use std::future::pending;
use std::time::Duration;

use ringlane_batch::Codec;
use ringlane_reactor::{Either, race};

use super::full_links::{BULK, all_have_three, assign, burst, cluster, cluster_of, flood};
use super::{SEEDS, TOPIC, sum_of_metric};
use crate::client::{Acks, Client, ProduceSpec, admin, batch_of};
use crate::multi_broker::{Brokers, network};

const SECOND: Duration = Duration::from_secs(1);

fn time_of(brokers: &mut Brokers, work: impl FnOnce(&mut Brokers)) -> Duration {
    let began = brokers.simulation.now();
    work(brokers);
    brokers.simulation.now() - began
}

/// Copies the bulk topic to broker 3.
fn copy(brokers: &mut Brokers, partitions: i32) {
    assign(brokers, partitions, vec![1, 2, 3]);
    brokers.client_of(1, all_have_three);
}

/// Sends a batch of 16 KiB to the other topic in each `interval`, and waits for all responses.
async fn produce_steadily(mut client: Client, batches: u32, interval: Duration) {
    let reactor = client.reactor().clone();
    let connection = client.connection().await.expect("the leader runs");
    let batch = batch_of(&[vec![7; 16 << 10]], Codec::None, None);
    let spec = ProduceSpec { topic: TOPIC, partition: 0, acks: Acks::All, batch };
    for _ in 0..batches {
        connection.send_produce(&spec).await.expect("the leader goes on reading");
        reactor.sleep(interval).await;
    }
    for _ in 0..batches {
        connection.produced().await.expect("no error makes the producer repeat it");
    }
}

/// Lets another flow keep a queue of 40 to 80 ms on a link of 2 MB/s to broker 3.
fn compete(brokers: &mut Brokers) {
    network::narrow(brokers, (1, 3), 2_000_000, Duration::from_millis(80));
    network::add_competing_flow(brokers, (1, 3));
}

#[test]
fn a_longer_route_slows_no_live_record() {
    for seed in SEEDS {
        let mut brokers = cluster(seed, 1, 3);
        brokers.client_of(1, |client| flood(client, 1, 2));
        network::set_round_trip(&mut brokers, 3, Duration::from_millis(60));
        let took = time_of(&mut brokers, |brokers| {
            brokers.client_of(1, async |mut client| burst(&mut client, 1, 60, 2).await);
        });
        assert!(took < SECOND, "seed {seed}: {took:?}");
    }
}

#[test]
fn history_takes_a_longer_route_as_its_base_within_seconds() {
    for seed in SEEDS {
        let mut brokers = cluster(seed, 1, 2);
        brokers.client_of(1, |client| flood(client, 1, 100));
        network::narrow(&mut brokers, (1, 3), 4_000_000, SECOND);
        assign(&mut brokers, 1, vec![1, 2, 3]);
        brokers.simulation.run_for(SECOND / 2);
        network::set_round_trip(&mut brokers, 3, Duration::from_millis(60));
        let took = time_of(&mut brokers, |brokers| brokers.client_of(1, all_have_three));
        assert!(took < 7 * SECOND / 2, "seed {seed}: 2 s at best, {took:?}");
    }
}

#[test]
fn history_takes_a_longer_route_as_its_base_beside_live_records() {
    for seed in SEEDS {
        let mut brokers = cluster_of([1; 3], seed, 1, 2);
        brokers.client_of(1, |client| flood(client, 1, 150));
        network::narrow(&mut brokers, (1, 3), 6_000_000, SECOND);
        assign(&mut brokers, 1, vec![1, 2, 3]);
        brokers.simulation.run_for(SECOND / 4);
        network::set_round_trip(&mut brokers, 3, Duration::from_millis(60));
        let first = brokers.client_of(1, async |client| {
            let live = produce_steadily(client.restarted(), 250, SECOND / 50);
            race(all_have_three(client), live).await
        });
        assert!(matches!(first, Either::First(())), "seed {seed}: 2.6 s at best, and over 5 s");
    }
}

#[test]
fn a_copy_over_a_long_link_and_the_live_records_of_its_stream_do_not_slow_each_other() {
    for seed in SEEDS {
        let [alone, beside_copy] = [vec![1, 2], vec![1, 2, 3]].map(|replicas| {
            let mut brokers = cluster_of([1; 3], seed, 1, 2);
            brokers.client_of(1, |client| flood(client, 1, 100));
            network::set_round_trip(&mut brokers, 3, Duration::from_millis(60));
            let took = brokers.client_of(1, async move |mut client| {
                let (reactor, began) = (client.reactor().clone(), client.reactor().now());
                let live = produce_steadily(client.restarted(), 2_000, SECOND / 900);
                let start_copy = async {
                    reactor.sleep(SECOND / 2).await;
                    admin::reassign(&mut client, &[(BULK, 0, Some(replicas))])
                        .await
                        .expect("taken");
                    pending().await
                };
                let (Either::First(()) | Either::Second(())) = race(live, start_copy).await;
                reactor.now() - began
            });
            let partitions = brokers.client(async |mut client| client.partitions().await);
            (took, partitions.expect("it responds").iter().all(|it| it.in_sync.len() == 3))
        });
        assert!(beside_copy.0 < alone.0 + SECOND / 5, "seed {seed}: {alone:?}, {beside_copy:?}");
        assert!(beside_copy.1, "seed {seed}: the copy has not ended");
    }
}

#[test]
fn live_records_do_not_yield_to_a_flow_that_follows_loss() {
    for seed in SEEDS {
        let mut brokers = cluster(seed, 1, 3);
        brokers.client_of(1, |client| flood(client, 1, 2));
        compete(&mut brokers);
        let took = time_of(&mut brokers, |brokers| {
            brokers.client_of(1, async |mut client| burst(&mut client, 1, 60, 2).await);
        });
        assert!(took < 6 * SECOND, "seed {seed}: 6 s with half of the link, {took:?}");
    }
}

#[test]
fn history_leaves_a_share_to_a_flow_that_follows_loss_and_does_not_starve() {
    for seed in SEEDS {
        let mut brokers = cluster(seed, 4, 2);
        brokers.client_of(1, |client| flood(client, 4, 60));
        compete(&mut brokers);
        let took = time_of(&mut brokers, |brokers| copy(brokers, 4));
        let (from, to) = (brokers.member(1).host, brokers.member(3).host);
        let of_other = brokers.simulation.competing_bytes(from, to);
        assert!(took < 15 * SECOND && of_other > 1_500_000, "seed {seed}: {took:?}, {of_other}");
    }
}

#[test]
fn a_burst_after_a_pause_takes_one_round_trip_and_no_producer_counts_as_held_back() {
    const ROUND_TRIP: Duration = Duration::from_millis(200);
    for seed in SEEDS {
        let mut brokers = cluster(seed, 12, 3);
        network::set_round_trip(&mut brokers, 3, ROUND_TRIP);
        let took = brokers.client_of(1, async |mut client| {
            let (reactor, mut took) = (client.reactor().clone(), Vec::new());
            for (end, pause) in (0..).zip([0, 0, 0, 1, 30]) {
                reactor.sleep(pause * SECOND).await;
                let began = reactor.now();
                burst(&mut client, 12, 12, end).await;
                took.push(reactor.now() - began);
            }
            took
        });
        assert!(took[3..].iter().all(|took| *took < 2 * ROUND_TRIP), "seed {seed}: {took:?}");
        assert_eq!(sum_of_metric(&mut brokers, "ringlane_produce_held_back_seconds_count"), 0);
    }
}

#[test]
fn the_streams_between_unequal_brokers_copy_at_the_same_time() {
    const STREAMS: i32 = 7 * 8;
    for seed in SEEDS {
        let mut brokers = cluster_of([7, 2, 8], seed, STREAMS, 2);
        brokers.client_of(1, |client| flood(client, STREAMS, STREAMS));
        network::set_round_trip(&mut brokers, 3, Duration::from_millis(16));
        let took = time_of(&mut brokers, |brokers| copy(brokers, STREAMS));
        assert!(took < SECOND / 2, "seed {seed}: {took:?}");
    }
}
