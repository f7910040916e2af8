//! The one table of APIs, and how a request becomes an answer. A row gives an API its handler; its key, name and versions
//! come from the wire crate. Dispatch, ApiVersions and the table in docs/reference/protocol.md derive from it.
//!
//! To add an API: its messages in `net/wire`, its handler in a file here, its row below.

mod add_offsets_to_txn;
mod add_partitions_to_txn;
mod add_raft_voter;
mod alter_client_quotas;
mod alter_configs;
mod alter_partition_reassignments;
mod alter_replica_log_dirs;
mod api_versions;
mod broker_loggers;
mod client_metrics;
mod configs;
mod coordinators;
mod create_partitions;
mod create_topics;
mod delete_groups;
mod delete_records;
mod delete_topics;
mod describe_client_quotas;
mod describe_cluster;
mod describe_configs;
mod describe_groups;
mod describe_log_dirs;
mod describe_producers;
mod describe_quorum;
mod describe_topic_partitions;
mod describe_transactions;
mod elect_leaders;
mod end_txn;
mod error_versions;
mod errors;
mod fetch;
mod find_coordinator;
mod get_telemetry_subscriptions;
mod groups;
mod heartbeat;
mod incremental_alter_configs;
mod init_producer_id;
mod isolated;
mod join_group;
mod join_transaction;
mod leave_group;
mod list_config_resources;
mod list_groups;
mod list_offsets;
mod list_partition_reassignments;
mod list_transactions;
mod metadata;
mod offset_commit;
mod offset_delete;
mod offset_fetch;
mod offset_for_leader_epoch;
mod operations;
mod peer;
mod produce;
mod push_telemetry;
mod quorum;
mod remove_raft_voter;
mod scatter;
mod successors;
mod sync_group;
mod throttle;
mod topics;
mod transactions;
mod txn_offset_commit;
mod unregister_broker;
mod update_features;
mod write_txn_markers;

use std::cell::Cell;
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};

use bytes::{Bytes, BytesMut};
use ringlane_reactor::Part;
use ringlane_wire::header::decode_request_header;
use ringlane_wire::{ApiKey, Decode, DecodeError, EncodeError, Message, Reader, frame};

use crate::memory::Held;
use crate::shard::Shard;

pub(crate) use peer::Peer;
use throttle::Throttle;

type LocalFuture<T> = Pin<Box<dyn Future<Output = T>>>;

/// One API that the broker serves.
pub struct Api {
    /// Key, name and versions.
    pub key: ApiKey,
    handle: fn(Request) -> LocalFuture<Handled>,
}

macro_rules! apis {
    ($($key:ident => $module:ident;)+) => {
        /// Every API that is served, by key.
        pub const TABLE: &[Api] = &[
            $(Api { key: ApiKey::$key, handle: |request| Box::pin($module::handle(request)) },)+
        ];
    };
}

apis! {
    Produce => produce;
    Fetch => fetch;
    ListOffsets => list_offsets;
    Metadata => metadata;
    OffsetCommit => offset_commit;
    OffsetFetch => offset_fetch;
    FindCoordinator => find_coordinator;
    JoinGroup => join_group;
    Heartbeat => heartbeat;
    LeaveGroup => leave_group;
    SyncGroup => sync_group;
    DescribeGroups => describe_groups;
    ListGroups => list_groups;
    ApiVersions => api_versions;
    CreateTopics => create_topics;
    DeleteTopics => delete_topics;
    DeleteRecords => delete_records;
    InitProducerId => init_producer_id;
    OffsetForLeaderEpoch => offset_for_leader_epoch;
    AddPartitionsToTxn => add_partitions_to_txn;
    AddOffsetsToTxn => add_offsets_to_txn;
    EndTxn => end_txn;
    WriteTxnMarkers => write_txn_markers;
    TxnOffsetCommit => txn_offset_commit;
    DescribeConfigs => describe_configs;
    AlterConfigs => alter_configs;
    AlterReplicaLogDirs => alter_replica_log_dirs;
    DescribeLogDirs => describe_log_dirs;
    CreatePartitions => create_partitions;
    DeleteGroups => delete_groups;
    ElectLeaders => elect_leaders;
    IncrementalAlterConfigs => incremental_alter_configs;
    AlterPartitionReassignments => alter_partition_reassignments;
    ListPartitionReassignments => list_partition_reassignments;
    OffsetDelete => offset_delete;
    DescribeClientQuotas => describe_client_quotas;
    AlterClientQuotas => alter_client_quotas;
    DescribeQuorum => describe_quorum;
    UpdateFeatures => update_features;
    DescribeCluster => describe_cluster;
    DescribeProducers => describe_producers;
    UnregisterBroker => unregister_broker;
    DescribeTransactions => describe_transactions;
    ListTransactions => list_transactions;
    GetTelemetrySubscriptions => get_telemetry_subscriptions;
    PushTelemetry => push_telemetry;
    ListConfigResources => list_config_resources;
    DescribeTopicPartitions => describe_topic_partitions;
    AddRaftVoter => add_raft_voter;
    RemoveRaftVoter => remove_raft_voter;
}

/// What a connection does with a request's outcome.
#[derive(Debug)]
pub(crate) enum Answer {
    /// Sends it.
    Send(Vec<Part>),
    /// Sends nothing: a produce with acks=0.
    Nothing,
    /// Closes, for this reason.
    Close(String),
}

/// A request that has begun.
pub(crate) enum Started {
    /// It is answered.
    Done(Cell<Option<Answer>>),
    /// What must happen in the order of arrival has happened; the rest may overlap with later requests.
    Waiting(LocalFuture<Answer>),
}

impl Started {
    fn done(answer: Answer) -> Self {
        Self::Done(Cell::new(Some(answer)))
    }

    /// The answer, when it is there. Gives it once.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Answer> {
        match self {
            Self::Done(answer) => Poll::Ready(answer.take().expect("an answer is given once")),
            Self::Waiting(future) => future.as_mut().poll(cx),
        }
    }
}

/// What a handler gives: the request has begun, or the connection closes because its bytes mean nothing.
pub(crate) type Handled = Result<Started, Refusal>;

/// Why a connection closes: what the client sent is not the protocol.
#[derive(Debug)]
pub(crate) struct Refusal(String);

impl From<DecodeError> for Refusal {
    fn from(error: DecodeError) -> Self {
        Self(format!("the request does not decode: {error}"))
    }
}

impl From<EncodeError> for Refusal {
    fn from(error: EncodeError) -> Self {
        Self(format!("the answer has no form in the version asked for: {error}"))
    }
}

/// Where a client came from, and to which listener.
pub(crate) struct Client<'a> {
    pub(crate) peer: &'a Rc<Peer>,
    pub(crate) listener: &'a Rc<str>,
}

/// One request: its frame, its header's facts, and the shard that it reached.
pub(crate) struct Request {
    /// The shard whose connection received it.
    pub(crate) shard: Rc<Shard>,
    /// Its bytes on the account of its connection. Work that outlives the connection keeps it.
    pub(crate) held: Rc<Held>,
    /// Which API.
    pub(crate) key: ApiKey,
    /// Which version of it, one that is served.
    pub(crate) version: i16,
    /// What the client calls itself.
    pub(crate) client_id: String,
    /// The address that the client connected from.
    pub(crate) client_host: String,
    /// The listener that it reached: clients are told the addresses of the same one.
    pub(crate) listener: Rc<str>,
    peer: Rc<Peer>,
    throttle: Throttle,
    correlation_id: i32,
    frame: Bytes,
    body_start: usize,
}

impl Request {
    /// The request's message, borrowed from its frame. What follows it is passed over, as Kafka does: librdkafka 2.16 asks for
    /// the metadata of all topics with three bytes too many (confluentinc/librdkafka#5049).
    fn decode<'a, M: Decode<'a>>(&'a self) -> Result<M, Refusal> {
        let mut reader = Reader::new(&self.frame[self.body_start..]);
        Ok(M::decode(&mut reader, self.version)?)
    }

    /// A slice of the frame as shared bytes.
    fn share(&self, slice: &[u8]) -> Bytes {
        self.frame.slice_ref(slice)
    }

    /// Where in the frame `slice` of it begins.
    fn position_of(&self, slice: &[u8]) -> usize {
        slice.as_ptr().addr() - self.frame.as_ptr().addr()
    }

    /// Takes the frame out of the request, to change it in place. Nothing can be decoded any more.
    fn take_frame(&mut self) -> BytesMut {
        // Nobody else has it, so nothing is copied.
        std::mem::take(&mut self.frame).into()
    }

    /// The frame of the answer.
    fn encode(&self, response: &impl Message) -> Result<Answer, Refusal> {
        self.encode_around(response, |len| panic!("nobody said where {len} bytes of records are"))
    }

    /// The same, where `elsewhere` gives the records that are not in memory, in order.
    fn encode_around(
        &self,
        response: &impl Message,
        elsewhere: impl FnMut(usize) -> Part,
    ) -> Result<Answer, Refusal> {
        let (version, id) = (self.version, self.correlation_id);
        let pause_ms = self.throttle_time_ms();
        let (parts, errors) =
            frame::encode_throttled_response(version, id, pause_ms, response, elsewhere)?;
        self.shard.metrics.count_errors(self.key, &errors);
        Ok(Answer::Send(parts))
    }

    /// Ends the request with this answer.
    fn answer(&self, response: &impl Message) -> Handled {
        Ok(Started::done(self.encode(response)?))
    }

    /// The same, for the end of a waiting future.
    fn answer_later(&self, response: &impl Message) -> Answer {
        self.encode(response).unwrap_or_else(|refusal| Answer::Close(refusal.0))
    }
}

/// Begins the request in `frame`, which came from `client` and whose bytes `held` has.
///
/// # Errors
/// Why the connection is to be closed.
pub(crate) async fn start(
    shard: &Rc<Shard>,
    client: &Client<'_>,
    held: &Rc<Held>,
    frame: Bytes,
) -> Result<Started, String> {
    let mut request = parse(shard, client, held, frame)?;
    shard.metrics.requests.increment();
    if !request.key.versions().contains(&request.version) {
        return unsupported_version(&request);
    }
    let api = TABLE.iter().find(|api| api.key == request.key);
    let api = api.ok_or_else(|| format!("the API {} is not served", request.key.name()))?;
    let Some(stopwatch) = request.stopwatch() else {
        return (api.handle)(request).await.map_err(|refusal| refusal.0);
    };
    request.throttle.stopwatch = Some(stopwatch.clone());
    let started = stopwatch.measure((api.handle)(request)).await.map_err(|refusal| refusal.0)?;
    Ok(match started {
        Started::Waiting(rest) => {
            Started::Waiting(Box::pin(async move { stopwatch.measure(rest).await }))
        }
        done @ Started::Done(_) => done,
    })
}

fn parse(
    shard: &Rc<Shard>,
    client: &Client<'_>,
    held: &Rc<Held>,
    frame: Bytes,
) -> Result<Request, String> {
    let (header, reader) = decode_request_header(&frame)
        .map_err(|error| format!("the request header does not decode: {error}"))?;
    let key = ApiKey::from_code(header.api_key)
        .ok_or_else(|| format!("no API has the key {}", header.api_key))?;
    let body_start = frame.len() - reader.remaining();
    let client_id = header.client_id.unwrap_or_default().to_owned();
    let (version, correlation_id) = (header.api_version, header.correlation_id);
    let client_host = format!("/{}", client.peer.address.ip());
    Ok(Request {
        shard: shard.clone(),
        held: held.clone(),
        key,
        version,
        client_id,
        client_host,
        listener: client.listener.clone(),
        peer: client.peer.clone(),
        throttle: Throttle::default(),
        correlation_id,
        frame,
        body_start,
    })
}

/// KIP-511: a client that is newer than the broker learns the versions of ApiVersions from an answer in version 0. No other
/// API has a form for this, so the connection closes, as Kafka's does.
fn unsupported_version(request: &Request) -> Result<Started, String> {
    if request.key == ApiKey::ApiVersions {
        let answer = api_versions::unsupported(request.correlation_id);
        return answer
            .map(|parts| parts.into_iter().map(Part::from).collect())
            .map(|parts| Started::done(Answer::Send(parts)))
            .map_err(|error| error.to_string());
    }
    Err(format!("version {} of {} is not served", request.version, request.key.name()))
}
