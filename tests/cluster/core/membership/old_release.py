"""Makes a simulated core behave like that of the oldest supported release."""

from __future__ import annotations

from dataclasses import replace
from itertools import count
from unittest.mock import Mock

from tests.cluster.core.single_core import skip_id_check


def restart_as_41037ec(cluster, name):
    """Restarts a node so that it behaves like the oldest supported Starling release (commit 41037ec).

    That release never asks for other nodes' features, numbers its probes from 1, and answers such a query
    like any other gossip message.
    """
    core = cluster.restart(name).core
    skip_id_check(core)
    for peer in core.members.others:
        core._components.capabilities.forget(peer.node_id)
    core._components.capabilities = Mock(receive_query=core._components.gossip.receive_rumors)
    core._components.membership._listener = replace(
        core._components.membership._listener, member_changed=Mock()
    )
    numbers, make_probe = count(1), core._components.prober._message
    core._components.prober._message = lambda peer: replace(make_probe(peer), number=next(numbers))
