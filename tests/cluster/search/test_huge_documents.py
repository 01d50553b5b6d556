"""A node answers pings from a signal handler, which must get its turn while a huge document is indexed."""

import gc
import json
import signal
import time
from itertools import pairwise
from random import Random

import pytest

from starling.cluster.store.json.scalars import quoted, unquoted
from tests.support.local import Local

pytestmark = [pytest.mark.both_builds, pytest.mark.no_shadow("a copy of the document would double the time")]

COUNT = 60_000
VECTOR = "VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2"
CASES = {
    "tags of a hash": ("HASH", "f TAG", lambda: "a,B," * 15 * COUNT),
    "tags": ("JSON", "$.f AS f TAG", lambda: ["a", "B"] * 2 * COUNT),
    "texts": ("JSON", "$.f AS f TEXT", lambda: ["a", "bc"] * COUNT),
    "numbers": ("JSON", "$.f AS f NUMERIC", lambda: [*range(2 * COUNT)]),
    "points": ("JSON", "$.f[*] AS f GEO", lambda: [f"{each / COUNT},1" for each in range(COUNT)]),
    "vectors": ("JSON", f"$.f[*] AS f {VECTOR}", lambda: [[1, each] for each in range(COUNT)]),
}


def longest_share_without_a_handler(case):
    kind, field, value = CASES[case]
    local = Local()
    local.call("FT.CREATE", "i", "ON", kind, "SCHEMA", *field.split())
    write = (
        ("HSET", "k", "f", value()) if kind == "HASH" else ("JSON.SET", "k", "$", json.dumps({"f": value()}))
    )
    local.call(*write)
    gc.disable()  # A collection of the other tests' objects can take longer than the indexing.
    times = [time.process_time()]
    handler = signal.signal(signal.SIGPROF, lambda *_: times.append(time.process_time()))
    signal.setitimer(signal.ITIMER_PROF, 0.002, 0.002)
    try:
        assert len(local.server.search.find(b"i").snapshot().live) == 1
    finally:
        gc.enable()
        signal.setitimer(signal.ITIMER_PROF, 0)
        signal.signal(signal.SIGPROF, handler)
    times.append(time.process_time())
    return max(end - start for start, end in pairwise(times)) / (times[-1] - times[0])


@pytest.mark.slow
@pytest.mark.parametrize("case", CASES)
def test_signal_handlers_run_throughout(case):
    """A long C call shows in every run. A stall of a virtual machine counts as CPU time too, but is rare."""
    assert any(longest_share_without_a_handler(case) < 0.5 for _ in range(3))


@pytest.mark.parametrize("field", ["NUMERIC", "GEO"])
def test_a_number_of_megabytes_is_an_indexing_failure(field):
    local = Local()
    local.call("FT.CREATE", "i", "SCHEMA", "f", field)
    local.call("HSET", "k", "f", "1." + "0" * (2 << 20) + ",1" * (field == "GEO"))
    assert local.call("FT.SEARCH", "i", "*") == [0]


def test_a_long_list_of_tags_loses_none():
    local, tags = Local(), [f"T{each}" + "x" * 1000 for each in range(300)]
    local.call("FT.CREATE", "i", "SCHEMA", "f", "TAG")
    local.call("HSET", "k", "f", " , ".join(tags))
    assert sorted(local.call("FT.TAGVALS", "i", "f")) == sorted(each.lower().encode() for each in tags)


@pytest.mark.parametrize("characters", ['\\"', "\\a", "é\n\x01😀", "é😀" * 9 + "\n"])
def test_a_long_json_string_is_cut_only_between_characters(characters):
    for seed in range(3):
        string = "".join(Random(seed).choices(characters, k=10_007)) * 110
        assert unquoted(quoted(string.encode())) == string.encode()
        assert unquoted(json.dumps(string).encode()) == string.encode()
