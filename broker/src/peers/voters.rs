//! Lets a voter notice at once when the process of another voter exits, so that the election of the
//! next active controller need not wait for a timeout.
//!
//! The probe goes to the port that carries Raft. A voter may have no other, and a refusal at its
//! broker's port says nothing about its controller.

use std::rc::Rc;
use std::time::Duration;

use ringlane_controller::{BrokerId, Endpoint};
use ringlane_reactor::{Backoff, Queue, Task};

use super::witness::is_refusal;
use super::{Purpose, connect};
use crate::shard::Shard;

const RETRY_MIN: Duration = Duration::from_millis(2);
const RETRY_MAX: Duration = Duration::from_millis(250);

/// Watches the other voters while this node is one. Runs on the controller's shard.
pub(crate) async fn watch_voters(shard: Rc<Shard>) {
    let mut watches: Vec<((BrokerId, Endpoint), Task<()>)> = Vec::new();
    loop {
        let (changed, wanted) = (shard.controller().members_changed(), other_voters(&shard));
        for ((id, _), _) in watches.extract_if(.., |(voter, _)| !wanted.contains(voter)) {
            // Nothing would tell of its return.
            shard.controller().note_end(id, false);
        }
        for voter in wanted {
            if watches.iter().all(|(watched, _)| *watched != voter) {
                let probing = probe(shard.clone(), voter.clone());
                watches.push((voter, shard.reactor.spawn(Queue::Controller, probing)));
            }
        }
        changed.await;
    }
}

fn other_voters(shard: &Shard) -> Vec<(BrokerId, Endpoint)> {
    let (own, quorum) = (shard.broker().0, shard.controller().quorum());
    let voters = quorum.members.iter().filter(|it| it.votes).map(|it| &it.member);
    let votes = voters.clone().any(|member| member.node == own);
    let others = voters.filter(|member| votes && member.node != own);
    others.filter_map(|it| Some((BrokerId(it.node), it.endpoints.first()?.clone()))).collect()
}

async fn probe(shard: Rc<Shard>, (voter, at): (BrokerId, Endpoint)) {
    let mut backoff = Backoff::new(RETRY_MIN, RETRY_MAX);
    // The advertised address may be wrong, while Raft uses the one in the settings.
    let mut was_reached = false;
    loop {
        match connect(&shard, &at, Purpose::Probe, Some(voter)).await {
            Ok(link) => {
                shard.controller().note_end(voter, false);
                while link.next().await.is_ok() {}
                was_reached = true;
                backoff.reset();
            }
            Err(error) if was_reached && is_refusal(&error) => {
                shard.controller().note_end(voter, true)
            }
            // Raft's own connections fail for the same reason, and report it.
            Err(_) => {}
        }
        shard.reactor.sleep(backoff.next_delay()).await;
    }
}
