"""Time series in RESTORE payloads, and as commands."""

import tracemalloc
from random import Random
from struct import pack

import pytest

from starling.cluster.store.timeseries import gorilla
from starling.cluster.store.timeseries.aggregators import CODES
from starling.cluster.store.timeseries.rdb import save
from starling.protocol.resp.types import OK
from tests.cluster.commands.timeseries.series import add, link, replayed, samples
from tests.support.local import Local
from tests.support.redisbloom import module_payload
from tests.support.types.timeseries import DESTINATIONS, SOURCES, Requests

pytestmark = pytest.mark.both_builds

_NUMBERS = (
    0,
    1,
    2,
    13,
    64,
    256,
    1000,
    2**31,
    2**53,
    2**63 - 1,
    2**63,
    2**64 - 1,
    1e308,
    float("nan"),
    -1.0,
    b"",
)


def _damaged(random, field):
    if not isinstance(field, bytes) or random.random() < 0.1:
        return random.choice(_NUMBERS)
    at = random.randrange(len(field))
    return field[:at] + random.randbytes(random.randrange(3)) + field[at + 1 :] * random.randrange(2)


@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.slow) for seed in (1, 2, 3))])
def test_a_damaged_payload_is_refused_or_works(local, seed):
    random, requests, key, loaded = Random(seed), Requests(seed), SOURCES[0], 0
    requests.key = lambda _usual=(): random.choice((key, key, key, DESTINATIONS[0]))
    for _ in range(150 if seed else 25):
        local.call("FLUSHALL")
        local.call(
            "TS.CREATE", key, "ENCODING", random.choice(("COMPRESSED", "UNCOMPRESSED")), "LABELS", "a", "b"
        )
        link(local, key, DESTINATIONS[0], random.choice([*CODES]), 25)
        requests.now = 1100
        add(local, key, [(1000 + 5 * at + random.randrange(5), random.random()) for at in range(20)])
        fields = [*save(local.server.databases[0].get(key).root)]
        for at in random.sample(range(len(fields)), random.randint(1, 2)) + [-1] * (random.random() < 0.3):
            fields[at] = _damaged(random, fields[at]) if fields[at] != b"" else b""
        reply = local.call("RESTORE", key, 0, module_payload(b"TSDB-TYPE", 8, fields), "REPLACE")
        assert reply == OK or reply.startswith(b"ERR Bad data"), reply
        loaded += reply == OK
        for _ in range(12 if reply == OK else 0):
            argv = requests.request()
            local.call(*argv, *[b"COUNT", b"50"] * (b"EMPTY" in argv))
            if payload := local.call("DUMP", key):
                assert local.call("RESTORE", "copy", 0, payload, "REPLACE") == OK, argv
    assert loaded and {level for level, _ in local.host.lines} == {"debug"}


def test_the_commands_of_a_large_series_keep_its_rule_and_open_bucket(local):
    link(local)
    add(local, "{t}raw", [(time, time % 7) for time in range(1105)])
    local.call("TS.ALTER", "{t}raw", "IGNORE", 5, 100)
    values = {key: local.server.databases[0].get(key) for key in (b"{t}sums", b"{t}raw")}
    copy = replayed(argv for key, value in values.items() for argv in value.value_type().commands(value, key))
    assert copy.call("DEBUG", "DIGEST") == local.call("DEBUG", "DIGEST")
    add(copy, "{t}raw", [(2000, 1)])
    assert samples(copy, "{t}sums")[-1] == (1100, sum(time % 7 for time in range(1100, 1105)))


@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.slow) for seed in (1, 2))])
def test_reloads_change_no_answer(seed):
    requests, kept, reloaded = Requests(seed), Local(), Local()
    for _ in range(700 if seed else 150):
        argv, key = requests.request(), requests.key()
        if argv[0] != b"TS.INFO" and b"EMPTY" not in argv:
            assert kept.raw(*argv) == reloaded.raw(*argv), argv
        if payload := reloaded.call("DUMP", key):
            assert reloaded.call("RESTORE", key, 0, payload, "REPLACE") == OK
    digests = {node.call("DEBUG", "DIGEST") for node in (kept, reloaded, replayed(kept.written))}
    assert len(digests) == 1


@pytest.mark.no_shadow("memory is measured")
def test_a_large_chunk_is_not_expanded_at_once(local):
    count = 30_000
    options = [b"k", 0, 4096, 2, 0, 0.0, count, 0, 0, 0, 0.0, 0, 0]
    data = b"\x05" + bytes(count // 4 + 8)  # The interval becomes 1, and then nothing changes.
    fields = [*options, 1, len(data), count, 0, 0, 0, 0, 0, 0, 32, 32, data]
    payload = module_payload(b"TSDB-TYPE", 8, fields)
    local.call("RESTORE", "first", 0, payload)  # This imports modules.
    tracemalloc.start()
    try:
        assert local.call("RESTORE", "k", 0, payload) == OK
        assert tracemalloc.get_traced_memory()[1] < 16 * count
    finally:
        tracemalloc.stop()
    assert samples(local, "k") == [(time, 0) for time in range(count)]


def test_a_chunk_is_decoded_across_its_steps():
    random, rows = Random(0), bytearray()
    for at in range(2 * 1024 + 2):
        rows += pack("=qd", 100 * at + random.randrange(3), random.randrange(1000) / 8)
    for count in (1, 2, 1024, 1025, 1026, 2050):
        _, _, _, value, time, *_, data = gorilla.encode(rows[: 16 * count])
        assert b"".join(gorilla.decode(data, count, time, value)) == rows[: 16 * count]
