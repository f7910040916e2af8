//! Tiny pools for requests and responses in one of three runs, and a crowd that exceeds them: large
//! requests that arrive side by side, some of them slowly, beside large ones that wait.
//!
//! Invariant: every request ends. Once the faults have stopped, a whole crowd gets its responses on
//! each broker, so no memory has leaked, no wake-up was lost, and nothing waits in a circle.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use ringlane_reactor::{Queue, Reactor, Rng, join_all, race};
use ringlane_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use ringlane_wire::messages::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};

use super::Brokers;
use super::secured::Security;
use crate::client::{Client, Connection};
use crate::workload::{Work, pause};

const NAME: &str = "crowd";
/// The pools then have twice this much together.
const REQUEST_BYTES_MAX: usize = 128 << 10;
const MEMBERS: usize = 9;

fn is_drawn(seed: u64) -> bool {
    Rng::new(seed ^ 0x63_726f_7764).one_in(3)
}

pub(super) fn shrink_pools(brokers: &mut Brokers) {
    if is_drawn(brokers.simulation.seed()) {
        brokers.set(&format!("socket.request.max.bytes={REQUEST_BYTES_MAX}"));
        brokers.set("queued.max.request.bytes=1");
        brokers.set("ringlane.fetch.session.max.partitions=150");
    }
}

/// Starts the crowd, unless it would lack the permissions.
pub(super) fn start(brokers: &mut Brokers, work: &Work) {
    let seed = brokers.simulation.seed();
    if is_drawn(seed) && Security::of_seed(seed).is_none() {
        work.spawn(brokers, NAME.into(), Rng::new(seed), run);
    }
}

async fn run(work: Work, mut client: Client, mut rng: Rng) {
    loop {
        let is_last = work.is_stopping();
        let topic = work.topics[0].name.clone();
        let mut is_served = true;
        for partition in 0..work.topics[0].partitions.min(3) {
            is_served &= match client.leader(&topic, partition).await {
                Ok(leader) => {
                    crowd(client.reactor(), leader.address, (&topic, partition), &mut rng).await
                }
                Err(_) => false,
            };
        }
        if is_last && is_served {
            return;
        }
        client = client.restarted();
        pause(&client, &mut rng, work.poll_ms(8_000)).await;
    }
}

/// Returns whether every member got its response.
async fn crowd(
    reactor: &Reactor,
    broker: SocketAddr,
    partition: (&str, i32),
    rng: &mut Rng,
) -> bool {
    let member = |number| {
        let (topic, index, rng) = (partition.0.to_owned(), partition.1, Rng::new(rng.next_u64()));
        reactor.spawn(Queue::Client, member(reactor.clone(), broker, (topic, index), number, rng))
    };
    // The connections stay open until the last member has its response.
    join_all((0..MEMBERS).map(member).collect()).await.iter().all(Result::is_ok)
}

async fn member(
    reactor: Reactor,
    broker: SocketAddr,
    (topic, partition): (String, i32),
    number: usize,
    mut rng: Rng,
) -> io::Result<Connection> {
    let mut connection = Connection::open(&reactor, broker).await?;
    let bytes = (REQUEST_BYTES_MAX / 4) + rng.below(REQUEST_BYTES_MAX as u64 / 2) as usize;
    let pause = Duration::from_millis(if number == 0 { 400 } else { rng.below(20) });
    let fetch = |max_wait_ms, min_bytes| {
        let asked =
            FetchPartition { partition, partition_max_bytes: 1 << 20, ..Default::default() };
        let topics =
            vec![FetchTopic { topic: &topic, partitions: vec![asked], ..Default::default() }];
        FetchRequest { max_wait_ms, min_bytes, session_epoch: -1, topics, ..Default::default() }
    };
    match number % 3 {
        0 => connection.send_padded(&fetch(0, 1), bytes, pause).await?,
        1 => {
            let join = JoinGroupRequest {
                group_id: NAME,
                session_timeout_ms: 6_000,
                rebalance_timeout_ms: 6_000,
                protocol_type: NAME,
                protocols: vec![JoinGroupRequestProtocol { name: NAME, metadata: b"" }],
                ..Default::default()
            };
            connection.send_padded(&join, bytes, pause).await?;
        }
        // It waits for an hour, unless it has to give its turn to another.
        _ => {
            connection.send_padded(&fetch(3_600_000, i32::MAX), bytes, pause).await?;
            race(connection.receive(), reactor.sleep(Duration::from_secs(1))).await;
            return Ok(connection);
        }
    }
    connection.receive().await.map(|_| connection)
}
