//! Follows moves between log directories to their end, with DescribeLogDirs.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IsTerminal};

use ringlane_client::log_dirs::{self, LogDir};
use ringlane_client::{Client, NodeId};
use ringlane_command::failure::Failure;
use ringlane_command::output::{eprint_line, overwrite_line};
use ringlane_properties::rounded::size;

use super::report::Move;
use crate::cluster::balance::watch::{LINE_INTERVAL, PATIENCE, POLL_INTERVAL};

/// Where a log is.
#[derive(Clone, Copy, Default)]
struct Seen<'a> {
    directory: Option<&'a str>,
    /// The directory and the size of its copy.
    copy: Option<(&'a str, u64)>,
}

fn index(directories: &[LogDir]) -> BTreeMap<(NodeId, &str, i32), Seen<'_>> {
    let mut all = BTreeMap::<_, Seen<'_>>::new();
    for LogDir { broker, path, logs, .. } in directories {
        for log in logs {
            let seen = all.entry((*broker, log.topic.as_str(), log.partition)).or_default();
            if log.future {
                seen.copy = Some((path, log.bytes));
            } else {
                seen.directory = Some(path);
            }
        }
    }
    all
}

/// Returns the moves that have finished, without those whose log has left the broker. `earlier`
/// moves count as done in the progress.
pub(super) async fn until_done(
    client: &Client,
    mut open: Vec<Move>,
    earlier: usize,
) -> Result<Vec<Move>, Failure> {
    let (reactor, mut done) = (client.reactor(), Vec::new());
    let (mut active_at, mut line_at) = (reactor.now(), reactor.now());
    loop {
        let mut directories = Vec::new();
        for broker in open.iter().map(|it| it.broker).collect::<BTreeSet<_>>() {
            directories.extend(log_dirs::describe(client, broker).await?);
        }
        let all = index(&directories);
        let seen = |it: &Move| {
            all.get(&(it.broker, it.topic.as_str(), it.partition)).copied().unwrap_or_default()
        };
        done.extend(open.extract_if(.., |it| seen(it).directory == Some(it.to.as_str())));
        let left = open.iter().filter_map(|it| {
            let (_, copied) = seen(it).copy.filter(|(path, _)| *path == it.to)?;
            Some(it.size_bytes.saturating_sub(copied))
        });
        let (left, now) = (left.collect::<Vec<_>>(), reactor.now());
        // A restart or a change of core hides a move for a moment.
        if !left.is_empty() {
            active_at = now;
        } else if open.is_empty() || now >= active_at + PATIENCE {
            overwrite_line("");
            let is_offline = |id| directories.iter().any(|it| it.broker == id && !it.online);
            open.retain(|it| seen(it).directory.is_some() || is_offline(it.broker));
            let Some(Move { topic, partition, broker, to, .. }) = open.first() else {
                return Ok(done);
            };
            return Err(Failure::Failed(format!(
                "{} moves were cancelled or have failed, such as {topic}-{partition} to {to}; the \
                 log of broker {broker} has the reason",
                open.len()
            )));
        }
        let (count, bytes) = (earlier + done.len(), size(left.iter().sum::<u64>()));
        let line = format!("moves: {count} done, {} to go; {bytes} left to copy", open.len());
        if io::stderr().is_terminal() {
            overwrite_line(&line);
        } else if now >= line_at + LINE_INTERVAL {
            line_at = now;
            eprint_line(line);
        }
        reactor.sleep(POLL_INTERVAL).await;
    }
}
