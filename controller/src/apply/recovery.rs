//! What a recovery of the quorum does to the image.
//!
//! The lost voters may have committed entries that the survivor never received. So no ISR is
//! trusted, and every counter that brokers or clients may have seen jumps ahead.

use std::sync::Arc;

use ringlane_batch::PartitionIndex;

use crate::command::PartitionId;
use crate::features::MetadataLevel;
use crate::image::ClusterImage;
use crate::log_ends::Election;

const EPOCHS_PER_GENERATION: i64 = 1_000_000;
const PRODUCER_IDS_PER_GENERATION: i64 = 1 << 40;
const PRODUCER_IDS_PER_SECOND: i64 = 1 << 20;

/// 2020-01-01 in Unix seconds.
const CLOCK_ORIGIN: i64 = 1_577_836_800;

/// Leaves room in a 32-bit epoch, whatever the clock says.
const SECONDS_MAX: i64 = 2_000_000_000;

/// Returns a producer id above those of earlier times, even if the quorum has forgotten them.
pub(crate) fn lowest_producer_id(generation: i64, wall_clock_ms: i64) -> i64 {
    let ms = (wall_clock_ms - CLOCK_ORIGIN * 1000).clamp(0, SECONDS_MAX * 1000);
    generation * PRODUCER_IDS_PER_GENERATION + ms * PRODUCER_IDS_PER_SECOND / 1000
}

/// One recovery.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Recovery {
    /// The generation of the survivor's image.
    pub(crate) from: i64,
    /// The generation that starts.
    pub(crate) to: i64,
    /// Only the clock can order two recoveries that do not know of each other.
    pub(crate) wall_clock_ms: i64,
}

impl Recovery {
    /// Returns the image with all brokers fenced and no leaders, or `None` if an epoch overflows.
    pub(crate) fn apply(self, mut image: ClusterImage) -> Option<ClusterImage> {
        // Log ends are reported from level 2 on. A recovered quorum admits no older release anyway.
        let level = image.metadata_level().max(MetadataLevel::V2);
        image.features.insert(MetadataLevel::FEATURE.to_owned(), level.0);
        image.note_broker_values();
        image.next_producer_id =
            self.jump(image.next_producer_id, PRODUCER_IDS_PER_GENERATION, PRODUCER_IDS_PER_SECOND);
        for broker in image.brokers.values_mut() {
            Arc::make_mut(broker).fenced = true;
        }
        let topics: Vec<_> = image.topics().map(|topic| topic.as_ref().clone()).collect();
        for mut topic in topics {
            for (index, partition) in (0..).zip(&mut topic.partitions) {
                partition.leader = None;
                partition.leader_epoch.0 = self.epoch_after(partition.leader_epoch.0)?;
                partition.partition_epoch = self.epoch_after(partition.partition_epoch)?;
                let id = PartitionId { topic: topic.id, partition: PartitionIndex(index) };
                if partition.replicas.len() > 1 {
                    let open = Election::of(&image, id);
                    let election = Election { has_outdated_isr: true, reports: Vec::new(), ..open };
                    election.store(&mut image);
                }
            }
            image.put_topic(topic);
        }
        Some(image)
    }

    fn epoch_after(self, epoch: i32) -> Option<i32> {
        self.jump(epoch.into(), EPOCHS_PER_GENERATION, 1).try_into().ok()
    }

    fn jump(self, counter: i64, per_generation: i64, per_second: i64) -> i64 {
        let seconds = (self.wall_clock_ms / 1000 - CLOCK_ORIGIN).clamp(0, SECONDS_MAX);
        let by_clock = self.to * per_generation + seconds * per_second;
        by_clock.max(counter + (self.to - self.from) * per_generation)
    }
}
