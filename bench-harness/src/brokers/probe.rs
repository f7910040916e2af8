//! Waits until small durable writes to a drive are steady. After a deletion and its sync have
//! returned, a drive still stalls them for seconds. Only a broker that syncs would pay for that.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use ringlane_reactor::termination_requested;

const PERIOD: Duration = Duration::from_millis(10);
const BLOCK: [u8; 4096] = [1; 4096];

/// A write stalls if it takes this long, and this many times as long as the drive's fastest.
const STALL_MIN: Duration = Duration::from_millis(10);
const STALL_FACTOR: u32 = 10;

/// The drive is steady after this long without a stall. Once it has stalled, more may follow.
const QUIET: Duration = Duration::from_millis(700);
const QUIET_AFTER_STALL: Duration = Duration::from_millis(1500);

/// A file without a name on each drive.
pub(crate) struct Probe {
    drives: Vec<Drive>,
}

struct Drive {
    file: File,
    fastest: Duration,
}

/// What one wait has seen. Pure.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Wait {
    pub(crate) elapsed: Duration,
    pub(crate) stalls: u64,
    last_stall: Option<Duration>,
}

impl Wait {
    /// Takes in a write that has just ended.
    fn add(&mut self, elapsed: Duration, latency: Duration, fastest: Duration) {
        self.elapsed = elapsed;
        if latency >= STALL_MIN.max(fastest * STALL_FACTOR) {
            self.stalls += 1;
            self.last_stall = Some(elapsed);
        }
    }

    pub(crate) fn is_steady(&self) -> bool {
        self.elapsed >= self.last_stall.map_or(QUIET, |at| at + QUIET_AFTER_STALL)
    }
}

impl Probe {
    /// Call it while the drives are idle, so that it learns their speed.
    pub(crate) fn new(directories: &[PathBuf]) -> io::Result<Self> {
        let drives = directories.iter().map(|directory| Drive::new(directory));
        Ok(Self { drives: drives.collect::<io::Result<_>>()? })
    }

    /// Writes to the drives until they are steady, or until `timeout`.
    pub(crate) fn wait(&mut self, timeout: Duration) -> io::Result<Wait> {
        let (began, mut wait) = (Instant::now(), Wait::default());
        while !wait.is_steady() && began.elapsed() < timeout && !termination_requested() {
            std::thread::sleep(PERIOD);
            for drive in &mut self.drives {
                let latency = drive.write()?;
                wait.add(began.elapsed(), latency, drive.fastest);
            }
            wait.elapsed = began.elapsed();
        }
        Ok(wait)
    }
}

impl Drive {
    fn new(directory: &Path) -> io::Result<Self> {
        let path = directory.join("probe");
        let mut drive = Self { file: File::create_new(&path)?, fastest: Duration::MAX };
        fs::remove_file(&path)?;
        // The first write also allocates the block.
        for _ in 0..5 {
            drive.write()?;
        }
        Ok(drive)
    }

    fn write(&mut self) -> io::Result<Duration> {
        let began = Instant::now();
        self.file.write_all_at(&BLOCK, 0)?;
        self.file.sync_data()?;
        let latency = began.elapsed();
        self.fastest = self.fastest.min(latency);
        Ok(latency)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns when the drive is steady, if the writes that end at `stalls_ms` take 100 ms.
    fn steady_after_ms(usual_ms: u64, stalls_ms: &[u64]) -> (u128, u64) {
        let ms = Duration::from_millis;
        let mut wait = Wait::default();
        for at in (10..).step_by(10) {
            let latency = if stalls_ms.contains(&at) { 100 } else { usual_ms };
            wait.add(ms(at), ms(latency), ms(usual_ms));
            if wait.is_steady() {
                break;
            }
        }
        (wait.elapsed.as_millis(), wait.stalls)
    }

    #[test]
    fn each_stall_restarts_the_wait() {
        assert_eq!(steady_after_ms(1, &[]), (700, 0));
        assert_eq!(steady_after_ms(1, &[600, 2000, 3400]), (4900, 3));
    }

    #[test]
    fn a_slow_drive_is_not_stalling() {
        assert_eq!(steady_after_ms(30, &[600]), (700, 0));
    }
}
