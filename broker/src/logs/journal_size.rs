//! Sizes the journals of a log directory so that they leave most of a small volume to records.

use ringlane_config::{BrokerConfig, TopicConfig};
use ringlane_controller::ClusterImage;
use ringlane_storage::journal::JournalConfig;

/// All journals of a directory take at most one such part of its volume.
const VOLUME_ONE_IN: u64 = 8;
const FILE_BYTES_MIN: u64 = 4 << 20;
/// The most that `ringlane.journal.files` allows.
const FILES_MAX: u64 = 1024;
const MIB: u64 = 1 << 20;

/// Returns the largest record batch that the broker or one of the topics allows.
pub(super) fn largest_batch(broker: &BrokerConfig, image: &ClusterImage) -> u64 {
    let own = image.topics().filter(|topic| topic.configs.contains_key("max.message.bytes"));
    let limits = own.map(|topic| TopicConfig::resolve(broker, &topic.configs).max_message_bytes);
    limits.fold(broker.message_max_bytes, i32::max).unsigned_abs().into()
}

/// Returns `wanted`, with fewer and then smaller files if the volume is small. A batch can take
/// half of a file, so files shrink last.
pub(super) fn fit(
    wanted: JournalConfig,
    volume_bytes: u64,
    shards: u16,
    largest_batch: u64,
) -> JournalConfig {
    let share = volume_bytes / VOLUME_ONE_IN / u64::from(shards);
    let files = (share / wanted.file_bytes).clamp(2, wanted.files.into());
    let least = FILE_BYTES_MIN.max((2 * largest_batch).next_multiple_of(MIB) + MIB);
    let file_bytes = (share / files / MIB * MIB).max(least).min(wanted.file_bytes);
    JournalConfig { file_bytes, files: files as u32, ..wanted }
}

/// Returns how many files a journal may have under load, if it may take `bytes_max`.
pub(super) fn files_max(
    journal: JournalConfig,
    bytes_max: u64,
    volume_bytes: u64,
    shards: u16,
) -> u32 {
    let share = volume_bytes / VOLUME_ONE_IN / u64::from(shards);
    (share.min(bytes_max) / journal.file_bytes).min(FILES_MAX) as u32
}

#[test]
fn journals_take_an_eighth_of_a_small_volume_unless_a_batch_needs_more() {
    let sizes = |volume_mib: u64, shards, batch_mib: u64| {
        let fitted = fit(JournalConfig::default(), volume_mib * MIB, shards, batch_mib * MIB);
        (fitted.files, fitted.file_bytes / MIB)
    };
    assert_eq!(sizes(1 << 20, 32, 1), (4, 64));
    assert_eq!(sizes(50_000, 32, 1), (3, 64));
    assert_eq!(sizes(2048, 8, 1), (2, 16));
    assert_eq!(sizes(2048, 8, 12), (2, 25));
    assert_eq!(sizes(100, 8, 1), (2, 4));
    assert_eq!(sizes(100, 8, 1000), (2, 64));
}
