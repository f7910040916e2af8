//! WriteShareGroupState (KIP-932): stores a leader's changes to share partitions.

use ringlane_batch::{LeaderEpoch, Offset};
use ringlane_share::state::{Operation, State, StateBatch};
use ringlane_wire::messages::write_share_group_state::{
    PartitionData, PartitionResult, WriteShareGroupStateRequest, WriteShareGroupStateResponse,
    WriteStateResult,
};

use super::state::{self, Results};
use crate::apis::{Handled, Request, ResponseAction};

pub(crate) async fn handle(request: Request) -> Handled {
    let message: WriteShareGroupStateRequest = request.decode()?;
    let topics = message.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|it| (it.partition, operation(it)));
        (topic.topic_id, partitions.collect())
    });
    state::serve(message.group_id.into(), topics.collect(), request, respond).await
}

fn operation(it: &PartitionData) -> Option<Operation> {
    let batches = it.state_batches.iter().map(|batch| {
        let (first, last) = (batch.first_offset, batch.last_offset);
        StateBatch::from_fields(first, last, batch.delivery_state, batch.delivery_count)
    });
    Some(Operation::Write(State {
        state_epoch: it.state_epoch,
        leader_epoch: LeaderEpoch(it.leader_epoch),
        start_offset: Offset(it.start_offset),
        batches: batches.collect::<Option<_>>()?,
        // The coordinator counts the settled offsets itself.
        ..State::default()
    }))
}

fn respond(request: &Request, results: Results) -> ResponseAction {
    let results =
        results.into_iter().map(|(topic_id, partitions)| {
            let partitions = partitions.into_iter().map(|(partition, error_code, _)| {
                PartitionResult { partition, error_code, error_message: None }
            });
            WriteStateResult { topic_id, partitions: partitions.collect() }
        });
    request.respond_later(&WriteShareGroupStateResponse { results: results.collect() })
}
