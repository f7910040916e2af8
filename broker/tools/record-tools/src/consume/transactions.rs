//! Waits for the open transactions that hold back records before the end. The last stable offset
//! is no end for a copy: the records after it may have been acknowledged long ago.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use ringlane_client::{Client, Error, OffsetAt};
use ringlane_command::failure::Failure;
use ringlane_command::output::eprint_line;
use ringlane_reactor::Instant;

/// An offset for each topic and partition.
pub(super) type Offsets = BTreeMap<(Rc<str>, i32), i64>;

/// A topic, and the last stable offset of one of its partitions.
type Open = (Rc<str>, OffsetAt);

/// Most transactions end sooner, and need no mention.
const SILENT_WAIT: Duration = Duration::from_secs(1);

/// One wait, during which no record arrives.
pub(super) struct Wait {
    client: Client,
    began: Instant,
    should_tell: bool,
}

impl Wait {
    pub(super) fn begin(client: &Client, is_quiet: bool) -> Self {
        Self { client: client.clone(), began: client.reactor().now(), should_tell: !is_quiet }
    }

    /// Returns once no transaction that began before `ends` is open.
    pub(super) async fn finish(mut self, ends: &Offsets) -> Result<(), Failure> {
        while let Some(open) = self.find(ends, SILENT_WAIT).await? {
            self.report(&open)?;
        }
        Ok(())
    }

    /// Returns a transaction that began before `ends`, and has not ended within `timeout`.
    pub(super) async fn find(
        &self,
        ends: &Offsets,
        timeout: Duration,
    ) -> Result<Option<Open>, Error> {
        let mut topics = BTreeMap::<_, BTreeMap<_, _>>::new();
        for ((topic, partition), end) in ends {
            topics.entry(topic).or_default().insert(*partition, *end);
        }
        for (topic, ends) in topics {
            if let Some(at) = self.client.await_transactions(topic, ends, timeout).await?.first() {
                return Ok(Some((topic.clone(), *at)));
            }
        }
        Ok(None)
    }

    /// Says once what the command waits for, and fails after --timeout.
    pub(super) fn report(&mut self, (topic, at): &Open) -> Result<(), Failure> {
        let OffsetAt { partition, offset, .. } = at;
        let open = format!("the open transaction at offset {offset} of {topic}-{partition}");
        if self.client.reactor().now() - self.began >= self.client.config().retry_timeout {
            return Err(Failure::Failed(format!(
                "{open} has not ended, so the records from there on are missing; raise --timeout, \
                 or find its producer with `ringlane transaction producers {topic}`"
            )));
        }
        if std::mem::take(&mut self.should_tell) {
            eprint_line(format!(
                "ringlane: waiting for {open}, which holds back the later records"
            ));
        }
        Ok(())
    }
}
