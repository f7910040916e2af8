//! The one table of APIs, and how a frame reaches its handler. A row gives an API its handler; its
//! key, name and versions come from the wire crate. ApiVersions and the table in
//! docs/reference/protocol.md derive from it.

use std::rc::Rc;

use bytes::Bytes;
use ringlane_acl::{Operation, ResourceType};
use ringlane_reactor::{Meter, Part};
use ringlane_wire::ApiKey;
use ringlane_wire::header::decode_request_header;

use super::throttle::Throttle;
use super::{
    Api, Client, Handled, LocalFuture, Request, ResponseAction, Started, access, admin, discovery,
    groups, large_responses, listeners, manage, records, security, share, telemetry, traffic,
    transactions,
};
use crate::shard::Shard;
use crate::shard::memory::MemoryReservation;

/// A row is `Key => handler, [permissions]`, and ends in `audited` if the API administers anything.
/// The list cannot be omitted or empty: an API without checks says `[anyone]`.
macro_rules! apis {
    (@permissions [anyone]) => { &[] };
    (@permissions [$($operation:ident $resource:ident),+]) => {
        &[$((Operation::$operation, ResourceType::$resource)),+]
    };
    (@is_audited) => { false };
    (@is_audited audited) => { true };
    ($($key:ident => $($module:ident)::+, $permissions:tt $($audited:ident)?;)+) => {
        /// Every API that is served, by key.
        pub const TABLE: &[Api] = &[$(Api {
            key: ApiKey::$key,
            permissions: apis!(@permissions $permissions),
            is_audited: apis!(@is_audited $($audited)?),
            handle: |request| Box::pin($($module::)+handle(request)),
        },)+];
    };
}

apis! {
    Produce => records::produce, [Write Topic, Write TransactionalId, ClusterAction Cluster];
    Fetch => records::fetch, [Read Topic, ClusterAction Cluster];
    ListOffsets => records::list_offsets, [Describe Topic];
    Metadata => discovery::metadata,
        [Describe Topic, Create Topic, Create Cluster, Describe Cluster] audited;
    OffsetCommit => groups::offset_commit, [Read Group, Read Topic];
    OffsetFetch => groups::offset_fetch, [Describe Group, Describe Topic];
    FindCoordinator => discovery::find_coordinator,
        [Describe Group, Describe TransactionalId, ClusterAction Cluster];
    JoinGroup => groups::join_group, [Read Group];
    Heartbeat => groups::heartbeat, [Read Group];
    LeaveGroup => groups::leave_group, [Read Group];
    SyncGroup => groups::sync_group, [Read Group];
    DescribeGroups => groups::describe_groups, [Describe Group];
    ListGroups => groups::list_groups, [Describe Cluster, Describe Group];
    SaslHandshake => security::sasl_handshake, [anyone];
    ApiVersions => discovery::api_versions, [anyone];
    CreateTopics => admin::delegated,
        [Create Cluster, Create Topic, DescribeConfigs Topic] audited;
    DeleteTopics => admin::delegated, [Delete Cluster, Delete Topic, Describe Topic] audited;
    DeleteRecords => records::delete_records, [Delete Topic] audited;
    InitProducerId => transactions::init_producer_id,
        [Write TransactionalId, Write Topic, IdempotentWrite Cluster];
    OffsetForLeaderEpoch => records::offset_for_leader_epoch,
        [Describe Topic, ClusterAction Cluster];
    AddPartitionsToTxn => transactions::add_partitions_to_txn,
        [Write TransactionalId, Write Topic, ClusterAction Cluster];
    AddOffsetsToTxn => transactions::add_offsets_to_txn, [Write TransactionalId, Read Group];
    EndTxn => transactions::end_txn, [Write TransactionalId];
    WriteTxnMarkers => transactions::write_txn_markers,
        [ClusterAction Cluster, Alter Cluster] audited;
    TxnOffsetCommit => groups::txn_offset_commit, [Write TransactionalId, Read Group, Read Topic];
    DescribeAcls => security::describe_acls, [Describe Cluster];
    CreateAcls => security::create_acls, [Alter Cluster] audited;
    DeleteAcls => security::delete_acls, [Alter Cluster] audited;
    DescribeConfigs => admin::delegated,
        [DescribeConfigs Topic, DescribeConfigs Group, DescribeConfigs Cluster];
    AlterConfigs => admin::delegated,
        [AlterConfigs Topic, AlterConfigs Group, AlterConfigs Cluster] audited;
    AlterReplicaLogDirs => admin::alter_replica_log_dirs, [Alter Cluster] audited;
    DescribeLogDirs => admin::describe_log_dirs, [Describe Cluster];
    SaslAuthenticate => security::sasl_authenticate, [anyone];
    CreatePartitions => admin::delegated, [Alter Topic] audited;
    CreateDelegationToken => security::create_delegation_token, [CreateTokens User] audited;
    RenewDelegationToken => security::renew_delegation_token, [anyone] audited;
    ExpireDelegationToken => security::expire_delegation_token, [Alter Cluster] audited;
    DescribeDelegationToken => security::describe_delegation_token,
        [Describe DelegationToken, DescribeTokens User];
    DeleteGroups => groups::delete_groups, [Delete Group] audited;
    ElectLeaders => admin::delegated, [Alter Cluster] audited;
    IncrementalAlterConfigs => admin::delegated,
        [AlterConfigs Topic, AlterConfigs Group, AlterConfigs Cluster] audited;
    AlterPartitionReassignments => admin::delegated, [Alter Cluster] audited;
    ListPartitionReassignments => admin::delegated, [Describe Cluster];
    OffsetDelete => groups::offset_delete, [Delete Group, Read Topic] audited;
    DescribeClientQuotas => admin::describe_client_quotas, [DescribeConfigs Cluster];
    AlterClientQuotas => admin::alter_client_quotas, [AlterConfigs Cluster] audited;
    DescribeUserScramCredentials => security::describe_user_scram_credentials, [Describe Cluster];
    AlterUserScramCredentials => security::alter_user_scram_credentials, [Alter Cluster] audited;
    DescribeQuorum => admin::describe_quorum, [Describe Cluster];
    UpdateFeatures => admin::update_features, [Alter Cluster] audited;
    DescribeCluster => discovery::describe_cluster, [Describe Cluster, Alter Cluster];
    DescribeProducers => transactions::describe_producers, [Read Topic];
    UnregisterBroker => admin::delegated, [Alter Cluster] audited;
    DescribeTransactions => transactions::describe_transactions,
        [Describe TransactionalId, Describe Topic];
    ListTransactions => transactions::list_transactions, [Describe TransactionalId];
    ConsumerGroupHeartbeat => groups::consumer_group_heartbeat, [Read Group, Describe Topic];
    ConsumerGroupDescribe => groups::consumer_group_describe, [Describe Group, Describe Topic];
    GetTelemetrySubscriptions => telemetry::get_telemetry_subscriptions, [anyone];
    PushTelemetry => telemetry::push_telemetry, [anyone];
    ListConfigResources => admin::delegated, [DescribeConfigs Cluster];
    DescribeTopicPartitions => discovery::describe_topic_partitions, [Describe Topic];
    ShareGroupHeartbeat => groups::share_group_heartbeat, [Read Group, Describe Topic];
    ShareGroupDescribe => groups::share_group_describe, [Describe Group, Describe Topic];
    ShareFetch => share::share_fetch, [Read Group, Read Topic];
    ShareAcknowledge => share::share_acknowledge, [Read Group, Read Topic];
    AddRaftVoter => admin::add_raft_voter, [Alter Cluster] audited;
    RemoveRaftVoter => admin::remove_raft_voter, [Alter Cluster] audited;
    InitializeShareGroupState => share::initialize_state, [ClusterAction Cluster];
    ReadShareGroupState => share::read_state, [ClusterAction Cluster];
    WriteShareGroupState => share::write_state, [ClusterAction Cluster];
    DeleteShareGroupState => share::delete_state, [ClusterAction Cluster];
    ReadShareGroupStateSummary => share::read_state_summary, [ClusterAction Cluster];
    StreamsGroupHeartbeat => groups::streams_group_heartbeat,
        [Read Group, Describe Topic, Create Topic, Create Cluster] audited;
    StreamsGroupDescribe => groups::streams_group_describe, [Describe Group, Describe Topic];
    DescribeShareGroupOffsets => share::describe_offsets, [Describe Group, Describe Topic];
    AlterShareGroupOffsets => share::alter_offsets, [Read Group, Read Topic] audited;
    DeleteShareGroupOffsets => share::delete_offsets, [Delete Group, Read Topic] audited;
    StreamsGroupTopologyDescriptionUpdate => groups::streams_topology_description, [Read Group];
    UnregisterController => admin::unregister_controller, [Alter Cluster] audited;
    Manage => manage,
        [Describe Cluster, Alter Cluster, ClusterAction Cluster, DescribeConfigs Cluster,
         AlterConfigs Cluster, Delete Cluster, Describe Topic, Read Topic, Delete Topic,
         Describe Group, Describe TransactionalId] audited;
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
    // It precedes the login, so it would give every client a second, anonymous series.
    if request.key != ApiKey::ApiVersions {
        traffic::count_for_client(&request, |traffic| traffic.requests += 1);
    }
    if !request.key.versions().contains(&request.version) {
        return unsupported_version(&request);
    }
    if request.key != ApiKey::Produce && !request.peer.unacknowledged.borrow().is_empty() {
        Box::pin(records::produce::await_unacknowledged(&request)).await;
    }
    let meter = request.meter();
    let handled = if large_responses::may_follow(&request) {
        Ok(large_responses::start(request, meter.or_else(Meter::current), run))
    } else if meter.is_some() || request.api.is_audited {
        // The connection's own measurement begins with its next poll.
        Meter::follow(meter, run(request)).await
    } else if request.key == ApiKey::Produce {
        // The same handler as in the table, without the box.
        records::produce::handle(request).await
    } else {
        (request.api.handle)(request).await
    };
    handled.map_err(|refusal| refusal.0)
}

fn run(request: Request) -> LocalFuture<Handled> {
    if request.api.is_audited && request.shard.audit.is_enabled() {
        let (reactor, handler) = (request.shard.reactor.clone(), (request.api.handle)(request));
        return Box::pin(async move { access::uncancellable(&reactor, handler).await });
    }
    (request.api.handle)(request)
}

fn parse(
    shard: &Rc<Shard>,
    client: &Client<'_>,
    held: &Rc<MemoryReservation>,
    frame: Bytes,
) -> Result<Request, String> {
    let (header, reader) = decode_request_header(&frame)
        .map_err(|error| format!("cannot decode the request header: {error}"))?;
    let key = ApiKey::from_code(header.api_key)
        .ok_or_else(|| format!("unknown API key {}", header.api_key))?;
    let body_start = frame.len() - reader.remaining();
    let client_id = client.peer.client_id(header.client_id.unwrap_or_default());
    let (version, correlation_id) = (header.api_version, header.correlation_id);
    let api = TABLE.iter().find(|api| api.key == key);
    let api = api.ok_or_else(|| format!("the API {} is not supported", key.name()))?;
    if !listeners::serves(shard, client.peer, key) {
        return Err(format!("{} is not supported on a controller listener", key.name()));
    }
    Ok(Request {
        shard: shard.clone(),
        held: held.clone(),
        key,
        version,
        client_id,
        session: client.peer.session(),
        api,
        listener: client.listener.clone(),
        peer: client.peer.clone(),
        throttle: Throttle::default(),
        correlation_id,
        frame,
        body_start,
    })
}

/// KIP-511: a client that is newer than the broker learns the versions of ApiVersions from a
/// response in version 0. No other API has a form for this, so the connection closes, as in Kafka.
fn unsupported_version(request: &Request) -> Result<Started, String> {
    if request.key == ApiKey::ApiVersions {
        let answer = discovery::api_versions::unsupported(request.correlation_id);
        return answer
            .map(|parts| parts.into_iter().map(Part::from).collect())
            .map(|parts| Started::Done(ResponseAction::Send(parts)))
            .map_err(|error| error.to_string());
    }
    Err(format!("version {} of {} is not supported", request.version, request.key.name()))
}
