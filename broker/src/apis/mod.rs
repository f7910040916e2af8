//! The one table of APIs, and how a request becomes an answer. A row gives an API its handler; its key, name and versions
//! come from the wire crate. Dispatch, ApiVersions and the table in docs/reference/protocol.md derive from it.
//!
//! To add an API: its messages in `net/wire`, its handler in the folder of its subject, its row below.

mod admin;
mod coordinators;
mod discovery;
mod error_versions;
mod errors;
mod groups;
mod isolated;
mod operations;
mod peer;
mod records;
mod scatter;
mod telemetry;
mod throttle;
mod topics;
mod transactions;

use std::cell::Cell;
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};

use bytes::{Bytes, BytesMut};
use ringlane_reactor::Part;
use ringlane_wire::header::decode_request_header;
use ringlane_wire::{ApiKey, Decode, DecodeError, EncodeError, Message, Reader, frame};

use crate::shard::Shard;
use crate::shard::memory::MemoryReservation;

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
    ($($key:ident => $subject:ident::$module:ident;)+) => {
        /// Every API that is served, by key.
        pub const TABLE: &[Api] = &[
            $(Api { key: ApiKey::$key, handle: |request| Box::pin($subject::$module::handle(request)) },)+
        ];
    };
}

apis! {
    Produce => records::produce;
    Fetch => records::fetch;
    ListOffsets => records::list_offsets;
    Metadata => discovery::metadata;
    OffsetCommit => groups::offset_commit;
    OffsetFetch => groups::offset_fetch;
    FindCoordinator => discovery::find_coordinator;
    JoinGroup => groups::join_group;
    Heartbeat => groups::heartbeat;
    LeaveGroup => groups::leave_group;
    SyncGroup => groups::sync_group;
    DescribeGroups => groups::describe_groups;
    ListGroups => groups::list_groups;
    ApiVersions => discovery::api_versions;
    CreateTopics => admin::create_topics;
    DeleteTopics => admin::delete_topics;
    DeleteRecords => records::delete_records;
    InitProducerId => transactions::init_producer_id;
    OffsetForLeaderEpoch => records::offset_for_leader_epoch;
    AddPartitionsToTxn => transactions::add_partitions_to_txn;
    AddOffsetsToTxn => transactions::add_offsets_to_txn;
    EndTxn => transactions::end_txn;
    WriteTxnMarkers => transactions::write_txn_markers;
    TxnOffsetCommit => groups::txn_offset_commit;
    DescribeConfigs => admin::describe_configs;
    AlterConfigs => admin::alter_configs;
    AlterReplicaLogDirs => admin::alter_replica_log_dirs;
    DescribeLogDirs => admin::describe_log_dirs;
    CreatePartitions => admin::create_partitions;
    DeleteGroups => groups::delete_groups;
    ElectLeaders => admin::elect_leaders;
    IncrementalAlterConfigs => admin::incremental_alter_configs;
    AlterPartitionReassignments => admin::alter_partition_reassignments;
    ListPartitionReassignments => admin::list_partition_reassignments;
    OffsetDelete => groups::offset_delete;
    DescribeClientQuotas => admin::describe_client_quotas;
    AlterClientQuotas => admin::alter_client_quotas;
    DescribeQuorum => admin::describe_quorum;
    UpdateFeatures => admin::update_features;
    DescribeCluster => discovery::describe_cluster;
    DescribeProducers => transactions::describe_producers;
    UnregisterBroker => admin::unregister_broker;
    DescribeTransactions => transactions::describe_transactions;
    ListTransactions => transactions::list_transactions;
    GetTelemetrySubscriptions => telemetry::get_telemetry_subscriptions;
    PushTelemetry => telemetry::push_telemetry;
    ListConfigResources => admin::list_config_resources;
    DescribeTopicPartitions => discovery::describe_topic_partitions;
    AddRaftVoter => admin::add_raft_voter;
    RemoveRaftVoter => admin::remove_raft_voter;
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
    pub(crate) held: Rc<MemoryReservation>,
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
    held: &Rc<MemoryReservation>,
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
    held: &Rc<MemoryReservation>,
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
        let answer = discovery::api_versions::unsupported(request.correlation_id);
        return answer
            .map(|parts| parts.into_iter().map(Part::from).collect())
            .map(|parts| Started::done(Answer::Send(parts)))
            .map_err(|error| error.to_string());
    }
    Err(format!("version {} of {} is not served", request.version, request.key.name()))
}
