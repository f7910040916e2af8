//! DeleteShareGroupState (KIP-932): removes the state of share partitions.

use ringlane_share::state::Operation;
use ringlane_wire::messages::delete_share_group_state::{
    DeleteShareGroupStateRequest, DeleteShareGroupStateResponse, DeleteStateResult, PartitionResult,
};

use super::state::{self, Results};
use crate::apis::{Handled, Request, ResponseAction};

pub(crate) async fn handle(request: Request) -> Handled {
    let message: DeleteShareGroupStateRequest = request.decode()?;
    let topics = message.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|it| (it.partition, Some(Operation::Delete)));
        (topic.topic_id, partitions.collect())
    });
    state::serve(message.group_id.into(), topics.collect(), request, respond).await
}

fn respond(request: &Request, results: Results) -> ResponseAction {
    let results =
        results.into_iter().map(|(topic_id, partitions)| {
            let partitions = partitions.into_iter().map(|(partition, error_code, _)| {
                PartitionResult { partition, error_code, error_message: None }
            });
            DeleteStateResult { topic_id, partitions: partitions.collect() }
        });
    request.respond_later(&DeleteShareGroupStateResponse { results: results.collect() })
}
