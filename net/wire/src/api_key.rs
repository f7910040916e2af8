//! The one list of APIs: key, versions, messages. Everything that exists once an API is derived from its row.

use std::ops::RangeInclusive;

use crate::message::{Message, Request};
use crate::messages::*;

/// Calls the macro named with the rows
/// `Name = key, versions, first flexible version, request => response;`.
/// Versions are those of Kafka 4.4's schemas less the unstable ones. An API without a flexible
/// version names the one after its last.
#[macro_export]
macro_rules! for_each_api {
    ($callback:ident) => {
        $callback! {
            Produce = 0, 3..=13, flexible 9: ProduceRequest<'_> => ProduceResponse<'a>;
            Fetch = 1, 4..=18, flexible 12: FetchRequest<'_> => FetchResponse<'a>;
            ListOffsets = 2, 1..=11, flexible 6: ListOffsetsRequest<'_> => ListOffsetsResponse<'a>;
            Metadata = 3, 0..=13, flexible 9: MetadataRequest<'_> => MetadataResponse<'a>;
            OffsetCommit = 8, 2..=10, flexible 8: OffsetCommitRequest<'_> => OffsetCommitResponse<'a>;
            OffsetFetch = 9, 1..=10, flexible 6: OffsetFetchRequest<'_> => OffsetFetchResponse<'a>;
            FindCoordinator = 10, 0..=6, flexible 3:
                FindCoordinatorRequest<'_> => FindCoordinatorResponse<'a>;
            JoinGroup = 11, 0..=9, flexible 6: JoinGroupRequest<'_> => JoinGroupResponse<'a>;
            Heartbeat = 12, 0..=4, flexible 4: HeartbeatRequest<'_> => HeartbeatResponse;
            LeaveGroup = 13, 0..=5, flexible 4: LeaveGroupRequest<'_> => LeaveGroupResponse<'a>;
            SyncGroup = 14, 0..=5, flexible 4: SyncGroupRequest<'_> => SyncGroupResponse<'a>;
            DescribeGroups = 15, 0..=6, flexible 5:
                DescribeGroupsRequest<'_> => DescribeGroupsResponse<'a>;
            ListGroups = 16, 0..=5, flexible 3: ListGroupsRequest<'_> => ListGroupsResponse<'a>;
            SaslHandshake = 17, 0..=1, flexible 2:
                SaslHandshakeRequest<'_> => SaslHandshakeResponse<'a>;
            ApiVersions = 18, 0..=5, flexible 3: ApiVersionsRequest<'_> => ApiVersionsResponse<'a>;
            CreateTopics = 19, 2..=7, flexible 5: CreateTopicsRequest<'_> => CreateTopicsResponse<'a>;
            DeleteTopics = 20, 1..=6, flexible 4: DeleteTopicsRequest<'_> => DeleteTopicsResponse<'a>;
            DeleteRecords = 21, 0..=2, flexible 2:
                DeleteRecordsRequest<'_> => DeleteRecordsResponse<'a>;
            InitProducerId = 22, 0..=5, flexible 2:
                InitProducerIdRequest<'_> => InitProducerIdResponse;
            OffsetForLeaderEpoch = 23, 2..=4, flexible 4:
                OffsetForLeaderEpochRequest<'_> => OffsetForLeaderEpochResponse<'a>;
            AddPartitionsToTxn = 24, 0..=5, flexible 3:
                AddPartitionsToTxnRequest<'_> => AddPartitionsToTxnResponse<'a>;
            AddOffsetsToTxn = 25, 0..=4, flexible 3:
                AddOffsetsToTxnRequest<'_> => AddOffsetsToTxnResponse;
            EndTxn = 26, 0..=5, flexible 3: EndTxnRequest<'_> => EndTxnResponse;
            WriteTxnMarkers = 27, 1..=2, flexible 1:
                WriteTxnMarkersRequest<'_> => WriteTxnMarkersResponse<'a>;
            TxnOffsetCommit = 28, 0..=6, flexible 3:
                TxnOffsetCommitRequest<'_> => TxnOffsetCommitResponse<'a>;
            DescribeAcls = 29, 1..=3, flexible 2:
                DescribeAclsRequest<'_> => DescribeAclsResponse<'a>;
            CreateAcls = 30, 1..=3, flexible 2:
                CreateAclsRequest<'_> => CreateAclsResponse<'a>;
            DeleteAcls = 31, 1..=3, flexible 2:
                DeleteAclsRequest<'_> => DeleteAclsResponse<'a>;
            DescribeConfigs = 32, 1..=4, flexible 4:
                DescribeConfigsRequest<'_> => DescribeConfigsResponse<'a>;
            AlterConfigs = 33, 0..=2, flexible 2: AlterConfigsRequest<'_> => AlterConfigsResponse<'a>;
            AlterReplicaLogDirs = 34, 1..=2, flexible 2:
                AlterReplicaLogDirsRequest<'_> => AlterReplicaLogDirsResponse<'a>;
            DescribeLogDirs = 35, 1..=5, flexible 2:
                DescribeLogDirsRequest<'_> => DescribeLogDirsResponse<'a>;
            SaslAuthenticate = 36, 0..=2, flexible 2:
                SaslAuthenticateRequest<'_> => SaslAuthenticateResponse<'a>;
            CreatePartitions = 37, 0..=3, flexible 2:
                CreatePartitionsRequest<'_> => CreatePartitionsResponse<'a>;
            CreateDelegationToken = 38, 1..=3, flexible 2:
                CreateDelegationTokenRequest<'_> => CreateDelegationTokenResponse<'a>;
            RenewDelegationToken = 39, 1..=2, flexible 2:
                RenewDelegationTokenRequest<'_> => RenewDelegationTokenResponse;
            ExpireDelegationToken = 40, 1..=2, flexible 2:
                ExpireDelegationTokenRequest<'_> => ExpireDelegationTokenResponse;
            DescribeDelegationToken = 41, 1..=3, flexible 2:
                DescribeDelegationTokenRequest<'_> => DescribeDelegationTokenResponse<'a>;
            DeleteGroups = 42, 0..=3, flexible 2: DeleteGroupsRequest<'_> => DeleteGroupsResponse<'a>;
            ElectLeaders = 43, 0..=2, flexible 2: ElectLeadersRequest<'_> => ElectLeadersResponse<'a>;
            IncrementalAlterConfigs = 44, 0..=1, flexible 1:
                IncrementalAlterConfigsRequest<'_> => IncrementalAlterConfigsResponse<'a>;
            AlterPartitionReassignments = 45, 0..=1, flexible 0:
                AlterPartitionReassignmentsRequest<'_> => AlterPartitionReassignmentsResponse<'a>;
            ListPartitionReassignments = 46, 0..=0, flexible 0:
                ListPartitionReassignmentsRequest<'_> => ListPartitionReassignmentsResponse<'a>;
            OffsetDelete = 47, 0..=0, flexible 1:
                OffsetDeleteRequest<'_> => OffsetDeleteResponse<'a>;
            DescribeClientQuotas = 48, 0..=1, flexible 1:
                DescribeClientQuotasRequest<'_> => DescribeClientQuotasResponse<'a>;
            AlterClientQuotas = 49, 0..=1, flexible 1:
                AlterClientQuotasRequest<'_> => AlterClientQuotasResponse<'a>;
            DescribeUserScramCredentials = 50, 0..=0, flexible 0:
                DescribeUserScramCredentialsRequest<'_> => DescribeUserScramCredentialsResponse<'a>;
            AlterUserScramCredentials = 51, 0..=0, flexible 0:
                AlterUserScramCredentialsRequest<'_> => AlterUserScramCredentialsResponse<'a>;
            DescribeQuorum = 55, 0..=2, flexible 0:
                DescribeQuorumRequest<'_> => DescribeQuorumResponse<'a>;
            UpdateFeatures = 57, 0..=2, flexible 0:
                UpdateFeaturesRequest<'_> => UpdateFeaturesResponse<'a>;
            DescribeCluster = 60, 0..=2, flexible 0: DescribeClusterRequest => DescribeClusterResponse<'a>;
            DescribeProducers = 61, 0..=0, flexible 0:
                DescribeProducersRequest<'_> => DescribeProducersResponse<'a>;
            UnregisterBroker = 64, 0..=0, flexible 0:
                UnregisterBrokerRequest => UnregisterBrokerResponse<'a>;
            DescribeTransactions = 65, 0..=0, flexible 0:
                DescribeTransactionsRequest<'_> => DescribeTransactionsResponse<'a>;
            ListTransactions = 66, 0..=2, flexible 0:
                ListTransactionsRequest<'_> => ListTransactionsResponse<'a>;
            ConsumerGroupHeartbeat = 68, 0..=1, flexible 0:
                ConsumerGroupHeartbeatRequest<'_> => ConsumerGroupHeartbeatResponse<'a>;
            ConsumerGroupDescribe = 69, 0..=1, flexible 0:
                ConsumerGroupDescribeRequest<'_> => ConsumerGroupDescribeResponse<'a>;
            GetTelemetrySubscriptions = 71, 0..=0, flexible 0:
                GetTelemetrySubscriptionsRequest => GetTelemetrySubscriptionsResponse<'a>;
            PushTelemetry = 72, 0..=0, flexible 0:
                PushTelemetryRequest<'_> => PushTelemetryResponse;
            ListConfigResources = 74, 0..=1, flexible 0:
                ListConfigResourcesRequest => ListConfigResourcesResponse<'a>;
            DescribeTopicPartitions = 75, 0..=0, flexible 0:
                DescribeTopicPartitionsRequest<'_> => DescribeTopicPartitionsResponse<'a>;
            ShareGroupHeartbeat = 76, 1..=1, flexible 0:
                ShareGroupHeartbeatRequest<'_> => ShareGroupHeartbeatResponse<'a>;
            ShareGroupDescribe = 77, 1..=1, flexible 0:
                ShareGroupDescribeRequest<'_> => ShareGroupDescribeResponse<'a>;
            ShareFetch = 78, 1..=2, flexible 0:
                ShareFetchRequest<'_> => ShareFetchResponse<'a>;
            ShareAcknowledge = 79, 1..=2, flexible 0:
                ShareAcknowledgeRequest<'_> => ShareAcknowledgeResponse<'a>;
            AddRaftVoter = 80, 0..=1, flexible 0: AddRaftVoterRequest<'_> => AddRaftVoterResponse<'a>;
            RemoveRaftVoter = 81, 0..=0, flexible 0:
                RemoveRaftVoterRequest<'_> => RemoveRaftVoterResponse<'a>;
            InitializeShareGroupState = 83, 0..=0, flexible 0:
                InitializeShareGroupStateRequest<'_> => InitializeShareGroupStateResponse<'a>;
            ReadShareGroupState = 84, 0..=0, flexible 0:
                ReadShareGroupStateRequest<'_> => ReadShareGroupStateResponse<'a>;
            WriteShareGroupState = 85, 0..=1, flexible 0:
                WriteShareGroupStateRequest<'_> => WriteShareGroupStateResponse<'a>;
            DeleteShareGroupState = 86, 0..=0, flexible 0:
                DeleteShareGroupStateRequest<'_> => DeleteShareGroupStateResponse<'a>;
            ReadShareGroupStateSummary = 87, 0..=1, flexible 0:
                ReadShareGroupStateSummaryRequest<'_> => ReadShareGroupStateSummaryResponse<'a>;
            StreamsGroupHeartbeat = 88, 0..=1, flexible 0:
                StreamsGroupHeartbeatRequest<'_> => StreamsGroupHeartbeatResponse<'a>;
            StreamsGroupDescribe = 89, 0..=1, flexible 0:
                StreamsGroupDescribeRequest<'_> => StreamsGroupDescribeResponse<'a>;
            DescribeShareGroupOffsets = 90, 0..=1, flexible 0:
                DescribeShareGroupOffsetsRequest<'_> => DescribeShareGroupOffsetsResponse<'a>;
            AlterShareGroupOffsets = 91, 0..=0, flexible 0:
                AlterShareGroupOffsetsRequest<'_> => AlterShareGroupOffsetsResponse<'a>;
            DeleteShareGroupOffsets = 92, 0..=0, flexible 0:
                DeleteShareGroupOffsetsRequest<'_> => DeleteShareGroupOffsetsResponse<'a>;
            StreamsGroupTopologyDescriptionUpdate = 93, 0..=0, flexible 0:
                StreamsGroupTopologyDescriptionUpdateRequest<'_>
                    => StreamsGroupTopologyDescriptionUpdateResponse<'a>;
            UnregisterController = 94, 0..=0, flexible 0:
                UnregisterControllerRequest => UnregisterControllerResponse<'a>;
        }
    };
}

macro_rules! define_apis {
    ($(
        $name:ident = $key:literal, $versions:expr, flexible $flexible:literal:
            $request:ty => $response:ty;
    )+) => {
        /// An API of the Kafka protocol that has a codec here.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(i16)]
        pub enum ApiKey {
            $(
                #[doc = concat!("`", stringify!($name), "`, key ", stringify!($key), ".")]
                $name = $key,
            )+
        }

        impl ApiKey {
            /// All of them, by ascending key.
            pub const ALL: &[ApiKey] = &[$(ApiKey::$name),+];

            /// The API with this key on the wire, if there is one.
            #[must_use]
            pub const fn from_code(code: i16) -> Option<ApiKey> {
                match code {
                    $($key => Some(ApiKey::$name),)+
                    _ => None,
                }
            }

            /// Its name in Kafka's protocol guide.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(ApiKey::$name => stringify!($name),)+
                }
            }

            /// The versions with a wire form here, both ends included.
            #[must_use]
            pub const fn versions(self) -> RangeInclusive<i16> {
                match self {
                    $(ApiKey::$name => $versions,)+
                }
            }

            /// The first version with compact lengths and tagged fields (KIP-482).
            #[must_use]
            pub const fn flexible_from(self) -> i16 {
                match self {
                    $(ApiKey::$name => $flexible,)+
                }
            }
        }

        $(
            impl Message for $request {
                const API_KEY: ApiKey = ApiKey::$name;
            }

            impl<'a> Message for $response {
                const API_KEY: ApiKey = ApiKey::$name;
            }

            impl Request for $request {
                type Response<'a> = $response;
            }
        )+
    };
}

/// Adds Ringlane's own API, for which Kafka has no schema to compare with.
macro_rules! define_all_apis {
    ($($rows:tt)+) => {
        define_apis! {
            $($rows)+
            Manage = 20000, 0..=0, flexible 0: ManageRequest<'_> => ManageResponse<'a>;
        }
    };
}

for_each_api!(define_all_apis);

impl ApiKey {
    /// Its key on the wire.
    #[must_use]
    pub const fn code(self) -> i16 {
        self as i16
    }

    /// Whether `version` has compact lengths and tagged fields (KIP-482).
    #[must_use]
    pub const fn is_flexible(self, version: i16) -> bool {
        version >= self.flexible_from()
    }

    /// Version of the request header that a request of `version` has: 2 adds tagged fields (KIP-482).
    #[must_use]
    pub const fn request_header_version(self, version: i16) -> i16 {
        if self.is_flexible(version) { 2 } else { 1 }
    }

    /// Version of the response header that a response of `version` has: 1 adds tagged fields (KIP-482). ApiVersions
    /// always has 0, as its client does not know yet which versions the broker understands (KIP-511).
    #[must_use]
    pub const fn response_header_version(self, version: i16) -> i16 {
        match self {
            ApiKey::ApiVersions => 0,
            _ => self.is_flexible(version) as i16,
        }
    }
}
