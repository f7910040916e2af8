//! DescribeProducers (KIP-664): the producers that a replica remembers, and their open
//! transactions. Followers respond too.

use ringlane_acl::{Operation, Resource};
use ringlane_batch::PartitionIndex;
use ringlane_storage::ProducerEntry;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::describe_producers::{
    DescribeProducersRequest, DescribeProducersResponse, PartitionResponse, ProducerState,
    TopicResponse,
};

use crate::apis::{Handled, Request, scatter, topics};
use crate::shard::Shard;

pub(crate) async fn handle(request: Request) -> Handled {
    let message: DescribeProducersRequest = request.decode()?;
    let (shard, image) = (&request.shard, request.shard.image.current());
    let keys = message.topics.iter().flat_map(|topic| {
        topic.partition_indexes.iter().map(|&index| {
            request.require(Operation::Read, Resource::topic(topic.name))?;
            let topic = image.topic(topic.name).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
            Ok((topics::holder(shard, topic, index)?, (topic.id, PartitionIndex(index))))
        })
    });
    let producers = |shard: &Shard, key| Ok(topics::held(shard, key, -1)?.producers());
    let mut results = scatter::look_up(shard, keys, producers).await.into_iter();
    let mut responses = Vec::with_capacity(message.topics.len());
    for topic in &message.topics {
        let mut partitions = Vec::with_capacity(topic.partition_indexes.len());
        for (&partition_index, found) in topic.partition_indexes.iter().zip(&mut results) {
            let error_code = found.as_ref().err().copied().unwrap_or(ErrorCode::NONE);
            let active_producers = found.unwrap_or_default().iter().map(state).collect();
            partitions.push(PartitionResponse {
                partition_index,
                error_code,
                active_producers,
                ..Default::default()
            });
        }
        responses.push(TopicResponse { name: topic.name, partitions });
    }
    request.answer(&DescribeProducersResponse { topics: responses, ..Default::default() })
}

fn state(producer: &ProducerEntry) -> ProducerState {
    ProducerState {
        producer_id: producer.producer_id.0,
        producer_epoch: i32::from(producer.producer_epoch.0),
        last_sequence: producer.last_sequence.0,
        last_timestamp: producer.last_timestamp.0,
        coordinator_epoch: producer.coordinator_epoch,
        current_txn_start_offset: producer.transaction_start.map_or(-1, |start| start.0),
    }
}
