//! Sends an operation to the share coordinator of another broker, in Kafka's requests.

use ringlane_batch::{LeaderEpoch, Offset};
use ringlane_client::ResponseFrame;
use ringlane_controller::{BrokerId, ShardIndex};
use ringlane_share::state::{Operation, Response, State, StateBatch, StateKey};
use ringlane_wire::messages::{
    delete_share_group_state as delete, initialize_share_group_state as initialize,
    read_share_group_state as read, read_share_group_state_summary as summary,
    write_share_group_state as write,
};
use ringlane_wire::{ErrorCode, Request, Uuid};

use crate::peers;
use crate::shard::Shard;

const MALFORMED: ErrorCode = ErrorCode::UNKNOWN_SERVER_ERROR;

/// The five APIs nest a partition in the same way, in types of their own. This sends one
/// partition, returns on an error, and evaluates `$state` for its result.
macro_rules! exchange {
    ($call:ident, $api:ident::{$request:ident, $topic:ident} $version:literal, $partition:expr,
     |$result:pat_param| $state:expr) => {{
        let topic_id = Uuid($call.key.partition.0.0);
        let topics = vec![$api::$topic { topic_id, partitions: vec![$partition] }];
        let request = $api::$request { group_id: &$call.key.group, topics };
        let frame = $call.send($version, &request).await?;
        let response = frame.decode::<$api::$request<'_>>().map_err(|_| MALFORMED)?;
        let result = response.results.first().and_then(|topic| topic.partitions.first());
        match result.ok_or(MALFORMED)? {
            failed if !failed.error_code.is_none() => Err(failed.error_code),
            $result => Ok($state),
        }
    }};
}

struct Call<'a> {
    shard: &'a Shard,
    target: (BrokerId, ShardIndex),
    key: &'a StateKey,
    partition: i32,
}

/// Sends the operation once.
pub(super) async fn call(
    shard: &Shard,
    target: (BrokerId, ShardIndex),
    key: &StateKey,
    operation: &Operation,
) -> Response {
    let call = Call { shard, target, key, partition: key.partition.1.0 };
    match *operation {
        Operation::Initialize { state_epoch, start_offset } => {
            call.initialize(state_epoch, start_offset.0).await
        }
        Operation::Read(leader_epoch) => call.read(leader_epoch).await,
        Operation::Write(ref change) => call.write(change).await,
        Operation::Summarize => call.summarize().await,
        Operation::Delete => call.delete().await,
    }
}

impl Call<'_> {
    async fn initialize(&self, state_epoch: i32, start_offset: i64) -> Response {
        exchange!(
            self,
            initialize::{InitializeShareGroupStateRequest, InitializeStateData} 0,
            initialize::PartitionData { partition: self.partition, state_epoch, start_offset },
            |_| State::default()
        )
    }

    async fn read(&self, leader_epoch: LeaderEpoch) -> Response {
        let batch = |it: &read::StateBatch| {
            let (first, last) = (it.first_offset, it.last_offset);
            StateBatch::from_fields(first, last, it.delivery_state, it.delivery_count)
                .ok_or(MALFORMED)
        };
        exchange!(
            self,
            read::{ReadShareGroupStateRequest, ReadStateData} 0,
            read::PartitionData { partition: self.partition, leader_epoch: leader_epoch.0 },
            |result| State {
                state_epoch: result.state_epoch,
                leader_epoch,
                start_offset: Offset(result.start_offset),
                batches: result.state_batches.iter().map(batch).collect::<Result<_, _>>()?,
                ..State::default()
            }
        )
    }

    async fn write(&self, change: &State) -> Response {
        let batches = change.batches.iter().map(|batch| write::StateBatch {
            first_offset: batch.offsets.start.0,
            last_offset: batch.offsets.end.0 - 1,
            delivery_state: batch.state.code(),
            delivery_count: batch.delivery_count,
        });
        exchange!(
            self,
            write::{WriteShareGroupStateRequest, WriteStateData} 0,
            write::PartitionData {
                partition: self.partition,
                state_epoch: change.state_epoch,
                leader_epoch: change.leader_epoch.0,
                start_offset: change.start_offset.0,
                state_batches: batches.collect(),
                ..Default::default()
            },
            |_| State::default()
        )
    }

    async fn summarize(&self) -> Response {
        exchange!(
            self,
            summary::{ReadShareGroupStateSummaryRequest, ReadStateSummaryData} 1,
            summary::PartitionData { partition: self.partition, leader_epoch: -1 },
            |result| State {
                state_epoch: result.state_epoch,
                leader_epoch: LeaderEpoch(result.leader_epoch),
                start_offset: Offset(result.start_offset),
                settled_count: result.delivery_complete_count,
                ..State::default()
            }
        )
    }

    async fn delete(&self) -> Response {
        exchange!(
            self,
            delete::{DeleteShareGroupStateRequest, DeleteStateData} 0,
            delete::PartitionData { partition: self.partition },
            |_| State::default()
        )
    }

    async fn send(&self, version: i16, request: &impl Request) -> Result<ResponseFrame, ErrorCode> {
        let (shard, (broker, core)) = (self.shard, self.target);
        let image = shard.image.current();
        let endpoint = peers::endpoint(&image, &shard.config, broker, Some(core));
        let endpoint = endpoint.ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
        let frame = shard.share.state_client.call(shard, broker, endpoint, version, request).await;
        frame.map_err(|_| ErrorCode::NETWORK_EXCEPTION)
    }
}
