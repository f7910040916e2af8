//! Asks Ringlane which share of its durable bytes bypasses the journal, near the end of a run.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use ringlane_client::Client;
use ringlane_client::load::{self, DescribeLoad, Load, WINDOW_MIN};
use ringlane_reactor::{Instant, Queue, Task};

/// Each of the two calls may have to wait for a window of the brokers' rates.
const LEAD: Duration = WINDOW_MIN.saturating_mul(2).saturating_add(Duration::from_millis(300));

/// Dropping it ends the inquiry, so that a short run does not wait for it.
pub(super) struct RouteInquiry {
    share: Rc<Cell<Option<f64>>>,
    _task: Task<()>,
}

impl RouteInquiry {
    pub(super) fn before(end: Instant, client: &Client) -> Self {
        let share = Rc::<Cell<_>>::default();
        let (own, found) = (client.clone(), share.clone());
        let ask = async move {
            let (reactor, call) = (own.reactor(), DescribeLoad::new(0));
            reactor.sleep((end - reactor.now()).saturating_sub(LEAD)).await;
            // The first window may have begun in an earlier run.
            if load::describe(&own, &call).await.is_ok() {
                reactor.sleep(WINDOW_MIN).await;
                found.set(load::describe(&own, &call).await.ok().as_ref().and_then(share_of));
            }
        };
        Self { share, _task: client.reactor().spawn(Queue::Client, ask) }
    }

    /// `None` if the run was too short, or the user may not describe the cluster.
    pub(super) fn written_once_share(self) -> Option<f64> {
        self.share.get()
    }
}

fn share_of(load: &Load) -> Option<f64> {
    let appended =
        load.brokers.iter().map(|it| it.rates.produced_bytes + it.replication_received_bytes);
    let (appended, once): (f64, f64) =
        (appended.sum(), load.cores.iter().map(|it| it.written_once_bytes).sum());
    (appended > 0.0).then(|| (once / appended).min(1.0))
}

#[test]
fn the_share_counts_the_bytes_of_followers() {
    use ringlane_client::load::{BrokerLoad, CoreLoad, Rates};

    let rates = Rates { produced_bytes: 100.0, ..Rates::default() };
    let load = Load {
        brokers: vec![BrokerLoad {
            rates,
            replication_received_bytes: 200.0,
            ..BrokerLoad::default()
        }],
        cores: vec![CoreLoad { written_once_bytes: 75.0, ..CoreLoad::default() }; 2],
        ..Load::default()
    };
    assert_eq!([&load, &Load::default()].map(share_of), [Some(0.5), None]);
}
