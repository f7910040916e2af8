//! Measures how much the drives of some directories can write, as `ringlane tune disk` does.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::mpsc;
use std::time::Duration;

use ringlane_reactor::{ShardConfig, run_shards};
use ringlane_tuning::disk::{Bounds, SegmentWriters};

use super::data::device_of;

const BOUNDS: Bounds = Bounds { time: Duration::from_secs(1), file_bytes: 128 << 20 };

/// Returns the sum over the file systems. `None` without any, or if a write fails: a full drive is
/// for the first trial to report.
pub(crate) fn megabytes_per_s(directories: &[PathBuf]) -> Option<f64> {
    let by_device: BTreeMap<_, _> = directories.iter().map(|it| (device_of(it), it)).collect();
    let rates = by_device.into_values().map(|directory| bytes_per_s(directory.clone()));
    rates.sum::<Option<u64>>().filter(|sum| *sum > 0).map(|sum| sum as f64 / 1e6)
}

fn bytes_per_s(directory: PathBuf) -> Option<u64> {
    let (sender, measured) = mpsc::channel();
    let ran = run_shards(&ShardConfig::single(), move |reactor| {
        let (directory, sender) = (directory.clone(), sender.clone());
        async move {
            let writers = SegmentWriters::measure(&reactor, &directory, BOUNDS, |_| ()).await?;
            _ = sender.send(writers.direct_bytes_per_second.max(writers.cached_bytes_per_second));
            Ok(())
        }
    });
    ran.ok().and(measured.try_recv().ok())
}
