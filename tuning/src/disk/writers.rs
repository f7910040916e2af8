//! Compares the broker's two segment writers: large appends to several new files, each followed by
//! a sync, through the page cache and with `O_DIRECT`.

use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;
use std::{fmt, io};

use ringlane_reactor::{DirectBuffer, Instant, OpenOptions, Queue, Reactor};

use super::measure::{Bounds, Progress};
use crate::numbers;

const FILES: u64 = 4;
const APPEND_BYTES: usize = 2 << 20;
/// The writers take turns, so that a slow moment of the disk does not decide.
const TURNS: u32 = 6;
/// The page cache costs several times the CPU, so it must be this much faster to be chosen.
const CACHED_LEAD_MIN: f64 = 1.15;

/// The durable bandwidth of both segment writers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SegmentWriters {
    /// Through the page cache.
    pub cached_bytes_per_second: u64,
    /// With `O_DIRECT`; 0 if the file system lacks it.
    pub direct_bytes_per_second: u64,
}

impl SegmentWriters {
    /// Measures both in the directory `dir`, and removes its files. Writes at most six times
    /// `bounds.file_bytes`.
    ///
    /// # Errors
    /// The disk's; `Interrupted` when the process is asked to end.
    pub async fn measure(
        reactor: &Reactor,
        dir: &Path,
        bounds: Bounds,
        mut progress: impl FnMut(Progress),
    ) -> io::Result<Self> {
        let stopped = Rc::new(Cell::new(false));
        let (watcher, flag) = (reactor.clone(), stopped.clone());
        let _watch = reactor.spawn(Queue::Background, async move {
            watcher.terminated().await;
            flag.set(true);
        });
        let mut totals = [(0, Duration::ZERO); 2];
        for number in 0..TURNS {
            progress(Progress {
                what: "segment writers",
                part: f64::from(number) / f64::from(TURNS),
            });
            let turn = Turn {
                reactor: reactor.clone(),
                is_direct: number % 2 == 1,
                appends: (bounds.file_bytes / FILES / APPEND_BYTES as u64).max(1),
                until: reactor.now() + bounds.time / TURNS,
                stopped: stopped.clone(),
            };
            let total = &mut totals[usize::from(turn.is_direct)];
            let (bytes, time) = turn.run(dir).await?;
            *total = (total.0 + bytes, total.1 + time);
        }
        let [cached, direct] =
            totals.map(|(bytes, time)| (bytes as f64 / time.as_secs_f64().max(1e-9)) as u64);
        Ok(Self { cached_bytes_per_second: cached, direct_bytes_per_second: direct })
    }

    /// Returns the value of `ringlane.segment.writer` that suits the disk.
    pub fn choice(&self) -> &'static str {
        let needed = self.direct_bytes_per_second as f64 * CACHED_LEAD_MIN;
        if self.cached_bytes_per_second as f64 > needed { "cached" } else { "adaptive" }
    }

    /// Returns the table `[segments]`, which follows [`super::DiskProfile::toml`] in the file.
    pub fn toml(&self) -> String {
        format!(
            "\n# The broker reads writer, for ringlane.segment.writer.\n[segments]\n\
             writer = \"{}\"\ncached_bytes_per_second = {}\ndirect_bytes_per_second = {}\n",
            self.choice(),
            self.cached_bytes_per_second,
            self.direct_bytes_per_second
        )
    }

    /// Returns the content of that table for programs.
    pub fn json(&self) -> serde_json::Value {
        serde_json::json!({
            "writer": self.choice(),
            "cached_bytes_per_second": self.cached_bytes_per_second,
            "direct_bytes_per_second": self.direct_bytes_per_second,
        })
    }

    /// Returns the writer that the text of a profile names. Those of earlier releases name none.
    pub fn parse_choice(text: &str) -> Option<String> {
        let table: toml::Table = text.parse().ok()?;
        Some(table.get("segments")?.get("writer")?.as_str().unwrap_or_default().to_owned())
    }
}

impl fmt::Display for SegmentWriters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rate = |bytes: u64| match bytes {
            0 => "not supported".to_owned(),
            _ => format!("{}/s", numbers::bytes(bytes >> 20 << 20)),
        };
        let (cached, direct) =
            (rate(self.cached_bytes_per_second), rate(self.direct_bytes_per_second));
        let speeds = format!("through the page cache: {cached}, with direct I/O: {direct}");
        writeln!(f, "segment writer: {} (write speed {speeds})", self.choice())
    }
}

/// One writer's turn.
#[derive(Clone)]
struct Turn {
    reactor: Reactor,
    is_direct: bool,
    /// The most for each file.
    appends: u64,
    until: Instant,
    stopped: Rc<Cell<bool>>,
}

impl Turn {
    /// Returns how many bytes became durable, and in what time.
    async fn run(self, dir: &Path) -> io::Result<(u64, Duration)> {
        let paths: Vec<_> =
            (0..FILES).map(|n| dir.join(format!("ringlane-disk.{n}.tmp"))).collect();
        let (reactor, began) = (self.reactor.clone(), self.reactor.now());
        let fill = async move |path: PathBuf| self.fill(&path).await;
        let filled = reactor.for_each(Queue::Client, paths.len(), paths.clone(), fill).await;
        let time = reactor.now() - began;
        for path in &paths {
            let _ = reactor.disk().remove_file(path).await;
        }
        Ok((filled.into_iter().sum::<io::Result<u64>>()?, time))
    }

    async fn fill(&self, path: &Path) -> io::Result<u64> {
        let cached = self.reactor.disk().open(path, OpenOptions::CREATE_EMPTY).await?;
        let direct = self.reactor.disk().open_direct(path, OpenOptions::WRITE).await?;
        let (mut len, len_max) = (0, self.appends * APPEND_BYTES as u64);
        if self.is_direct {
            if !direct.is_direct() {
                return Ok(0);
            }
            cached.reserve(len_max).await?;
        }
        let mut buffer = DirectBuffer::contiguous(APPEND_BYTES);
        // Some devices skip blocks of zeros.
        buffer.fill(0xa5);
        while len == 0 || len < len_max && self.reactor.now() < self.until {
            if self.stopped.get() {
                return Err(io::ErrorKind::Interrupted.into());
            }
            if self.is_direct {
                direct.allocate(len + APPEND_BYTES as u64).await?;
                let (written, returned) = direct.write(buffer, APPEND_BYTES, len).await;
                buffer = written.map(|()| returned)?;
            } else {
                cached.write_at(&buffer, len)?;
            }
            cached.sync_data().await?;
            len += APPEND_BYTES as u64;
        }
        Ok(len)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_cache_is_chosen_only_if_it_is_clearly_faster() {
        for (direct, expected) in [(0, "cached"), (80, "cached"), (90, "adaptive")] {
            let writers =
                SegmentWriters { cached_bytes_per_second: 100, direct_bytes_per_second: direct };
            assert_eq!(SegmentWriters::parse_choice(&writers.toml()).as_deref(), Some(expected));
        }
        assert_eq!(SegmentWriters::parse_choice("version = 1"), None);
    }
}
