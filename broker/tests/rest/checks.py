"""Runs the parts that are named, or all. See `run`."""
import functools
import sys

import clusters
import forms
from harness import finish
from proxy import Lone

ON_ONE_BROKER = {part.__name__: part for part in [
    forms.version_2, forms.version_3, forms.consumers, forms.rebalances, forms.shared_batches, forms.reads, forms.refusals]}
WITH_A_CLUSTER = {part.__name__: part for part in [clusters.kills, clusters.secured]}

names = sys.argv[1:] or [*ON_ONE_BROKER, *WITH_A_CLUSTER]
if unknown := set(names) - {*ON_ONE_BROKER, *WITH_A_CLUSTER}:
    sys.exit(f"there is no part {unknown.pop()}; choose from {', '.join([*ON_ONE_BROKER, *WITH_A_CLUSTER])}")
lone = functools.cache(Lone)
for name in names:
    print(name, flush=True)
    if name in ON_ONE_BROKER:
        ON_ONE_BROKER[name](lone())
    else:
        WITH_A_CLUSTER[name]()
finish()
