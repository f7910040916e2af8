//! Who a client is, what it may do, and the record of both.

pub(crate) mod audit;
mod authorizer;
pub(crate) mod certificates;
pub(crate) mod endpoints;
pub(crate) mod enforcement;
mod proof;
pub(crate) mod sasl;
mod session;

pub(crate) use audit::Audit;
pub(crate) use authorizer::Authorizer;
pub(crate) use proof::{PasswordProof, Proof};
pub(crate) use session::Session;
