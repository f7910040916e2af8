//! The rounds: a broker dies, stops or hangs under load, and returns.

use std::time::{Duration, Instant};

use rdkafka::admin::AdminClient;
use rdkafka::client::DefaultClientContext;

use super::load::{Load, PARTITIONS};
use crate::support::broker::{Directory, Launch, wait_until};
use crate::support::clients::admin;
use crate::support::members::{BROKERS, addresses, launch, signal};
use crate::support::ports::free_ports;
use crate::support::random::Random;

/// What happens to a broker.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Fault {
    Kill,
    Pause,
    Stop,
}

const FAULTS: [Fault; 3] = [Fault::Kill, Fault::Pause, Fault::Stop];

/// See the module.
pub(crate) struct Rounds<'a> {
    directory: &'a Directory,
    random: Random,
    first_port: u16,
    /// Without the one that is away.
    brokers: Vec<Option<Launch>>,
    admin: AdminClient<DefaultClientContext>,
    load: Load,
}

impl<'a> Rounds<'a> {
    /// Starts the brokers, and the load.
    pub(crate) fn start(directory: &'a Directory, mut random: Random) -> Self {
        let first_port = free_ports(2 * BROKERS);
        let first = |index| Some(launch(directory, first_port, index, 1 + random.below(2)));
        let mut brokers: Vec<Option<Launch>> = (0..BROKERS).map(first).collect();
        wait_until("the cluster is ready", || {
            let ready = brokers.iter_mut().flatten().filter_map(Launch::address).count();
            (ready == brokers.len()).then_some(())
        });
        let address = addresses(first_port);
        let (admin, load) = (admin(&address), Load::new(&address, "ledger"));
        Self { directory, random, first_port, brokers, admin, load }
    }

    /// Produces to a new topic from now on.
    pub(crate) fn change_topic(&mut self, topic: &str) {
        self.load = Load::new(&addresses(self.first_port), topic);
    }

    /// Reads everything that was produced, and compares.
    pub(crate) fn check(&mut self) {
        self.wait_for_replicas();
        self.load.check();
    }

    /// One round. In a hasty one the last fault may not be mended yet, and the broker returns at
    /// once. Otherwise the two others must do without it.
    pub(crate) fn run(&mut self, round: u64) {
        let began = Instant::now();
        let fault = FAULTS[round as usize % FAULTS.len()];
        let is_hasty = fault != Fault::Pause && self.random.one_in(2);
        let index = self.random.below(u64::from(BROKERS)) as usize;
        if !is_hasty {
            self.wait_for_replicas();
        }
        let broker = self.brokers[index].take().expect("all brokers run");
        let paused = self.strike(broker, fault);
        if !is_hasty {
            self.see_progress("two brokers go on");
        }
        self.bring_back(index, paused);
        self.see_progress("three brokers go on");
        let haste = if is_hasty { " in haste" } else { "" };
        let took = began.elapsed().as_millis();
        println!("round {round}: {fault:?} {}{haste}, {took} ms", index + 1);
    }

    /// Returns the broker if it is only paused.
    fn strike(&mut self, mut broker: Launch, fault: Fault) -> Option<Launch> {
        match fault {
            Fault::Kill => drop(broker), // SIGKILL, and waits for the end
            Fault::Stop => {
                signal(&broker, "TERM");
                let status = self.produce_until("a broker stops", |_| broker.status());
                assert!(status.success(), "{status}:\n{}", broker.log());
            }
            Fault::Pause => {
                signal(&broker, "STOP");
                return Some(broker);
            }
        }
        None
    }

    /// Lets the paused broker go on, or starts one anew, with another number of shards perhaps.
    fn bring_back(&mut self, index: usize, paused: Option<Launch>) {
        let broker = match paused {
            Some(broker) => {
                signal(&broker, "CONT");
                broker
            }
            None => {
                let shards = 1 + self.random.below(2);
                launch(self.directory, self.first_port, index as u16, shards)
            }
        };
        self.brokers[index] = Some(broker);
        self.produce_until("a broker is back", |rounds| {
            rounds.brokers[index].as_ref().and_then(Launch::ready_line)
        });
    }

    /// Waits until each partition has acknowledged a record that was sent from now on.
    fn see_progress(&mut self, what: &str) {
        let sent = self.load.sent;
        self.produce_until(what, |rounds| rounds.load.is_beyond(&sent).then_some(()));
    }

    /// Waits until all replicas are in sync.
    fn wait_for_replicas(&mut self) {
        self.produce_until("all replicas are in sync", |rounds| {
            let client = rounds.admin.inner();
            let metadata = client.fetch_metadata(Some(&rounds.load.topic), Duration::from_secs(1));
            let metadata = metadata.ok()?;
            let partitions = metadata.topics().iter().flat_map(|topic| topic.partitions());
            let whole =
                partitions.filter(|partition| partition.isr().len() == usize::from(BROKERS));
            (whole.count() == PARTITIONS).then_some(())
        });
    }

    /// Goes on with the load until `condition` gives a value.
    fn produce_until<T>(&mut self, what: &str, mut condition: impl FnMut(&Self) -> Option<T>) -> T {
        wait_until(what, || {
            self.load.go_on();
            for broker in self.brokers.iter_mut().flatten() {
                broker.address(); // fails the test, with its log, if it has ended of itself
            }
            condition(self)
        })
    }
}
