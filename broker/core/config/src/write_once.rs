//! The settings for large appends, which bypass the journal.

use ringlane_storage::{SegmentWriter, WriteOnceConfig};

use super::BrokerConfig;
use super::value::{Type, Value};

/// Implements [`Value`] for an enum whose variants have these names.
macro_rules! named_values {
    ($type:ty, $names:expr, $allowed:literal) => {
        impl Value for $type {
            const TYPE: Type = Type::String;

            fn parse(text: &str) -> Result<Self, String> {
                let found = $names.into_iter().find(|(name, _)| *name == text);
                found.map(|(_, value)| value).ok_or_else(|| $allowed.into())
            }

            fn show(&self) -> String {
                let found = $names.into_iter().find(|(_, value)| value == self);
                found.expect("every value has a name").0.to_owned()
            }
        }
    };
}

const WRITERS: [(&str, SegmentWriter); 3] = [
    ("adaptive", SegmentWriter::Adaptive),
    ("direct", SegmentWriter::Direct),
    ("cached", SegmentWriter::Cached),
];

named_values!(SegmentWriter, WRITERS, "must be adaptive, direct or cached");

/// Below this, the remainder and the file system's own log write as much as the journal.
const FAST_PENDING_BYTES: u64 = 12 << 10;

/// The value of `ringlane.journal.bypass.drive`: whether to spend CPU time on writing fewer bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DriveSpeed {
    /// Like `Slow`: on every drive, a sync of a full batch costs far more than the journal.
    Auto,
    /// Busy partitions write each byte once.
    Fast,
    /// They use the journal while the drive has room for it.
    Slow,
}

const SPEEDS: [(&str, DriveSpeed); 3] =
    [("auto", DriveSpeed::Auto), ("fast", DriveSpeed::Fast), ("slow", DriveSpeed::Slow)];

named_values!(DriveSpeed, SPEEDS, "must be auto, fast or slow");

/// Returns the settings of storage for writing batches once.
pub fn write_once_config(broker: &BrokerConfig) -> WriteOnceConfig {
    let mut config = WriteOnceConfig {
        pending_bytes_min: u64::try_from(broker.journal_bypass_bytes).unwrap_or(u64::MAX),
        writer: broker.segment_writer,
        direct_memory_bytes: broker.segment_direct_bytes.unsigned_abs(),
        ..WriteOnceConfig::default()
    };
    if broker.journal_bypass_drive == DriveSpeed::Fast && broker.journal_bypass_bytes >= 0 {
        config.pending_bytes_min = config.pending_bytes_min.min(FAST_PENDING_BYTES);
    }
    let share = usize::try_from(config.direct_memory_bytes / 8).unwrap_or(usize::MAX);
    config.direct_write_bytes = config.direct_write_bytes.min(share);
    // With little memory, the queues are written in small pieces whatever a partition's rate.
    config.busy_bytes_per_second =
        config.busy_bytes_per_second.min(config.direct_memory_bytes / 256);
    config.follows_device = broker.journal_bypass_auto && broker.journal_bypass_bytes >= 0;
    config
}

#[test]
fn full_batches_leave_the_journal_only_on_request() {
    let bytes_min = |journal_bypass_drive, journal_bypass_bytes| {
        let defaults = BrokerConfig::defaults();
        let broker = BrokerConfig { journal_bypass_drive, journal_bypass_bytes, ..defaults };
        write_once_config(&broker).pending_bytes_min
    };
    assert_eq!(bytes_min(DriveSpeed::Auto, 1 << 18), 1 << 18);
    assert_eq!(bytes_min(DriveSpeed::Fast, 1 << 18), FAST_PENDING_BYTES);
    assert_eq!(bytes_min(DriveSpeed::Fast, 4096), 4096);
    assert_eq!(bytes_min(DriveSpeed::Fast, -1), u64::MAX);
}
