"""Which results fail a run of Kafka's tests."""

import unittest

from verdict import Result, judge

EXPECTED = {
    "passed_min": 1,
    "differs": [{"tests": ["Groups#order [2]"]}],
    "cannot_run": [{"tests": ["Logs#roll"]}],
}


def result(status: str, test: str, variant: str = "", notes: str = "") -> Result:
    return Result(status, f"kafka.server.{test}", variant, "1", notes, "why")


GREEN = [
    result("passed", "Groups#order", "[1]"),
    result("failed", "Groups#order", "[2]"),
    result("internal", "Logs#roll", "[1]"),
    result("passed", "Options#parse", notes="no-broker"),
]


class Verdict(unittest.TestCase):
    def test_listed_failures_are_counted_and_tests_without_a_broker_are_not(self) -> None:
        counts, problems = judge(EXPECTED, GREEN, is_partial=False)
        self.assertEqual((counts, problems), ({"passed": 1, "differs": 1, "cannot_run": 1}, []))

    def test_each_surprise_fails_the_run(self) -> None:
        for surprise in [
            result("failed", "Groups#order", "[3]"),
            result("passed", "Logs#roll", "[2]"),
            result("unloadable", "Quotas#*"),
            result("internal", "Logs#roll", "[2]", notes="panic:1"),
        ]:
            self.assertEqual(len(judge(EXPECTED, [*GREEN, surprise], is_partial=False)[1]), 1)

    def test_only_a_whole_run_misses_tests(self) -> None:
        self.assertEqual(len(judge(EXPECTED, [], is_partial=False)[1]), 3)
        self.assertEqual(judge(EXPECTED, [], is_partial=True)[1], [])
