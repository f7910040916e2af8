"""The steps that look offsets up: ListOffsets and OffsetForLeaderEpoch."""

from admin import EARLIEST, LATEST, Admin
from comparison import KAFKA
from connections import Connections
from harness.protocol import Values
from messages import Partition

MAX_TIMESTAMP, EARLIEST_LOCAL, LATEST_TIERED = -3, -4, -5


def list_offsets(
    admin: Admin, brokers: Connections, partitions: list[Partition], newest_timestamp: int,
) -> None:
    rng = admin.rng
    version = rng.randint(1, 11)
    isolation_level = rng.randrange(2)
    entries = {}
    for partition in partitions:
        timestamps = [LATEST, LATEST, EARLIEST]
        # Under LogAppendTime each broker has its own timestamps.
        if "message.timestamp.type" not in partition.topic.configs:
            timestamps += [MAX_TIMESTAMP, EARLIEST_LOCAL, LATEST_TIERED, 0, newest_timestamp + 1]
            timestamps += [newest_timestamp - rng.randrange(2000)] * 4
        entries[partition] = {
            "timestamp": rng.choice(timestamps),
            "current_leader_epoch": rng.choice([-1, 0] * 10 + [1]),
        }
    pairs = brokers.call_partitions(
        "ListOffsets", version, entries, replica_id=-1, isolation_level=isolation_level)
    for partition, pair in pairs.items():
        timestamp = entries[partition]["timestamp"]
        kind = f"ListOffsets({timestamp if timestamp < 0 else 'time'})"
        context = f"{partition} {entries[partition]}, v{version}, isolation {isolation_level}"
        admin.compare.trace(kind, context, pair[KAFKA])
        # In two cases Kafka names an offset below the log start.
        if 0 <= pair[KAFKA]["offset"] < admin.log_start_offset(partition):
            if timestamp == MAX_TIMESTAMP:
                continue
            if timestamp == LATEST:
                pair[KAFKA]["offset"] = admin.log_start_offset(partition)
        for result in pair:
            # A marker has its broker's time, which is later than that of any record.
            result["timestamp"] = min(result["timestamp"], newest_timestamp + 1)
        admin.compare.results(kind, pair, ["offset", "timestamp", "leader_epoch"], context)


def offset_for_leader_epoch(admin: Admin) -> None:
    entries: dict[Partition, Values] = {
        partition: {"leader_epoch": admin.rng.choice([0, 0, 1])}
        for partition in admin.choose_partitions(4)
    }
    api = "OffsetForLeaderEpoch"
    admin.compare.trace(api, entries)
    pairs = admin.brokers.call_partitions(api, admin.rng.randint(2, 4), entries, replica_id=-1)
    for partition, pair in pairs.items():
        context = f"{partition} {entries[partition]}"
        admin.compare.results(api, pair, ["leader_epoch", "end_offset"], context)
