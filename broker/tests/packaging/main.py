"""Runs the parts that `run` names, inside its namespaces."""

import sys
from functools import partial
from pathlib import Path

import chart
import image
import packages
import sandbox
import tools

PARTS = {"packages": packages.checks, "image": image.checks, "tools": tools.checks, "chart": chart.checks}

sandbox.set_up()
for part in sys.argv[1:]:
    PARTS.get(part, partial(image.check_file, Path(part)))()
failed = sandbox.RESULTS.count(False)
print(f"{sandbox.RESULTS.count(True)} passed, {failed} failed")
sys.exit(failed > 0)
