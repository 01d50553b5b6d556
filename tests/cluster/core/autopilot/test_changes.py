"""Tests for the forwarding of an administrator's changes."""

from dataclasses import replace
from random import Random
from unittest.mock import Mock

import pytest

from starling.cluster.core.autopilot.changes import ChangeForwarder
from starling.cluster.core.autopilot.config_rules import with_change
from starling.cluster.core.data.autopilot_io import ChangeConfig
from starling.protocol.gossip.autopilot_state import Change, ChangeKind, ClusterConfig, Shape

CONFIG = ClusterConfig(1, shape=Shape(1, 2))


@pytest.mark.parametrize(
    "change",
    [Change(ChangeKind.SHAPE, Shape(1, 4)), Change(ChangeKind.PAUSE), Change(ChangeKind.DRAIN, node_id="a")],
    ids=lambda change: change.kind.name,
)
@pytest.mark.parametrize(
    ("has_change_by_revision", "is_repeated"),
    [
        ({2: False, 3: False}, True),
        ({3: True}, True),
        ({3: False}, False),
        ({2: True, 3: False}, False),
    ],
)
def test_a_repeated_request_does_not_undo_a_later_change(change, has_change_by_revision, is_repeated):
    state, outbox = Mock(now_ms=0, rng=Random(0), config=CONFIG), Mock(header=lambda: ("me", 0, ""))
    forwarder = ChangeForwarder(state, state, state, outbox, Mock())
    forwarder.request(ChangeConfig(1, change))
    for revision, has_change in has_change_by_revision.items():
        state.config = replace(with_change(CONFIG, change, ()) if has_change else CONFIG, revision=revision)
        state.now_ms += 1000
        outbox.send.reset_mock()
        forwarder.update()
    assert (outbox.send.called, "TRYAGAIN" in str(state.emit.call_args)) == (is_repeated, not is_repeated)
