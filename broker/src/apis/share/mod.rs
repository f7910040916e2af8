//! APIs of share groups (KIP-932): their records, their offsets and their stored state. Those of
//! membership are in `groups`.

mod acknowledgements;
pub(super) mod alter_offsets;
pub(super) mod delete_offsets;
pub(super) mod delete_state;
pub(super) mod describe_offsets;
pub(super) mod initialize_state;
pub(crate) mod log_bounds;
mod queues;
pub(super) mod read_state;
pub(super) mod read_state_summary;
mod response;
mod session;
pub(super) mod share_acknowledge;
pub(super) mod share_fetch;
mod state;
pub(super) mod write_state;
