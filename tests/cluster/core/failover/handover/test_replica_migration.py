from __future__ import annotations

from typing import Any

from starling.cluster.core.admin_commands import AddSlots, Forget, Replicate
from starling.cluster.core.core import Core
from starling.cluster.core.effects import RoleChanged
from starling.protocol.gossip import messages as bus
from starling.protocol.gossip.slotset import SLOTS
from tests.cluster.core.single_core import (
    add_member,
    execute,
    fail,
    link_status,
    make_core,
    node_id,
    run,
    set_flags,
    with_id,
)

FIRST, LAST = "0" * 40, "f" * 40


def spare(**settings: Any) -> Core:
    """Returns a replica of member 1. Members 12 and 13 also replicate member 1, and 14 replicates
    member 2.
    """
    core = make_core(**settings)
    add_member(core, 1, slots=range(SLOTS // 2), epoch=1)
    add_member(core, 2, slots=range(SLOTS // 2, SLOTS), epoch=2)
    for number, of in ((12, 1), (13, 1), (14, 2)):
        add_member(core, number, of=of)
    core.execute(core.now_ms, Replicate(node_id(1), 0))
    execute(core, link_status(core, 5, True, 0))
    return core


def new_primaries(core: Core, duration_ms: int) -> list[str | None]:
    """Advances the clock while all members ack probes, and returns the ids of the primaries that the replica
    under test switches to.
    """
    end_ms = core.now_ms + duration_ms
    effects = run(core, duration_ms, silent=0)
    core.state.env.now_ms = end_ms
    return [effect.primary_id for effect in effects if isinstance(effect, RoleChanged)]


def test_the_spare_replica_with_the_smallest_id_migrates_after_a_delay() -> None:
    core = with_id(spare(), FIRST)
    fail(core, 14)
    assert new_primaries(core, 4900) == []
    assert new_primaries(core, 1200) == [node_id(2)]
    assert not core.local_copy.data.state.is_complete
    assert new_primaries(core, 10_000) == []


def test_a_replica_with_a_greater_id_stays() -> None:
    core = with_id(spare(), LAST)
    fail(core, 14)
    assert new_primaries(core, 10_000) == []


def test_failed_replicas_with_smaller_ids_do_not_block_a_migration() -> None:
    core = spare()
    add_member(core, 16, of=1)
    for number in (12, 13, 14):
        fail(core, number)
    with_id(core, node_id(15))
    assert new_primaries(core, 10_000) == [node_id(2)]


def test_the_barrier_and_allow_replica_migration_are_checked_at_migration_time() -> None:
    core = with_id(spare(migration_barrier=3), FIRST)
    fail(core, 14)
    assert new_primaries(core, 10_000) == []
    core.settings.migration_barrier = 2
    core.settings.allow_replica_migration = False
    assert new_primaries(core, 10_000) == []
    core.settings.allow_replica_migration = True
    core.settings_changed(core.now_ms)
    assert new_primaries(core, 10_000) == [node_id(2)]


def test_the_delay_restarts_if_the_orphan_had_a_replica_meanwhile() -> None:
    core = with_id(spare(), FIRST)
    fail(core, 14)
    assert new_primaries(core, 4000) == []
    set_flags(core, 14, failed=False)
    assert new_primaries(core, 1000) == []
    fail(core, 14)
    assert new_primaries(core, 4000) == []
    assert new_primaries(core, 2000) == [node_id(2)]


def test_a_primary_whose_replica_was_forgotten_gets_no_spare() -> None:
    core = spare()
    with_id(core, FIRST)
    core.execute(core.now_ms, Forget(node_id(14)))
    assert not core.peers[node_id(2)].wants_replicas
    assert new_primaries(core, 10_000) == []


def test_a_new_primary_wants_a_replica_only_if_the_cluster_has_replicas() -> None:
    core = spare()
    add_member(core, 3)
    assert not core.peers[node_id(3)].wants_replicas
    claim = bus.ClaimFact(node_id(3), 2, 9, "", 1)
    core._components.merge(claim, core.peers[node_id(3)])
    assert core.peers[node_id(3)].wants_replicas
    without_replicas = make_core()
    add_member(without_replicas, 3, slots=range(10))
    without_replicas.execute(without_replicas.now_ms, AddSlots((20,)))
    assert not without_replicas.peers[node_id(3)].wants_replicas


def test_a_suspected_replica_does_not_count_toward_the_barrier() -> None:
    core = with_id(spare(migration_barrier=2), FIRST)
    set_flags(core, 13, suspected=True)
    assert not core._components.spare._should_migrate()
    set_flags(core, 13, suspected=False)
    assert core._components.spare._should_migrate()


def test_the_last_working_replica_stays_whatever_the_barrier_is() -> None:
    core = with_id(spare(migration_barrier=0), FIRST)
    fail(core, 12)
    assert core._components.spare._should_migrate()
    fail(core, 13)
    assert not core._components.spare._should_migrate()


def test_among_equally_large_shards_the_smallest_replica_id_migrates() -> None:
    for other, migrates in ((5, False), (15, True)):
        core = with_id(spare(), node_id(11))
        add_member(core, other, of=2)
        add_member(core, 16, of=2)
        assert core._components.spare._should_migrate() is migrates


def test_the_shard_with_most_replicas_donates_unless_its_primary_has_failed() -> None:
    core = with_id(spare(), FIRST)
    for number in (15, 16, 17):
        add_member(core, number, of=2)
    assert not core._components.spare._should_migrate()
    fail(core, 2)
    assert core._components.spare._should_migrate()
