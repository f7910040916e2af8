//! What each event costs a broker with 32 shards, in a cluster and in one of ten times the size.
//! The unit is a step of a task, which the simulation counts exactly.

use std::time::Duration;

use ringlane_reactor::sim::{CrashKind, Options};

use super::Brokers;
use crate::client::TopicSpec;

const SIZES: [i32; 2] = [10, 100];
const SHARDS: u16 = 32;
const LEADERS_PER_BROKER: i32 = 8;
/// It is no controller.
const VICTIM: i32 = 7;
/// Every event is over within this time.
const WINDOW: Duration = Duration::from_secs(3);

type Event = (&'static str, fn(&mut Brokers));

const EVENTS: [Event; 5] = [
    ("one more topic", |brokers| create(brokers, "small", 1)),
    ("a broker's death", |brokers| brokers.crash(VICTIM, CrashKind::Process)),
    ("its return", Brokers::start),
    ("its clean shutdown", |brokers| brokers.stop([VICTIM])),
    // The founder is the first active controller.
    ("the controller's death", |brokers| brokers.crash(1, CrashKind::Process)),
];

fn create(brokers: &mut Brokers, name: &str, partitions: i32) {
    let topic = TopicSpec { replicas: 3, ..TopicSpec::durable(name, partitions) };
    let created = brokers.client(async move |mut client| client.create_topic(&topic).await);
    created.expect("nothing keeps it from being created");
}

/// Returns the mean steps of the brokers that are no controllers, and the seconds that passed.
fn cost(brokers: &mut Brokers, event: fn(&mut Brokers)) -> (f64, f64) {
    let steps = |brokers: &Brokers| {
        let others = &brokers.members[VICTIM as usize..];
        let all = others.iter().map(|member| brokers.simulation.steps_of(member.host));
        all.sum::<u64>() as f64 / others.len() as f64
    };
    let (before, began) = (steps(brokers), brokers.simulation.now());
    event(brokers);
    brokers.simulation.run_for(WINDOW);
    (steps(brokers) - before, (brokers.simulation.now() - began).as_secs_f64())
}

/// Returns the steps of an idle second, and then those that each event adds.
fn measure(count: i32) -> Vec<f64> {
    let mut brokers = Brokers::new(Options { step_limit: u64::MAX, ..Options::seed(1) }, count);
    brokers.nodes().for_each(|node| brokers.set_shards(node, SHARDS));
    brokers.start();
    create(&mut brokers, "wide", count * LEADERS_PER_BROKER);
    cost(&mut brokers, |_| ());
    let (steps, seconds) = cost(&mut brokers, |_| ());
    let idle = steps / seconds;
    let events = EVENTS.map(|(_, event)| cost(&mut brokers, event));
    [idle].into_iter().chain(events.map(|(steps, seconds)| steps - idle * seconds)).collect()
}

/// Returns the table, in Markdown.
pub fn table() -> String {
    let ([small, large], [few, many]) = (SIZES.map(measure), SIZES);
    let mut table =
        format!("| steps of a broker | {few} brokers | {many} | ratio |\n|---|---|---|---|\n");
    let names = ["an idle second"].into_iter().chain(EVENTS.map(|(name, _)| name));
    for (name, (small, large)) in names.zip(small.into_iter().zip(large)) {
        table += &format!("| {name} | {small:.0} | {large:.0} | {:.1} |\n", large / small);
    }
    table
}
