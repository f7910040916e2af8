//! Reads committed records from another replica, leader or not, as a consumer does (KIP-392).

use ringlane_batch::{Offset, batches};
use ringlane_client::ResponseFrame;
use ringlane_controller::BrokerId;
use ringlane_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use ringlane_wire::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use ringlane_wire::{ErrorCode, Request, Uuid};

use crate::partition::PartitionKey;
use crate::peers;
use crate::shard::{InterBrokerClient, Shard};

/// The first version of Fetch that names topics by id.
const FETCH_VERSION: i16 = 13;
const LIST_OFFSETS_VERSION: i16 = 8;
/// The timestamp by which ListOffsets asks for the start of the local log.
const EARLIEST_LOCAL: i64 = -4;
const FETCH_BYTES: i32 = 1 << 20;

/// Another replica of a partition.
#[derive(Clone, Copy)]
pub(crate) struct Peer<'a> {
    pub(crate) shard: &'a Shard,
    pub(crate) client: &'a InterBrokerClient,
    pub(crate) broker: BrokerId,
    pub(crate) key: PartitionKey,
}

/// Whole batches with valid checksums.
pub(crate) struct Chunk {
    pub(crate) records: Vec<u8>,
    pub(crate) next_offset: Offset,
}

impl Peer<'_> {
    /// Returns at least one batch, from the one that holds `from`.
    pub(crate) async fn read(&self, from: Offset) -> Option<Chunk> {
        // The peer sends large responses unchecked. A small one makes it find its own damage.
        for max_bytes in [FETCH_BYTES, 1] {
            let mut records = self.fetch(from, max_bytes).await?;
            let valid = batches(&records).map_while(Result::ok).take_while(|b| b.crc_is_valid());
            let (len, next_offset) =
                valid.fold((0, from), |(len, _), batch| (len + batch.len(), batch.next_offset()));
            if next_offset > from {
                records.truncate(len);
                return Some(Chunk { records, next_offset });
            }
        }
        None
    }

    /// Returns the local log start offset of a leader.
    pub(crate) async fn log_start(&self) -> Option<Offset> {
        self.list_offset(EARLIEST_LOCAL).await
    }

    /// Returns the high watermark of a leader. ListOffsets withholds it from the election until it
    /// has caught up (KIP-207), which may need the replica that is being repaired.
    pub(crate) async fn high_watermark(&self) -> Option<Offset> {
        let start = self.log_start().await?;
        let answer = self.send_fetch(start, 1).await?;
        let response = answer.decode::<FetchRequest<'_>>().ok()?;
        let found = response.responses.first()?.partitions.first()?;
        if found.error_code == ErrorCode::OFFSET_NOT_AVAILABLE {
            return Some(start);
        }
        (found.error_code == ErrorCode::NONE).then_some(Offset(found.high_watermark))
    }

    async fn send_fetch(&self, from: Offset, max_bytes: i32) -> Option<ResponseFrame> {
        let partitions = vec![FetchPartition {
            partition: self.key.1.0,
            fetch_offset: from.0,
            partition_max_bytes: max_bytes,
            ..Default::default()
        }];
        let topics = vec![FetchTopic { topic: "", topic_id: Uuid(self.key.0.0), partitions }];
        let request = FetchRequest { topics, max_bytes, ..Default::default() };
        self.call(FETCH_VERSION, &request).await
    }

    async fn fetch(&self, from: Offset, max_bytes: i32) -> Option<Vec<u8>> {
        let answer = self.send_fetch(from, max_bytes).await?;
        let response = answer.decode::<FetchRequest<'_>>().ok()?;
        let found = response.responses.first()?.partitions.first()?;
        let records = found.records.as_ref().filter(|_| found.error_code == ErrorCode::NONE)?;
        Some(records.parts().collect::<Vec<_>>().concat())
    }

    async fn list_offset(&self, timestamp: i64) -> Option<Offset> {
        let image = self.shard.image.current();
        let (name, partition_index) = (&image.topic_by_id(self.key.0)?.name, self.key.1.0);
        let wanted = ListOffsetsPartition { partition_index, timestamp, ..Default::default() };
        let topics = vec![ListOffsetsTopic { name, partitions: vec![wanted] }];
        let request = ListOffsetsRequest { replica_id: -1, topics, ..Default::default() };
        let answer = self.call(LIST_OFFSETS_VERSION, &request).await?;
        let response = answer.decode::<ListOffsetsRequest<'_>>().ok()?;
        let found = response.topics.first()?.partitions.first()?;
        (found.error_code == ErrorCode::NONE).then_some(Offset(found.offset))
    }

    async fn call(&self, version: i16, request: &impl Request) -> Option<ResponseFrame> {
        let image = self.shard.image.current();
        let endpoint = peers::endpoint(&image, &self.shard.config, self.broker, None)?;
        self.client.call(self.shard, self.broker, endpoint, version, request).await.ok()
    }
}
