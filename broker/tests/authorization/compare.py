"""Sends every API to Ringlane and to stock Kafka, with every subset of the permissions that may
matter, and once with everything allowed except these. Compares the error codes, the authorized
operations, the names that a response reveals, and the state afterwards. `run` calls:

    compare.py users                     print the users for a JAAS entry
    compare.py observe PORT              run all trials on a fresh broker, and print the results
    compare.py diff KAFKA RINGLANE       compare two files of results
"""

import dataclasses
import itertools
import json
import os
import pathlib
import sys
import time
from collections.abc import Iterator
from typing import Any

from cases import CASES, JOIN, KNOWN_DIFFERENCES, NO_ID, NO_PRODUCER, Case
from harness import batches
from harness.protocol import KEYS, Connection, Values

OPERATIONS = {
    "All": 2, "Read": 3, "Write": 4, "Create": 5, "Delete": 6, "Alter": 7, "Describe": 8,
    "ClusterAction": 9, "DescribeConfigs": 10, "AlterConfigs": 11, "IdempotentWrite": 12,
    "CreateTokens": 13, "DescribeTokens": 14,
}
RESOURCES = {"Topic": 2, "Group": 3, "Cluster": 4, "Txn": 5, "Token": 6, "User": 7}
DENY, ALLOW, LITERAL, PREFIXED = 2, 3, 3, 4
PASSWORD = os.environ["TEST_PASSWORD"]
SHARED = "shared."

# What an administrator sees of a trial: an API, its overrides, and the fields to compare.
PROBES: list[tuple[str, Values, str]] = [
    ("DescribeTopicPartitions", {}, "partition_index"),
    ("DescribeTopicPartitions", {"name": "$missing"}, "partition_index"),
    ("ListOffsets", {}, "offset"),
    ("ListOffsets", {"timestamp": -2}, "offset"),
    ("DescribeConfigs", {"configuration_keys": ["retention.ms"]}, "value"),
    ("OffsetFetch", {"member_id": None, "require_stable": True}, "committed_offset error_code"),
    ("DescribeGroups", {}, "client_id"),
    ("DescribeTransactions", {}, "transaction_state producer_epoch topic"),
    ("DescribeAcls", {}, "host"),
    ("DescribeClientQuotas", {"entity_type": "user", "match": "$missing"}, "value"),
    ("DescribeUserScramCredentials", {}, "iterations"),
    ("DescribeDelegationToken", {}, "token_requester_principal_name"),
]


@dataclasses.dataclass
class Trial:
    """One request, from a user of its own."""

    user: str
    case: Case
    version: int
    allowed: tuple[str, ...]
    denied: tuple[str, ...]

    def prefix(self) -> str:
        return f"{self.user}." if self.case.writes else SHARED

    def acls(self) -> Iterator[Values]:
        names = {"Cluster": "kafka-cluster", "Token": "*", "User": f"User:{self.prefix()}owner"}
        for permission, needs in ((ALLOW, self.allowed), (DENY, self.denied)):
            for operation, kind in (need.split(":") for need in needs):
                yield {
                    "principal": f"User:{self.user}", "permission_type": permission,
                    "host": "127.0.0.0/8" if self.version % 2 else "*",
                    "operation": OPERATIONS[operation], "resource_type": RESOURCES[kind],
                    "resource_name": names.get(kind, self.prefix() + kind.lower()),
                    "resource_pattern_type": LITERAL if kind in names else PREFIXED,
                }


def all_trials() -> Iterator[Trial]:
    users = (f"u{number}" for number in itertools.count())
    everything = tuple(f"All:{kind}" for kind in RESOURCES)
    for case in CASES:
        for version, count in itertools.product(case.versions, range(len(case.needs) + 1)):
            for allowed in itertools.combinations(case.needs, count):
                yield Trial(next(users), case, version, allowed, ())
        yield Trial(next(users), case, case.versions[-1], everything, tuple(case.needs))


def fields(prefix: str) -> Values:
    """Returns values for the fields of all requests about the resources with this prefix."""
    topic, group, txn = prefix + "topic", prefix + "group", prefix + "txn"
    by_names = {
        "name topic resource_name resource_name_filter": topic, "topic_names": [topic],
        "missing": topic + ".missing", "partitions partition_indexes": [0],
        "group_id key": group, "groups groups_names coordinator_keys": [group],
        "queue": group + ".queue", "group_ids": [group + ".app"],
        "transactional_id v3_and_below_transactional_id": txn, "transactional_ids": [txn],
        "principal principal_filter": "User:nobody", "host": "*",
        "host_filter configuration_keys": None, "operation permission_type": 3,
        "owner_principal_type principal_type": "User",
        "owner_principal_name principal_name": prefix + "owner",
        "resource_type resource_type_filter": 2, "records": batch(), "protocol_type": "test",
        "acks replica_id timestamp max_lifetime_ms": -1, "committed_offset": 7,
        "timeout_ms transaction_timeout_ms partition_max_bytes": 600_000,
        "num_partitions replication_factor": 1,
        "assignments configs forgotten_topics_data renewers": [],
        "include_cluster_authorized_operations include_topic_authorized_operations": True,
        "include_authorized_operations": True,
    }
    return {name: value for names, value in by_names.items() for name in names.split()}


def override(values: Values, overrides: Values) -> Values:
    resolved = {name: values[it[1:]] for name, it in overrides.items() if str(it).startswith("$")}
    return values | overrides | resolved


def leaves(value: Any, path: str = "") -> Iterator[tuple[str, Any]]:
    if isinstance(value, dict):
        for name, inner in value.items():
            yield from leaves(inner, f"{path}.{name}")
    elif isinstance(value, list):
        for inner in value:
            yield from leaves(inner, path)
    else:
        yield path, value


def batch(producer_id: int = -1, epoch: int = -1) -> bytes:
    """Returns a batch of one record, which is transactional if it has a producer."""
    records = [batches.Record(int(time.time() * 1000), None, b"v")]
    if epoch < 0:
        return batches.encode(records)
    return batches.encode(records, batches.TRANSACTIONAL, producer_id, epoch, base_sequence=0)


def insist(admin: Connection, api: str, values: Values, version: int | None = None) -> Values:
    """Repeats a request until it has no error: Kafka applies changes after it responds."""
    deadline = time.monotonic() + 60
    while True:
        response = admin.call(api, values, version)
        if not any(code for path, code in leaves(response) if path.endswith("error_code")):
            return response
        assert time.monotonic() < deadline, (api, response)
        time.sleep(0.02)


def settle(admin: Connection, name: str) -> None:
    """Returns when the broker has applied all metadata changes so far."""
    for values in (fields(f"{name}.1."), fields(f"{name}.2.")):
        insist(admin, "CreateTopics", values)
        insist(admin, "ListOffsets", values)


def prepare(admin: Connection, trials: list[Trial]) -> dict[str, Values]:
    """Creates the ACLs, and for each prefix a record, a committed offset and a producer."""
    fixtures = {prefix: fields(prefix) for prefix in sorted({it.prefix() for it in trials})}
    acls = [acl for trial in trials for acl in trial.acls()]
    insist(admin, "CreateAcls", {"creations": [*acls, *fixtures.values()]})
    insist(admin, "CreateTopics", {"topics": list(fixtures.values()), "timeout_ms": 60_000})
    for key_type in (0, 1):
        insist(admin, "FindCoordinator", fixtures[SHARED] | {"key_type": key_type})
    for values in fixtures.values():
        topic = insist(admin, "DescribeTopicPartitions", values)["topics"][0]
        values["topic_id"] = topic["topic_id"]
        insist(admin, "Produce", values | {"transactional_id": None})
        insist(admin, "OffsetCommit", values | {"committed_offset": 1})
        producer = insist(admin, "InitProducerId", values | NO_PRODUCER)
        for name in NO_PRODUCER:
            values[name] = values[f"v3_and_below_{name}"] = producer[name]
        values["transactional_records"] = batch(values["producer_id"], values["producer_epoch"])
    insist(admin, "AddPartitionsToTxn", fixtures[SHARED], 3)
    insist(admin, "CreateDelegationToken", fixtures[SHARED])
    app = {"group_id": fixtures[SHARED]["group_ids"][0], "state_changelog_topics": []}
    insist(admin, "StreamsGroupHeartbeat", override(fixtures[SHARED], JOIN | app))
    share_key = {"key_type": 2, "coordinator_keys": [f"g:{'A' * 21}Q:0"]}
    insist(admin, "FindCoordinator", share_key)
    settle(admin, "prepared")
    return fixtures


def facts(trial: Trial, response: Values) -> Iterator[str]:
    for path, value in leaves(response):
        if path.endswith(("error_code", "authorized_operations", "num_partitions", ".offset")):
            yield f"{path}={value}"
        elif path.endswith(("records", "topic_id", "configs.name")) and value and value != NO_ID:
            yield f"{path} is present"
        elif str(value).startswith(trial.prefix()) and not path.endswith("error_message"):
            yield f"{path}={value}"


def observe(port: int, trials: list[Trial]) -> dict[str, set[str]]:
    admin = Connection(port, "admin", PASSWORD)
    fixtures, seen = prepare(admin, trials), {}
    for trial in trials:
        values = override(fixtures[trial.prefix()], trial.case.values)
        connection = Connection(port, trial.user, PASSWORD)
        seen[trial.user] = set(facts(trial, connection.call(trial.case.api, values, trial.version)))
        connection.close()
    settle(admin, "done")
    for trial in (trial for trial in trials if trial.case.writes):
        for api, overrides, names in PROBES:
            response = admin.call(api, override(fixtures[trial.prefix()], overrides))
            found = sorted(it for it in leaves(response) if it[0].split(".")[-1] in names.split())
            seen[trial.user].add(f"afterwards {api} {overrides}: {[it[1] for it in found]}")
    return seen


def diff(trials: list[Trial], kafka: Values, ringlane: Values) -> bool:
    """Prints the differences, and returns whether there are any."""
    untested = set(KEYS) - {"Manage"} - {case.api for case in CASES}  # Kafka has no Manage.
    assert not untested, f"cases.py lacks {untested}"
    different = known = 0
    for trial in trials:
        theirs, ours = set(kafka[trial.user]), set(ringlane[trial.user])
        if (trial.case.api, theirs - ours, ours - theirs) in KNOWN_DIFFERENCES:
            known += 1
        elif theirs != ours:
            different += 1
            print(f"{trial.case.api} v{trial.version} {list(trial.case.values)}", end=" ")
            print(f"allowed {trial.allowed}, denied {trial.denied}")
            print(f"  only Kafka: {theirs - ours}\n  only Ringlane: {ours - theirs}")
    print(f"{len(trials)} trials of {len(KEYS)} APIs: {known} known differences, {different} new")
    return different > 0


def main() -> None:
    trials = list(all_trials())
    match sys.argv[1:]:
        case ["users"]:
            print(*(f'user_{it}="{PASSWORD}"' for it in ["admin", *(it.user for it in trials)]))
        case ["observe", port]:
            print(json.dumps(observe(int(port), trials), default=sorted))
        case ["diff", *files]:
            sys.exit(diff(trials, *(json.loads(pathlib.Path(it).read_text()) for it in files)))
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main()
