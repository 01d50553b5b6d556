"""Tests that a node installs only a consistent first layout, and keeps it across a restart."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from starling.cluster.core.core import Core
from starling.cluster.core.membership.standing import profile_of
from starling.cluster.core.nodes_format import saved_text
from starling.protocol.gossip.codec import decode, encode
from starling.protocol.gossip.discovery import FirstLayout
from tests.cluster.core.single_core import deliver, make_core, node_id

ONE, TWO, OUTSIDER, CLUSTER = node_id(1), node_id(2), node_id(8), node_id(9)


def seeded() -> tuple[Core, FirstLayout]:
    core = make_core(seeds=("a:7000",), shards=3, replicas=0)
    ids = (ONE, TWO, core.me.node_id)
    members = tuple(
        replace(profile_of(core.state.env, core.members), node_id=each, host="10.0.0.1") for each in ids
    )
    return core, FirstLayout(ONE, 0, CLUSTER, (ONE, TWO), members, tuple((each,) for each in ids))


def test_the_attempt_survives_a_restart() -> None:
    core, layout = seeded()
    deliver(core, 1, decode(encode(layout)))
    restarted = make_core(saved=saved_text(core.state))
    assert (restarted.management.cluster_id, restarted.management.founding_seeds) == (CLUSTER, (ONE, TWO))
    assert restarted.management.is_founding
    assert restarted.queries.slot_ranges(core.me.node_id) == [(10922, 16383)]


def test_a_seated_node_ignores_another_layout() -> None:
    core, layout = seeded()
    deliver(core, 1, layout)
    deliver(core, 1, replace(layout, cluster_id=OUTSIDER))
    assert core.management.cluster_id == CLUSTER


@pytest.mark.parametrize(
    "change",
    [
        {"seed_ids": ()},
        {"seed_ids": (TWO, ONE)},
        {"seed_ids": (ONE, OUTSIDER)},
        {"shards": ()},
        {"shards": ((ONE,), (TWO,), ())},
        {"shards": ((ONE,), (TWO,), (ONE,))},
        {"shards": ((ONE,), (TWO,), (OUTSIDER,))},
        {"members": ()},
    ],
)
def test_an_inconsistent_layout_is_ignored(change: dict[str, Any]) -> None:
    core, layout = seeded()
    deliver(core, 1, replace(layout, **change))
    assert core.management.is_blank
