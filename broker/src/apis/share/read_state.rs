//! ReadShareGroupState (KIP-932): returns the state to a new leader, and fences earlier ones.

use ringlane_batch::LeaderEpoch;
use ringlane_share::state::Operation;
use ringlane_wire::messages::read_share_group_state::{
    PartitionData, PartitionResult, ReadShareGroupStateRequest, ReadShareGroupStateResponse,
    ReadStateResult, StateBatch,
};

use super::state::{self, Results};
use crate::apis::{Handled, Request, ResponseAction};

pub(crate) async fn handle(request: Request) -> Handled {
    let message: ReadShareGroupStateRequest = request.decode()?;
    let topics = message.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|it| (it.partition, operation(it)));
        (topic.topic_id, partitions.collect())
    });
    state::serve(message.group_id.into(), topics.collect(), request, respond).await
}

fn operation(it: &PartitionData) -> Option<Operation> {
    Some(Operation::Read(LeaderEpoch(it.leader_epoch)))
}

fn respond(request: &Request, results: Results) -> ResponseAction {
    let results = results.into_iter().map(|(topic_id, partitions)| {
        let partitions = partitions.into_iter().map(|(partition, error_code, state)| {
            let batches = state.batches.iter().map(|batch| StateBatch {
                first_offset: batch.offsets.start.0,
                last_offset: batch.offsets.end.0 - 1,
                delivery_state: batch.state.code(),
                delivery_count: batch.delivery_count,
            });
            PartitionResult {
                partition,
                error_code,
                error_message: None,
                state_epoch: state.state_epoch,
                start_offset: state.start_offset.0,
                state_batches: batches.collect(),
            }
        });
        ReadStateResult { topic_id, partitions: partitions.collect() }
    });
    request.respond_later(&ReadShareGroupStateResponse { results: results.collect() })
}
