//! Commits heads and other records of tiered storage to the cluster's metadata.

use std::rc::Rc;

use ringlane_batch::LeaderEpoch;
use ringlane_controller::{
    CommandError, Extension, LeaderRecord, Outcome, PartitionId, RecordChange, RecordKind,
    RecordValue,
};
use ringlane_reactor::{Queue, oneshot};
use ringlane_remote::{Error, Head};

use crate::cluster;
use crate::partition::Partition;
use crate::shard::Shard;
use crate::shard::tiering::{head_key, head_record};

/// Returns the value of a record, which is JSON in every kind.
pub(super) fn value(json: Vec<u8>) -> RecordValue {
    RecordValue { version: 1, bytes: json }
}

/// Submits a command. A record that has changed since it was read is [`Error::Fenced`].
pub(super) async fn submit(shard: &Rc<Shard>, command: Extension) -> Result<Outcome, Error> {
    match Box::pin(cluster::submit_extension(shard, command)).await {
        Ok(Outcome::Refused(error)) => Err(refusal(error)),
        Ok(outcome) => Ok(outcome),
        Err(_) => Err(Error::NotCommitted("it is unavailable".to_owned())),
    }
}

fn refusal(error: CommandError) -> Error {
    match error {
        CommandError::InvalidUpdateVersion => Error::Fenced,
        error => Error::NotCommitted(error.to_string()),
    }
}

/// Returns whether the replica leads in `epoch`, as far as this shard knows.
pub(super) fn leads_in(partition: &Partition, epoch: LeaderEpoch) -> bool {
    let has_ended = partition.is_gone() || partition.is_stopping();
    partition.leads() && partition.leader_epoch() == epoch && !has_ended
}

/// Implements [`ringlane_remote::Leader::commit`].
pub(super) async fn commit(
    shard: &Rc<Shard>,
    partition: &Partition,
    epoch: LeaderEpoch,
    change: &dyn Fn(Head) -> Option<Head>,
) -> Result<(), Error> {
    let record = || head_record(&shard.image.current(), partition.key).cloned();
    loop {
        let old = record();
        let head = match &old {
            Some(old) => Head::decode(&old.bytes),
            None => Some(Head::empty(&partition.topic, 0)),
        };
        let new = head.filter(|_| leads_in(partition, epoch)).and_then(change);
        let new = value(new.ok_or(Error::Fenced)?.encode());
        if old.as_ref() == Some(&new) {
            return Ok(());
        }
        let put = RecordChange::put(RecordKind::REMOTE_HEADS, head_key(partition.key), new.clone());
        let proposal = LeaderRecord {
            id: PartitionId { topic: partition.key.0, partition: partition.key.1 },
            leader: shard.broker(),
            leader_epoch: epoch.0,
            change: put.expecting(old.clone()),
        };
        match propose(shard, proposal).await {
            Err(_) if record() == Some(new) => return Ok(()),
            Err(Error::Fenced) if record() != old => {}
            result => return result,
        }
    }
}

async fn propose(shard: &Rc<Shard>, proposal: LeaderRecord) -> Result<(), Error> {
    let (sender, result) = oneshot();
    shard.tiering.proposals.borrow_mut().push((proposal, sender));
    if !shard.tiering.is_proposing.replace(true) {
        shard.reactor.spawn(Queue::Replication, submit_proposals(shard.clone())).detach();
    }
    result.await.unwrap_or(Err(Error::Fenced))
}

/// Submits what has gathered during the previous command as one command.
async fn submit_proposals(shard: Rc<Shard>) {
    loop {
        let (records, senders): (Vec<_>, Vec<_>) =
            shard.tiering.proposals.take().into_iter().unzip();
        if records.is_empty() {
            return shard.tiering.is_proposing.set(false);
        }
        let results = match submit(&shard, Extension::AlterLeaderRecords(records)).await {
            Ok(Outcome::ConfigsAltered(all)) => {
                all.into_iter().map(|result| result.map_err(refusal)).collect()
            }
            other => vec![other.and(Err(Error::Fenced)); senders.len()],
        };
        for (sender, result) in senders.into_iter().zip(results) {
            // A DeleteRecords may have timed out.
            _ = sender.send(result);
        }
    }
}
