"""The commands that fill the samples. Add each new type or stored option under its format version."""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import Any

from redis import Redis
from redis.exceptions import MovedError

from tests.peers.workloads import EVERY_TYPE, FIELD_EXPIRY, STREAM_STATE
from tests.stored.freeze.release import wait
from tests.support.data_sets import FAR_MS

_KEYS = {
    1: (
        *EVERY_TYPE,
        *FIELD_EXPIRY,
        "ZADD scores 19.99 a 12345.1234567 b 1e-7 c 1e23 d 5e18 e 5e-324 f",
        *(f"SET key:{number} {number}" for number in range(30)),
    ),
    # A stream forgets a producer's message some time after the id of its entry.
    2: [each.replace("idempotent 1-1", f"idempotent {FAR_MS}-1") for each in STREAM_STATE],
    8: (
        'JSON.SET json:1 $ {"t":"bird","n":[1,2.5,-1e300],"o":{"null":null,"é":true}}',
        "JSON.ARRAPPEND json:1 $.n 7",
        f"PEXPIREAT json:1 {FAR_MS}",
        "HSET a:1 t bird g x;y n 1 age 20 l 13.3,38.1 v 12345678",
        "HSET b:2 t bird n 2 age 10",
    ),
    9: (
        "BF.RESERVE bloom 0.01 10 EXPANSION 3",
        "BF.MADD bloom " + " ".join(map(str, range(30))),
        "BF.INSERT fixed-bloom CAPACITY 20 NONSCALING ITEMS 1 2",
        "FT.SUGADD suggestions green 2 PAYLOAD tea",
        "FT.SUGADD suggestions grey 1",
    ),
}
_READ_COUNTS = "XGROUP SETID stream group 5-1 ENTRIESREAD 5", "XGROUP SETID released group 3-1 ENTRIESREAD 3"
"""Versions 1 and 2 did not propagate the counts that XREADGROUP changes, so their files would lack them."""
_LARGE = re.compile(r"large-|long-|XADD stream \d\d")
_INDEXES = {
    8: (
        "FT.CREATE i PREFIX 2 a: b: LANGUAGE german SCORE 0.5 STOPWORDS 1 und SCHEMA "
        "t AS text TEXT WEIGHT 2 NOSTEM SORTABLE g TAG SEPARATOR ; CASESENSITIVE INDEXMISSING SORTABLE l GEO "
        "v VECTOR HNSW 8 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2 M 5",
        "FT.ALTER i SCHEMA ADD n NUMERIC",
        "FT.ALIASADD i-alias i",
        "FT.CREATE json ON JSON PREFIX 1 json: SCHEMA $.t AS t TEXT $.n[0] AS n NUMERIC",
        "FT.ALIASADD json-alias json",
    ),
    9: (
        "FT.CREATE lean PREFIX 2 a: b: FILTER @age>16 NOOFFSETS NOFREQS NOFIELDS SCHEMA t TEXT "
        "v VECTOR SVS-VAMANA 8 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2 COMPRESSION LVQ8",
        "FT.ALIASADD lean-alias lean",
    ),
}


def key_writes(version: int, *, large: bool = False) -> list[list[str]]:
    """One sample of each version has the `large` encodings. They would double the size of the others."""
    lines = (each for since, lines in _KEYS.items() if since <= version for each in lines)
    writes = [each for each in lines if large or not _LARGE.search(each)]
    return [each.split() for each in (*writes, *(_READ_COUNTS[:version] if version < 3 else ()))]


def index_writes(version: int) -> list[list[str]]:
    return [each.split() for since, lines in _INDEXES.items() if since <= version for each in lines]


def run(client: Redis, *lines: str) -> Any:
    """Sends commands whose arguments are separated by spaces, and returns the last reply."""
    return [client.execute_command(*line.split()) for line in lines][-1]


def send_to_owners(clients: Sequence[Redis], requests: Sequence[Sequence[Any]]) -> None:
    """Sends each request to the first node that takes it. A new primary refuses all for a moment."""
    for request in requests:
        wait(f"a node to accept {request[:3]}", partial(_is_accepted, clients, request))


def _is_accepted(clients: Sequence[Redis], request: Sequence[Any]) -> bool:
    for client in clients:
        with suppress(MovedError):
            client.execute_command(*request)
            return True
    return False
