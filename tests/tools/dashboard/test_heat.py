from types import SimpleNamespace

import pytest

from starling.tools.dashboard.heat import Heat
from starling.tools.lib.client.connection import UnreachableError
from starling.tools.lib.errors import AdminError
from tests.tools.lib.live.helpers import four_nodes, monitored


@pytest.fixture
def rig(monkeypatch):
    """A Heat whose nodes answer CLUSTER SLOT-STATS with `rig.stats[port]`, at the time `rig.now_s`."""
    found = SimpleNamespace(stats={port: {port * 5000: {"key-count": 0}} for port in (1, 2, 3)}, now_s=100.0)

    def slot_stats(client):
        if client.address[1] not in found.stats:
            raise UnreachableError("refused")
        return found.stats[client.address[1]]

    monkeypatch.setattr("starling.tools.dashboard.heat.slot_stats", slot_stats)
    monkeypatch.setattr("starling.tools.dashboard.heat.time", SimpleNamespace(monotonic=lambda: found.now_s))
    with monitored(four_nodes()) as monitor:
        found.read = Heat(monitor).to_json
        yield found


def test_slots_are_summed_per_segment_and_a_dead_node_leaves_a_gap(rig):
    rig.stats[1] = {slot: {"key-count": keys} for slot, keys in ((0, 2), (63, 3), (64, 4))}
    del rig.stats[3]
    found = rig.read("keys")
    assert (found["segments"][:3], found["segments"][15000 // 64]) == ([5, 4, None], None)
    assert (found["top"], found["remarks"]) == ({"slot": 64, "value": 4}, ["127.0.0.1:3 does not answer."])


def test_load_is_the_growth_of_cpu_time_per_second(rig):
    rig.stats = {port: {port: {"cpu-usec": 9000}} for port in (1, 2, 3)}
    assert rig.read("load")["remarks"] == ["Measuring ..."]
    rig.stats = {port: {port: {"cpu-usec": usec}} for port, usec in ((1, 9400), (2, 17000), (3, 10))}
    rig.now_s += 4
    found = rig.read("load")
    assert (found["segments"][0], found["top"], found["remarks"]) == (2102, {"slot": 2, "value": 2000}, [])


def test_without_slot_statistics_no_memory_or_load_is_shown(rig):
    rig.stats[1] = {0: {"key-count": 5}, 1: {"key-count": 10}}
    memory, load = rig.read("memory"), rig.read("load")
    assert (memory["segments"][0], memory["top"], load["top"]) == (None, None, None)
    assert all("cluster-slot-stats-enabled yes" in found["remarks"][0] for found in (memory, load))


def test_an_unknown_metric_is_refused(rig):
    with pytest.raises(AdminError, match="one of keys, memory, load"):
        rig.read("colour")
