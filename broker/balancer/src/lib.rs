//! Plans the moves of replicas between brokers and cores, without I/O.
