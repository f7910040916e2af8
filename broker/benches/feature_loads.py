"""Loads for `instructions`: codecs, large and wide produces, commits, searches, transactions, compaction.

Each has a name, and a function that runs it and returns how many of its units it has done.
"""
import itertools
import random
import time
from collections.abc import Callable, Iterable, Iterator

from harness import batches, wait_until
from harness.protocol import Connection, Values

Load = tuple[str, Callable[[], int]]
CODECS = ["gzip", "snappy", "lz4", "zstd"]
# So many records of 200 bytes fill a batch of 16 KiB, and one of 512 KiB.
SMALL, LARGE = 75, 2400
TIMEOUT_S = 300
COMPACTION = ["log.cleaner.backoff.ms=100", "log.cleaner.dedupe.buffer.size=4194304",
              "log.message.timestamp.after.max.ms=7200000"]
COORDINATORS = ["offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1"]


class Client:
    def __init__(self, port: int) -> None:
        self.connection, self.random = Connection(port), random.Random(1)
        self.words = [self.random.randbytes(4).hex().encode() for _ in range(500)]
        self.now_ms = int(time.time() * 1000)

    def call(self, api: str, request: Values, version: int) -> Values:
        """Repeats the request while any part of it fails, as it does while a coordinator loads."""
        def has_failed(part: object) -> bool:
            if isinstance(part, dict):
                return bool(part.get("error_code")) or has_failed(list(part.values()))
            return isinstance(part, list) and any(map(has_failed, part))

        deadline = time.monotonic() + TIMEOUT_S
        while has_failed(response := self.connection.call(api, request, version)):
            if time.monotonic() > deadline:
                raise SystemExit(f"{api} has failed: {response}")
            time.sleep(0.02)
        return response

    def create(self, name: str, partitions: int = 1, configs: Values | None = None) -> str:
        topic = {"name": name, "num_partitions": partitions, "replication_factor": 1, "assignments": [],
                 "configs": [{"name": key, "value": value} for key, value in (configs or {}).items()]}
        self.call("CreateTopics", {"topics": [topic], "timeout_ms": 1000 * TIMEOUT_S}, 7)
        return name

    def records(self, count: int, start_ms: int = 0) -> list[batches.Record]:
        """Their values compress to about a third, and their keys are distinct."""
        return [batches.Record(self.now_ms + start_ms + number, b"%d" % self.random.getrandbits(48),
                               b" ".join(self.random.choices(self.words, k=20))) for number in range(count)]

    def produce(self, topic: str, batch: bytes, partitions: int = 1, transactional_id: str | None = None) -> None:
        data = [{"index": index, "records": batch} for index in range(partitions)]
        self.call("Produce", {"transactional_id": transactional_id, "acks": -1, "timeout_ms": 1000 * TIMEOUT_S,
                              "topic_data": [{"name": topic, "partition_data": data}]}, 12)

    def first_batch(self, topic: str) -> bytes:
        wanted = [{"topic": topic, "partitions": [{"partition": 0, "partition_max_bytes": 1}]}]
        request = {"topics": wanted, "forgotten_topics_data": []}
        data: bytes = self.call("Fetch", request, 12)["responses"][0]["partitions"][0]["records"]
        return data[: batches.decode(data)[0].size]

    def batch(self, count: int, codec: str) -> bytes:
        """Lets the broker compress it, so that this script needs no library."""
        topic = self.create(f"compress-{self.random.getrandbits(32)}", 1, {"compression.type": codec})
        self.produce(topic, batches.encode(self.records(count)))
        return self.first_batch(topic)


def repeated(times: int, act: Callable[[], object], units: int = 1) -> Callable[[], int]:
    def run() -> int:
        for _ in range(times):
            act()
        return times * units

    return run


def produces(client: Client) -> Iterator[Load]:
    def sender(topic: str, batch: bytes, times: int, units: int, partitions: int = 1) -> Callable[[], int]:
        return repeated(times, lambda: client.produce(topic, batch, partitions), units)

    plain = client.create("plain")
    for codec in CODECS:
        yield f"{codec} in batches of 16 KiB", sender(plain, client.batch(SMALL, codec), 40, SMALL)
        yield f"{codec} in batches of 512 KiB", sender(plain, client.batch(LARGE, codec), 3, LARGE)
    recompressed = client.create("recompressed", 1, {"compression.type": "zstd"})
    yield "recompressed to zstd", sender(recompressed, client.batch(SMALL, "lz4"), 40, SMALL)
    large = batches.encode([batches.Record(client.now_ms, None, client.random.randbytes(900_000))])
    yield "of 900 KB", sender(plain, large, 10, 1)
    wide = client.create("wide", 1000)
    yield "1000 partitions in a request", sender(wide, batches.encode(client.records(1)), 2, 1000, 1000)


def commits(client: Client) -> Iterator[Load]:
    def committer(partitions: int) -> Callable[[], int]:
        offsets = [{"partition_index": index, "committed_offset": 1} for index in range(partitions)]
        request = {"group_id": f"group-{partitions}", "topics": [{"name": topic, "partitions": offsets}]}
        return repeated(40, lambda: client.call("OffsetCommit", request, 9))

    topic = client.create("committed", 500)
    client.call("FindCoordinator", {"key": "group"}, 3)
    yield "a commit of one partition", committer(1)
    yield "a commit of 500 partitions", committer(500)


def searches(client: Client) -> Iterator[Load]:
    topic, count = client.create("searched", 50), 40
    for number in range(count):
        client.produce(topic, batches.encode(client.records(SMALL, number * SMALL)), 50)

    def search() -> None:
        at_ms = client.now_ms + client.random.randrange(count * SMALL)
        partitions = [{"partition_index": index, "timestamp": at_ms} for index in range(50)]
        client.call("ListOffsets", {"replica_id": -1, "topics": [{"name": topic, "partitions": partitions}]}, 7)

    yield "a search by time in 50 partitions", repeated(20, search)


def transactions(client: Client) -> Iterator[Load]:
    topic, records = client.create("transactional"), client.records(1)
    client.call("FindCoordinator", {"key": "id", "key_type": 1}, 3)
    producer = client.call("InitProducerId", {"transactional_id": "id", "transaction_timeout_ms": 600_000}, 5)

    def commit() -> None:
        batch = batches.encode(records, batches.TRANSACTIONAL, producer["producer_id"], producer["producer_epoch"], 0)
        client.produce(topic, batch, 1, "id")
        producer.update(client.call("EndTxn", {**producer, "transactional_id": "id", "committed": True}, 5))

    yield "a transaction", repeated(40, commit)


def compactions(client: Client, runs: int) -> Iterator[Load]:
    def compactor(codec: str) -> Callable[[], int]:
        distinct = [client.batch(LARGE, codec) for _ in range(4)]
        topics = [client.create(f"compact-{codec}-{run}", 1, {"segment.ms": "3600000"}) for run in range(runs)]
        for topic in topics:
            # Every key comes twice. The last record is so much later that it rolls the segment.
            for batch in [*distinct, *distinct, batches.encode(client.records(1, 3_650_000))]:
                client.produce(topic, batch)

        def compact() -> int:
            topic, configs = topics.pop(), [{"name": "cleanup.policy", "value": "compact"}]
            resources = [{"resource_type": 2, "resource_name": topic, "configs": configs}]
            client.call("IncrementalAlterConfigs", {"resources": resources}, 1)
            wait_until(f"{topic} is compacted", lambda: batches.decode(client.first_batch(topic))[0].base_offset > 0,
                       TIMEOUT_S, 1)
            return 2 * len(distinct) * LARGE

        return compact

    yield "compaction", compactor("uncompressed")
    yield "compaction with lz4", compactor("lz4")


def suites(runs: int) -> list[tuple[list[str], Callable[[Client], Iterable[Load]]]]:
    """Returns the settings of a new broker, and its loads. Each may be run `runs` times."""
    return [([], produces), (COORDINATORS, lambda it: itertools.chain(commits(it), transactions(it), searches(it))),
            (COMPACTION, lambda it: compactions(it, runs))]
