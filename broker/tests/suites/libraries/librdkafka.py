"""librdkafka's tests that need a broker, from the crate that bundles its sources."""
import dataclasses
import os
import pathlib
import re
import shutil
import subprocess

import harness

from .. import packages
from ..brokers import OPEN_AUTHORIZER, RACK_AWARE, Brokers
from ..suite import KAFKA_VERSION, Job, Result, Results, Suite

# librdkafka 2.16.0
CRATE_VERSION = "4.11.1"
HOME = packages.CACHE / "librdkafka"
TESTS = HOME / "source/tests"
BOOTSTRAP = "127.0.0.1:9091,127.0.0.1:9092,127.0.0.1:9093"
# Some tests name their topic after __FILE__, which must not have a path.
COMPILER_FLAGS = f"-O0 -w -fmacro-prefix-map={TESTS}/="
CMAKE_OPTIONS = [
    f"-DCMAKE_C_FLAGS={COMPILER_FLAGS}",
    # Only its configure script looks for RapidJSON, with which four tests read statistics.
    f"-DCMAKE_CXX_FLAGS={COMPILER_FLAGS} -DWITH_RAPIDJSON=1",
    "-DRDKAFKA_BUILD_EXAMPLES=OFF",
    "-DWITH_CURL=OFF",
    "-DWITH_SSL=ON",
    "-DWITH_ZLIB=ON",
    "-DWITH_ZSTD=ON",
]
EXCLUSIVE = {
    # A producer of another test that has listed all topics creates the deleted ones again.
    "0033",
    # They change ACLs, or list all groups and topics.
    "0081", "0109", "0115", "0119",
}
LEFT_OUT = {
    # They need a TLS listener or an OIDC provider.
    "0097", "0126",
}
# They bound the latency of produces, which by default includes a sync of the disk.
LATENCY = {"0055", "0174"}
# Entries of the table that need no broker, or that the runner itself passes over.
UNSELECTED = re.compile(r"TEST_F_(LOCAL|MANUAL|KNOWN_ISSUE)\b|_mock,")
SUBSCRIPTION = re.compile(r"(test_consumer_|rd_kafka_|->|Test::)subscribe\(")


def build() -> None:
    shutil.copytree(packages.crate_source("rdkafka-sys", CRATE_VERSION) / "librdkafka", HOME / "source")
    packages.run("cmake", "-S", HOME / "source", "-B", HOME / "build", *CMAKE_OPTIONS)
    packages.run("cmake", "--build", HOME / "build", "--target", "test-runner",
                 "--parallel", len(os.sched_getaffinity(0)))


def test_numbers(scenario: str) -> list[str]:
    """Those that need a broker in this scenario, from the runner's table of tests."""
    table = (TESTS / "test.c").read_text().partition("struct test tests[] = {")[2].partition("};")[0]
    numbers = set()
    for entry in table.split("_TEST(")[1:]:
        named = re.search(r'\.scenario = "(.*)"', entry)
        scenarios = named[1].split(",") if named else ["default"]
        if scenario in scenarios and not UNSELECTED.search(entry):
            numbers.add(entry[:4])
    return sorted(numbers - LEFT_OUT - LATENCY)


def is_slow(number: str) -> bool:
    """These take minutes. Those from 0170 test share groups."""
    return number in ("0045", "0098", "0113") or number >= "0170"


def parse(output: str) -> Results:
    """A failed assertion may abort the process, so a test that only began has failed."""
    results = dict.fromkeys(re.findall(r"=+ Running test (\w+) =+", output), Result.FAILED)
    for test, word in re.findall(r"=+ Test (\w+) (PASSED|SKIPPED) =+", output):
        results[test] = Result(word.lower())
    return results


def lay_out_kafka(folder: pathlib.Path) -> None:
    """The parts of Kafka's distribution that the tests call."""
    jars = os.environ.get("STOCK_KAFKA_HOME", pathlib.Path.home() / ".cache/stock-kafka")
    (folder / "bin").mkdir(parents=True)
    (folder / "libs").symlink_to(pathlib.Path(jars, f"libs-{KAFKA_VERSION}"))
    commands = {
        "acls": f'"{harness.STOCK_KAFKA}" tool acls',
        "topics": f'"{harness.STOCK_KAFKA}" tool topics',
        "run-class": f'java -cp "{folder}/libs/*:$CLASSPATH"',
    }
    for name, command in commands.items():
        script = folder / f"bin/kafka-{name}.sh"
        script.write_text(f'#!/bin/sh\nexec {command} "$@"\n')
        script.chmod(0o755)


class Librdkafka(Suite):
    name = "librdkafka"
    passed_min = 98
    timeout_s = 2400
    concurrency = 16
    scenario = "default"
    group_protocol = "classic"
    is_durable = True

    def install(self) -> None:
        packages.debian_packages("cmake", "g++", "make", "libssl-dev", "libzstd-dev", "rapidjson-dev",
                                 "zlib1g-dev")
        packages.once(HOME, f"{CRATE_VERSION} {CMAKE_OPTIONS}", build)
        if subprocess.run([harness.STOCK_KAFKA, "have"], check=False).returncode:
            packages.run(harness.STOCK_KAFKA, "fetch")

    def start(self, folder: pathlib.Path) -> Brokers:
        lay_out_kafka(folder / "kafka")
        (folder / "test.conf").write_text(f"bootstrap.servers={BOOTSTRAP}\ntest.timeout.multiplier=3\n")
        self.environment = {
            "BROKERS": BOOTSTRAP,
            # The tools run for a second, which is too short for the optimising compiler.
            "JAVA_TOOL_OPTIONS": "-XX:TieredStopAtLevel=1",
            "KAFKA_PATH": str(folder / "kafka"),
            "RDKAFKA_TEST_CONF": str(folder / "test.conf"),
            "TEST_CONSUMER_GROUP_PROTOCOL": self.group_protocol,
            "TEST_KAFKA_VERSION": KAFKA_VERSION,
        }
        settings = [
            *OPEN_AUTHORIZER,
            RACK_AWARE,
            f"auto.create.topics.enable={str(self.scenario == 'default').lower()}",
            "default.replication.factor=3",
            # Kafka's default. Tests expect consumers that subscribe together in one generation.
            "group.initial.rebalance.delay.ms=3000",
            "group.share.min.record.lock.duration.ms=1000",
            "num.partitions=4",
            f"ringlane.durable={str(self.is_durable).lower()}",
        ]
        return Brokers(folder, [1, 2, 3], lambda node: f"PLAINTEXT://127.0.0.1:{9090 + node}",
                       lambda node: [*settings, f"broker.rack=RACK{node}"])

    def numbers(self) -> list[str]:
        return test_numbers(self.scenario)

    def jobs(self) -> list[Job]:
        numbers = sorted(self.numbers(), key=lambda number: not is_slow(number))
        return [self.job(number) for number in numbers]

    def job(self, test: str) -> Job:
        """The runner selects by number only, and several tests may share one."""
        number = test[:4]
        command = [HOME / "build/tests/test-runner", "-L", "-p1", "-s", self.scenario]
        return Job(number, command, TESTS, parse, 1200, self.environment | {"TESTS": number},
                   is_exclusive=number in EXCLUSIVE)


class WithoutAutoCreation(Librdkafka):
    name = "librdkafka-noautocreate"
    passed_min = 3
    timeout_s = 600
    scenario = "noautocreate"


class WithoutSyncs(Librdkafka):
    """The tests of latency, one at a time, with Kafka's durability."""

    name = "librdkafka-latency"
    passed_min = 2
    timeout_s = 900
    concurrency = 1
    is_durable = False

    def numbers(self) -> list[str]:
        return sorted(LATENCY)


class WithConsumerProtocol(Librdkafka):
    """The tests of consumer groups again, with KIP-848."""

    name = "librdkafka-kip848"
    passed_min = 29
    group_protocol = "consumer"

    def numbers(self) -> list[str]:
        def subscribes(number: str) -> bool:
            sources = [path.read_text(errors="replace") for path in TESTS.glob(f"{number}-*")]
            return any(SUBSCRIPTION.search(source) for source in sources)

        return [number for number in super().numbers() if subscribes(number)]

    def job(self, test: str) -> Job:
        job = super().job(test)
        if job.name != "0081":
            return job
        # The admin tests take minutes, and most of them involve no group.
        return dataclasses.replace(job, environment={**job.environment, "SUBTESTS": "Group"})
