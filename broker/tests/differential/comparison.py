"""Compares values of the two brokers, and sorts the differences into known and unknown ones.

Every pair is (Kafka, Ringlane). A difference has a kind, which known.toml can match, and details.
"""

import collections
import fnmatch
import pathlib
import tomllib
from collections.abc import Sequence

from harness.protocol import ERROR_NAMES, Values

KAFKA, RINGLANE = SIDES = (0, 1)
NAMES = ("Kafka", "Ringlane")
KNOWN = tomllib.loads(pathlib.Path(__file__).with_name("known.toml").read_text())["difference"]


class Diverged(Exception):
    """The brokers no longer have the same data, so further differences would mean nothing."""


def is_known(kind: str) -> bool:
    patterns = (pattern for difference in KNOWN for pattern in difference["kinds"])
    return any(fnmatch.fnmatchcase(kind, pattern) for pattern in patterns)


class Totals:
    """What all seeds have done."""

    def __init__(self) -> None:
        self.work: collections.Counter[str] = collections.Counter()
        self.known: collections.Counter[str] = collections.Counter()

    def __str__(self) -> str:
        lines = [f"known, {count} times: {kind}" for kind, count in self.known.most_common()]
        work = ", ".join(f"{count} {name}" for name, count in sorted(self.work.items()))
        return "\n".join([*lines, work])


class Comparison:
    """The results of one seed."""

    def __init__(self, totals: Totals, is_traced: bool) -> None:
        self.totals = totals
        self.is_traced = is_traced
        self.step = 0
        # The first example of each kind.
        self.unknown: dict[str, str] = {}

    def trace(self, *words: object) -> None:
        if self.is_traced:
            print(f"{self.step:4}", *words, flush=True)

    def report(self, kind: str, details: object) -> None:
        self.trace("DIFFERENCE", kind, details)
        if is_known(kind):
            self.totals.known[kind] += 1
        else:
            self.unknown.setdefault(kind, f"step {self.step}: {kind}: {details}"[:800])

    def values(self, kind: str, pair: Sequence[object], context: object) -> bool:
        """Reports a difference, and returns whether the values are equal."""
        self.totals.work["comparisons"] += 1
        if pair[KAFKA] != pair[RINGLANE]:
            self.report(kind, f"{context}: Kafka {pair[KAFKA]}, Ringlane {pair[RINGLANE]}")
        return pair[KAFKA] == pair[RINGLANE]

    def errors(self, kind: str, pair: Sequence[Values], context: object) -> bool:
        """The same for error codes, whose names become part of the kind."""
        names = [error_name(result) for result in pair]
        kind = f"{kind}: {names[KAFKA]} on Kafka, {names[RINGLANE]} on Ringlane"
        return self.values(kind, names, context)

    def results(
        self, kind: str, pair: Sequence[Values], fields: Sequence[str], context: object,
    ) -> None:
        """Compares the error codes and, if both succeeded, those `fields` that the version has."""
        if self.errors(kind, pair, context) and not pair[KAFKA]["error_code"]:
            for field in fields:
                self.values(f"{kind}: {field}", [result.get(field) for result in pair], context)


def error_name(result: Values) -> str:
    code = result.get("error_code", 0)
    return str(ERROR_NAMES.get(code, code))


def require_same_effect(pair: Sequence[Values], *fields: str) -> None:
    """Ends the seed unless a write failed on both brokers, or succeeded with equal `fields`."""
    effects = [
        None if result["error_code"] else [result.get(field) for field in fields] for result in pair
    ]
    if effects[KAFKA] != effects[RINGLANE]:
        raise Diverged
