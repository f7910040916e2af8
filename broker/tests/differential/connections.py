"""A connection to each broker, and requests that go to both."""

from collections.abc import Callable, Mapping, Sequence

from comparison import SIDES, error_name
from harness import wait_until
from harness.protocol import Connection, Values
from messages import Partition, by_topic, partitions_of, result_pairs, topics_of

TIMEOUT_S = 60
TIMEOUT = {"timeout_ms": 30_000}
COORDINATOR_IS_BUSY = (
    "COORDINATOR_LOAD_IN_PROGRESS", "COORDINATOR_NOT_AVAILABLE", "NOT_COORDINATOR",
    "CONCURRENT_TRANSACTIONS",
)
# Returns a request for one side, since each broker has its own ids of topics and producers.
Request = Callable[[int], Values]


class Connections:
    def __init__(self, ports: Sequence[int]) -> None:
        self.sides = [Connection(port) for port in ports]

    def send(self, api: str, version: int, request: Request | Values) -> None:
        for side in SIDES:
            values = request(side) if callable(request) else request
            self.sides[side].send(api, TIMEOUT | values, version)

    def receive(self) -> list[Values]:
        return [connection.receive() for connection in self.sides]

    def call(self, api: str, version: int, request: Request | Values) -> list[Values]:
        self.send(api, version, request)
        return self.receive()

    def call_one(self, side: int, api: str, version: int, request: Values) -> Values:
        self.sides[side].send(api, TIMEOUT | request, version)
        return self.sides[side].receive()

    def call_partitions(
        self, api: str, version: int, entries: Mapping[Partition, Values | None], **fields: object,
    ) -> dict[Partition, list[Values]]:
        """Calls an API whose request has `topics`, and returns the results of each partition."""
        responses = self.call(
            api, version, lambda side: {"topics": by_topic(entries.items(), side), **fields})
        return result_pairs(responses, entries)

    def call_coordinator(self, api: str, version: int, request: Request) -> list[Values]:
        return [self.retry_while_busy(side, api, version, request(side)) for side in SIDES]

    def retry_while_busy(self, side: int, api: str, version: int, request: Values) -> Values:
        response: Values = {}

        def is_served() -> bool:
            response.update(self.call_one(side, api, version, request))
            results = [response]
            if "error_code" not in response:
                results = [row for topic in topics_of(response) for row in partitions_of(topic)]
            return not any(error_name(result) in COORDINATOR_IS_BUSY for result in results)

        wait_until(f"the coordinator serves {api}", is_served, TIMEOUT_S)
        return response

    def close(self) -> None:
        for connection in self.sides:
            connection.close()
