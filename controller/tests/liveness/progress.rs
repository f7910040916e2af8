//! A broker gets the active controller's heartbeats, but not its entries or its snapshot.

use std::time::Duration;

use ringlane_batch::TopicId;
use ringlane_controller::{BrokerId, Heartbeat, Lane, Outcome};

use crate::common::commands::create_topic;
use crate::common::quorum::{BLOCKED, Controllers, endpoint};
use crate::{register, submit, three};

/// Three controllers, and a live broker on one that is not active.
struct Scene {
    cluster: Controllers,
    active: usize,
    follower: usize,
    heartbeat: Heartbeat,
}

impl Scene {
    fn new() -> Self {
        let mut cluster = three(5);
        let active = cluster.active();
        let follower = (active + 1) % 3;
        let Outcome::BrokerRegistered { epoch } = submit(&mut cluster, follower, register(1))
        else {
            panic!("it is registered")
        };
        let heartbeat =
            Heartbeat { broker: BrokerId(1), epoch, is_ready: true, is_stopping: false };
        let mut scene = Self { cluster, active, follower, heartbeat };
        assert!(scene.is_live_after(1));
        scene
    }

    fn block(&self, lanes: &[Lane]) {
        let node = endpoint(self.follower as i32 + 1);
        BLOCKED.set(lanes.iter().map(|lane| (node.clone(), *lane)).collect());
    }

    fn append(&mut self, count: u8) {
        for number in 1..=count {
            let command = create_topic(&format!("t{number}"), TopicId([number; 16]), 1);
            submit(&mut self.cluster, self.active, command);
        }
    }

    /// Sends heartbeats for that long, and returns what the active controller thinks then.
    fn is_live_after(&mut self, seconds: u32) -> bool {
        let controller = self.cluster.controller(self.follower).expect("it runs");
        let (host, heartbeat) = (self.cluster.members[self.follower].host, self.heartbeat);
        self.cluster.simulation.block_on(host, async move |reactor| {
            for _ in 0..2 * seconds {
                controller.heartbeat(heartbeat).await.expect("a response");
                reactor.sleep(Duration::from_millis(500)).await;
            }
        });
        self.cluster.controller(self.active).expect("it runs").image().is_live(BrokerId(1))
    }
}

#[test]
fn a_broker_that_gets_no_entries_is_fenced_until_it_has_caught_up() {
    let mut scene = Scene::new();
    scene.block(&[Lane::Log]);
    scene.append(1);
    assert!(scene.is_live_after(14));
    assert!(!scene.is_live_after(3));
    assert!(!scene.is_live_after(30));
    scene.block(&[]);
    assert!(scene.is_live_after(2));
}

#[test]
fn a_broker_that_is_sent_a_snapshot_has_two_minutes() {
    let mut scene = Scene::new();
    scene.block(&[Lane::Log, Lane::Snapshot]);
    scene.append(100);
    scene.block(&[Lane::Snapshot]);
    assert!(scene.is_live_after(115));
    assert!(!scene.is_live_after(10));
    scene.block(&[]);
    assert!(scene.is_live_after(2));
}
