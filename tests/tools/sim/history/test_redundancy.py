"""Tests that the simulator lets a fault destroy a node's data only while another node holds all acknowledged
writes.
"""

import pytest

from starling.protocol.gossip.autopilot_state import Shape
from starling.tools.sim.history.machines import Fleet
from starling.tools.sim.history.redundancy import is_redundant
from starling.tools.sim.history.state import RunState, Setup


@pytest.fixture
def state():
    cluster = Fleet(1, cluster_node_timeout="1000", cluster_write_acks="1")
    state = RunState(cluster, frozenset(), [], Setup(Shape(3, 1)))
    for _ in range(6):
        state.add_machine()
    cluster.form(primaries=3)
    cluster.until(lambda: all(is_redundant(state, host) for host in cluster.hosts), 10_000)
    return state


@pytest.mark.parametrize(("victim", "survivor"), [(0, 3), (3, 0)])
@pytest.mark.slow
def test_last_copy_is_protected_until_the_other_node_is_back_in_sync(state, victim, survivor):
    hosts = state.cluster.hosts
    hosts[victim].crash()
    assert not is_redundant(state, hosts[survivor])
    assert is_redundant(state, hosts[1])
    hosts[victim].start()
    assert not is_redundant(state, hosts[survivor])
    state.cluster.until(lambda: is_redundant(state, hosts[survivor]), 10_000)


def test_node_that_may_exit_or_be_removed_does_not_count_as_a_copy(state):
    hosts = state.cluster.hosts
    state.failing.add(hosts[3])
    state.leaving.add(hosts[4])
    assert [is_redundant(state, host) for host in hosts[:3]] == [False, False, True]
