"""Tests that the portable poll sets report the same events as the system's preferred one."""

from __future__ import annotations

import socket
from contextlib import closing

import pytest

from starling.cluster.node.os.readiness import (
    READING,
    WRITING,
    SelectorPollSet,
    new_poll_set,
)
from starling.cluster.node.os.transmit import Readiness


def ready(readiness, timeout_ms):
    return [(readiness.descriptor(at), readiness.events(at)) for at in range(readiness.wait(timeout_ms))]


@pytest.mark.parametrize("create", [new_poll_set, SelectorPollSet])
def test_each_ready_socket_is_reported_once_with_the_watched_events(create):
    one, other = socket.socketpair()
    with one, other, closing(create()) as poll_set:
        descriptor, readiness = one.fileno(), Readiness(poll_set)
        assert ready(readiness, 0) == []
        poll_set.register(descriptor, READING)
        assert ready(readiness, 0) == []
        other.send(b"x")
        assert ready(readiness, 30_000) == [(descriptor, READING)]
        for events in (READING, WRITING, READING | WRITING):
            poll_set.modify(descriptor, events)
            assert ready(readiness, 0) == [(descriptor, events)]
        poll_set.unregister(descriptor)
        assert ready(readiness, 0) == []
