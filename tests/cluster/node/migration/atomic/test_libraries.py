"""Tests for the function libraries of a migration's target in a self-managing cluster."""

import pytest

from tests.cluster.node.autopilot.managed import Managed
from tests.cluster.node.migration.moving import BANDWIDTH, TAG


def load(host, library, function):
    code = f"#!lua name={library}\nredis.register_function('{function}', function() return 1 end)"
    assert host.call("FUNCTION", "LOAD", code) == library.encode()


def libraries(host):
    return sorted(host.node.server.scripting.libraries.by_name)


@pytest.mark.parametrize("has_slots", [False, True])
@pytest.mark.slow
def test_only_a_target_without_slots_gives_up_its_libraries_for_those_of_the_source(has_slots):
    cluster = Managed(spares=1, cluster_write_acks="0")
    source, target = cluster.hosts[0], cluster.hosts[1 if has_slots else 6]
    assert source.call("CLUSTER", "AUTOPILOT", "PAUSE") == b"OK"
    load(target, "own", "h" if has_slots else "f")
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
    assert (task.error, libraries(target)) == (
        "",
        ["current", "deleted", "own"] if has_slots else ["current"],
    )
