"""Topics and partitions in requests and responses, whose fields each API names differently."""

import dataclasses
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from comparison import NAMES, SIDES
from harness.protocol import Values


@dataclasses.dataclass(eq=False)
class Topic:
    """One incarnation of a topic. Clients may still name it after it is deleted."""

    name: str
    ids: list[bytes]
    partition_count: int
    configs: dict[str, str]
    exists: bool = True
    log_start_offsets: dict[int, int] = dataclasses.field(default_factory=dict)


class Partition(NamedTuple):
    topic: Topic
    number: int

    def __repr__(self) -> str:
        return f"{self.topic.name}-{self.number}"

    def exists(self) -> bool:
        return self.topic.exists and self.number < self.topic.partition_count


def by_topic(entries: Iterable[tuple[Partition, Values | None]], side: int) -> list[Values]:
    """Returns the topics of a request. A partition without fields is only its number.

    Each value is there under all its names, and the codec takes those that the API has."""
    grouped: dict[Topic, list[Values | int]] = {}
    for (topic, number), fields in entries:
        numbers = dict.fromkeys(("index", "partition", "partition_index"), number)
        grouped.setdefault(topic, []).append(number if fields is None else numbers | fields)
    return [
        {"name": topic.name, "topic": topic.name, "topic_id": topic.ids[side]}
        | dict.fromkeys(("partitions", "partition_data", "partition_indexes"), partitions)
        for topic, partitions in grouped.items()
    ]


def field_of(values: Values, *names: str) -> str:
    return next(name for name in names if name in values)


def topics_of(response: Values) -> list[Values]:
    topics: list[Values] = response[
        field_of(response, "topics", "responses", "results_by_topic_v3_and_below")]
    return topics


def partitions_of(topic: Values) -> list[Values]:
    partitions = topic[field_of(topic, "partitions", "partition_responses", "results_by_partition")]
    return [
        result | {"error_code": result[field_of(result, "error_code", "partition_error_code")]}
        for result in partitions
    ]


def by_partition(
    response: Values, requested: Iterable[Partition], side: int,
) -> dict[Partition, Values]:
    """Returns the results of a response. It may name only what was requested, and only once."""
    expected: dict[tuple[str | bytes, int], Partition] = {}
    for partition in requested:
        expected[partition.topic.name, partition.number] = partition
        expected[partition.topic.ids[side], partition.number] = partition
    results = {}
    for topic in topics_of(response):
        name_or_id = topic[field_of(topic, "name", "topic", "topic_id")]
        for result in partitions_of(topic):
            key = (name_or_id, result[field_of(result, "index", "partition", "partition_index")])
            assert key in expected, f"{NAMES[side]} responds for {key}, which was not requested"
            assert expected[key] not in results, f"{NAMES[side]} responds twice for {key}"
            results[expected[key]] = result
    return results


def result_pairs(
    responses: Sequence[Values], requested: Iterable[Partition],
) -> dict[Partition, list[Values]]:
    """Returns both brokers' results for each partition. None may be missing."""
    pairs: dict[Partition, list[Values]] = {partition: [] for partition in requested}
    for side in SIDES:
        results = by_partition(responses[side], pairs, side)
        for partition, pair in pairs.items():
            assert partition in results, f"{NAMES[side]} does not respond for {partition}"
            pair.append(results[partition])
    return pairs
