from __future__ import annotations

import pytest

from starling.tools.sim.cores.measure import Case
from starling.tools.sim.cores.redis_model import (
    FAIL_BYTES,
    HEADER_BYTES,
    SECTION_BYTES,
    RedisBusModel,
    crash,
    idle,
)


def test_message_sizes_match_redis_7() -> None:
    outcome = idle(Case(nodes=12, node_timeout_ms=2000, duration_ms=2000))
    assert outcome.messages_by_kind["ping"] == pytest.approx(outcome.messages_by_kind["pong"], abs=12)
    for kind, count in outcome.messages_by_kind.items():
        assert outcome.bytes_by_kind[kind] == count * (HEADER_BYTES + 3 * SECTION_BYTES)


def test_gossip_sections_grow_with_the_cluster() -> None:
    small, large = (idle(Case(nodes=nodes, node_timeout_ms=5000, duration_ms=1000)) for nodes in (10, 60))
    sizes = [outcome.bytes_by_kind["ping"] / outcome.messages_by_kind["ping"] for outcome in (small, large)]
    assert sizes == pytest.approx(
        [HEADER_BYTES + 3 * SECTION_BYTES, HEADER_BYTES + 6 * SECTION_BYTES], rel=0.01
    )


def test_dead_primary_is_marked_fail_everywhere_after_node_timeout() -> None:
    outcome = crash(Case(nodes=12, node_timeout_ms=1000, seed=3))
    assert len(outcome.times_ms) == 11
    last_ms = outcome.figures["last_ms"]
    assert last_ms is not None
    assert 1000 <= last_ms <= 2500
    assert outcome.bytes_by_kind["fail"] >= 11 * FAIL_BYTES
    assert crash(Case(nodes=12, node_timeout_ms=1000, seed=3)) == outcome


def test_wait_limit_grows_with_node_timeout() -> None:
    assert crash(Case(nodes=6, node_timeout_ms=60_000)).figures["last_ms"] is not None


def test_no_node_is_marked_fail_without_a_majority() -> None:
    model = RedisBusModel(Case(nodes=9, primaries=4))
    for node in model.nodes[:2]:
        node.is_alive = False
    assert not model.run_until(lambda: any(node.fail for node in model.nodes), 6000)
    assert any(node.pfail for node in model.nodes)
