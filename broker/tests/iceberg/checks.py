"""Runs the parts that are named, or all. See `run`."""
import sys

import columns
import surroundings
from faults import faults
from harness import finish
from lake import Catalog
from topics import Source

PARTS = {part.__name__: part for part in [
    columns.avro_types, columns.other_languages, columns.evolution, columns.partitions,
    columns.upkeep, surroundings.gaps, surroundings.rollback, surroundings.location, surroundings.move, surroundings.tiered,
    surroundings.many_topics, surroundings.memory, surroundings.stock_kafka,
    surroundings.vended_credentials, surroundings.signatures]}

names = sys.argv[1:] or [*PARTS, "faults"]
if unknown := set(names) - {*PARTS, "faults"}:
    sys.exit(f"there is no part {unknown.pop()}; choose from {', '.join(PARTS)} and faults")
catalog = Catalog()
source = Source("one", catalog)
for name in names:
    print(name, flush=True)
    if name == "faults":
        faults(catalog)
    else:
        PARTS[name](source)
finish()
