"""Runs the parts that are named, or all. See `run`."""
import functools
import sys

import callers
import clusters
import endpoints
import forms
from harness import finish
from proxy import Lone

ON_ONE_BROKER = {part.__name__: part for part in [
    forms.version_2, forms.version_3, forms.consumers, forms.rebalances, forms.shared_batches, forms.reads, forms.refusals,
    callers.shippers, callers.balancers, callers.strangers, callers.values, callers.webhooks]}
WITH_OWN_BROKERS = {part.__name__: part for part in [
    callers.pages, callers.shards, clusters.kills, clusters.rolling_restart, clusters.secured, endpoints.endpoints,
    endpoints.public_port]}

names = sys.argv[1:] or [*ON_ONE_BROKER, *WITH_OWN_BROKERS]
if unknown := set(names) - {*ON_ONE_BROKER, *WITH_OWN_BROKERS}:
    sys.exit(f"there is no part {unknown.pop()}; choose from {', '.join([*ON_ONE_BROKER, *WITH_OWN_BROKERS])}")
lone = functools.cache(Lone)
for name in names:
    print(name, flush=True)
    if name in ON_ONE_BROKER:
        ON_ONE_BROKER[name](lone())
    else:
        WITH_OWN_BROKERS[name]()
finish()
