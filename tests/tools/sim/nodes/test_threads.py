"""Tests for the simulator's background file work."""

import pytest

from starling.tools.sim.nodes.cluster import SimCluster
from starling.tools.sim.nodes.world import SimDisk, SimWorld


@pytest.fixture
def world():
    cluster = SimCluster(1, 0)
    return SimWorld(cluster.simulation, cluster.network, "10.0.0.1", SimDisk(), 0)


def test_a_hanging_disk_delays_the_work_but_not_the_event_loop(world):
    events = []
    world.disk.fault = "hanging-fsync"
    world.run(lambda: world.in_background(lambda: world.files.write_atomically("a", b"1"), events.append))
    world.call_at(world.now_ms() + 500, lambda: events.append("timer"))
    world.simulation.run_for(1000)
    assert events == ["timer"]
    world.disk.fault = None
    world.simulation.run_for(100)
    assert events == ["timer", None]
    assert world.disk.contents == {"a": b"1"}


def test_an_error_is_passed_to_the_callback(world):
    events = []
    world.disk.fault = "full"
    world.in_background(lambda: world.files.write_atomically("a", b"1"), events.append)
    world.simulation.run_for(100)
    assert [type(each) for each in events] == [OSError]


def test_a_kill_ends_the_work_midway(world):
    events = []
    world.in_background(lambda: [world.files.write_atomically(name, b"1") for name in "ab"], events.append)
    while "a" not in world.disk.contents:
        world.simulation.step()
    world.kill()
    world.simulation.run_for(100)
    assert (events, world.disk.contents) == ([], {"a": b"1"})


@pytest.mark.parametrize(
    ("fault", "timeout_ms", "waited_ms", "data"),
    [(None, None, 0, b"1"), ("slow", None, 1000, b"1"), ("hanging", 100, 100, None)],
)
def test_the_event_loop_can_wait_for_the_work(world, fault, timeout_ms, waited_ms, data):
    events, began_ms = [], world.now_ms()

    def callback():
        world.in_background(lambda: world.files.write_atomically("a", b"1"), events.append)(timeout_ms)
        events.append((world.now_ms() - began_ms, world.disk.durable("a")))

    world.disk.fault = fault
    world.run(callback)
    world.simulation.run_for(2000)
    world.disk.fault = None
    world.simulation.run_for(100)
    assert events == ([None, (waited_ms, data)] if timeout_ms is None else [(waited_ms, data), None])
