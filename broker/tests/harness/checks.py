"""Waits for conditions, counts checks, and ends a script with the line that `.ci/run` reads."""
import sys
import time
from collections.abc import Callable
from typing import NoReturn

RESULTS: list[bool] = []


def wait_until(what: str, condition: Callable[[], bool], limit_s: float,
               poll_s: float = 0.01) -> None:
    """Polls `condition`; TimeoutError when it takes too long."""
    deadline = time.monotonic() + limit_s
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"gave up after {limit_s:.0f} s waiting until {what}")
        time.sleep(poll_s)


def check(title: str, holds: bool, details: str = "") -> None:
    """Counts one check. `details` are shown if it fails."""
    RESULTS.append(holds)
    print(f"  {'ok  ' if holds else 'FAIL'}  {title}", flush=True)
    if details and not holds:
        print(details, flush=True)


def finish() -> NoReturn:
    """Prints `N passed, N failed`, and exits with 0 only if all checks have passed."""
    print(f"{RESULTS.count(True)} passed, {RESULTS.count(False)} failed", flush=True)
    sys.exit(not all(RESULTS))
