//! APIs that manage who may log in and what they may do.

mod acls;
pub(super) mod alter_user_scram_credentials;
pub(super) mod create_acls;
pub(super) mod create_delegation_token;
mod credentials;
pub(super) mod delete_acls;
pub(super) mod describe_acls;
pub(super) mod describe_delegation_token;
pub(super) mod describe_user_scram_credentials;
pub(super) mod expire_delegation_token;
pub(super) mod renew_delegation_token;
pub(super) mod sasl_authenticate;
pub(super) mod sasl_handshake;
