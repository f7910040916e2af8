//! APIs that manage who may log in and what they may do.

mod acls;
pub(super) mod create_acls;
pub(super) mod delete_acls;
pub(super) mod describe_acls;
