from __future__ import annotations

import pytest

from starling.cluster.core.admin_commands import FailoverCommand, Replicate
from starling.cluster.core.effects import PauseWrites, Trace
from starling.cluster.core.server_reports import ReplicationStatus
from starling.protocol.gossip import messages as bus
from tests.cluster.core.recorded import formed
from tests.cluster.core.single_core import (
    add_member,
    beside_two_primaries,
    deliver,
    execute,
    make_core,
    node_id,
    refusal,
    sent,
    tick,
)


def test_the_primary_pauses_writes_and_then_reports_its_offset() -> None:
    core = make_core(slots=(1, 2), members=1)
    claim = bus.ClaimFact(node_id(1), 5, 0, core.me.node_id, 0)
    deliver(core, 1, bus.Update(node_id(1), 0, claim))
    core.execute(core.now_ms, ReplicationStatus(100, False, 0))
    effects = deliver(core, 1, bus.PauseRequest(node_id(1), 0))
    assert PauseWrites(core.now_ms + 10_000) in effects
    assert not sent(tick(core), bus.PausedOffset)
    core.execute(core.now_ms, ReplicationStatus(170, False, 0))
    (answer,) = sent(tick(core, 200), bus.PausedOffset)
    assert answer.message == bus.PausedOffset(core.me.node_id, core.current_epoch, 170)
    assert PauseWrites(0) in tick(core, 5000)


def test_only_a_primarys_own_replica_may_request_a_pause() -> None:
    core = make_core(slots=(1, 2), members=1)
    assert PauseWrites not in map(type, deliver(core, 1, bus.PauseRequest(node_id(1), 0)))


def test_the_replica_waits_until_it_reaches_the_primarys_offset() -> None:
    cluster = formed(3, 1, run_ms=1000)
    cluster.set_offset("n1", 5000)
    cluster.run_admin("n4", FailoverCommand(""))
    cluster.run(2000)
    assert cluster.servers(0) == ["n4"]
    assert cluster.nodes["n4"].offset == 5000
    pauses = [pause.until_ms for pause in cluster.emitted("n1", PauseWrites)]
    assert len(pauses) == 2
    assert pauses[-1] == 0


def test_the_failover_times_out_if_the_replica_does_not_catch_up() -> None:
    cluster = formed(3, 1, run_ms=1000)
    cluster.lagging.add("n4")
    cluster.set_offset("n1", 9999)
    cluster.run_admin("n4", FailoverCommand(""))
    cluster.run(6000)
    assert cluster.servers(0) == ["n1"]
    assert cluster.emitted("n1", PauseWrites)[-1] == PauseWrites(0)
    assert "Manual failover timed out." in [line.text for line in cluster.emitted("n4", Trace)]


def test_failover_is_refused_on_a_primary_or_if_the_primary_has_failed() -> None:
    core = make_core()
    assert refusal(core, FailoverCommand("")) == "ERR You should send CLUSTER FAILOVER to a replica"
    add_member(core, 1, slots=range(10), epoch=1)
    core.execute(core.now_ms, Replicate(node_id(1), 0))
    core.peers[node_id(1)].failed = True
    error = refusal(core, FailoverCommand(""))
    assert error == "ERR Master is down or failed, please use CLUSTER FAILOVER FORCE"


def test_force_requests_votes_although_the_primary_is_up() -> None:
    core = beside_two_primaries()
    execute(core, Replicate(node_id(1), 0))
    core.execute(core.now_ms, FailoverCommand("FORCE"))
    requests = sent(tick(core), bus.VoteRequest)
    assert all(isinstance(each.message, bus.VoteRequest) and each.message.force for each in requests)
    assert {each.to.port for each in requests} == {17101, 17102}


@pytest.mark.parametrize("primaries", [1, 2])
@pytest.mark.parametrize("mode", ["", "FORCE"])
def test_with_one_or_two_primaries_the_replaced_one_votes(primaries: int, mode: str) -> None:
    cluster = formed(primaries, 1, run_ms=1000)
    replica = f"n{primaries + 1}"
    cluster.run_admin(replica, FailoverCommand(mode))
    cluster.run(2000)
    assert cluster.servers(0) == [replica]


def test_with_write_acks_a_primary_does_not_vote_for_its_own_replacement() -> None:
    core = make_core(write_acks=1, slots=(1, 2), members=1)
    add_member(core, 2, slots=range(10, 20), epoch=2)
    add_member(core, 3, slots=range(20, 30), epoch=3)
    deliver(core, 1, bus.Update(node_id(1), 0, bus.ClaimFact(node_id(1), 5, 0, core.me.node_id, 0)))
    request = bus.VoteRequest(node_id(1), 9, 9, 0, core.me.owned, True)
    assert not sent(deliver(core, 1, request), bus.Vote)
    core.settings.write_acks = 0
    assert sent(deliver(core, 1, request), bus.Vote)


def test_takeover_requests_no_votes() -> None:
    core = beside_two_primaries()
    execute(core, Replicate(node_id(1), 0))
    assert not sent(execute(core, FailoverCommand("TAKEOVER")), bus.VoteRequest)
    assert core.queries.slot_ranges(core.me.node_id) == [(0, 9)]
    assert core.me.config_epoch == 3


@pytest.mark.parametrize("seed", range(2, 8))
@pytest.mark.slow
def test_the_cluster_state_stays_ok_during_a_manual_failover(seed: int) -> None:
    """Other nodes may learn that the old primary has stepped down before they learn of the new one."""
    cluster = formed(3, 1, seed=seed, run_ms=1000)
    cluster.effects.clear()
    for name in ("n4", "n1"):
        cluster.run_admin(name, FailoverCommand(""))
        cluster.run(700)
        assert cluster.servers(0) == [name]
    for name in cluster.nodes:
        assert not [line for line in cluster.emitted(name, Trace) if "state changed" in line.text]


def test_the_replicas_offset_may_be_ahead_of_the_paused_offset() -> None:
    """A client's WAIT makes the paused primary send REPLCONF GETACK, which advances the offset."""
    cluster = formed(3, 1, run_ms=1000)
    cluster.set_offset("n4", cluster.nodes["n1"].offset + 37)
    cluster.run_admin("n4", FailoverCommand(""))
    cluster.run(1000)
    assert cluster.servers(0) == ["n4"]


@pytest.mark.parametrize("repeats", [1, 3])
def test_writes_stay_paused_for_as_long_as_a_repeated_failover_can_win(repeats):
    cluster = formed(3, 1, run_ms=1000)
    cluster.lagging.add("n4")
    cluster.set_offset("n1", 9999)
    for _ in range(1 + repeats):
        cluster.run_admin("n4", FailoverCommand(""))
        cluster.run(4000)
        assert PauseWrites(0) not in cluster.emitted("n1", PauseWrites)
        assert cluster.emitted("n1", PauseWrites)[-1].until_ms > cluster.core("n1").now_ms + 1000
    cluster.run(2000)
    assert cluster.emitted("n1", PauseWrites)[-1] == PauseWrites(0)
