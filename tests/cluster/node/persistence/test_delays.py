from __future__ import annotations

import pytest

from starling.cluster.node.persistence.delays import pause
from tests.cluster.node.single import SingleNode


@pytest.mark.parametrize(("delay_us", "waited_us"), [(0, []), (5, [500]), (-30, [3]), (-1000, [])])
def test_the_delay_is_proportional_to_the_number_of_keys(
    monkeypatch: pytest.MonkeyPatch, delay_us: int, waited_us: list[int]
) -> None:
    world = SingleNode().world
    waited: list[int] = []
    monkeypatch.setattr(world, "stall", waited.append)
    pause(world, 100, delay_us)
    assert waited == waited_us


def test_loading_and_saving_wait_for_each_key(monkeypatch: pytest.MonkeyPatch) -> None:
    single = SingleNode(enable_debug_command="yes")
    waited: list[int] = []
    monkeypatch.setattr(single.world, "stall", waited.append)
    raw = single.connect()
    raw.send(b"CONFIG SET key-load-delay 7 rdb-key-save-delay 2\r\nMSET a 1 b 2 c 3\r\n")
    raw.send(b"SAVE\r\n")
    assert waited == []  # Only a forked child is slowed down.
    raw.send(b"BGSAVE\r\n")
    assert sum(waited) == 6
    waited.clear()
    raw.send(b"DEBUG RELOAD NOSAVE\r\n")
    assert sum(waited) == 21
