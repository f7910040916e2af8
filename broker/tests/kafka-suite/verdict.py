"""Compares the results of Kafka's tests with the list of those that may fail."""

import argparse
import sys
import tomllib
from collections import Counter
from collections.abc import Iterable
from pathlib import Path
from typing import Any, NamedTuple


class Result(NamedTuple):
    """A line of results.tsv."""

    status: str
    test: str
    variant: str
    seconds: str
    notes: str
    problem: str

    def names(self) -> list[str]:
        """Returns the names under which the list may have it: of this variant, or of all."""
        name = self.test.rpartition(".")[2]
        return [f"{name} {self.variant}".strip(), name]


def judge(
    expected: dict[str, Any], results: Iterable[Result], is_partial: bool
) -> tuple[Counter[str], list[str]]:
    """Returns how many tests passed, differ and cannot run, and what fails the run."""
    kinds = ("differs", "cannot_run")
    listed = {name: kind for kind in kinds for it in expected.get(kind, []) for name in it["tests"]}
    counts: Counter[str] = Counter()
    problems, seen = [], set()
    for result in results:
        name = next((name for name in result.names() if name in listed), None)
        seen.add(name)
        if "panic:" in result.notes:
            problems.append(f"{result.names()[0]}: a broker panicked")
        elif result.status == "passed" and "no-broker" in result.notes:
            continue
        elif result.status == "passed" and name:
            problems.append(f"{result.names()[0]} passed: take it out of expected.toml")
        elif result.status == "passed":
            counts["passed"] += 1
        elif name:
            counts[listed[name]] += 1
        else:
            problems.append(f"{result.names()[0]} is {result.status}: {result.problem}")
    if not is_partial:
        problems += [f"{name} is listed, but did not run" for name in listed if name not in seen]
        if counts["passed"] < expected["passed_min"]:
            problems.append(f"{counts['passed']} passed, and passed_min is {expected['passed_min']}")
    return counts, problems


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("expected", type=Path)
    parser.add_argument("results", type=Path)
    parser.add_argument("--partial", action="store_true", help="only some tests have run")
    arguments = parser.parse_args()
    lines = arguments.results.read_text(encoding="utf-8").split("\n")
    results = [Result(*line.split("\t")) for line in lines if line]
    expected = tomllib.loads(arguments.expected.read_text(encoding="utf-8"))
    counts, problems = judge(expected, results, arguments.partial)
    for result in results:
        if "second-try" in result.notes:
            print(f"note: {result.names()[0]} passed only at its second try")
    for problem in problems:
        print(f"FAILED {problem}")
    print(f"as listed, {counts['differs']} differ and {counts['cannot_run']} cannot run")
    print(f"{counts['passed']} passed, {len(problems)} failed")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
