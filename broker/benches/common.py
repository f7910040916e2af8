"""What the measuring scripts share beside `harness`: load a broker until it is warm, and report figures."""
import json
import os
import pathlib
import platform
import random
import sys
import time
from collections.abc import Callable, Iterable, Sequence
from typing import Any

from harness import Broker, cpu_seconds, tool

# A broker is warm when so many turns of load in a row cost no less CPU a record than this share of the cheapest before them.
LAST_TURNS, STILL_THE_SAME = 2, 0.95
TURN_RECORDS = 400_000
WARM_UP_MAX_S = 120


def has_settled(turns: Sequence[float]) -> bool:
    """Whether the CPU for a record has stopped falling: the rule above."""
    before, last = turns[:-LAST_TURNS], turns[-LAST_TURNS:]
    return bool(before) and min(last) >= STILL_THE_SAME * min(before)


def warm(name: str, turn: Callable[[], float]) -> list[float]:
    """Calls `turn`, which loads a broker and gives its CPU a record or GB, until that has stopped falling.

    A JVM compiles what is hot, for millions of records, and costs several times as much meanwhile."""
    began, turns = time.monotonic(), list[float]()
    while not has_settled(turns) and time.monotonic() - began < WARM_UP_MAX_S:
        turns.append(turn())
    verdict = "its CPU has stopped falling" if has_settled(turns) else "NOT WARM: its CPU may still be falling"
    costs = ", ".join(f"{cost:.2f}" for cost in turns)
    print(f"{name}: warmed up for {time.monotonic() - began:.0f} s, {verdict}: {costs}", file=sys.stderr, flush=True)
    return turns


def warm_up(name: str, broker: Broker, cpus: str | None = None) -> list[float]:
    """Produces to `broker` by Kafka's own tool until it is warm; its CPU in µs for a record of each turn."""
    topic = f"warm-up-{random.randrange(1 << 32):08x}"
    tool(broker, "topics", "--create", "--topic", topic, "--partitions", 12)

    def turn() -> float:
        before = sum(cpu_seconds(broker.pid))
        tool(broker, "producer-perf-test", "--topic", topic, "--num-records", TURN_RECORDS, "--record-size", 1024,
             "--throughput", -1, "--command-property", "acks=all", cpus=cpus)
        return (sum(cpu_seconds(broker.pid)) - before) / TURN_RECORDS * 1e6

    turns = warm(name, turn)
    tool(broker, "topics", "--delete", "--topic", topic)
    return turns


def median(values: Iterable[float]) -> float:
    ordered = sorted(values)
    middle = len(ordered) // 2
    return ordered[middle] if len(ordered) % 2 else (ordered[middle - 1] + ordered[middle]) / 2


def span(values: Sequence[float], digits: int = 2) -> str:
    """`median (least–most)`: the noise is part of the figure."""
    if len(values) == 1:
        return f"{values[0]:.{digits}f}"
    return f"{median(values):.{digits}f} ({min(values):.{digits}f}–{max(values):.{digits}f})"


def machine() -> dict[str, Any]:
    cpuinfo = pathlib.Path("/proc/cpuinfo").read_text().splitlines()
    models = [line.split(":", 1)[1].strip() for line in cpuinfo if line.startswith("model name")]
    gib = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30
    return {
        "date": time.strftime("%Y-%m-%d"),
        "cpus": f"{len(models)} × {models[0]}",
        "memory_gib": round(gib),
        "kernel": platform.release(),
        "load_average": os.getloadavg()[0],
    }


def save(path: str | None, result: dict[str, Any]) -> None:
    """Writes `result`, with the machine it is from, as JSON."""
    if path:
        text = json.dumps({"machine": machine(), **result}, indent=2, ensure_ascii=False)
        pathlib.Path(path).write_text(text + "\n")
