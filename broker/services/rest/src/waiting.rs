//! Lets a body wait for room in its budget, after the earlier ones of its caller and topic.
//!
//! They queue for one turn, whichever shard they are on. Only its holder is woken by new room.

use std::time::Duration;

use ringlane_reactor::Reactor;

use crate::budget::Charge;
use crate::error::Result;

/// Then the request gets 429, well before the server's timeout.
const WAIT_MAX: Duration = Duration::from_secs(20);
/// What the reactor, hyper and a decompressor hold of a body that is not being read.
const READ_AHEAD_BYTES_MAX: u64 = 512 << 10;

/// Adds `amount` to `charge` once it has room. Fails after [`WAIT_MAX`] without any.
pub(crate) async fn grow(charge: &mut Charge, amount: usize) -> Result<()> {
    grow_reading(charge, amount, Some(0)).await
}

/// Like [`grow`], while a body of `len_bytes` arrives. Its connection reads ahead meanwhile, so it
/// fails at once if too many wait.
pub(crate) async fn grow_reading(
    charge: &mut Charge,
    amount: usize,
    len_bytes: Option<u64>,
) -> Result<()> {
    let Err(refusal) = charge.grow_in_turn(amount) else { return Ok(()) };
    let read_ahead = len_bytes.unwrap_or(u64::MAX).min(READ_AHEAD_BYTES_MAX);
    let (account, mut turn) = (charge.account().clone(), charge.queue());
    let Some(_seat) = account.seat(read_ahead as usize) else {
        return turn.try_take().map_or(Err(refusal), |_turn| charge.grow_as_first(amount));
    };
    let wait = async {
        let _turn = turn.granted().await;
        account.wait_until(|| charge.grow_as_first(amount).is_ok()).await;
    };
    Box::pin(Reactor::current().timeout(WAIT_MAX, wait)).await.map_err(|_| refusal)
}
