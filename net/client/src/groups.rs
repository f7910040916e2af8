//! Administers groups of all four types through one interface. The command line and the console
//! share it. [`crate::Admin`] deletes groups and alters their settings.

pub mod causes;
mod description;
pub mod lag;
mod listing;
mod model;
mod positions;
pub mod reset;
mod share_offsets;

pub use description::describe;
pub use listing::list;
pub use model::{Group, GroupOffset, GroupType, Member, Progress, Summary, TotalLag};
pub use positions::{clamp_to_log, delete_offsets, offsets, plan_reset, progress, set_offsets};
