//! ReadShareGroupStateSummary (KIP-932): returns start offsets, and the input of the lag.

use ringlane_share::state::Operation;
use ringlane_wire::messages::read_share_group_state_summary::{
    PartitionResult, ReadShareGroupStateSummaryRequest, ReadShareGroupStateSummaryResponse,
    ReadStateSummaryResult,
};

use super::state::{self, Results};
use crate::apis::{Handled, Request, ResponseAction};

pub(crate) async fn handle(request: Request) -> Handled {
    let message: ReadShareGroupStateSummaryRequest = request.decode()?;
    let topics = message.topics.iter().map(|topic| {
        let partitions =
            topic.partitions.iter().map(|it| (it.partition, Some(Operation::Summarize)));
        (topic.topic_id, partitions.collect())
    });
    state::serve(message.group_id.into(), topics.collect(), request, respond).await
}

fn respond(request: &Request, results: Results) -> ResponseAction {
    let results = results.into_iter().map(|(topic_id, partitions)| {
        let partitions =
            partitions.into_iter().map(|(partition, error_code, state)| PartitionResult {
                partition,
                error_code,
                error_message: None,
                state_epoch: state.state_epoch,
                leader_epoch: state.leader_epoch.0,
                start_offset: state.start_offset.0,
                delivery_complete_count: state.settled_count,
            });
        ReadStateSummaryResult { topic_id, partitions: partitions.collect() }
    });
    request.respond_later(&ReadShareGroupStateSummaryResponse { results: results.collect() })
}
