"""The steps of producers: valid, pipelined, repeated and invalid batches, and transactions."""

import time
from collections.abc import Callable

import offsets
from admin import WRITE, Admin
from comparison import KAFKA, RINGLANE, SIDES, error_name, require_same_effect
from connections import Connections
from harness import batches
from harness.batches import Record
from harness.protocol import Values
from messages import Partition, by_topic, result_pairs
from producer import Encoder, Producer

Request = dict[Partition, Encoder]
CORRUPTIONS: dict[str, Callable[[bytes], bytes]] = {
    "a wrong checksum": lambda batch: batch[:-1] + bytes([batch[-1] ^ 1]),
    "two batches": lambda batch: batch + batch,
    "a truncated batch": lambda batch: batch[:-5],
    "no batch": lambda batch: b"",
}


class Producers:
    """Five producers with ids, which share a connection. `None` is a producer without an id."""

    def __init__(self, admin: Admin, brokers: Connections) -> None:
        self.admin = admin
        self.brokers = brokers
        self.rng = admin.rng
        self.compare = admin.compare
        self.newest_timestamp = int(time.time() - 3600) * 1000
        self.idempotent = [Producer(admin, None) for _ in range(2)]
        self.transactional = [Producer(admin, admin.prefix + name) for name in "abc"]
        self.all = self.idempotent + self.transactional
        for producer in self.all:
            producer.init()

    def kafka_id(self, side: int, producer_id: int) -> int:
        """Translates a broker's producer id into the one that the producer has on Kafka."""
        pairs = (ids for producer in self.all for ids in producer.id_history)
        return next((ids[KAFKA] for ids in pairs if ids[side] == producer_id), producer_id)

    def new_record(self, size: int | None) -> Record:
        self.newest_timestamp += self.rng.choice([0, 1, 7])
        timestamp = self.newest_timestamp - self.rng.choice([0, 0, 0, 500])
        value = None if size is None else self.rng.randbytes(size)
        return Record(timestamp, self.rng.choice([None, b"k"]), value)

    def new_batch(self, producer: Producer | None, partition: Partition) -> Encoder:
        sizes = [None, 0, 10, 10, 100, 100, 100]
        is_transactional = producer in self.transactional
        # Kafka adds the partition of a batch that is too large to the transaction, and so writes a
        # marker there.
        if not (is_transactional and "max.message.bytes" in partition.topic.configs):
            sizes += [1000, 1000, 9000]
        count = self.rng.choice([1, 1, 2, 5, 20])
        records = [self.new_record(self.rng.choice(sizes)) for _ in range(count)]
        attributes = self.rng.choice([0, 0, 0, batches.GZIP])
        if not producer:
            return lambda _: batches.encode(records, attributes)
        attributes |= batches.TRANSACTIONAL if is_transactional else 0
        ids = producer.ids
        epoch = producer.epoch
        sequence = producer.sequences.get(partition, 0)
        producer.sequences[partition] = sequence + count
        return lambda side: batches.encode(records, attributes, ids[side], epoch, sequence)

    def send(self, producer: Producer | None, request: Request, acks: int = -1) -> str:
        """Returns a description of the request."""
        version = producer.version if producer else self.rng.randint(3, 13)

        def values(side: int) -> Values:
            entries = [(key, {"records": encode(side)}) for key, encode in request.items()]
            name = producer.transactional_id if producer else None
            return {"transactional_id": name, "acks": acks, "topic_data": by_topic(entries, side)}

        self.brokers.send("Produce", version, values)
        context = f"v{version}, acks {acks}, {producer or 'no producer id'}"
        self.compare.trace("Produce", context, list(request))
        return context

    def receive(self, request: Request) -> dict[Partition, list[Values]]:
        return result_pairs(self.brokers.receive(), request)

    def compare_results(self, kind: str, pair: list[Values], context: str) -> None:
        self.compare.trace(kind, context, error_name(pair[KAFKA]), pair[KAFKA]["base_offset"])
        for result in pair:
            result["has_append_time"] = result["log_append_time_ms"] != -1
        fields = ["base_offset", "log_start_offset", "has_append_time"]
        self.compare.results(kind, pair, fields, context)

    def produce_one(self, kind: str, partition: Partition, batch: bytes) -> None:
        request: Request = {partition: lambda _: batch}
        context = self.send(None, request)
        pair = self.receive(request)[partition]
        self.compare_results(kind, pair, f"{partition}, {context}")
        require_same_effect(pair, "base_offset")

    def may_fail(self, partition: Partition) -> bool:
        return (not partition.exists() or self.admin.is_denied(partition, WRITE)
                or "max.message.bytes" in partition.topic.configs)

    def produce(self, depth: int = 1) -> None:
        """Sends `depth` requests for the same partitions before it reads a response."""
        producer = self.rng.choice([None, None, *self.all])
        partitions = self.admin.choose_partitions(self.rng.choice([1, 3, 12]), depth == 1)
        acks = -1 if producer else self.rng.choice([-1, 1, 0])
        # An error with acks=0 closes the connection. One in a pipeline makes the results of the
        # later batches depend on timing.
        if any(map(self.may_fail, partitions)):
            acks = acks or 1
            depth = 1
        # Now and then a batch is outside its transaction.
        if producer and (depth > 1 or self.rng.random() < 0.97):
            producer.add_partitions(partitions)
        sequences = dict(producer.sequences) if producer else {}
        requests = [
            {partition: self.new_batch(producer, partition) for partition in partitions}
            for _ in range(depth)
        ]
        contexts = [self.send(producer, request, acks) for request in requests]
        if acks == 0:
            # The connection's next response follows the effects of these requests.
            offsets.list_offsets(self.admin, self.brokers, partitions, self.newest_timestamp)
            return
        for request, context in zip(requests, contexts):
            for partition, pair in self.receive(request).items():
                follows_late_copy = producer and partition in producer.late_copies
                kind = "Produce after a late copy" if follows_late_copy else "Produce"
                self.compare_results(kind, pair, f"{partition}, {context}")
                require_same_effect(pair, "base_offset")
                if producer and pair[KAFKA]["error_code"]:
                    producer.sequences[partition] = sequences.get(partition, 0)
                elif producer:
                    producer.note_append(partition, request[partition])

    def pipeline(self) -> None:
        self.produce(depth=self.rng.randint(2, 7))

    def produce_again(self) -> None:
        """Repeats an acknowledged batch, perhaps one of an earlier epoch or transaction."""
        producer = self.rng.choice(self.all)
        recent = [batch for batch in producer.sent[-12:] if batch.partition.exists()]
        if not recent:
            return
        batch = self.rng.choice(recent)
        # Outside a transaction, its sequence would not even be checked.
        if self.rng.random() < 0.5:
            producer.add_partitions([batch.partition])
        request = {batch.partition: batch.encode}
        context = self.send(producer, request)
        pair = self.receive(request)[batch.partition]
        kind = "Produce again after an abort" if batch.precedes_abort else "Produce again"
        self.compare_results(kind, pair, f"{batch.partition}, {context}")
        # Neither broker has appended what Kafka calls a duplicate and Ringlane rejects.
        if not (batch.precedes_abort and error_name(pair[RINGLANE]) == "UNKNOWN_PRODUCER_ID"):
            require_same_effect(pair, "base_offset")
        if producer.transactional_id and batch.partition not in producer.written:
            producer.late_copies.add(batch.partition)

    def produce_invalid(self) -> None:
        partition = self.admin.choose_partitions(1)[0]
        valid = batches.encode([self.new_record(50)])
        invalid = {name: corrupt(valid) for name, corrupt in CORRUPTIONS.items()} | {
            "a large batch": batches.encode([self.new_record(30_000)]),
            "a future timestamp": batches.encode([Record(self.newest_timestamp + 10**9, b"", b"")]),
            "a control batch": batches.encode(
                [Record(self.newest_timestamp, bytes(4), bytes(6))], batches.CONTROL),
        }
        name = self.rng.choice(list(invalid))
        self.produce_one(f"Produce of {name}", partition, invalid[name])

    def produce_with_gap(self) -> None:
        producer = self.rng.choice(self.idempotent)
        known = [key for key, sequence in producer.sequences.items() if sequence and key.exists()]
        if not known:
            return
        partition = self.rng.choice(known)
        sequence = producer.sequences[partition]
        producer.sequences[partition] += 3
        request = {partition: self.new_batch(producer, partition)}
        context = self.send(producer, request)
        pair = self.receive(request)[partition]
        self.compare_results("Produce with a gap", pair, f"{partition}, {context}")
        require_same_effect(pair, "base_offset")
        if pair[KAFKA]["error_code"]:
            producer.sequences[partition] = sequence

    def end_transaction(self) -> None:
        self.rng.choice(self.transactional).end_transaction(is_commit=self.rng.random() < 0.6)

    def init_producer(self) -> None:
        self.rng.choice(self.all).init()

    def describe_producers(self) -> None:
        entries = dict.fromkeys(self.admin.choose_partitions(6))
        pairs = self.admin.brokers.call_partitions("DescribeProducers", 0, entries)
        for partition, pair in pairs.items():
            for side in SIDES:
                pair[side]["producers"] = sorted(
                    (self.kafka_id(side, state["producer_id"]), state["producer_epoch"],
                     state["last_sequence"], state["current_txn_start_offset"])
                    for state in pair[side]["active_producers"])
            context = f"{partition}, (id, epoch, last sequence, transaction start)"
            self.compare.results("DescribeProducers", pair, ["producers"], context)
