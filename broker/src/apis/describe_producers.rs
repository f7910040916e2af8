//! DescribeProducers (KIP-664): the producers that a replica remembers, and their open
//! transactions. Followers respond too.

use std::rc::Rc;

use ringlane_batch::PartitionIndex;
use ringlane_storage::ProducerEntry;
use ringlane_wire::ErrorCode;
use ringlane_wire::messages::describe_producers::{
    DescribeProducersRequest, DescribeProducersResponse, PartitionResponse, ProducerState,
    TopicResponse,
};

use super::{Handled, Request, topics};
use crate::shard::Shard;

pub(super) async fn handle(request: Request) -> Handled {
    let message: DescribeProducersRequest = request.decode()?;
    let mut responses = Vec::with_capacity(message.topics.len());
    for topic in &message.topics {
        let mut partitions = Vec::with_capacity(topic.partition_indexes.len());
        for &partition_index in &topic.partition_indexes {
            let found = producers(&request.shard, topic.name, partition_index).await;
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

async fn producers(
    shard: &Rc<Shard>,
    topic: &str,
    index: i32,
) -> Result<Vec<ProducerEntry>, ErrorCode> {
    let image = shard.image.current();
    let topic = image.topic(topic).ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?;
    let owner = topics::holder(shard, topic, index)?;
    let key = (topic.id, PartitionIndex(index));
    let look = move |shard: &Rc<Shard>| {
        let replica = topics::held(shard, key, -1);
        std::future::ready(replica.map(|partition| partition.log.producers()))
    };
    shard.router.call(shard, owner, look).await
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
