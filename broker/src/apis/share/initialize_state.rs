//! InitializeShareGroupState (KIP-932): creates or resets the state of share partitions.

use ringlane_batch::Offset;
use ringlane_share::state::Operation;
use ringlane_wire::messages::initialize_share_group_state::{
    InitializeShareGroupStateRequest, InitializeShareGroupStateResponse, InitializeStateResult,
    PartitionData, PartitionResult,
};

use super::state::{self, Results};
use crate::apis::{Handled, Request, ResponseAction};

pub(crate) async fn handle(request: Request) -> Handled {
    let message: InitializeShareGroupStateRequest = request.decode()?;
    let topics = message.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|it| (it.partition, operation(it)));
        (topic.topic_id, partitions.collect())
    });
    state::serve(message.group_id.into(), topics.collect(), request, respond).await
}

fn operation(it: &PartitionData) -> Option<Operation> {
    Some(Operation::Initialize {
        state_epoch: it.state_epoch,
        start_offset: Offset(it.start_offset),
    })
}

fn respond(request: &Request, results: Results) -> ResponseAction {
    let results =
        results.into_iter().map(|(topic_id, partitions)| {
            let partitions = partitions.into_iter().map(|(partition, error_code, _)| {
                PartitionResult { partition, error_code, error_message: None }
            });
            InitializeStateResult { topic_id, partitions: partitions.collect() }
        });
    request.respond_later(&InitializeShareGroupStateResponse { results: results.collect() })
}
