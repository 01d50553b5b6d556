"""The stream here is that of RedisTimeSeries, which leaves out the time of an increment."""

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
    )
    assert target.call("TS.RANGE", "hits", "-", "+") == []
    counters.read()
    feed.offset = int(source.info("replication", "master_repl_offset")) + 1
    run("TS.INCRBY hits 5 TIMESTAMP 4000000000000")
    for request in ("TS.RANGE hits - +", "TS.RANGE sums - +", "TS.RANGE new - +", "TS.QUERYINDEX a=b"):
        assert target.raw(*request.split()) == source.run(request) != b"*0\r\n"
