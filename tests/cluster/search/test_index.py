"""Tests for the work and memory that an index needs to keep up with its keys."""

from __future__ import annotations

import json

import pytest

from starling.cluster.search.indexing.index import DIRTY_MAX
from starling.cluster.spec.command import COMMANDS
from starling.extending import OK, CommandError, Hash, command
from tests.support.local import Local

pytestmark = pytest.mark.both_builds


@pytest.fixture
def local(jobs):
    return Local()


def create(local, definition="SCHEMA t TAG"):
    assert local.call("FT.CREATE", "i", *definition.split()) == OK
    return local.server.search.find(b"i")


def fill(local, count, start=0):
    for number in range(count):
        local.call("HSET", number, "t", start + number)


def found(local, query):
    return local.call("FT.SEARCH", "i", query, "NOCONTENT")[1:]


def test_reads_and_writes_of_other_fields_index_nothing(local):
    index = create(local)
    fill(local, 1)
    index.snapshot()
    local.call("HGETALL", 0)
    assert not index.has_work()
    for line in ("HSET 0 other 1", "HSET 0 t 0", "EXPIRE 0 9", "HEXPIRE 0 9 FIELDS 1 t"):
        local.call(*line.split())
        assert list(index.snapshot().live) == [0]


def test_a_large_document_stays_in_one_piece(local):
    create(local, "ON JSON SCHEMA $.a.b AS b TAG $.c[*].d AS d TAG")
    local.call("JSON.SET", "k", "$", json.dumps({"a": {"b": "x"}, "c": [{"d": "y"}] * 300}))
    assert found(local, "@b:{x} @d:{y}") == [b"k"]
    assert isinstance(local.server.databases[0].get(b"k").root, bytes)


def test_the_cron_starts_the_indexing_of_dirty_keys(single):
    raw = single.connect()
    raw.send(b"FT.CREATE i SCHEMA t TAG\r\nHSET k t x\r\n", wait_ms=300)
    assert list(single.node.server.search.find(b"i").contents.keys) == [b"k"]


@pytest.mark.slow
def test_writes_alone_keep_the_backlog_and_the_memory_bounded(local):
    index, sizes = create(local), []
    fill(local, 200)
    assert len(index.contents.live) >= 200 - DIRTY_MAX
    for round_ in range(1, 25):
        fill(local, 200, 200 * round_)
        sizes.append(index.memory_bytes())
    assert max(sizes[12:]) < 1.2 * max(sizes[:12])


def test_a_build_takes_steps_and_ends_under_endless_writes(local):
    fill(local, 600)
    index, steps = create(local), 0
    info = local.call("FT.INFO", "i")
    assert info[info.index(b"indexing") + 1] == 1
    assert 0 <= float(info[info.index(b"percent_indexed") + 1]) < 1
    for steps, _ in enumerate(index.catch_up()):
        fill(local, 100, steps)
        assert steps < 30
    assert steps > 2
    assert len(index.snapshot().live) == 600


def test_a_dropped_index_is_freed_in_steps_and_ends_its_queries(local):
    index = create(local)
    fill(local, 100)
    snapshot, contents = index.snapshot(), index.contents
    snapshot.hold()
    local.call("FT.DROPINDEX", "i")
    with pytest.raises(CommandError, match="dropped"):
        snapshot.check()
    assert len(contents.keys) == 100
    while local.server.lazy_free.step():
        pass
    assert not contents.keys
    assert local.server.databases[0].ledger is None


def test_the_ledger_of_sizes_works_beside_an_index(local):
    first, second = local.server.databases[:2]
    first.ledger_bytes()
    create(local)
    local.call("SET", "k", "x" * 100_000)
    local.call("SWAPDB", 0, 1)
    assert first.ledger_bytes() < 100_000 < second.ledger_bytes()


@pytest.mark.parametrize("size", [1, 600])
def test_a_custom_command_may_edit_values_that_it_has_only_read(size):
    def edit(ctx, *keys):
        for value in [ctx.db.typed(key, Hash) for key in keys]:
            value.set(b"t", b"new")
        return OK

    command("EDIT", "key+", group="generic", since="1.0.0", flags="WRITE", keys="RW UPDATE")(edit)
    try:
        local = Local()
    finally:
        del COMMANDS[b"edit"]
    index = create(local)
    for key in "abc":
        local.call("HSET", key, "t", "old", *range(2 * size))
    snapshot = index.snapshot()
    snapshot.hold()
    assert local.call("EDIT", *"abc") == OK
    assert found(local, "@t:{new}") == [b"a", b"b", b"c"]
    assert [snapshot.value(id_).get(b"t") for id_ in snapshot.live] == [b"old"] * 3


def test_old_versions_of_one_large_document_are_swept_among_many_small_ones(local, jobs):
    local.call("FT.CREATE", "uneven", "PREFIX", 1, "u:", "SCHEMA", "t", "TEXT")
    for number in range(200):
        local.call("HSET", f"u:{number}", "t", "x")
    for number in range(30):
        local.call("HSET", "u:large", "t", f"{number} " + "lengthy-sentence " * 1000)
        assert local.call("FT.SEARCH", "uneven", "lengthy", "NOCONTENT") == [1, b"u:large"]
        assert len(local.server.search.find(b"uneven").contents.dead) < 6
        while jobs:
            list(jobs.pop())


def test_the_cron_leaves_an_index_alone_until_a_write_or_an_expiry(local, jobs):
    index, catalog = create(local, "SCHEMA t NUMERIC"), local.server.search
    for line, count in (("PING", 0), ("HSET k t 1", 1), ("PEXPIRE k 150", 1), ("PING", 1), ("PING", 0)):
        local.call(*line.split())
        catalog.tick()
        while jobs:
            list(jobs.pop())
        catalog.tick()
        assert not catalog._active
        assert len(index.contents.live) == bool(catalog.native_bytes()) == count
        local.now_ms += 100


def test_ft_info_adds_up_the_sizes_and_counts_the_sweeps(local, jobs):
    create(local, "SCHEMA t TEXT SORTABLE")
    fill(local, 50)
    local.call("DEL", *range(40))
    local.server.search.tick()
    while jobs:
        list(jobs.pop())
    reply = local.call("FT.INFO", "i")
    info = dict(zip(reply[::2], reply[1::2], strict=True))
    total = float(info.pop(b"total_index_memory_sz_mb"))
    sizes = [float(size) for name, size in info.items() if name.endswith(b"_mb")]
    assert min(sizes) >= 0 and sum(sizes) == pytest.approx(total, abs=0.001)
    assert float(info[b"gc_stats"][1]) > 0 and float(info[b"gc_stats"][5]) == 1


def test_ft_info_counts_the_records(local, jobs):
    create(local, "SCHEMA t TEXT g TAG n NUMERIC p GEO")
    for n in range(100):
        local.call("HSET", n, "t", f"all all w{n}", "g", n % 9, "n", n, "p", "1,1")
    for records in (500, 50):
        info = local.call("FT.INFO", "i")
        assert info[info.index(b"num_records") + 1] == records
        local.call("DEL", *range(90))
        local.server.search.tick()
        while jobs:
            list(jobs.pop())
