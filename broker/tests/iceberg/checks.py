"""Runs the parts that are named, or all. See `run`."""
import sys

import columns
import current_state
import debezium
import documents
import plain_json
import stops
import surroundings
from faults import faults
from harness import finish
from lake import Catalog
from topics import Source

PARTS = {part.__name__: part for part in [
    columns.avro_types, columns.other_languages, columns.evolution, columns.identity, columns.released_table,
    columns.partitions, columns.upkeep, plain_json.inferred, plain_json.of_table, plain_json.of_subject, plain_json.times,
    plain_json.exact, plain_json.seconds, plain_json.wide, documents.untyped, documents.replaced,
    stops.denied_bucket, current_state.migrations, current_state.mongodb,
    plain_json.reserved, plain_json.keys, stops.mismatch, stops.refusals, stops.plain_catalog, debezium.change_data_capture,
    surroundings.gaps, surroundings.rollback, surroundings.open_transaction,
    surroundings.location, surroundings.move, surroundings.tiered,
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
