//! The call with which REST proxies reach each other's consumer instances.

use std::rc::Rc;

use ringlane_reactor::ShardId;
use ringlane_rest::{Forwarded, Reply};

use super::preconditions::Failure;
use crate::apis::Request;
use crate::shard::Shard;

pub(super) async fn consumer(request: &Request, call: Forwarded) -> Result<Option<Reply>, Failure> {
    Ok(serve_on_its_shard(request.shard.clone(), call).await)
}

/// Returns `None` if this broker does not have the instance.
pub(crate) async fn serve_on_its_shard(shard: Rc<Shard>, call: Forwarded) -> Option<Reply> {
    let home = ShardId(call.shard(shard.reactor.shard_count()));
    let serve = move |shard: &Rc<Shard>| {
        let proxy = shard.rest.proxy();
        async move { proxy?.serve_forwarded(call).await }
    };
    shard.router.call(&shard, home, serve).await
}
