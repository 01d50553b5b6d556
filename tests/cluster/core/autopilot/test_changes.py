"""Tests for the forwarding of an administrator's changes."""

from random import Random
from unittest.mock import Mock

import pytest

from starling.cluster.core.autopilot.changes import ChangeForwarder
from starling.cluster.core.autopilot.io import ChangeConfig
from starling.protocol.gossip.autopilot_state import Change, ChangeKind, Shape


@pytest.mark.parametrize(("revision", "replicas", "is_repeated"), [(2, 2, True), (3, 4, True), (3, 2, False)])
def test_a_delayed_request_does_not_undo_a_later_shape(revision, replicas, is_repeated):
    state, outbox = Mock(now_ms=0, rng=Random(0), config=Mock(revision=1)), Mock(header=lambda: ("me", 0, ""))
    forwarder = ChangeForwarder(state, outbox, Mock())
    forwarder.request(ChangeConfig(1, Change(ChangeKind.SHAPE, Shape(1, 4, 0))))
    state.config = Mock(revision=revision, shape=Shape(1, replicas, 0))
    forwarder.update()
    assert (outbox.send.called, "TRYAGAIN" in str(state.emit.call_args)) == (is_repeated, not is_repeated)
