"""Partial resyncs from files must not cost writes, equal copies or a working disk."""

import pytest

from tests.cluster.node.simulated import standalone

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("rest", [b"", b"\r\nmore"])
def test_a_value_that_looks_like_a_trailer_loses_no_write(rest):
    _, (host,) = standalone(1, appendonly="yes", appendfsync="no")
    host.call("SET", "file", b"#SUM:0 0 0 0  00000000" + rest)
    host.call("SET", "later", "1")
    host.world.open_append("appendonlydir/appendonly.aof.1.incr.aof").write(b"*2")
    host.crash()
    host.start()
    assert host.call("DBSIZE") == 2
