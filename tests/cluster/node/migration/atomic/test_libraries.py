"""Tests for the function libraries of a migration's target in a self-managing cluster."""

import pytest

from tests.cluster.node.autopilot.managed import Managed
from tests.cluster.node.migration.moving import BANDWIDTH, TAG


def load(host, library, function):
    code = f"#!lua name={library}\nredis.register_function('{function}', function() return 1 end)"
    assert host.call("FUNCTION", "LOAD", code) == library.encode()


def libraries(host):
    return sorted(host.node.server.scripting.libraries.by_name)


@pytest.mark.parametrize("target_index", [1, 6], ids=["with slots", "spare"])
@pytest.mark.slow
def test_a_library_that_is_deleted_during_a_move_is_gone_on_the_target(target_index):
    cluster = Managed(spares=1, cluster_write_acks="0")
    source, target = cluster.hosts[0], cluster.hosts[target_index]
    assert source.call("CLUSTER", "AUTOPILOT", "PAUSE") == b"OK"
    load(source, "current", "f")
    load(source, "deleted", "g")
    for index in range(10):
        cluster.set(f"{TAG}{index}", "v" * 100)
    cluster.configure(BANDWIDTH, "1000")
    task = source.node.cluster.migrations.start_export(1, target.node.core.me.node_id)
    cluster.until(lambda: task.sent_keys, 10_000)
    for index in range(20):  # These writes keep the hand-over from starting.
        cluster.set(f"{TAG}{index}", "v" * 2000)
    cluster.until(lambda: "deleted" in libraries(target), 10_000)
    assert source.call("FUNCTION", "DELETE", "deleted") == b"OK"
    cluster.configure(BANDWIDTH, "0")
    cluster.until(lambda: not task.is_running, 10_000)
    assert not task.error
    cluster.until(lambda: libraries(target) == ["current"], 10_000)
