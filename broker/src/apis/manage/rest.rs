//! The call with which REST proxies reach each other's consumer instances.

use std::rc::Rc;

use ringlane_rest::{Forwarded, Reply};

use super::Failure;
use crate::apis::Request;
use crate::shard::{CONTROLLER_SHARD, Shard};

pub(super) async fn consumer(request: &Request, call: Forwarded) -> Result<Option<Reply>, Failure> {
    let serve = move |shard: &Rc<Shard>| {
        let proxy = shard.rest.borrow().upgrade();
        async move { proxy?.serve_forwarded(call).await }
    };
    Ok(request.shard.router.call(&request.shard, CONTROLLER_SHARD, serve).await)
}
