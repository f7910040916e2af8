//! OffsetDelete (KIP-496): deletes offsets of topics that a group no longer consumes.

use ringlane_batch::PartitionIndex;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::offset_delete::{
    OffsetDeleteRequest, OffsetDeleteResponse, OffsetDeleteResponsePartition,
    OffsetDeleteResponseTopic,
};

use crate::apis::{Handled, Request, groups};
use crate::group::Answer;

pub(crate) async fn handle(request: Request) -> Handled {
    let message: OffsetDeleteRequest = request.decode()?;
    let image = request.shard.image.current();
    let exists = |topic: &str, index| image.partition(topic, PartitionIndex(index)).is_some();
    let named = message.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|partition| (topic.name, partition.partition_index))
    });
    let known = named.filter(|(topic, index)| exists(topic, *index));
    let known = known.map(|(topic, index)| (topic.to_owned(), index)).collect();
    let mut outcomes = match delete(&request, message.group_id, known).await {
        Ok(outcomes) => outcomes.into_iter(),
        Err(error_code) => {
            return request.answer(&OffsetDeleteResponse { error_code, ..Default::default() });
        }
    };
    let topics = message.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            let partition_index = partition.partition_index;
            let error_code = match exists(topic.name, partition_index) {
                true => outcomes.next().unwrap_or(ErrorCode::UNKNOWN_SERVER_ERROR),
                false => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            };
            OffsetDeleteResponsePartition { partition_index, error_code }
        });
        OffsetDeleteResponseTopic { name: topic.name, partitions: partitions.collect() }
    });
    let topics = topics.collect();
    request.answer(&OffsetDeleteResponse { topics, ..Default::default() })
}

/// Returns what became of each partition, in order.
async fn delete(
    request: &Request,
    group_id: &str,
    partitions: Vec<(String, i32)>,
) -> Result<Vec<ErrorCode>, ErrorCode> {
    let name = group_id.to_owned();
    let answer = groups::ask(&request.shard, group_id, move |groups, token, _| {
        groups.delete_offsets(token, &name, &partitions)
    });
    match answer.await? {
        Answer::DeleteOffsets(_, Ok(outcomes)) => {
            Ok(outcomes.into_iter().map(groups::code_of).collect())
        }
        Answer::DeleteOffsets(_, Err(error)) => Err(groups::code(error)),
        _ => Err(ErrorCode::UNKNOWN_SERVER_ERROR),
    }
}
