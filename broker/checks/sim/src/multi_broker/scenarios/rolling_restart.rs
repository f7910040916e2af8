//! All brokers are restarted, one after the other, while a client produces. It waits for none of
//! them for long, and everything is there once and in order.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use super::{SEEDS, all, assert_equal_replicas, create, put_once};
use crate::client::Client;
use crate::cluster::{World, run_process};
use crate::multi_broker::Brokers;

/// The longest that the client waits for an acknowledgement, its own pauses included.
const GAP_MAX: Duration = Duration::from_secs(1);

#[test]
fn producers_hardly_notice_a_rolling_restart() {
    for seed in SEEDS {
        let mut brokers = Brokers::serving(seed);
        create(&mut brokers, 3);
        let written = Rc::new(RefCell::new(Vec::new()));
        let (longest, is_over) = (Rc::new(Cell::new(Duration::ZERO)), Rc::new(Cell::new(false)));
        let (host, bootstrap) = (brokers.client_host(), brokers.bootstrap());
        let shared = (written.clone(), longest.clone(), is_over.clone());
        run_process(&mut brokers.simulation, host, move |reactor| {
            let (written, longest, is_over) = shared.clone();
            let mut client = Client::of(&reactor, &bootstrap);
            async move {
                while !is_over.get() {
                    let value = written.borrow().len().to_string();
                    let asked = reactor.now();
                    put_once(&mut client, &value).await;
                    longest.set(longest.get().max(reactor.now() - asked));
                    written.borrow_mut().push(value);
                    reactor.sleep(Duration::from_millis(10)).await;
                }
            }
        });
        for node in brokers.nodes() {
            brokers.stop([node]);
            assert_eq!(brokers.simulation.exit(brokers.member(node).host), Some(Ok(())));
            brokers.start();
            brokers.wait_in_sync();
        }
        is_over.set(true);
        let limit = Duration::from_secs(60);
        assert!(brokers.simulation.run_until(|simulation| !simulation.is_running(host), limit));
        assert_eq!(all(&mut brokers), *written.borrow(), "seed {seed}");
        assert!(longest.get() < GAP_MAX, "seed {seed}: {:?}", longest.get());
        assert_equal_replicas(brokers);
    }
}
