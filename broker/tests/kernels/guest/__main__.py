"""Runs the checks that the host names, and goes on with the remaining ones after a reset."""

import json
import os
import traceback
from collections.abc import Callable

from platforms import PLATFORMS

from . import data, host, programs, volumes
from .system import Guest

# Each returns what it has seen, or raises.
CHECKS: dict[str, Callable[[Guest], str]] = {
    "records": data.records, "kill": data.kill, "reset": data.reset, "failover": data.failover,
    "closes": data.closes, "shards": data.shards,
    "contract": programs.contract, "bench": programs.bench, "package": programs.package,
    "tuner": host.tuner, "numa": host.numa, "cpuset": host.cpuset, "limits": host.limits,
    "sysfs": host.sysfs,
}


def main() -> None:
    state = json.loads(input("@boot\n"))
    platform, release = PLATFORMS[state["platform"]], os.uname().release
    assert release.startswith(f"{platform.kernel.version}."), release
    assert os.sysconf("SC_PAGE_SIZE") == platform.kernel.page_bytes
    is_first_boot = "ledger" not in state
    if is_first_boot:
        print(f"Linux {release}, with {' and '.join(map(str, platform.volumes))}")
    mounts = [volumes.mount(at, it, is_first_boot) for at, it in enumerate(platform.volumes)]
    while state["checks"]:
        guest = Guest(platform, mounts, state)
        try:
            print(f"@ok {guest.check}: {CHECKS[guest.check](guest)}")
        except (Exception, SystemExit):  # noqa: BLE001
            print(f"@failed {guest.check}\n{traceback.format_exc()}{guest.log()[-6000:]}")
        guest.kill_brokers()
        del state["checks"][0]
    input("@done\n")


main()
