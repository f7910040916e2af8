//! Counts what becomes of the requests to each endpoint, on one shard.

use std::cell::RefCell;
use std::collections::BTreeMap;

use ringlane_client::webhooks::Deliveries;

use crate::error::{self, Error};

/// What became of a request to an endpoint that exists.
pub(crate) enum Outcome<'a> {
    Stored,
    /// The sender has not proven the secret, for this reason.
    Rejected(&'static str),
    Failed(&'a Error),
}

/// By the endpoint's name.
#[derive(Default)]
pub(crate) struct DeliveryCounts(RefCell<BTreeMap<String, Deliveries>>);

impl DeliveryCounts {
    pub(crate) fn count(&self, endpoint: &str, outcome: Outcome<'_>, now_ms: i64) {
        let mut all = self.0.borrow_mut();
        let own = all.entry(endpoint.to_owned()).or_default();
        let error = match outcome {
            Outcome::Stored => {
                own.stored += 1;
                own.last_stored_time_ms = Some(now_ms);
                return;
            }
            Outcome::Rejected(reason) => {
                own.rejected += 1;
                format!("403 {reason}")
            }
            Outcome::Failed(error) => {
                own.failed += 1;
                cause(error)
            }
        };
        (own.last_error_time_ms, own.last_error) = (Some(now_ms), Some(error));
    }

    pub(crate) fn all(&self) -> BTreeMap<String, Deliveries> {
        self.0.borrow().clone()
    }

    /// Forgets the endpoints that were revoked.
    pub(crate) fn retain(&self, exists: impl Fn(&str) -> bool) {
        self.0.borrow_mut().retain(|name, _| exists(name));
    }
}

/// The error's own message is not kept, because it may quote the request.
fn cause(error: &Error) -> String {
    let cause = match error.code {
        error::RETRIABLE => return "503 topic unavailable, or upload too slow".to_owned(),
        error::FORBIDDEN => "denied by the ACLs",
        error::NO_TOPIC => "no such topic",
        error::NO_PARTITION => "no such partition",
        error::TOO_LARGE => "too large",
        error::TOO_MANY => "over a limit",
        error::KAFKA_BAD_REQUEST => "invalid record for the topic",
        error::BAD_REQUEST => "bad query or body",
        _ => "other failure",
    };
    format!("{} {cause}", error.status())
}
