//! Sends Ringlane's own administrative calls to other brokers.

use ringlane_client::Error;
use ringlane_client::manage::{self, Call};
use ringlane_controller::BrokerId;
use ringlane_wire::messages::ManageRequest;

use crate::peers;
use crate::shard::{InterBrokerClient, Shard};

/// Sends `call` once to `broker`, as this broker's principal.
///
/// # Errors
/// The broker is unknown or unreachable, or it returns an error.
pub(crate) async fn call<C: Call>(
    shard: &Shard,
    broker: BrokerId,
    call: &C,
) -> Result<C::Response, Error> {
    call_on(&shard.cluster.admin_client, shard, broker, call).await
}

/// Like [`call`], on the connections of `client`.
pub(crate) async fn call_on<C: Call>(
    client: &InterBrokerClient,
    shard: &Shard,
    broker: BrokerId,
    call: &C,
) -> Result<C::Response, Error> {
    let image = shard.image.current();
    let endpoint = peers::endpoint(&image, &shard.config, broker, None)
        .ok_or_else(|| Error::Invalid(format!("broker {} has no known address", broker.0)))?;
    let body = manage::encode(call)?;
    let request = ManageRequest { name: C::NAME, body: &body };
    manage::decode::<C>(&client.call(shard, broker, endpoint, 0, &request).await?)
}
