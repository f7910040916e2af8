//! One seed, one run: several brokers, their clients, and faults that meet them at any time and
//! together. Afterwards every replica leads and is audited, from its cache and from its disk.

mod mirrored;
mod nemesis;
pub(crate) mod standalone;
mod standby;
#[cfg(test)]
mod tests;
mod tiered;

use std::collections::BTreeMap;
use std::time::Duration;

use ringlane_reactor::Rng;
use ringlane_reactor::sim::{CrashKind, Options};

use super::balancing::draining;
use super::guarded::{self, Guarded};
use super::logins::{self, Logins};
use super::queues::Queues;
use super::rest::Posted;
use super::schemas::Schemas;
use super::secured::{self, Security};
use super::{
    Brokers, balancing, growing, images_are_equal, network, one_leader_in_an_epoch, operator,
    proxies, replicas_are_equal, watcher,
};
use crate::audit::audit;
use crate::cleanup;
use crate::client::Client;
use crate::faults::Fault;
use crate::invariants::{Violation, bounded};
use crate::seeds::{
    Outcome, draw_memory, draw_options, draw_reading, draw_shards, draw_upkeep, try_with,
};
use crate::transactions::Shop;
use crate::workload::{Habits, Plan, Work, move_logs};
use crate::writing::{Writing, has_sparse_journals};
use mirrored::Mirrored;
use nemesis::Nemesis;
use standby::Standby;

/// The most faults that are injected in one run.
const INJECTIONS_MAX: u64 = 8;
/// So many brokers are made leaders for an audit, one after the other.
const AUDITED_MAX: usize = 5;
/// So many partitions give each shard of a broker several of one consumer's fetch.
const WIDE_PARTITIONS: i32 = 18;
/// More pieces travel between brokers than between them and clients, and each may fail.
const PIECES_BETWEEN_BROKERS: u64 = 20;

struct Run {
    nemesis: Nemesis,
    clients: Clients,
    mirrored: Option<Mirrored>,
    standby: Option<Standby>,
    /// Whether every partition has enough replicas to lose one.
    can_miss_one: bool,
    is_balancing: bool,
    is_draining: bool,
}

/// The workloads of a run.
#[derive(Clone)]
struct Clients {
    work: Work,
    /// In runs with transactions.
    shop: Option<Shop>,
    cleaned: Vec<cleanup::Topic>,
    guarded: Guarded,
    logins: Logins,
    queues: Queues,
    schemas: Schemas,
    posted: Posted,
}

/// Runs `seed` with `count` brokers; on failure prints how to replay it.
pub fn try_run(seed: u64, count: i32) -> Option<Outcome> {
    try_with(&format!("--brokers {count} --seed {seed}"), move || run(seed, count))
}

/// As [`try_run`], with these kinds of faults instead of the seed's own.
pub fn try_run_with(seed: u64, count: i32, faults: &[Fault]) -> Option<Outcome> {
    let names: Vec<String> = faults.iter().map(Fault::to_string).collect();
    let arguments = format!("--brokers {count} --seed {seed} --faults {}", names.join(","));
    try_with(&arguments, move || run_with(seed, count, faults))
}

/// Runs `seed` with `count` brokers.
///
/// # Panics
/// When an invariant does not hold.
pub fn run(seed: u64, count: i32) -> Outcome {
    run_with(seed, count, &Fault::of_seed(seed))
}

/// As [`run`], with these kinds of faults instead of the seed's own.
///
/// # Panics
/// When an invariant does not hold.
pub fn run_with(seed: u64, count: i32, faults: &[Fault]) -> Outcome {
    let mut rng = Rng::new(seed ^ 0x7365_7665_7261_6c00);
    let options = draw_world(seed, &mut rng);
    let can_miss_one = count >= 3 && rng.one_in(2);
    let mut run = Run::start(options, count, faults, can_miss_one, rng);
    saturate_disks(&mut run.nemesis.brokers);
    let is_injected =
        |fault: &&Fault| !fault.is_continuous() && (can_miss_one || !fault.destroys_a_replica());
    let injected: Vec<Fault> = faults.iter().filter(is_injected).copied().collect();
    for _ in 0..run.nemesis.rng.below(INJECTIONS_MAX + 1) {
        if let Some(fault) = injected.get(run.nemesis.rng.below(injected.len() as u64) as usize) {
            run.nemesis.inject(*fault);
        }
        run.with_mirror(Mirrored::inject);
        run.with_standby(Standby::inject);
        run.nemesis.pause();
        run.nemesis.relieve();
    }
    run.verify();
    run.outcome()
}

fn draw_world(seed: u64, rng: &mut Rng) -> Options {
    let mut options = draw_options(seed, rng);
    options.network.stall_one_in *= PIECES_BETWEEN_BROKERS;
    options.network.reset_one_in *= PIECES_BETWEEN_BROKERS;
    options.step_limit = 20_000_000;
    options
}

/// Draws each broker's shards, and how all read and write.
fn draw_storage(brokers: &mut Brokers, rng: &mut Rng) {
    for node in brokers.nodes() {
        brokers.set_shards(node, draw_shards(rng));
    }
    let seed = brokers.simulation.seed();
    draw_reading(seed).into_iter().for_each(|setting| brokers.set(setting));
    draw_upkeep(seed).iter().for_each(|setting| brokers.set(setting));
    draw_memory(seed).iter().for_each(|setting| brokers.set(setting));
    super::crowding::shrink_pools(brokers);
    Writing::of_seed(seed).settings.iter().for_each(|setting| brokers.set(setting));
    if has_sparse_journals(seed) {
        brokers.set("ringlane.journal.preallocate=false");
        // Small files would have no holes left by the time that a disk is full.
        if seed.is_multiple_of(2) {
            brokers.set("ringlane.journal.file.bytes=2097152");
        }
    }
}

/// In some seeds, slows or narrows the disks of the running brokers until their commits have a
/// standing queue. What follows then meets logs that write once for that reason.
fn saturate_disks(brokers: &mut Brokers) {
    let Some(slow) = Writing::of_seed(brokers.simulation.seed()).disk_latency else { return };
    let usual = brokers.simulation.disk_faults(brokers.member(1).host).latency_max;
    let is_narrow = slow.as_millis().is_multiple_of(2);
    for node in brokers.nodes() {
        let host = brokers.member(node).host;
        match is_narrow {
            true => brokers.simulation.narrow_disk(host, 500_000, 100),
            false => brokers.set_disk_latency(node, slow),
        }
    }
    brokers.simulation.run_for(Duration::from_secs(3));
    for node in brokers.nodes() {
        let host = brokers.member(node).host;
        brokers.simulation.widen_disk(host);
        brokers.set_disk_latency(node, usual);
    }
}

fn draw_brokers(options: Options, count: i32, faults: &[Fault], rng: &mut Rng) -> Brokers {
    let mut brokers = Brokers::new(options, count);
    if growing::has_defaults(options.seed, count) {
        brokers.unset_replication();
    }
    draw_storage(&mut brokers, rng);
    if faults.contains(&Fault::Retention) || faults.contains(&Fault::DeleteRecords) {
        brokers.set("log.retention.check.interval.ms=700");
    }
    if faults.contains(&Fault::Compaction) {
        brokers.set("log.cleaner.backoff.ms=500");
        // A round then outlasts passes of retention and elections.
        if options.seed % 2 == 1 {
            brokers.set("log.cleaner.io.max.bytes.per.second=8000");
        }
        brokers.set("offsets.topic.segment.bytes=4096");
        brokers.set("transaction.state.log.segment.bytes=4096");
    }
    if faults.contains(&Fault::Damage) {
        brokers.set("ringlane.scrub.interval.ms=5000");
        brokers.set("producer.id.expiration.check.interval.ms=2000");
        // These fetches leave checksums to the client.
        brokers.set("ringlane.fetch.zero.copy.min.bytes=-1");
    }
    let has_proxies = proxies::is_drawn(options.seed, faults);
    if has_proxies || faults.contains(&Fault::SlowDns) || faults.contains(&Fault::NewAddress) {
        network::use_names(&mut brokers);
    }
    if rng.one_in(2) {
        brokers.set("replica.lag.time.max.ms=3000");
    }
    // No client reaches it, but every connection is then counted or identified as a node's.
    if options.seed.is_multiple_of(3) {
        brokers.set("max.connections.per.ip=500");
    }
    if options.seed % 4 < 2 {
        brokers.set("ringlane.disk.reserve.bytes=16384");
    }
    if operator::starts_with_quorum(options.seed) {
        brokers.set("ringlane.commit=quorum");
    }
    if options.seed % 5 < 2 {
        brokers.set("ringlane.journal.auto.size=true");
    }
    if let Some(security) = Security::of_seed(options.seed) {
        security.apply(&mut brokers);
        secured::draw_audit_log(&mut brokers);
    }
    if has_proxies {
        proxies::trust(&mut brokers);
        proxies::start(&mut brokers);
    }
    brokers
}

impl Clients {
    /// The workloads that every run has.
    fn new(work: Work, shop: Option<Shop>) -> Self {
        let (cleaned, guarded, logins, queues, schemas, posted) = Default::default();
        Self { work, shop, cleaned, guarded, logins, queues, schemas, posted }
    }

    fn start(brokers: &mut Brokers, faults: &[Fault], can_miss_one: bool, rng: &mut Rng) -> Self {
        let replicas_max = brokers.nodes().count().min(3) as i16;
        let mut plan = Plan::draw(rng);
        plan.replicate(if can_miss_one { 3 } else { 1 }..=replicas_max, rng);
        if brokers.simulation.seed() % 7 < 2 {
            plan.topics[0].partitions = WIDE_PARTITIONS;
        }
        let habits = Habits {
            producer_pause_ms: 30 << (2 * rng.below(3)),
            slowness: if rng.one_in(6) { 1 } else { 6 },
            follows_hints: !rng.one_in(3),
            padding_bytes_max: Writing::of_seed(brokers.simulation.seed()).padding_bytes_max,
            uses_names: faults.contains(&Fault::NewAddress),
            tiers: tiered::is_on(brokers),
            expects_reassignments: faults.contains(&Fault::Reassignment)
                || faults.contains(&Fault::Balancing),
        };
        tracing::info!(?plan, ?habits, can_miss_one, "starting clients");
        let (work, _) = plan.start_with(brokers, habits);
        work.spawn(brokers, "watcher".into(), Rng::new(rng.next_u64()), watcher::watch);
        let shop = Shop::open(brokers, &work, replicas_max, rng.next_u64());
        let replicas = if can_miss_one || rng.one_in(2) { 3 } else { 2 };
        let mut own = Rng::new(rng.next_u64());
        let replicas = replicas_max.min(replicas);
        let mut cleaned = cleanup::start(brokers, &work, faults, replicas, &mut own);
        if faults.contains(&Fault::UncleanElection) && replicas_max > 1 {
            cleaned.push(cleanup::start_unclean(brokers, &work, faults, habits.tiers, &mut own));
        }
        start_operators(brokers, &work, faults, can_miss_one, rng);
        super::streams::start(brokers, &work, replicas_max);
        super::mixed_group::start(brokers, &work, replicas_max);
        let guarded = Guarded::default();
        if faults.contains(&Fault::AclChange) {
            guarded::enable(brokers);
            let guarded = guarded.clone();
            let uses_proxies = proxies::is_drawn(brokers.simulation.seed(), faults);
            work.spawn(brokers, "guarded".into(), own, move |work, mut client, rng| {
                client.uses_proxies = uses_proxies;
                guarded.clone().run(work, client, rng, replicas_max)
            });
        }
        work.spawn_checkers(brokers);
        super::browser::start(brokers, &work);
        if habits.tiers {
            tiered::start(brokers, &work);
        }
        let logins = Logins::start(brokers, &work);
        let queues = Queues::start(brokers, &work, replicas);
        let schemas = Schemas::start(brokers, &work);
        let posted = Posted::start(brokers, &work, replicas);
        super::library::start(brokers, &work, replicas);
        super::managed::start(brokers, &work, replicas_max);
        super::tenants::start(brokers, &work, replicas);
        growing::start(brokers, &work, faults);
        super::widening::start(brokers, &work, replicas);
        super::crowding::start(brokers, &work);
        if let Some(rng) = super::tables::draw(brokers.simulation.seed()) {
            super::tables::start(brokers, &work, replicas, shop.is_some(), rng);
        }
        Self { work, shop, cleaned, guarded, logins, queues, schemas, posted }
    }

    async fn audit(self, mut client: Client) -> Result<(), Violation> {
        audit(&mut client, &self.work.oracle).await?;
        if let Some(shop) = &self.shop {
            shop.audit(&mut client).await?;
        }
        self.guarded.audit(&mut client).await;
        Box::pin(self.queues.audit(&mut client)).await;
        Box::pin(self.schemas.audit(&mut client)).await;
        Box::pin(self.posted.audit(&mut client)).await;
        for topic in &self.cleaned {
            cleanup::audit(topic, &mut client).await;
        }
        Ok(())
    }
}

fn start_operators(
    brokers: &mut Brokers,
    work: &Work,
    faults: &[Fault],
    can_miss_one: bool,
    rng: &mut Rng,
) {
    let (moves, reassignments) = (Rng::new(rng.next_u64()), Rng::new(rng.next_u64()));
    if faults.contains(&Fault::Balancing) {
        balancing::start(brokers, work);
    }
    if faults.contains(&Fault::Unmount) && can_miss_one {
        brokers.add_directories();
    }
    if draining::is_on(brokers.simulation.seed(), faults) {
        brokers.add_directories();
        let count = *brokers.nodes().end();
        work.spawn(brokers, "drainer".into(), moves, move |work, client, rng| {
            draining::operate(work, client, rng, count)
        });
    } else if faults.contains(&Fault::LogMove) {
        start_mover(brokers, work, moves);
    }
    if faults.contains(&Fault::DurabilityChange) {
        let seed = brokers.simulation.seed();
        let own = Rng::new(seed ^ 0x64_7572_6162_6c65);
        work.spawn(brokers, "durability".into(), own, move |work, client, rng| {
            operator::change_durability(work, client, rng, seed)
        });
    }
    if faults.contains(&Fault::CommitChange) {
        let own = Rng::new(brokers.simulation.seed() ^ 0x636f_6d6d_6974);
        work.spawn(brokers, "commit".into(), own, operator::change_commit);
    }
    if faults.contains(&Fault::Reassignment) {
        let (nodes, replicas_min) = (brokers.nodes(), if can_miss_one { 2 } else { 1 });
        work.spawn(brokers, "operator".into(), reassignments, move |work, client, rng| {
            operator::reassign(work, client, rng, nodes.clone(), replicas_min)
        });
    }
}

fn start_mover(brokers: &mut Brokers, work: &Work, rng: Rng) {
    let directories = brokers.add_directories();
    work.spawn(brokers, "mover".into(), rng, move |work, client, rng| {
        move_logs(work, client, rng, directories.clone())
    });
}

impl Run {
    /// A run without a second cluster, a spare replica or a balancer.
    fn new(nemesis: Nemesis, clients: Clients) -> Self {
        let (mirrored, standby, can_miss_one, is_balancing, is_draining) = Default::default();
        Self { nemesis, clients, mirrored, standby, can_miss_one, is_balancing, is_draining }
    }

    fn start(
        options: Options,
        count: i32,
        faults: &[Fault],
        can_miss_one: bool,
        mut rng: Rng,
    ) -> Self {
        tracing::info!(?faults, ?options, "starting a run");
        let mut brokers = draw_brokers(options, count, faults, &mut rng);
        let clients = Clients::start(&mut brokers, faults, can_miss_one, &mut rng);
        let mirrored = Mirrored::start(&mut brokers, &clients.work);
        let standby = Standby::start(&mut brokers, &clients.work, faults);
        let mut nemesis = Nemesis::new(brokers, options, clients.work.oracle.clone(), rng);
        nemesis.boot_stopped();
        if faults.contains(&Fault::Balancing) {
            // The balancer measures this long before its first move.
            nemesis.brokers.simulation.run_for(Duration::from_secs(3));
        }
        nemesis.pause();
        Self {
            nemesis,
            clients,
            mirrored,
            standby,
            can_miss_one,
            is_balancing: faults.contains(&Fault::Balancing),
            is_draining: draining::is_on(options.seed, faults),
        }
    }

    fn with_mirror(&mut self, act: fn(&mut Mirrored, &mut Brokers)) {
        if let Some(mirrored) = &mut self.mirrored {
            act(mirrored, &mut self.nemesis.brokers);
        }
    }

    fn with_standby(&mut self, act: fn(&mut Standby, &mut Nemesis)) {
        if let Some(standby) = &mut self.standby {
            act(standby, &mut self.nemesis);
        }
    }

    fn verify(&mut self) {
        self.with_mirror(Mirrored::calm);
        self.with_standby(Standby::calm);
        self.finish();
        self.with_mirror(Mirrored::promote);
        self.with_standby(Standby::promote);
        if self.is_balancing {
            balancing::finish(&mut self.nemesis.brokers);
        }
        if self.is_draining {
            draining::finish(&mut self.nemesis.brokers);
        }
        self.audit_every_replica();
        self.clients.logins.audit(&mut self.nemesis.brokers, logins::LAG_MAX);
        self.restart();
        self.clients.logins.audit(&mut self.nemesis.brokers, Duration::ZERO);
        self.serve_everyone();
        self.audit_every_replica();
        if tiered::is_on(&self.nemesis.brokers) {
            super::object_store::audit(&mut self.nemesis.brokers);
        }
        self.compare_disks();
    }

    /// Ends the faults, and waits for all clients.
    fn finish(&mut self) {
        self.nemesis.calm();
        let work = &self.clients.work;
        work.stop();
        self.nemesis.brokers.simulation.run_until(|_| work.is_finished(), bounded::LIMIT);
        bounded::check(&work.unfinished()).unwrap_or_else(|violation| panic!("{violation}"));
        self.nemesis.wait_in_sync();
    }

    /// Transactions go on after all that has happened.
    fn serve_everyone(&mut self) {
        if let Some(shop) = self.clients.shop.clone() {
            self.nemesis.brokers.client(|client| async move { shop.serve_everyone(client).await });
        }
    }

    /// Restarts all brokers without a batch cache: after a power cut everywhere, or one by one.
    /// Before that, some runs are audited while one broker is dead.
    fn restart(&mut self) {
        if self.can_miss_one && self.nemesis.rng.one_in(3) {
            operator::replicate_everything(&mut self.nemesis.brokers);
            let node = self.nemesis.draw_node();
            self.nemesis.kill(node, CrashKind::Process);
            self.audit();
        }
        let nemesis = &mut self.nemesis;
        nemesis.brokers.set("ringlane.tail.bytes=0");
        let is_rolling = nemesis.rng.one_in(2);
        tracing::info!(is_rolling, "restarting all brokers");
        for node in nemesis.brokers.nodes() {
            if is_rolling {
                nemesis.brokers.start();
                nemesis.brokers.stop([node]);
            } else {
                nemesis.kill(node, CrashKind::Power);
            }
        }
        nemesis.brokers.start();
        nemesis.wait_in_sync();
    }

    /// Lets each broker lead all its replicas, internal topics included, and audits it. A large
    /// cluster has a sample audited; [`Self::compare_disks`] covers all replicas.
    fn audit_every_replica(&mut self) {
        let nodes = self.nemesis.brokers.nodes();
        for node in nodes.clone().step_by(nodes.count().div_ceil(AUDITED_MAX)) {
            operator::lead_everything(&mut self.nemesis.brokers, node);
            self.audit();
        }
    }

    fn audit(&mut self) {
        self.with_mirror(|mirrored, brokers| mirrored.audit(brokers));
        self.with_standby(Standby::audit);
        self.clients.schemas.locate(&self.nemesis.brokers);
        let clients = self.clients.clone();
        let audited = self.nemesis.brokers.client(|client| clients.audit(client));
        audited.unwrap_or_else(|violation| panic!("{violation}"));
    }

    /// Stops all brokers and compares their files.
    fn compare_disks(&mut self) {
        let brokers = &mut self.nemesis.brokers;
        // Members of the ISR may lack an uncommitted tail until they have subscribed to the last
        // leader, which takes several round trips.
        brokers.simulation.run_for(Duration::from_secs(1));
        let mut partitions = brokers.wait_in_sync();
        brokers.stop(brokers.nodes());
        let replicas: BTreeMap<_, _> =
            brokers.nodes().map(|node| (node, brokers.logs(node))).collect();
        let images: Vec<_> = brokers.nodes().map(|node| brokers.image(node)).collect();
        // Each replica compacts and removes segments by itself.
        let is_cleaned = |name: &str| name.starts_with('_') || name.starts_with(cleanup::PREFIX);
        let whole =
            self.clients.cleaned.iter().find_map(cleanup::Topic::name_if_nothing_is_removed);
        partitions.retain(|one| !is_cleaned(&one.topic) || whole == Some(&one.topic));
        partitions.retain(|partition| !self.clients.work.may_tier(&partition.topic));
        partitions.retain(|partition| !self.clients.posted.removes_records_of(&partition.topic));
        super::library::forget_elections(brokers);
        let ledger = self.clients.work.oracle.facts();
        let checked = replicas_are_equal::check(&partitions, &replicas)
            .and_then(|()| one_leader_in_an_epoch::check(&brokers.elections, &ledger, &replicas))
            .and_then(|()| images_are_equal::check(&images));
        checked.unwrap_or_else(|violation| panic!("{violation}"));
    }

    fn outcome(&self) -> Outcome {
        let simulation = &self.nemesis.brokers.simulation;
        Outcome {
            seed: simulation.seed(),
            trace_hash: simulation.trace_hash(),
            steps: simulation.steps(),
            time: Duration::from_nanos(simulation.now().as_nanos()),
            deaths: self.nemesis.deaths,
            acknowledged: self.clients.work.oracle.acknowledged_count(),
            transactions: self.clients.shop.as_ref().map_or((0, 0), Shop::transactions),
        }
    }
}
