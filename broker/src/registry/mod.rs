//! What the schema registry (`ringlane-registry`) needs of a broker: its topic, the two calls to
//! that topic's leader, the authorizer, and the check of produced records.

mod access;
pub(crate) mod leader;
mod log;
pub(crate) mod topic;
pub(crate) mod validation;

use std::rc::Rc;

use ringlane_reactor::{Queue, race};
use ringlane_registry::Store;

use crate::shard::Shard;

pub(crate) use access::ShardAccess;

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
