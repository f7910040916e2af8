//! Asks another node what it knows about a broker: whether the broker's host refuses connections,
//! and whether the broker was fenced.

use std::io;
use std::rc::Rc;
use std::time::Duration;

use bytes::{Buf, Bytes};
use ringlane_controller::{BrokerId, Endpoint};

use super::{Link, Purpose, connect, endpoint};
use crate::shard::Shard;

/// Asking whether a broker is down takes four round trips.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(1);

/// A node that takes longer to report on this broker counts as silent.
const STANDING_TIMEOUT: Duration = Duration::from_secs(2);

/// What came of asking another node about this broker.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Standing {
    /// The node has a newer cluster image, in which this broker is fenced.
    Fenced,
    /// The node runs, and knows of no such image.
    Unchanged,
    /// The node's host refuses the connection, so its process has ended.
    Down,
    /// The node may be dead, or on the other side of a network partition.
    Silent,
}

/// Asks `node` whether this broker was fenced without its knowledge.
pub(crate) async fn ask_standing(
    shard: &Rc<Shard>,
    node: BrokerId,
    at: Option<&Endpoint>,
) -> Standing {
    let Some(at) = at else { return Standing::Silent };
    let is_fenced = async {
        let link = connect(shard, at, Purpose::Witness, Some(node)).await?;
        let version = shard.image.current().version();
        let request = [&shard.broker().0.to_be_bytes()[..], &version.to_be_bytes()].concat();
        ask(&link, &request).await
    };
    match shard.reactor.timeout(STANDING_TIMEOUT, is_fenced).await {
        Ok(Ok(true)) => Standing::Fenced,
        Ok(Ok(false)) => Standing::Unchanged,
        Ok(Err(error)) if is_refusal(&error) => Standing::Down,
        _ => Standing::Silent,
    }
}

/// Asks the node `at` whether the host of `broker` refuses its connections.
pub(super) async fn ask_if_refused(shard: &Rc<Shard>, at: Endpoint, broker: BrokerId) -> bool {
    let is_refused = async {
        let link = connect(shard, &at, Purpose::Witness, None).await?;
        ask(&link, &broker.0.to_be_bytes()).await
    };
    matches!(shard.reactor.timeout(REFUSAL_TIMEOUT, is_refused).await, Ok(Ok(true)))
}

async fn ask(link: &Link, request: &[u8]) -> io::Result<bool> {
    link.send(&[Bytes::copy_from_slice(request)]).await?;
    Ok(*link.next().await? == [1])
}

/// Returns whether a host responded that nobody listens on the port.
pub(super) fn is_refusal(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::ConnectionRefused
}

/// Responds to both kinds of request until the connection ends.
pub(crate) async fn answer_witness(shard: Rc<Shard>, link: Link) {
    while let Ok(mut request) = link.next().await {
        let Ok(broker) = request.try_get_i32().map(BrokerId) else { return };
        let image = shard.image.current();
        let is_so = if let Ok(version) = request.try_get_u64() {
            image.version() > version && !image.is_live(broker)
        } else if let Some(at) = endpoint(&image, &shard.config, broker, None) {
            let probe = connect(&shard, at, Purpose::Probe, Some(broker)).await;
            probe.is_err_and(|error| is_refusal(&error))
        } else {
            false
        };
        if link.send(&[vec![u8::from(is_so)].into()]).await.is_err() {
            return;
        }
    }
}
