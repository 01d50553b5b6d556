"""The cost, progress and totals of index builds."""

import pytest

from starling.cluster.search.indexing.builds import SCAN_KEYS, Builds
from starling.cluster.server.memory_accounting import Allocated
from starling.cluster.store.keyspace import Keyspace
from starling.protocol.search_definitions import Definitions
from tests.support.local import Local

pytestmark = pytest.mark.both_builds


@pytest.fixture
def local(jobs):
    return Local()


def fill(local, prefix, count, value=1):
    for number in range(count):
        local.call("HSET", f"{prefix}{number}", "n", value)


def create(local, name, prefix):
    assert local.call("FT.CREATE", name, "PREFIX", 1, prefix, "SCHEMA", "n", "NUMERIC") == b"OK"
    return local.server.search.find(name.encode())


def info(local, name):
    reply = local.call("FT.INFO", name)
    return dict(zip(reply[::2], reply[1::2], strict=True))


def field(local, name):
    lines = local.call("INFO", "modules").text.decode().split()
    return next(int(each.partition(":")[2]) for each in lines if each.startswith(f"search_{name}:"))


def finish(local, jobs):
    local.server.search.tick()
    while jobs:
        list(jobs.pop())


@pytest.mark.no_shadow("the definitions are adopted as from a snapshot")
def test_all_indexes_of_a_snapshot_share_one_scan(local, jobs, monkeypatch):
    scans, scan = [], Builds.scan
    monkeypatch.setattr(Builds, "scan", lambda self: (scans.append(1), scan(self)))
    for tenant in range(40):
        fill(local, f"t{tenant}:", 15)
    requests = [b"FT.CREATE t%d PREFIX 1 t%d: SCHEMA n NUMERIC" % (each, each) for each in range(40)]
    local.server.search.adopt(Definitions([each.split() for each in requests]))
    finish(local, jobs)
    assert len(scans) <= 600 // SCAN_KEYS + 1
    assert [len(each.contents.live) for each in local.server.search.indexes.values()] == [15] * 40


def test_a_small_index_that_joins_late_gets_all_its_keys_before_a_large_one(local, jobs):
    fill(local, "large:", 700)
    fill(local, "small:", 30)
    large = create(local, "large", "large:")
    large.work()
    create(local, "small", "small:")
    assert local.call("FT.SEARCH", "small", "*", "LIMIT", 0, 0) == [30]
    assert not large.contents.live
    assert local.call("FT.SEARCH", "large", "*", "LIMIT", 0, 0) == [700]


@pytest.mark.parametrize("prefix", ["doc:", "{tenant}:"])
def test_the_progress_is_the_share_of_the_documents(local, prefix):
    fill(local, prefix, 500)
    for number in range(300):
        local.call("SET", f"{prefix}text{number}", "no document")
    index, shares = create(local, "i", prefix), []
    while index.is_building():
        figures = info(local, "i")
        shares.append(float(figures[b"percent_indexed"]))
        assert shares[-1] == figures[b"num_docs"] / 500
        assert field(local, "build_percent") == figures[b"num_docs"] // 5
    assert len(set(shares)) > 5 and shares[-1] == 1


def test_an_index_without_documents_is_complete(local):
    create(local, "i", "doc:")
    assert float(info(local, "i")[b"percent_indexed"]) == 1


def test_info_adds_up_all_indexes_and_never_forgets_a_failure(local, jobs):
    def totals():
        finish(local, jobs)
        local.server.search.tick()
        assert field(local, "used_memory_indexes") == local.server.search.memory_bytes()
        return field(local, "total_num_docs_in_indexes"), field(local, "errors_indexing_failures")

    fill(local, "a:", 20)
    create(local, "a", "a:")
    create(local, "b", "b:")
    local.now_ms += 3000
    assert [field(local, each) for each in ("indexes_building", "indexes_loading", "build_seconds")] == [
        2,
        0,
        3,
    ]
    assert totals() == (20, 0) and field(local, "build_seconds") == 0
    fill(local, "b:", 10)
    fill(local, "a:", 3, "no number")
    assert totals() == (27, 3)
    local.call("SWAPDB", 0, 1)
    local.call("SWAPDB", 0, 1)
    assert totals() == (27, 6)
    local.call("FT.DROPINDEX", "a")
    assert totals() == (10, 6)


def limit_memory(local, jobs, limit_bytes):
    """The node's memory is that of its indexes. Returns a function that runs the cron and the jobs."""
    search, databases = local.server.search, local.server.databases
    local.host.measure = lambda: Allocated(search.memory_bytes(), sum(map(Keyspace.fixed_bytes, databases)))
    local.call("CONFIG", "SET", "maxmemory", limit_bytes, "maxmemory-policy", "allkeys-random")

    def run():
        local.now_ms += 100
        local.server.refresh()
        search.tick()
        while jobs:
            for _ in jobs.pop():
                yield search.memory_bytes()

    return run


@pytest.mark.no_shadow("keys are evicted outside a request")
def test_the_background_job_evicts_as_it_builds(local, jobs):
    fill(local, "a:", 1500)
    run, index = limit_memory(local, jobs, 40_000), create(local, "i", "a:")
    assert max(run()) < 70_000, "The whole index takes twice that"
    assert not index.is_building() and 100 < local.call("DBSIZE") < 1000
