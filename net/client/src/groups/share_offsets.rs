//! The start offsets of a share group, which have APIs of their own (KIP-932).

use std::collections::BTreeMap;

use ringlane_wire::messages::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use ringlane_wire::messages::delete_share_group_offsets::DeleteShareGroupOffsetsRequestTopic;
use ringlane_wire::messages::describe_share_group_offsets::DescribeShareGroupOffsetsRequestGroup;
use ringlane_wire::messages::{
    AlterShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequest,
};

use super::model::{GroupOffset, Progress};
use crate::client::Client;
use crate::error::Error;

pub(super) async fn fetch(client: &Client, id: &str) -> Result<Vec<Progress>, Error> {
    let groups = vec![DescribeShareGroupOffsetsRequestGroup { group_id: id, topics: None }];
    let request = DescribeShareGroupOffsetsRequest { groups };
    let fetched = client.call_coordinator(id, &request, |answer| {
        let response = answer.decode::<DescribeShareGroupOffsetsRequest<'_>>()?;
        let group = response.groups.first().ok_or_else(|| answer.lacks(id))?;
        answer.check(group.error_code, id, group.error_message)?;
        let known = |number: i64| (number >= 0).then_some(number);
        let mut rows = Vec::new();
        for topic in &group.topics {
            for partition in &topic.partitions {
                answer.check(partition.error_code, topic.topic_name, partition.error_message)?;
                rows.push(Progress {
                    topic: topic.topic_name.to_owned(),
                    partition: partition.partition_index,
                    committed: known(partition.start_offset),
                    lag: known(partition.lag),
                    ..Default::default()
                });
            }
        }
        Ok(rows)
    });
    fetched.await
}

pub(super) async fn alter(client: &Client, id: &str, to: &[GroupOffset]) -> Result<(), Error> {
    let mut topics: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for at in to {
        topics.entry(&at.topic).or_default().push(AlterShareGroupOffsetsRequestPartition {
            partition_index: at.partition,
            start_offset: at.offset,
        });
    }
    let topic =
        |(topic_name, partitions)| AlterShareGroupOffsetsRequestTopic { topic_name, partitions };
    let topics = topics.into_iter().map(topic).collect();
    let request = AlterShareGroupOffsetsRequest { group_id: id, topics };
    let altered = client.call_coordinator(id, &request, |answer| {
        let response = answer.decode::<AlterShareGroupOffsetsRequest<'_>>()?;
        answer.check(response.error_code, id, response.error_message)?;
        for topic in &response.responses {
            for partition in &topic.partitions {
                answer.check(partition.error_code, topic.topic_name, partition.error_message)?;
            }
        }
        Ok(())
    });
    altered.await
}

pub(super) async fn delete(client: &Client, id: &str, topic_name: &str) -> Result<(), Error> {
    let topics = vec![DeleteShareGroupOffsetsRequestTopic { topic_name }];
    let request = DeleteShareGroupOffsetsRequest { group_id: id, topics };
    let deleted = client.call_coordinator(id, &request, |answer| {
        let response = answer.decode::<DeleteShareGroupOffsetsRequest<'_>>()?;
        answer.check(response.error_code, id, response.error_message)?;
        let mut topics = response.responses.iter();
        // Not retried: a topic without offsets gets a code that is retriable elsewhere.
        Ok(topics.try_for_each(|it| answer.check(it.error_code, topic_name, it.error_message)))
    });
    deleted.await?
}
