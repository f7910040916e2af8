//! `ringlane tune disk`: measures the disk of a data directory and leaves what was found there for the broker.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use ringlane_command::amounts::amount;
use ringlane_command::failure::Failure;
use ringlane_command::output::{overwrite_line, print, print_json};
use ringlane_command::owner;
use ringlane_properties::Unit;
use ringlane_reactor::{Reactor, ShardConfig, allowed_cpus, run_shards, space};
use ringlane_tuning::disk::{
    Bounds, BufferedWrites, DiskProfile, Durability, FILE, JournalSizes, Measured, Progress,
    SegmentWriters, measure,
};
use ringlane_tuning::{Machine, Root, Topology};

/// Benchmark the disk of a data directory, and choose the broker's write settings for it.
///
/// The command measures durable writes at several sizes and queue depths, bandwidth, and buffered
/// writes. From these it chooses the journal sizes, and whether segments use direct I/O or the page
/// cache. It saves the result as ringlane-disk.toml in DIR, which the broker reads at startup. Run
/// it while nothing else uses the disk.
#[derive(Args)]
pub(super) struct Disk {
    /// A directory of log.dirs, or its parent on the same file system. It is created if it does not
    /// exist.
    dir: PathBuf,
    /// How long to measure, in seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 20)]
    #[arg(value_parser = amount::<u64>(Unit::SECONDS, 1..=600))]
    seconds: u64,
    /// How much space to use while measuring, in MiB. Never more than a quarter of what is free.
    #[arg(long, value_name = "MIB", default_value_t = 256)]
    #[arg(value_parser = amount::<u64>(Unit::MIB, 16..=1_048_576))]
    mib: u64,
    /// The number of shards that the broker will run (ringlane.shards). The default is one for each
    /// core that this process may use.
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..=1024))]
    shards: Option<u16>,
    /// As JSON.
    #[arg(long)]
    json: bool,
}

/// The least that is measured with.
const BYTES_MIN: u64 = 16 << 20;
/// The part of the time in which the segment writers are compared.
const WRITERS_PART: f64 = 0.25;

impl Disk {
    pub(super) fn run(self) -> Result<(), Failure> {
        owner::keep(&self.dir)?;
        let cores = || Topology::read(&Root::default(), &allowed_cpus()).core_count() as u16;
        let shards = self.shards.unwrap_or_else(cores);
        let main = move |reactor: Reactor| {
            let dir = self.dir.clone();
            let (bounds, json) = ((Duration::from_secs(self.seconds), self.mib << 20), self.json);
            async move {
                let outcome = measure_and_write(&reactor, &dir, shards, bounds).await;
                outcome
                    .and_then(|(profile, writers)| show(&profile, writers, &dir, json))
                    .map_err(io::Error::other)
            }
        };
        run_shards(&ShardConfig::single(), main).map_err(|error| {
            match error.downcast::<Failure>() {
                Ok(failure) => failure,
                Err(error) => Failure::Failed(format!("cannot measure: {error}")),
            }
        })
    }
}

async fn measure_and_write(
    reactor: &Reactor,
    dir: &Path,
    shards: u16,
    (time, most_bytes): (Duration, u64),
) -> Result<(DiskProfile, SegmentWriters), Failure> {
    let failed = |what: &str| {
        let place = format!("{what} {}", dir.display());
        move |error: io::Error| Failure::Failed(format!("cannot {place}: {error}"))
    };
    let disk = reactor.disk();
    disk.create_dir_all(dir).await.map_err(failed("create"))?;
    let free = space(dir).map_err(failed("read the free space of"))?.free_bytes;
    let file_bytes = most_bytes.min(free / 4);
    if file_bytes < BYTES_MIN {
        return Err(Failure::Failed(format!(
            "{} has {} MiB of free space; the measurement needs at least {} MiB",
            dir.display(),
            free >> 20,
            (4 * BYTES_MIN) >> 20
        )));
    }
    let measured = measure_all(reactor, dir, Bounds { time, file_bytes }).await;
    overwrite_line("");
    let (measured, writers) = measured.map_err(failed("write to"))?;
    let profile = profile(dir, measured, shards, free);
    let text = profile.toml() + &writers.toml();
    disk.replace(&dir.join(FILE), text.as_bytes()).await.map_err(failed("write to"))?;
    Ok((profile, writers))
}

async fn measure_all(
    reactor: &Reactor,
    dir: &Path,
    bounds: Bounds,
) -> io::Result<(Measured, SegmentWriters)> {
    let (mut show, rest) = (progress(), 1.0 - WRITERS_PART);
    let part_of = |part| Bounds { time: bounds.time.mul_f64(part), ..bounds };
    let first = |now: Progress| show(Progress { part: now.part * rest, ..now });
    let measured = measure(reactor, dir, part_of(rest), first).await?;
    let last = |now: Progress| show(Progress { part: rest + now.part * WRITERS_PART, ..now });
    Ok((measured, SegmentWriters::measure(reactor, dir, part_of(WRITERS_PART), last).await?))
}

fn show(
    profile: &DiskProfile,
    writers: SegmentWriters,
    dir: &Path,
    json: bool,
) -> Result<(), Failure> {
    if json {
        let mut all = profile.json();
        all["segments"] = writers.json();
        return print_json(&all);
    }
    let place = dir.join(FILE);
    let place = place.display();
    print(format!("{profile}{writers}written to {place} for the broker's next start\n"))
}

fn profile(dir: &Path, measured: Measured, shards: u16, free: u64) -> DiskProfile {
    let absolute = std::path::absolute(dir);
    let machine = Machine::read(Root::default(), absolute.as_deref().unwrap_or(dir));
    DiskProfile {
        journal: JournalSizes::choose(&measured, shards, free),
        shards,
        buffered_writes: BufferedWrites::choose(&measured),
        durability: Durability::judge(&measured, machine.write_cache().as_deref()),
        measured,
    }
}

/// Tells on a terminal, ten times a second at most; a log file is not written over.
fn progress() -> impl FnMut(Progress) {
    let mut told = None;
    move |progress: Progress| {
        let now = (progress.what, (progress.part * 100.0) as u32);
        if told != Some(now) {
            told = Some(now);
            overwrite_line(&format!("{:3} % {}", now.1, now.0));
        }
    }
}
