//! Whose requests are limited, as this shard's image of the cluster says, and what clients used.
//!
//! An account's usage is counted on one shard, because its clients are connected to all.

use std::cell::RefCell;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::rc::Rc;

use ringlane_acl::Principal;
use ringlane_config::BrokerConfig;
use ringlane_controller::ClusterImage;
use ringlane_reactor::ShardId;

use crate::quota::connections::ConnectionRates;
use crate::quota::{Allowance, QuotaKind, Quotas, Usage, Windows, quotas_in};

/// See the module.
pub(crate) struct ClientQuotas {
    /// Of the accounts that are counted here.
    pub(crate) usage: Usage,
    /// Of the addresses that are counted here.
    pub(crate) connection_rates: RefCell<ConnectionRates>,
    /// What the image of that version says.
    known: RefCell<(u64, Rc<Quotas>)>,
}

impl ClientQuotas {
    pub(crate) fn new(config: &BrokerConfig) -> Self {
        let windows = |count: i32, seconds: i32| Windows {
            count: count.unsigned_abs(),
            seconds: seconds.unsigned_abs(),
        };
        let requests = windows(config.quota_window_num, config.quota_window_size_seconds);
        let mutations = windows(
            config.controller_quota_window_num,
            config.controller_quota_window_size_seconds,
        );
        Self {
            usage: Usage::new(requests, mutations),
            connection_rates: RefCell::new(ConnectionRates::new(requests)),
            known: RefCell::default(),
        }
    }

    /// Returns the quotas that `image` has.
    pub(crate) fn of(&self, image: &ClusterImage) -> Rc<Quotas> {
        let mut known = self.known.borrow_mut();
        if known.0 != image.version() {
            *known = (image.version(), Rc::new(quotas_in(image.broker_configs(None))));
        }
        known.1.clone()
    }

    /// Returns what a client may use; none if it is not limited.
    #[inline]
    pub(crate) fn find(
        &self,
        image: &ClusterImage,
        kind: QuotaKind,
        user: &Principal,
        client_id: &str,
    ) -> Option<Allowance> {
        let known = self.known.borrow();
        if known.0 == image.version() && known.1.has_no_limits() {
            return None;
        }
        drop(known);
        self.of(image).find(kind, user.name(), client_id)
    }
}

/// Returns which of `shards` holds the state of `key`, such as an account or a client instance.
pub(crate) fn home_of(key: &impl Hash, shards: u16) -> ShardId {
    let mut hasher = DefaultHasher::new();
    key.hash(&mut hasher);
    ShardId((hasher.finish() % u64::from(shards)) as u16)
}
