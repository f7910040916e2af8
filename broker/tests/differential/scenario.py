"""One seed: its clients, and the mix of their steps.

Steps follow each other, and only the seed and the responses decide the next one. So a seed can be
repeated, except that a fetch with tight limits may end elsewhere.
"""

import random
from collections.abc import Callable, Sequence

import offsets
from admin import Admin
from comparison import Comparison
from connections import Connections
from consumer import Consumer
from produce import Producers
from waiting_fetch import waiting_fetch


class Scenario:
    def __init__(self, seed: int, ports: Sequence[int], compare: Comparison) -> None:
        self.rng = random.Random(seed)
        self.compare = compare
        self.admin = Admin(self.rng, Connections(ports), compare)
        for _ in range(3):
            self.admin.create_topic()
        self.producers = Producers(self.admin, Connections(ports))
        self.consumers = [
            Consumer(f"consumer {number}", ports, self.admin, self.producers) for number in range(5)
        ]

    def run(self, steps: int) -> None:
        weights: dict[Callable[[], None], float] = {
            self.producers.produce: 22,
            self.producers.pipeline: 4,
            self.producers.produce_again: 3,
            self.producers.produce_invalid: 2.5,
            self.producers.produce_with_gap: 0.5,
            self.producers.end_transaction: 7,
            self.producers.init_producer: 1,
            self.producers.describe_producers: 2,
            self.fetch: 40,
            lambda: self.rng.choice(self.consumers).change(): 14,
            lambda: waiting_fetch(self.rng.choice(self.consumers)): 2,
            self.list_offsets: 6,
            lambda: offsets.offset_for_leader_epoch(self.admin): 1,
            self.admin.delete_records: 3,
            self.admin.create_topic: 2,
            self.admin.delete_topic: 0.5,
            self.admin.create_partitions: 0.5,
            self.admin.deny_or_allow: 1.5,
        }
        for _ in range(steps):
            self.compare.step += 1
            self.compare.totals.work["steps"] += 1
            [step] = self.rng.choices(list(weights), list(weights.values()))
            step()

    def fetch(self) -> None:
        consumer = self.rng.choice(self.consumers)
        for _ in range(self.rng.choice([1, 1, 2, 4])):
            consumer.fetch()

    def list_offsets(self) -> None:
        partitions = self.admin.choose_partitions(8)
        newest_timestamp = self.producers.newest_timestamp
        offsets.list_offsets(self.admin, self.admin.brokers, partitions, newest_timestamp)

    def clean_up(self) -> None:
        self.admin.clean_up()
        self.admin.brokers.close()
        self.producers.brokers.close()
        for consumer in self.consumers:
            for fetcher in consumer.fetchers:
                fetcher.connection.close()
