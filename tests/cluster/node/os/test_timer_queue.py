"""Tests the timers that run beside asyncio's loop."""

import socket
import time
from functools import partial

import pytest


def run_for(world, duration_ms):
    done = world.loop.create_future()
    world.call_at(world.now_ms() + duration_ms, lambda: done.set_result(None))
    world.loop.run_until_complete(done)


def test_timers_fire_in_order_and_never_early(world):
    start_ms, fired = world.now_ms() + 300, []

    def fire(name, due_ms):
        fired.append((name, world.now_ms() >= due_ms))

    for name, delay_ms in (("d", 9), ("b", 3), ("c", 3), ("a", 1)):
        world.call_at(start_ms + delay_ms, partial(fire, name, start_ms + delay_ms))
    world.call_at(start_ms, partial(fire, "cancelled", 0)).cancel()
    world.call_at(1 << 70, partial(fire, "distant", 0))
    run_for(world, 320)
    assert fired == [(name, True) for name in "abcd"]


def test_a_failing_timer_is_reported_and_stops_no_other(world):
    errors = []
    world.on_error = lambda _where, error: errors.append(type(error))
    world.call_at(world.now_ms() + 5, lambda: 1 / 0)
    run_for(world, 5)
    assert errors == [ZeroDivisionError]


def test_cancelled_timers_do_not_pile_up(world):
    world.call_at(world.now_ms() + 600_000, print)
    for _ in range(1000):
        world.call_at(world.now_ms() + 900_000, print).cancel()
    run_for(world, 5)
    assert len(world.loop.timers._heap) == 1


@pytest.mark.parametrize("stall_s", [0.002, 0.05])
def test_after_a_stall_datagrams_are_read_before_timers_fire(world, stall_s):
    events = []
    port = world.datagram("127.0.0.1", 0, lambda *_: events.append("ack"))

    def stall():
        world.call_at(world.now_ms() + 2, lambda: events.append("timeout"))
        with socket.socket(type=socket.SOCK_DGRAM) as peer:
            peer.sendto(b"x", ("127.0.0.1", port.port))
        time.sleep(stall_s)

    world.call_at(world.now_ms() + 2, stall)
    while len(events) < 2:
        run_for(world, 10)
    port.close()
    assert events == ["ack", "timeout"]
