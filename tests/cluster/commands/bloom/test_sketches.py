"""What cuckoo filters, count-min sketches and top-k have in common as keys."""

import tracemalloc
from random import Random

import pytest

from starling.cluster.session.session import Kind
from starling.protocol.resp.types import OK
from tests.support.types import GENERATORS

pytestmark = pytest.mark.both_builds

FILLS = {
    "cuckoo": ["CF.RESERVE k 4 EXPANSION 2", "CF.INSERT k ITEMS a b c d e f g h i"],
    "cms": ["CMS.INITBYDIM k 7 3", "CMS.INCRBY k a 1 b 2 c 300"],
    "topk": ["TOPK.RESERVE k 3 2 2 0.9", "TOPK.INCRBY k a 1 b 2 c 3 d 4"],
}
TWO_MEGABYTES = [
    "CF.RESERVE k 2000000",
    "CMS.INITBYDIM k 100000 5",
    "CMS.INITBYPROB k 0.00002 0.04",
    "TOPK.RESERVE k 1 50000 5 0.9",
    "TOPK.RESERVE k 125000",
]
each_group = pytest.mark.parametrize("group", FILLS)


def fill(local, group):
    for line in FILLS[group]:
        local.call(*line.split())


@each_group
def test_a_copy_is_equal_and_independent(local, group):
    fill(local, group)
    payload = local.call("DUMP", "k")
    assert local.call("COPY", "k", "copy") == 1
    local.call(*FILLS[group][1].split())
    assert local.call("DUMP", "copy") == payload != local.call("DUMP", "k")
    value, copy = map(local.server.databases[0].get, (b"k", b"copy"))
    declared = value.value_type()
    assert declared.digest(value) != declared.digest(copy) and not declared.matches(value, copy)
    assert declared.matches(value, value.copy())


@pytest.mark.parametrize(
    ("group", "count", "events"),
    [("cuckoo", 14, b"cf.reserve cf.add"), ("cms", 6, b"cms.init cms.incrby"),
     ("topk", 7, b"topk.reserve topk.incrby")],
)  # fmt: skip
def test_the_category_and_the_events(local, group, count, events):
    fill(local, group)
    assert len(local.call("ACL", "CAT", group)) == count
    assert [event for _, event, _ in local.events] == events.split()


@pytest.mark.parametrize("line", TWO_MEGABYTES)
@pytest.mark.no_shadow("a primary's stream is not propagated again")
def test_a_large_value_is_refused_before_it_is_allocated_unless_a_primary_has_it(local, line):
    local.call(*line.split())
    assert 2_000_000 <= local.call("MEMORY", "USAGE", "k") < 2_200_000
    payload = local.call("DUMP", "k")
    local.call("DEL", "k")
    for setting, error in (("maxmemory", b"OOM"), ("proto-max-bulk-len", b"ERR Insufficient memory")):
        local.call("CONFIG", "SET", setting, "1mb")
        tracemalloc.start()
        reply, (_, peak_bytes) = local.call(*line.split()), tracemalloc.get_traced_memory()
        tracemalloc.stop()
        assert reply.startswith(error) and peak_bytes < 500_000
        assert local.call("RESTORE", "k", 0, payload).startswith(error)
    local.session.kind = Kind.PRIMARY
    assert local.call(*line.split()) == OK


@pytest.mark.parametrize(
    "line",
    [
        "CF.RESERVE k 9223372036854775807",
        "CF.INSERT k CAPACITY 9223372036854775807 ITEMS a",
        "CMS.INITBYDIM k 9223372036854775807 4",
        "CMS.INITBYPROB k 1e-320 0.5",
        "TOPK.RESERVE k 4294967295",
        "TOPK.RESERVE k 1 4294967295 4096 1",
    ],
)
def test_the_default_limit(local, line):
    assert local.call(*line.split()).startswith((b"ERR Insufficient memory", b"CMS: invalid overestimation"))
    assert local.call("DBSIZE") == 0


@pytest.mark.parametrize("line", ["CMS.INITBYDIM k 1 4097", "TOPK.RESERVE k 1 1 4097 0.9"])
def test_the_depth_is_limited(local, line):
    assert local.call(*line.split()).endswith(b"invalid depth: the maximum is 4096")


@each_group
@pytest.mark.slow
@pytest.mark.no_shadow("the payloads have wrong checksums")
def test_a_damaged_value_that_is_accepted_stays_usable_and_loadable(local, group):
    random, requests, accepted = Random(1), GENERATORS[group].Requests(1), 0
    local.call("CONFIG", "SET", "proto-max-bulk-len", "1mb", "rdbcompression", "no")
    local.server.faults.skips_checksums = True
    fill(local, group)
    forms = [("RESTORE", 0, local.call("DUMP", "k"))]
    if group == "cuckoo":
        forms.append(("CF.LOADCHUNK", 1, local.call("CF.SCANDUMP", "k", 0)[1]))
    key = requests.keys[0]
    for name, number, intact in forms * 300:
        data = bytearray(intact)
        for _ in range(random.randint(1, 2)):
            data[random.randrange(len(data))] = random.choice((0, 1, 2, 255, random.randrange(256)))
        if local.call(name, key, number, bytes(data)) == OK:
            accepted += 1
            for _ in range(12):
                local.raw(*requests.command(key))
            assert local.call("RESTORE", key, 0, local.call("DUMP", key), "REPLACE") == OK
            local.call("DEL", key)
    assert 50 < accepted < 280 * len(forms)
    assert not [text for level, text in local.host.lines if level == "warning"]
