//! What other nodes and health checks see of a broker that starts.

use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use ringlane_reactor::sim::{CrashKind, Options};
use tracing::field::Field;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

use super::{SEEDS, create};
use crate::member::CLIENT_PORT;
use crate::multi_broker::{Brokers, network};

/// Counts the warnings that blame a firewall.
struct FirewallWarnings(Arc<AtomicUsize>);

impl<S: Subscriber> Layer<S> for FirewallWarnings {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        if *event.metadata().level() <= Level::WARN {
            event.record(&mut |_: &Field, value: &dyn Debug| {
                self.0.fetch_add(format!("{value:?}").contains("firewalls").into(), Relaxed);
            });
        }
    }
}

fn firewall_warnings(scenario: impl FnOnce()) -> usize {
    let count = Arc::new(AtomicUsize::new(0));
    let subscriber = tracing_subscriber::registry().with(FirewallWarnings(count.clone()));
    tracing::subscriber::with_default(subscriber, scenario);
    count.load(Relaxed)
}

#[test]
fn the_port_opens_only_when_the_broker_is_unfenced() {
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        create(&mut brokers, 3);
        brokers.stop([3]);
        network::set_round_trip(&mut brokers, 3, Duration::from_millis(200));
        brokers.boot(3);
        let address = brokers.member(3).address;
        brokers.client(async move |client| {
            while client.reactor().connect(address).await.is_err() {
                client.reactor().sleep(Duration::from_millis(10)).await;
            }
        });
        assert!(brokers.member(3).is_ready(), "seed {seed}");
    }
}

#[test]
fn a_port_that_opens_just_after_the_unfencing_delays_no_lookup() {
    let mut brokers = Brokers::serving(0);
    create(&mut brokers, 3);
    brokers.stop([3]);
    // It stores the unfencing long after the others have seen it.
    brokers.set_disk_latency(3, Duration::from_millis(100));
    network::set_round_trip(&mut brokers, 3, Duration::from_millis(50));
    brokers.simulation.run_for(Duration::from_secs(1));
    brokers.boot(3);
    let mut rounds_after_startup = 0;
    while rounds_after_startup < 20 {
        let began = brokers.simulation.now();
        brokers.client_of(1, async |mut client| client.partitions().await).expect("it serves");
        let took = brokers.simulation.now() - began;
        assert!(took < Duration::from_millis(20), "{took:?}");
        brokers.simulation.run_for(Duration::from_millis(20));
        rounds_after_startup += u32::from(brokers.member(3).is_ready());
    }
}

#[test]
fn a_quick_restart_blames_no_firewall() {
    let warnings = firewall_warnings(|| {
        let mut brokers = Brokers::new(Options::seed(0), 3);
        brokers.set("broker.session.timeout.ms=9000");
        // The witness is far, so the report of the exit meets the next process in its startup.
        let (reporter, witness) = (brokers.member(1).host, brokers.member(2).host);
        brokers.simulation.set_round_trip(reporter, witness, Duration::from_millis(100));
        brokers.start();
        for latency_ms in [1, 2, 4, 8, 12, 16, 24, 32, 48, 64] {
            brokers.simulation.run_for(Duration::from_secs(1));
            brokers.crash(3, CrashKind::Process);
            brokers.set_disk_latency(3, Duration::from_millis(latency_ms));
            brokers.start();
        }
    });
    assert_eq!(warnings, 0);
}

#[test]
fn a_firewall_that_refuses_the_other_brokers_is_named() {
    let warnings = firewall_warnings(|| {
        let mut brokers = Brokers::new(Options::seed(0), 3);
        for from in [1, 2] {
            let (from, to) = (brokers.member(from).host, brokers.member(3).host);
            brokers.simulation.refuse_connections(from, to, Some(CLIENT_PORT));
        }
        brokers.start();
        brokers.simulation.run_for(Duration::from_secs(10));
    });
    assert!(warnings > 0);
}
