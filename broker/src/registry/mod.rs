//! What the schema registry (`ringlane-registry`) needs of a broker: its topic, the two calls to
//! that topic's leader, the authorizer, and the check of produced records.

mod access;
pub(crate) mod leader;
mod log;
pub(crate) mod topic;
pub(crate) mod validation;

use std::rc::Rc;

pub(crate) use access::ShardAccess;
use ringlane_reactor::{Queue, race};
use ringlane_registry::Store;

use crate::shard::Shard;

/// Returns this broker's copy of the registry, and starts to load it at the first call. Call it on
/// the controller's shard.
pub(crate) fn store(shard: &Rc<Shard>) -> Rc<Store> {
    if let Some(store) = shard.registry.store.borrow().upgrade() {
        return store;
    }
    let log = Box::new(log::LeaderLog::new(shard.clone()));
    let store = Rc::new(Store::new(&shard.reactor, log, shard.broker().0));
    shard.registry.store.replace(Rc::downgrade(&store));
    let (own, closing) = (store.clone(), shard.lifecycle.closing.notified());
    let host = shard.clone();
    let following = async move {
        let protecting = Box::pin(topic::protect_after_promotions(&host));
        race(race(Box::pin(own.run()), protecting), closing).await;
    };
    shard.reactor.spawn(Queue::Background, following).detach();
    store
}

#[cfg(test)]
mod tests {
    use ringlane_config::{BrokerConfig, schemas};
    use ringlane_registry::{Level, subject};

    #[test]
    fn the_settings_accept_what_the_registry_accepts() {
        let long = "a".repeat(255);
        for name in
            ["eu", ".eu", ":.eu:", ":.:", "..a", "a:b", "a\u{7}b", &long, &format!("{long}a")]
        {
            assert_eq!(schemas::context(name), subject::context(name).ok(), "{name}");
        }
        let listed = "?".parse::<Level>().expect_err("no level");
        let levels = listed.trim_start_matches("must be one of ").split(", ");
        for level in levels.chain(["full", "?"]) {
            let set = BrokerConfig::defaults().set("ringlane.registry.compatibility", level);
            assert_eq!(set, level.parse::<Level>().map(drop).map_err(Some), "{level}");
        }
    }
}
