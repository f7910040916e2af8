//! A topic that is to be created, and the rules for its name.

use std::collections::BTreeMap;

use ringlane_batch::PartitionIndex;
use ringlane_controller::topic_name;
use ringlane_storage::partition_directory_name;

/// A topic to make, before it has an id.
#[derive(Clone, Debug)]
pub struct TopicRequest {
    /// As [`ringlane_controller::NewTopic`], whose fields these become.
    pub name: String,
    /// -1 with assignments.
    pub partition_count: i32,
    /// -1 with assignments.
    pub replication_factor: i16,
    /// Brokers chosen by the client.
    pub assignments: Vec<ringlane_controller::ManualAssignment>,
    /// Settings other than the defaults.
    pub configs: BTreeMap<String, String>,
}

/// Whether Kafka allows a topic of this name.
pub fn is_legal_name(name: &str) -> bool {
    topic_name::validate(name).is_ok()
}

/// Whether the name is that of the controller's own log, whose files such a topic would get.
pub fn is_controllers_name(name: &str) -> bool {
    partition_directory_name(name, PartitionIndex(0)) == ringlane_controller::DIRECTORY_NAME
}
