"""The step that compares whether a fetch without records waits until its deadline."""

import select
import time

from admin import READ, WRITE
from comparison import NAMES, SIDES
from consumer import Consumer
from harness import batches
from messages import Partition

MAX_WAIT_S = 1.5
# A response within this time is early, and one near the deadline has waited. Only a slow machine
# responds in between, and that is not judged.
EARLY_S = MAX_WAIT_S / 3
WAITED_S = MAX_WAIT_S * 0.95
# For this long no event disturbs the fetch, so that it is waiting when one comes.
UNDISTURBED_S = 0.1
EVENTS = {
    # While the fetch waits.
    "produce": 3, "produce under min_bytes": 2, "end of a transaction": 2, "deletion": 1,
    # Before it is sent.
    "unknown partition": 1, "deleted topic": 1, "denied topic": 1,
}


def waiting_fetch(consumer: Consumer) -> None:
    admin = consumer.admin
    [event] = admin.rng.choices(list(EVENTS), list(EVENTS.values()))
    if not catch_up(consumer):
        return
    partition = consumer.choose_partition()
    has_min_bytes = event == "produce under min_bytes"
    # Ringlane responds on purpose once tight limits are full (docs/reference/protocol.md).
    if has_min_bytes and not consumer.subscription.has_loose_limits():
        return
    if event.startswith("produce") and admin.is_denied(partition, WRITE):
        return
    admin.compare.trace(consumer, "waits:", event, partition)
    if event == "unknown partition":
        consumer.positions[Partition(partition.topic, 999)] = dict(consumer.positions[partition])
    elif event == "deleted topic":
        admin.delete_topic(partition.topic)
    elif event == "denied topic":
        admin.toggle_denial(partition.topic.name, READ)

    began = time.monotonic()
    for fetcher in consumer.fetchers:
        fetcher.send(int(MAX_WAIT_S * 1000), min_bytes=5000 if has_min_bytes else 1)
    sockets = [fetcher.connection.socket for fetcher in consumer.fetchers]
    select.select(sockets, [], [], UNDISTURBED_S)
    if event.startswith("produce"):
        record = consumer.producers.new_record(admin.rng.choice([100, 6000]))
        consumer.producers.produce_one("Produce", partition, batches.encode([record]))
    elif event == "end of a transaction":
        consumer.producers.end_transaction()
    elif event == "deletion":
        admin.delete_topic(partition.topic)
    compare_waits(consumer, event, began)

    # A response may precede some effects of the event, so only a full fetch after it is compared.
    for fetcher in consumer.fetchers:
        fetcher.receive()
    consumer.end_sessions()
    consumer.fetch()
    if event == "denied topic":
        admin.toggle_denial(partition.topic.name, READ)


def catch_up(consumer: Consumer) -> bool:
    """Returns whether the consumer has partitions, and nothing to read in them."""
    consumer.handle_errors()
    for partition, position in consumer.positions.items():
        _, end = consumer.admin.bounds(partition, consumer.subscription.isolation_level)
        position["fetch_offset"] = end
    # Ringlane shortens the waits on purpose after a session has lost a partition.
    consumer.end_sessions()
    return bool(consumer.positions) and consumer.fetch()


def compare_waits(consumer: Consumer, event: str, began: float) -> None:
    sockets = [fetcher.connection.socket for fetcher in consumer.fetchers]

    def remaining(limit_s: float) -> float:
        return max(began + limit_s - time.monotonic(), 0)

    if not remaining(EARLY_S):
        consumer.compare.totals.work["waiting fetches that were too slow to judge"] += 1
        return
    consumer.compare.totals.work["waiting fetches"] += 1
    early = select.select(sockets, [], [], remaining(EARLY_S))[0]
    for side in SIDES:
        if early and not select.select([sockets[side]], [], [], remaining(WAITED_S))[0]:
            consumer.compare.report(f"Waiting fetch ({event}): only {NAMES[side]} waits", consumer)
