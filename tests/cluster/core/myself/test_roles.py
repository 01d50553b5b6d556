from __future__ import annotations

import pytest

from starling.cluster.core.admin_commands import AddSlots, CommandRefused, FailoverCommand, Replicate, Reset
from starling.cluster.core.effects import DataDiscarded, RoleChanged, SlotsChanged
from starling.protocol.gossip import messages as bus
from tests.cluster.core.single_core import (
    add_member,
    deliver,
    execute,
    make_core,
    node_id,
    refusal,
    rumor,
    save_config,
)


def test_replicate_emits_one_role_change_and_claims_no_slots() -> None:
    core = make_core(members=1)
    effects = execute(core, Replicate(node_id(1), 0))
    assert [effect for effect in effects if isinstance(effect, RoleChanged)] == [
        RoleChanged(node_id(1), "10.0.0.1", 7101)
    ]
    assert core.me.claims == 0
    core.execute(core.now_ms, Replicate(node_id(1), 0))
    assert not [effect for effect in core.take_effects() if isinstance(effect, RoleChanged)]


def test_a_replica_uses_the_tls_port_when_tls_replication_is_on() -> None:
    core = make_core(members=1)
    core.peers[node_id(1)].tls_port = 7201
    execute(core, Replicate(node_id(1), 0))
    core.settings.replicates_by_tls = True
    core.settings_changed(core.now_ms)
    assert RoleChanged(node_id(1), "10.0.0.1", 7201) in core.take_effects()


@pytest.mark.parametrize(
    ("command", "text"),
    [
        (Replicate(node_id(9), 0), f"ERR Unknown node {node_id(9)}"),
        (Replicate(node_id(2), 0), "ERR I can only replicate a master, not a replica."),
        (Replicate(node_id(1), 5), "ERR To set a master the node must be empty and without assigned slots."),
    ],
)
def test_an_invalid_replicate_is_refused(command: Replicate, text: str) -> None:
    core = make_core(members=1)
    add_member(core, 2, of=1)
    assert refusal(core, command) == text
    core.execute(core.now_ms, AddSlots((1,)))
    with pytest.raises(CommandRefused):
        core.execute(core.now_ms, Replicate(node_id(1), 0))
    assert refusal(core, Replicate(core.me.node_id, 0)) == "ERR Can't replicate myself"


def test_a_new_node_is_a_primary_and_a_restored_replica_replicates_at_once() -> None:
    core = make_core()
    assert not [effect for effect in core.take_effects() if isinstance(effect, RoleChanged)]
    add_member(core, 1)
    core.execute(core.now_ms, Replicate(node_id(1), 0))
    saved = save_config(core)
    again = make_core(saved=saved)
    assert RoleChanged(node_id(1), "10.0.0.1", 7101) in again.take_effects()


def test_a_promoted_replica_stops_replicating_and_gains_the_slots() -> None:
    core = make_core()
    add_member(core, 1, slots=range(3), epoch=1)
    execute(core, Replicate(node_id(1), 0))
    effects = execute(core, FailoverCommand("TAKEOVER"))
    assert RoleChanged(None, None, None) in effects
    assert SlotsChanged((0, 1, 2), ()) in effects


def test_a_replica_that_is_reset_keeps_no_data() -> None:
    core = make_core(members=1)
    execute(core, Replicate(node_id(1), 0))
    effects = execute(core, Reset(False, 9))
    assert RoleChanged(None, None, None) in effects
    assert DataDiscarded() in effects


def test_a_replica_of_a_replica_switches_to_the_top_primary() -> None:
    core = make_core(members=2)
    core.execute(core.now_ms, Replicate(node_id(1), 0))
    deliver(core, 1, rumor(1, bus.ClaimFact(node_id(1), 2, 0, node_id(2), 0)))
    core.tick(core.now_ms + 1)
    assert core.me.primary_id == node_id(2)


def test_a_shard_keeps_its_id_when_a_replica_takes_over() -> None:
    core = make_core()
    add_member(core, 1, slots=range(3), epoch=1)
    core.execute(core.now_ms, Replicate(node_id(1), 0))
    assert core.members.shard_id(core.me) == core.members.shard_id(core.peers[node_id(1)]) == node_id(1)
    core.execute(core.now_ms, FailoverCommand("TAKEOVER"))
    assert not core.me.is_replica
    assert core.me.claim_fact().shard_id == core.members.shard_id(core.me) == node_id(1)

    core.take_effects()
    saved = save_config(core)
    assert make_core(saved=saved).me.shard_id == node_id(1)
    assert "shard-id" not in core.queries.nodes_text()

    # The old primary returns as a replica. After a reset, this node no longer has the shard's id.
    demotion = bus.ClaimFact(node_id(1), 9, 9, core.me.node_id, 0)
    deliver(core, 1, rumor(1, demotion))
    assert core.members.shard_id(core.peers[node_id(1)]) == node_id(1)
    core.execute(core.now_ms, Reset(False, 0))
    assert core.members.shard_id(core.me) not in (node_id(1), core.me.node_id)
