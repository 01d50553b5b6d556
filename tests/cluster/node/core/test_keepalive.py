from __future__ import annotations

from importlib.util import find_spec
from types import SimpleNamespace
from unittest.mock import Mock

from starling.cluster.node.core import keepalive
from starling.cluster.node.core.keepalive import LIMIT_MIN_MS, KeepAlive, is_interruptible

SORT = "starling.cluster.commands.keys.sorting"
CONNECTIONS = "starling.cluster.node.clients.connections"


def stack(*modules):
    """Builds a fake call stack through these modules, outermost first, and returns its innermost frame."""
    frame = None
    for name in modules:
        frame = SimpleNamespace(f_globals={"__name__": name}, f_back=frame)
    return frame


def keep_alive_of(world, node):
    node.server.options.cluster_node_timeout = 1000
    node.server.scripting.running = None
    return KeepAlive(world, node.log, node.server, node.cluster.driver, node.persistence.data_set)


def test_code_that_uses_the_core_or_the_sockets_is_not_interrupted():
    assert is_interruptible(stack(CONNECTIONS, SORT))
    assert not is_interruptible(stack(CONNECTIONS))
    assert not is_interruptible(stack(CONNECTIONS, "starling.cluster.core.slots.ownership", "heapq"))
    assert not is_interruptible(stack("starling.cluster.node.bus.bus", "starling.protocol.gossip.codec"))


def test_a_link_is_not_interrupted_inside_its_tls_calls():
    # The compiled build has no frames between the event loop and the ssl module.
    for caller in ("starling.cluster.node.os.tls_link", "starling.cluster.node.os.world"):
        assert not is_interruptible(stack(caller, "ssl"))
        assert not is_interruptible(stack(caller, "typing", "abc"))
    assert is_interruptible(stack(CONNECTIONS, SORT, "enum"))
    assert is_interruptible(stack("starling.cluster.node.os.world", "random"))


def test_a_save_in_compiled_code_is_interrupted():
    files = "starling.cluster.node.os.files"
    assert is_interruptible(stack("starling.cluster.node.persistence.snapshots.rdb", files))


def test_the_listed_module_names_exist():
    for name in (*keepalive._NOT_INTERRUPTIBLE, *keepalive._INTERRUPTIBLE_IN_NODE_LAYER):
        assert find_spec(name.rstrip(".")) is not None, name


def test_a_node_in_an_endless_loop_stops_answering_probes():
    node = Mock()
    keep_alive = keep_alive_of(Mock(), node)
    for busy_ms in (LIMIT_MIN_MS, LIMIT_MIN_MS + 20, LIMIT_MIN_MS + 40):
        keep_alive(busy_ms, stack(SORT))
    assert (node.cluster.driver.run_while_busy.call_count, node.log.call_count) == (1, 1)
    keep_alive(100, stack(SORT))
    assert node.cluster.driver.run_while_busy.call_count == 2


def test_a_function_that_never_yields_stops_the_probes_at_the_script_timeout():
    node = Mock()
    keep_alive = keep_alive_of(Mock(), node)
    node.server.scripting.running = Mock()
    node.server.options.configure_mock(cluster_sick_failover=True, cluster_script_timeout_ms=500)
    for busy_ms in (500, 520):
        keep_alive(busy_ms, stack(SORT))
    assert node.cluster.driver.run_while_busy.call_count == 1


def test_an_error_does_not_reach_the_interrupted_command():
    world, node = Mock(), Mock()
    node.cluster.driver.run_while_busy.side_effect = OSError
    keep_alive_of(world, node)(100, stack(SORT))
    world.report_error.assert_called_once()
