from __future__ import annotations

from typing import Any

import pytest

from starling.cluster.core.admin_commands import Replicate, SetSlotMigrating
from starling.cluster.core.core import Core
from starling.cluster.core.effects import Address
from starling.cluster.core.health import RESTART_DELAY_MS
from starling.protocol.gossip import messages as bus
from tests.cluster.core.recorded import formed
from tests.cluster.core.single_core import (
    add_member,
    deliver,
    make_core,
    node_id,
    save_config,
    sent,
    set_flags,
)


def one_of_three_primaries(**settings: Any) -> Core:
    """Returns one primary of a three-primary cluster that covers all slots."""
    core = make_core(slots=range(6000), epoch=1, **settings)
    add_member(core, 1, slots=range(6000, 12000), epoch=2)
    add_member(core, 2, slots=range(12000, 16384), epoch=3)
    return core


def update(core: Core) -> None:
    core.settings_changed(core.now_ms)


def test_the_state_is_ok_with_full_coverage_and_a_reachable_majority() -> None:
    core = one_of_three_primaries()
    assert core.is_ok
    assert core.serving == b"\1" * 6000 + bytes(10384)


def test_a_replica_serves_its_primarys_slots_to_readers_only() -> None:
    core = make_core()
    add_member(core, 1, slots=range(6000), epoch=2)
    add_member(core, 2, slots=range(6000, 16384), epoch=3)
    core.execute(core.now_ms, Replicate(node_id(1), keys=0))
    assert core.is_ok
    assert not any(core.serving)
    assert core.reading == b"\1" * 6000 + bytes(10384)
    set_flags(core, 2, failed=True)
    update(core)
    assert not any(core.reading)


def test_a_new_cluster_becomes_ok_without_a_delay() -> None:
    cluster = formed(3, 1)
    assert cluster.now_ms - 1_000_000 < 1000


def test_a_failed_owner_takes_the_cluster_down_only_if_full_coverage_is_required() -> None:
    core = one_of_three_primaries()
    set_flags(core, 1, failed=True)
    update(core)
    assert not any(core.serving)
    core.settings.require_full_coverage = False
    update(core)
    assert core.is_ok
    assert core.serving.count(1) == 6000


def test_a_minority_is_down_and_serves_again_after_the_rejoin_delay() -> None:
    core = one_of_three_primaries(require_full_coverage=False)
    for number in (1, 2):
        set_flags(core, number, suspected=True)
    update(core)
    assert not any(core.serving)
    set_flags(core, 1, suspected=False)
    update(core)
    assert not any(core.serving)
    core.state.env.now_ms += 1000
    update(core)
    assert any(core.serving)


def test_a_migrating_slot_needs_a_routing_check() -> None:
    core = one_of_three_primaries()
    core.execute(core.now_ms, SetSlotMigrating((7,), node_id(1)))
    assert [slot for slot in range(10) if not core.serving[slot]] == [7]


def answer(core: Core, number: int, probe: int, *, stale: bool = False) -> None:
    deliver(core, number, bus.Ack(node_id(number), 3, probe, core.members.view_hash, 0, 0, stale))


def test_a_resumed_node_serves_only_after_a_majority_has_acked() -> None:
    core = one_of_three_primaries()
    before = core._components.prober.next_number
    core.tick(core.deadline_ms() + 5000)
    assert not core.is_ok
    probes = sent(core.take_effects(), bus.Probe)
    assert {send.to.port for send in probes} == {17101, 17102}
    answer(core, 1, before - 1)
    core.tick(core.now_ms + 1000)
    assert not core.is_ok
    answer(core, 2, core._components.prober.next_number - 1, stale=True)
    core.tick(core.now_ms + 1000)
    assert not core.is_ok
    answer(core, 1, core._components.prober.next_number - 1)
    core.tick(core.now_ms + 1000)
    assert core.is_ok


def test_a_message_before_the_first_tick_also_ends_the_lease() -> None:
    core = one_of_three_primaries()
    core.receive(
        core.stalls_at_ms + 1,
        Address("10.0.0.1", 17101),
        bus.Probe(node_id(1), 3, 1, core.members.view_hash, 0, 0),
    )
    assert not core.is_ok


def test_a_restarted_owner_waits_for_acks_and_the_restart_delay() -> None:
    core = one_of_three_primaries()
    saved = save_config(core)
    again = make_core(core.now_ms + 100, saved)
    assert again.queries.slots_assigned() == 16384
    answered_ms = again.now_ms + 300
    while not again.is_ok:
        again.tick(again.deadline_ms())
        for send in sent(again.take_effects(), bus.Probe):
            if again.now_ms >= answered_ms:
                answer(again, send.to.port - 17100, send.message.number)
    assert again.now_ms - 1_000_100 == RESTART_DELAY_MS


def test_a_restarted_owner_does_not_serve_without_acks() -> None:
    core = one_of_three_primaries(require_full_coverage=False)
    saved = save_config(core)
    again = make_core(core.now_ms + 100, saved, require_full_coverage=False)
    while again.now_ms < 1_010_000:
        again.tick(again.deadline_ms() or 0)
        assert not again.is_ok


@pytest.mark.slow
def test_a_resumed_primary_never_serves_alongside_its_successor() -> None:
    for seed in range(8):
        cluster = formed(3, 1, seed=seed, run_ms=1000)
        cluster.stop("n1")
        cluster.run(5000)
        assert cluster.servers(0) == ["n4"]
        cluster.resume("n1")
        assert cluster.run_until(lambda now=cluster: now.servers(0) != ["n4"], 3000) is None
        assert cluster.core("n1").me.primary_id == cluster.id("n4")


def test_a_voter_for_a_successor_denies_the_old_primary_its_lease() -> None:
    core = one_of_three_primaries()
    add_member(core, 3, of=1)
    set_flags(core, 1, failed=True)
    request = bus.VoteRequest(node_id(3), 9, 9, 2, core.peers[node_id(1)].owned, False)
    assert sent(deliver(core, 3, request), bus.Vote)
    (ack,) = sent(deliver(core, 1, bus.Probe(node_id(1), 3, 1, 0, 0, 0)), bus.Ack)
    assert ack.message.stale
