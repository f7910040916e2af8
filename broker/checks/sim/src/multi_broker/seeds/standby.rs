//! Adds a second cluster to some seeds with tiered storage, as the standby of the first or as its
//! source. The mirrored topic is tiered on both, and both elect uncleanly, so logs restart from
//! their buckets in the middle of transactions.
//!
//! Records may be lost, and a copy that diverges is copied again. In the end, consumers and groups
//! must find the same on both clusters, before and after the promotion.

mod clients;

use std::rc::Rc;
use std::time::Duration;

use ringlane_client::mirror::{Promote, Status, TopicState};
use ringlane_reactor::Rng;
use ringlane_reactor::sim::CrashKind;

use super::nemesis::Nemesis;
use super::{mirrored, tiered};
use crate::client::{Client, PartitionDescription};
use crate::faults::Fault;
use crate::multi_broker::mirroring::{self, Contents, PATIENCE, Site, call, contents};
use crate::multi_broker::object_store::ObjectStore;
use crate::multi_broker::{Brokers, queues};
use crate::workload::Work;

const NAME: &str = "standby";
/// With the prefix of the topics whose replicas may differ in their files.
const TOPIC: &str = "cleaned-standby";
/// A broker starts, and the controller waits 3 s for the other replicas.
const ELECTION_DELAY: Duration = Duration::from_secs(4);

pub(super) struct Standby {
    site: Site,
    store: Rc<ObjectStore>,
    /// Whether the second cluster is the source.
    is_source: bool,
    /// Whether the first cluster may elect uncleanly, too.
    harms_first: bool,
    rng: Rng,
    promoted: Option<Contents>,
}

/// Half of the seeds with tiered storage and no other mirror have a standby. Returns the source of
/// its further choices.
pub(super) fn draw(seed: u64) -> Option<Rng> {
    let mut rng = Rng::new(seed ^ 0x7374_616e_6462_7900);
    (tiered::is_drawn(seed) && mirrored::draw(seed).is_none() && rng.one_in(2)).then_some(rng)
}

impl Standby {
    pub(super) fn start(brokers: &mut Brokers, work: &Work, faults: &[Fault]) -> Option<Self> {
        let mut rng = draw(brokers.simulation.seed()).filter(|_| brokers.nodes().count() >= 3)?;
        let (is_source, store) = (!rng.one_in(3), Rc::<ObjectStore>::default());
        tracing::info!(is_source, "adding a second cluster with tiered storage");
        queues::configure(brokers);
        let mut site = Site::new(brokers, 3, 1);
        site.visit(brokers, |site| {
            queues::configure(site);
            store.attach_second(site);
            site.nodes().for_each(|node| site.boot(node));
        });
        work.oracle.creating(TOPIC, 1, true);
        let (harms_first, mut own) =
            (faults.contains(&Fault::UncleanElection), Rng::new(rng.next_u64()));
        let mut standby = Self { site, store, is_source, harms_first, rng, promoted: None };
        let spec = standby.on(true, brokers, |source| {
            clients::start_on_source(source, work, !is_source, &mut own);
            mirroring::spec_of(source)
        });
        standby.on(false, brokers, |copy| clients::start_on_copy(copy, work, is_source, spec, own));
        Some(standby)
    }

    /// Acts on the source, or on the copy.
    fn on<T>(
        &mut self,
        source: bool,
        first: &mut Brokers,
        act: impl FnOnce(&mut Brokers) -> T,
    ) -> T {
        if source == self.is_source { self.site.visit(first, act) } else { act(first) }
    }

    /// Replaces the faults of the second cluster, of its store and of the link between the two.
    pub(super) fn inject(&mut self, nemesis: &mut Nemesis) {
        self.calm(nemesis);
        let choice = self.rng.below(8);
        tracing::info!(choice, "a fault of the standby or its source");
        match choice {
            0 => self.site.set_connected(&mut nemesis.brokers, false),
            1 => {
                self.store.is_down.set(true);
                let node = 1 + self.rng.below(3) as i32;
                self.site.visit(&mut nemesis.brokers, |it| it.crash(node, CrashKind::Process));
            }
            2 | 3 if self.harms_first => nemesis.elect_uncleanly(TOPIC),
            _ => self.site.visit(&mut nemesis.brokers, |site| elect_uncleanly(site, &mut self.rng)),
        }
    }

    pub(super) fn calm(&mut self, nemesis: &mut Nemesis) {
        self.store.is_down.set(false);
        self.site.set_connected(&mut nemesis.brokers, true);
        self.site.visit(&mut nemesis.brokers, |site| {
            let stopped: Vec<_> = site.nodes().filter(|node| !site.is_running(*node)).collect();
            stopped.into_iter().for_each(|node| site.boot(node));
        });
    }

    /// Compares the copy with its source, promotes it, and ends the second cluster.
    pub(super) fn promote(&mut self, nemesis: &mut Nemesis) {
        let brokers = &mut nemesis.brokers;
        self.site.visit(brokers, Brokers::wait_in_sync);
        self.on(true, brokers, |source| source.client(clients::end_transactions));
        let theirs = self.on(true, brokers, |source| source.client(read));
        self.on(false, brokers, |copy| {
            if copy.client(catch_up) {
                copy.elections.forget(TOPIC);
            }
        });
        let own = self.on(false, brokers, |copy| copy.client(read));
        assert_eq!(own, theirs, "mirror: the standby differs from its source");
        self.on(false, brokers, |copy| copy.client(promote));
        let own = self.on(false, brokers, |copy| copy.client(read));
        assert_eq!(own, theirs, "mirror: the promoted standby differs from its source");
        let [own, theirs] =
            [false, true].map(|it| self.on(it, brokers, |it| it.client(clients::groups)));
        assert_eq!(own, theirs, "mirror: the groups of the standby differ from its source's");
        self.promoted = self.is_source.then(|| brokers.client(read));
        self.site
            .visit(brokers, |it| it.nodes().for_each(|node| it.crash(node, CrashKind::Process)));
    }

    /// Checks that the first cluster still has what was promoted there.
    pub(super) fn audit(&mut self, nemesis: &mut Nemesis) {
        if let Some(promoted) = &self.promoted {
            assert_eq!(
                nemesis.brokers.client(read),
                *promoted,
                "mirror: a promoted copy has changed"
            );
        }
    }
}

/// Stops the follower while its leader uploads, and then lets it lead.
fn elect_uncleanly(site: &mut Brokers, rng: &mut Rng) {
    let partitions = site.client(async |mut client| {
        let reactor = client.reactor().clone();
        reactor.timeout(ELECTION_DELAY, client.partitions()).await.ok()?.ok()
    });
    let found = partitions.into_iter().flatten().find(|one| one.topic == TOPIC);
    let Some(PartitionDescription { leader: Some(leader), replicas, .. }) = found else { return };
    let Some(follower) = replicas.into_iter().find(|node| *node != leader) else { return };
    site.stop_or_kill(follower, ELECTION_DELAY);
    site.simulation.run_for(Duration::from_millis(2_000 + rng.below(4_000)));
    site.crash(leader, if rng.one_in(2) { CrashKind::Power } else { CrashKind::Process });
    site.boot(follower);
    site.simulation.run_for(ELECTION_DELAY * 2);
}

async fn read(mut client: Client) -> Contents {
    contents(&mut client, TOPIC).await
}

/// Returns whether the topic had to be copied again.
async fn catch_up(mut client: Client) -> bool {
    let mut was_deleted = false;
    let (call_status, deadline) =
        (Status { name: Some(NAME.into()) }, client.reactor().now() + PATIENCE);
    loop {
        let status = call(&mut client, &call_status).await.expect("mirror: it exists").remove(0);
        assert!(client.reactor().now() < deadline, "bounded: mirror: {status:?}");
        match status.topics.first() {
            Some(topic) if topic.state == TopicState::Stopped => {
                tracing::info!(?topic.error, "copying the standby's topic again");
                _ = client.delete_topic(TOPIC).await;
                was_deleted = true;
            }
            Some(topic) if topic.lag == Some(0) && topic.error.is_none() => break,
            _ => {}
        }
        client.reactor().sleep(Duration::from_secs(1)).await;
    }
    assert_eq!(mirroring::verify(&mut client, TOPIC).await.difference, None, "mirror: {TOPIC}");
    was_deleted
}

async fn promote(mut client: Client) {
    let differences = mirroring::verify_groups(&mut client, NAME).await;
    assert!(differences.is_empty(), "mirror: {differences:?}");
    let promote = Promote { name: NAME.into(), topics: Vec::new(), force: false };
    let promotion = mirroring::promote(&mut client, &promote, PATIENCE).await;
    assert!(promotion.is_done, "bounded: mirror: not promoted: {promotion:?}");
}
