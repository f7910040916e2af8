//! The queues of share groups (KIP-932), as state machines without I/O.
