"""The JSON documents and the index of an application that searches.

Many fields index the same labels. So a document is slow to index for its size, which exposes any job that
paces itself by bytes alone.
"""

import json
import time
from random import Random
from string import ascii_lowercase

from tests.support.local import Local

KINDS = 53
PER_SHARD = 2000
SCHEMA = (
    "$.name AS name TEXT $.kind AS kind TAG $.price AS price NUMERIC "
    "$.embedding AS embedding VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2"
) + "".join(f" $.labels AS labels{number} TAG SEPARATOR ," for number in range(20))
CREATE = "FT.CREATE", "products", "ON", "JSON", "PREFIX", "1", "product:", "SCHEMA", *SCHEMA.split()
_SAMPLE = 100


def product(number, labels=0):
    """Returns the key, path and value that store a product."""
    document = {
        "name": f"model{number % KINDS} of the year",
        "kind": f"kind{number % KINDS}",
        "brand": "acme",
        "price": number,
        "embedding": [number, 0],
    }
    if labels:
        document["labels"] = ",".join(Random(number).choices(ascii_lowercase, k=labels))
    return f"product:{number}", "$", json.dumps(document)


def labels_for(build_cpu_s):
    """Returns how many labels each product needs for a shard's build to take this long, on this machine and
    build of Starling. CPU time does not depend on what else the machine does.
    """
    labels = 1
    while (shortfall := build_cpu_s / _build_cpu_s(labels)) > 1:
        labels = int(labels * shortfall) + 1
    return labels


def _build_cpu_s(labels):
    local, times_s = Local(), []
    for number in range(_SAMPLE):
        local.call("JSON.SET", *product(number, labels))
    for _ in range(3):  # The first build also imports modules.
        began_s = time.thread_time()
        local.call(*CREATE)
        assert local.call("FT.SEARCH", "products", "*", "LIMIT", "0", "0") == [_SAMPLE]
        times_s.append(time.thread_time() - began_s)
        local.call("FT.DROPINDEX", "products")
    return min(times_s) * PER_SHARD / _SAMPLE
