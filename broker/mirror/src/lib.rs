//! Copies topics from another Kafka-compatible cluster with the same offsets.
