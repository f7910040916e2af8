//! In a larger cluster, few brokers report an exit, and failover is still quick.

use std::time::Duration;

use ringlane_reactor::sim::{CrashKind, Options};

use super::create;
use crate::several::Brokers;

const COUNT: i32 = 12;
/// A fenced broker stays listed for three of these seconds.
const FAILOVER_MAX: Duration = Duration::from_secs(5);

fn serving() -> Brokers {
    let mut brokers = Brokers::new(Options::seed(1), COUNT);
    brokers.set("ringlane.metrics.listener=0.0.0.0:9404");
    brokers.start();
    create(&mut brokers, 3);
    brokers.simulation.run_for(Duration::from_secs(1));
    brokers
}

/// Kills `victims`, and returns how many reports the brokers `asked` have made of that.
fn kill(brokers: &mut Brokers, victims: &[i32], asked: impl Iterator<Item = i32>) -> u64 {
    victims.iter().for_each(|node| brokers.crash(*node, CrashKind::Process));
    brokers.simulation.run_for(FAILOVER_MAX);
    let listed = brokers.client_of(1, async |mut client| client.brokers().await).expect("a list");
    assert!(victims.iter().all(|node| !listed.contains(node)), "{listed:?} are still listed");
    let hosts = Vec::from_iter(asked.map(|node| brokers.member(node).address.ip()));
    brokers.client(async move |client| {
        let mut sum = 0;
        for host in hosts {
            sum += client.metric(host, "ringlane_broker_exits_reported_total").await;
        }
        sum
    })
}

#[test]
fn three_brokers_report_an_exit() {
    let reports = kill(&mut serving(), &[COUNT], 1..COUNT);
    assert!((1..=3).contains(&reports), "{reports} reports");
}

#[test]
fn brokers_that_exit_with_all_their_reporters_are_reported() {
    let reports = kill(&mut serving(), &[8, 9, 10, 11, 12], 1..8);
    assert!((5..=25).contains(&reports), "{reports} reports");
}

#[test]
fn an_exit_is_reported_while_its_first_reporters_hang() {
    let mut brokers = serving();
    (7..=9).for_each(|node| brokers.stall(node));
    let reports = kill(&mut brokers, &[6], (1..6).chain(10..=COUNT));
    assert!((1..=2).contains(&reports), "{reports} reports");
}
