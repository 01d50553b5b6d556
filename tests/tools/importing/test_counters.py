"""The stream here is that of RedisTimeSeries, which leaves out the time of an increment."""

import math
import time
from types import SimpleNamespace

import pytest

from starling.tools.importing.counters import Counters
from starling.tools.lib.client.connection import NO_AUTH
from tests.support.local import Local
from tests.support.server_process import STARLING

pytestmark = pytest.mark.e2e


def test_increments_get_the_times_that_they_have_on_the_source(launch):
    source, target = launch(STARLING), Local()
    feed = SimpleNamespace(address=("127.0.0.1", source.port), access=NO_AUTH, replication_id="a", offset=0)
    counters = Counters(feed, time.monotonic())

    def run(*requests):
        source.run(*requests)
        for _, argv in counters.mended((0, each.encode().split()) for each in requests):
            target.raw(*argv)

    run("TS.CREATE sums", "TS.CREATE hits", "TS.CREATERULE hits sums AGGREGATION sum 1")
    run(
        *["TS.INCRBY hits 2 TIMESTAMP *", "TS.DECRBY hits 1"] * 20,
        "TS.INCRBY old 1 LABELS a b",
        "RENAME old new",
        "TS.INCRBY early 1 LABELS c d TIMESTAMP 5",
    )
    assert target.call("TS.RANGE", "hits", "-", "+") == []
    counters.read()
    feed.offset = int(source.info("replication", "master_repl_offset")) + 1
    run("TS.INCRBY hits 5 TIMESTAMP 4000000000000")
    for request in (
        *(f"TS.RANGE {key} - +" for key in ("hits", "sums", "new", "early")),
        "TS.QUERYINDEX a=b",
    ):
        assert target.raw(*request.split()) == source.run(request) != b"*0\r\n"


@pytest.mark.parametrize(
    ("retention", "has_rule", "warnings"), [(100, True, 1), (100, False, 0), (10**13, True, 0), (0, True, 0)]
)
def test_it_warns_once_if_retention_has_overtaken_the_import(launch, capsys, retention, has_rule, warnings):
    source = launch(STARLING)
    feed = SimpleNamespace(address=("127.0.0.1", source.port), access=NO_AUTH, replication_id="a", offset=0)
    counters = Counters(feed, time.monotonic())
    source.run("TS.CREATE all", f"TS.CREATE hits RETENTION {retention}")
    if has_rule:
        source.run("TS.CREATERULE hits all AGGREGATION count 60000")
    source.run("TS.INCRBY hits 1")
    list(counters.mended([(0, b"TS.INCRBY hits 1".split())]))
    counters.read()
    for _ in range(2):
        counters.drop_known(lambda _, requests: [[] for _ in requests])
    assert capsys.readouterr().out.count("warning: the import lags") == warnings


def test_a_rule_keeps_what_retention_has_dropped_from_its_open_bucket(launch):
    source, target = launch(STARLING), Local()
    feed = SimpleNamespace(address=("127.0.0.1", source.port), access=NO_AUTH, replication_id="a", offset=0)
    counters = Counters(feed, time.monotonic() - 60)
    for request in (
        "TS.CREATE all",
        "TS.CREATE hits RETENTION 100000",
        "TS.CREATERULE hits all AGGREGATION count 9000000000000",
        "TS.ADD hits 1 1",
        f"TS.ADD hits {int(1000 * time.time()) - 1000} 2",
    ):
        assert source.run(request) == target.raw(*request.split())
    source.run("TS.INCRBY hits 1")
    list(counters.mended([(0, b"TS.INCRBY hits 1".split())]))
    counters.read()
    counters.drop_known(lambda _, requests: [target.call(*each) for each in requests])
    for _, argv in counters.due(math.inf):
        target.raw(*argv)
    assert target.call("TS.GET", "all", "LATEST")[1] == b"3"
