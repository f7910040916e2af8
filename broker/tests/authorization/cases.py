"""The requests of the differential test, each with the permissions that may matter to it."""

from typing import Any

from harness.protocol import versions


class Case:
    """`values` override the fields that compare.py fills in; "$x" is the value of the field x.

    A case runs in the first and last version of its API unless `at` lists others. One that
    `writes` gets its own topic, group and transaction, whose state is compared afterwards.
    """

    def __init__(
        self, api: str, needs: str, at: tuple[int, ...] = (), writes: bool = False, **values: Any
    ) -> None:
        self.api, self.needs, self.writes, self.values = api, needs.split(), writes, values
        self.versions = at or sorted({versions(api)[0], versions(api)[-1]})


UNKNOWN_ID, NO_ID = b"\x07" * 16, bytes(16)
MISSING = {"name": "$missing", "topic": "$missing", "topic_id": UNKNOWN_ID}
NO_PRODUCER = {"producer_id": -1, "producer_epoch": -1}
BROKER = {"resource_type": 4, "resource_name": "1"}
RETENTION = [{"name": "retention.ms", "value": "86400001"}]
USER_QUOTA = {"entity_type": "user", "entity_name": "$missing", "key": "producer_byte_rate"}
IP_QUOTA = {"entity_type": "ip", "entity_name": "192.0.2.1", "key": "connection_creation_rate"}
GROUP: dict[str, Any] = {"resource_type": 32, "resource_name": "$group_id"}
STANDBYS = [{"name": "streams.num.standby.replicas", "value": "1"}]
JOIN: dict[str, Any] = {
    "member_id": "m", "process_id": "p", "rebalance_timeout_ms": 60_000, "topology": {},
    "subscribed_topic_names": "$topic_names", "source_topics": "$topic_names", "name": "$missing",
    "partitions": 0, "topic_partitions": [], "active_tasks": [], "standby_tasks": [],
    "warmup_tasks": [], "repartition_source_topics": [], "topic_configs": [],
    "copartition_groups": [], "client_tags": None, "task_offsets": None, "task_end_offsets": None,
}
QUEUE: dict[str, Any] = {"group_id": "$queue", "topic_name": "$topic", "member_id": "A" * 21 + "Q"}
CREATE = "Create:Topic Create:Cluster"
DELETE = "Describe:Topic Delete:Topic Delete:Cluster"

# Differences that have nothing to do with permissions: the API, and exactly what only Kafka and
# only Ringlane report.
KNOWN_DIFFERENCES: list[tuple[str, set[str], set[str]]] = [
    # Both create a missing topic. Ringlane waits for that, and Kafka has the client ask again.
    ("Metadata", {".topics.error_code=3"},
     {".topics.error_code=0", ".topics.partitions.error_code=0", ".topics.topic_id is present"}),
    # Kafka lists defaults for a subscription to client metrics that does not exist.
    ("DescribeConfigs", {".results.configs.name is present"}, set()),
    # Ringlane's denial repeats the requested name.
    ("DescribeUserScramCredentials", set(), {".results.user=shared.topic"}),
    # Ringlane's first heartbeat waits for the share state, and so already has partitions.
    ("ShareGroupHeartbeat", set(), {".assignment.topic_partitions.topic_id is present"}),
    # Kafka reveals the id of a topic that it denies.
    ("AlterShareGroupOffsets", {".responses.topic_id is present"}, set()),
    # For an unknown topic, Kafka first complains of its missing state. Ringlane deletes state also
    # after its topic is gone.
    *(
        (api + "ShareGroupState", {f".results.partitions.error_code={kafka}"},
         {f".results.partitions.error_code={ringlane}"})
        for api, kafka, ringlane in (("Read", 42, 3), ("Write", 42, 3), ("Delete", 3, 0))
    ),
]

CASES = [
    Case("Produce", "Write:Topic Describe:Topic", writes=True, transactional_id=None),
    Case("Produce", "Write:Topic", transactional_id=None, **MISSING),
    Case("Produce", "Write:Topic Write:Txn", writes=True, records="$transactional_records"),
    Case("Produce", "Write:Topic", transactional_id=None, records="$transactional_records"),
    Case("Produce", "Write:Topic", transactional_id=None, acks=5),
    Case("Fetch", "Read:Topic Describe:Topic ClusterAction:Cluster"),
    Case("Fetch", "Read:Topic", **MISSING),
    Case("Fetch", "Read:Topic", (12, 18), session_epoch=0),
    Case("Fetch", "Read:Topic ClusterAction:Cluster", (12,), replica_id=7, **MISSING),
    Case("ListOffsets", "Describe:Topic Read:Topic"),
    Case("ListOffsets", "Describe:Topic", **MISSING),
    Case("Metadata", "Describe:Topic Write:Topic Alter:Cluster", (0, 10, 13), topic_id=NO_ID),
    Case("Metadata", "Describe:Topic", (13,), name=None),
    Case("Metadata", "Describe:Topic", (13,), name=None, topic_id=UNKNOWN_ID),
    Case("Metadata", "Describe:Topic", (1, 7), topics=None),
    Case("Metadata", f"Describe:Topic {CREATE}", (13,), True, name="$missing", topic_id=NO_ID),
    Case("OffsetCommit", "Read:Group Read:Topic", writes=True),
    Case("OffsetCommit", "Read:Group Read:Topic", **MISSING),
    Case("OffsetFetch", "Describe:Group Describe:Topic", (1, 7, 9, 10), member_id=None),
    Case("OffsetFetch", "Describe:Group Describe:Topic", (2, 10), member_id=None, topics=None),
    Case("FindCoordinator", "Describe:Group Describe:Txn"),
    Case("FindCoordinator", "Describe:Group Describe:Txn", (1, 6), key_type=1,
         key="$transactional_id", coordinator_keys="$transactional_ids"),
    Case("JoinGroup", "Read:Group", writes=True, name="range", session_timeout_ms=600_000),
    Case("Heartbeat", "Read:Group", member_id="m"),
    Case("LeaveGroup", "Read:Group", member_id="m"),
    Case("SyncGroup", "Read:Group", member_id="m", protocol_name="range"),
    Case("DescribeGroups", "Describe:Group Read:Group"),
    Case("ListGroups", "Describe:Group Describe:Cluster"),
    Case("SaslHandshake", "", (0,), mechanism="PLAIN"),
    Case("ApiVersions", "", (0,)),
    Case("CreateTopics", f"{CREATE} DescribeConfigs:Topic", writes=True, name="$missing"),
    Case("CreateTopics", CREATE),
    Case("DeleteTopics", DELETE, writes=True, topic_id=NO_ID),
    Case("DeleteTopics", DELETE, (6,), True, name=None),
    Case("DeleteTopics", DELETE, (6,), name="$missing", topic_id=NO_ID),
    Case("DeleteTopics", DELETE, (6,), name=None, topic_id=UNKNOWN_ID),
    Case("DeleteRecords", "Delete:Topic", writes=True, offset=1),
    Case("InitProducerId", "Write:Txn", writes=True, **NO_PRODUCER),
    Case("InitProducerId", "Write:Topic IdempotentWrite:Cluster", transactional_id=None,
         **NO_PRODUCER),
    Case("OffsetForLeaderEpoch", "Describe:Topic ClusterAction:Cluster"),
    Case("AddPartitionsToTxn", "Write:Txn Write:Topic ClusterAction:Cluster", (3, 5), True),
    Case("AddPartitionsToTxn", "Write:Txn Write:Topic", (3,),
         v3_and_below_topics=[{}, {"name": "__consumer_offsets"}]),
    Case("AddOffsetsToTxn", "Write:Txn Read:Group", writes=True),
    Case("EndTxn", "Write:Txn", writes=True),
    Case("WriteTxnMarkers", "Alter:Cluster ClusterAction:Cluster", writes=True),
    Case("TxnOffsetCommit", "Write:Txn Read:Group Read:Topic", writes=True),
    Case("DescribeAcls", "Describe:Cluster"),
    Case("CreateAcls", "Alter:Cluster", writes=True, host="10.0.0.0/8"),
    *(
        Case("CreateAcls", "Alter:Cluster", (3,), **invalid)
        for invalid in (
            {"host": "10.0.0.0/33"}, {"host": ""}, {"principal": "x"}, {"resource_name": ""},
            {"resource_type": 4},
        )
    ),
    Case("DeleteAcls", "Alter:Cluster", writes=True),
    Case("DescribeConfigs", "DescribeConfigs:Topic AlterConfigs:Topic DescribeConfigs:Cluster"),
    Case("DescribeConfigs", "DescribeConfigs:Topic", resource_name="$missing"),
    Case("DescribeConfigs", "DescribeConfigs:Cluster", **BROKER),
    Case("DescribeConfigs", "DescribeConfigs:Cluster", resource_type=8, resource_name="1"),
    Case("DescribeConfigs", "DescribeConfigs:Cluster", resource_type=16),
    Case("AlterConfigs", "AlterConfigs:Topic", writes=True, configs=RETENTION),
    Case("AlterConfigs", "AlterConfigs:Cluster", validate_only=True, **BROKER),
    Case("AlterReplicaLogDirs", "Alter:Cluster", path="/nonexistent"),
    Case("DescribeLogDirs", "Describe:Cluster"),
    Case("SaslAuthenticate", ""),
    Case("CreatePartitions", "Alter:Topic", writes=True, count=2, assignments=None),
    Case("CreatePartitions", "Alter:Topic", count=2, assignments=None, **MISSING),
    Case("CreateDelegationToken", "CreateTokens:User", (3,), True),
    Case("RenewDelegationToken", "", hmac=UNKNOWN_ID),
    Case("ExpireDelegationToken", "", hmac=UNKNOWN_ID),
    Case("DescribeDelegationToken", "DescribeTokens:User Describe:Token"),
    Case("DeleteGroups", "Delete:Group", writes=True),
    Case("ElectLeaders", "Alter:Cluster"),
    Case("IncrementalAlterConfigs", "AlterConfigs:Topic", writes=True, configs=RETENTION),
    Case("IncrementalAlterConfigs", "AlterConfigs:Cluster", validate_only=True, **BROKER),
    Case("IncrementalAlterConfigs", "AlterConfigs:Cluster", resource_type=8, resource_name="1"),
    Case("AlterPartitionReassignments", "Alter:Cluster", replicas=[1]),
    Case("ListPartitionReassignments", "Describe:Cluster", topics=None),
    Case("OffsetDelete", "Delete:Group Read:Topic", writes=True),
    Case("AlterClientQuotas", "AlterConfigs:Cluster", writes=True, value=1e6, **USER_QUOTA),
    Case("AlterClientQuotas", "AlterConfigs:Cluster", value=5, **IP_QUOTA),
    Case("AlterClientQuotas", "AlterConfigs:Cluster", value=0.5, **IP_QUOTA),
    Case("DescribeClientQuotas", "DescribeConfigs:Cluster", components=[]),
    Case("DescribeUserScramCredentials", "Describe:Cluster"),
    Case("AlterUserScramCredentials", "Alter:Cluster", writes=True, deletions=[], mechanism=1,
         iterations=4096, salt=UNKNOWN_ID, salted_password=UNKNOWN_ID * 2),
    Case("DescribeQuorum", "Describe:Cluster", topic_name="__cluster_metadata"),
    Case("UpdateFeatures", "Alter:Cluster", feature="transaction.version", max_version_level=2),
    Case("DescribeCluster", "Describe:Cluster Alter:Cluster Create:Cluster"),
    Case("DescribeProducers", "Read:Topic"),
    Case("UnregisterBroker", "Alter:Cluster", broker_id=99),
    Case("DescribeTransactions", "Describe:Txn Describe:Topic"),
    Case("ListTransactions", "Describe:Txn Describe:Cluster"),
    Case("GetTelemetrySubscriptions", ""),
    Case("PushTelemetry", ""),
    Case("ListConfigResources", "DescribeConfigs:Cluster"),
    Case("DescribeTopicPartitions", "Describe:Topic Read:Topic"),
    Case("DescribeTopicPartitions", "Describe:Topic", **MISSING),
    Case("DescribeTopicPartitions", "Describe:Topic", topics=[]),
    Case("AddRaftVoter", "Alter:Cluster", cluster_id="another"),
    Case("RemoveRaftVoter", "Alter:Cluster", cluster_id="another"),
    Case("UnregisterController", "Alter:Cluster", controller_id=99),
    Case("DescribeConfigs", "DescribeConfigs:Group DescribeConfigs:Cluster", **GROUP),
    Case("IncrementalAlterConfigs", "AlterConfigs:Group", configs=STANDBYS, **GROUP),
    Case("ConsumerGroupHeartbeat", "Read:Group Describe:Topic", writes=True, **JOIN),
    Case("ShareGroupHeartbeat", "Read:Group Describe:Topic", writes=True, **JOIN | QUEUE),
    Case("StreamsGroupHeartbeat", "Read:Group Describe:Topic Create:Topic", writes=True, **JOIN),
    Case("ConsumerGroupDescribe", "Describe:Group", group_ids="$groups"),
    Case("ShareGroupDescribe", "Describe:Group", group_ids="$groups"),
    Case("StreamsGroupDescribe", "Describe:Group Describe:Topic"),
    Case("StreamsGroupTopologyDescriptionUpdate", "Read:Group Describe:Group"),
    Case("ShareFetch", "Read:Group", share_session_epoch=1, **QUEUE),
    Case("ShareAcknowledge", "Read:Group", share_session_epoch=1, **QUEUE),
    Case("DescribeShareGroupOffsets", "Describe:Group Describe:Topic", writes=True, **QUEUE),
    Case("AlterShareGroupOffsets", "Read:Group Read:Topic", writes=True, **QUEUE),
    Case("DeleteShareGroupOffsets", "Delete:Group Read:Topic", writes=True, **QUEUE),
    *(
        Case(api, "ClusterAction:Cluster", topic_id=UNKNOWN_ID)
        for api in (
            "InitializeShareGroupState", "ReadShareGroupState", "WriteShareGroupState",
            "DeleteShareGroupState", "ReadShareGroupStateSummary",
        )
    ),
]
