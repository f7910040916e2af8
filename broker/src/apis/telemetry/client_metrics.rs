//! What the APIs for clients' metrics share: what is wanted of the client that asks, and its state.

use std::rc::Rc;

use ringlane_client_metrics::{ClientFacts, Instances, Subscription, Wanted, subscriptions_in};
use ringlane_reactor::Instant;
use ringlane_wire::{ErrorCode, Uuid};

use crate::apis::Request;
use crate::shard::{Shard, home_of};

/// Kafka's code for a refusal.
pub(crate) fn code(refused: ringlane_client_metrics::Refused) -> ErrorCode {
    match refused {
        ringlane_client_metrics::Refused::TooEarly => ErrorCode::THROTTLING_QUOTA_EXCEEDED,
        ringlane_client_metrics::Refused::Ended => ErrorCode::INVALID_REQUEST,
        ringlane_client_metrics::Refused::UnknownSubscription => ErrorCode::UNKNOWN_SUBSCRIPTION_ID,
    }
}

/// Runs `act` with the client id on the instance's home shard. A client's connections end on any
/// shard, and state on several of them would yield duplicate series.
pub(crate) async fn at_home<T: Send + 'static>(
    request: &Request,
    instance: Uuid,
    act: impl FnOnce(&mut Instances, &str, Instant) -> T + Send + 'static,
) -> T {
    let (shard, client_id) = (&request.shard, request.client_id.to_string());
    let job = move |shard: &Rc<Shard>| {
        let now = shard.reactor.now();
        std::future::ready(act(&mut shard.clients.metrics.borrow_mut(), &client_id, now))
    };
    shard.router.call(shard, home_of(&instance.0, shard.reactor.shard_count()), job).await
}

/// Returns what is wanted of the client that sent `request`.
pub(crate) fn wanted(request: &Request, instance: Uuid) -> Wanted {
    let image = request.shard.image.current();
    let stored = subscriptions_in(image.broker_configs(None));
    let subscriptions: Vec<Subscription> = stored.values().map(Subscription::new).collect();
    let (peer, id) = (&request.peer, instance.to_string());
    let (host, port) = (peer.address.ip().to_string(), peer.address.port().to_string());
    let software = peer.software.borrow();
    let facts =
        ClientFacts([&id, &request.client_id, &software.name, &software.version, &host, &port]);
    ringlane_client_metrics::wanted(&subscriptions, &facts, instance)
}
