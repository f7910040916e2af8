//! The values that consumer, share and streams groups store in `__consumer_offsets`. All have
//! version 0, which is flexible. Source: the schemas of Kafka's group coordinator.

pub mod consumer;
pub mod share;
pub mod streams;

message! {
    /// The group epoch that the target assignment was computed for (record types 6, 12 and 20).
    struct TargetAssignmentMetadataValue {
        assignment_epoch: i32 => since(0);
        assignment_timestamp: i64 => since(0).tag(0);
    }
}
