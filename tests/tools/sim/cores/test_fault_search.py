from __future__ import annotations

from pathlib import Path

import pytest

from starling.cluster.core.components import Components
from starling.cluster.core.failover.elections.candidate import Candidate
from starling.cluster.core.failover.elections.voter import Voter
from starling.cluster.core.gossip.anti_entropy import AntiEntropy
from starling.cluster.core.gossip.dissemination import Gossip
from starling.cluster.core.nodes_format import SavedView
from starling.cluster.core.peers import Peer
from starling.cluster.core.slots.ownership import Slots
from starling.cluster.core.state.outbox import Outbox
from starling.cluster.core.state.voters import Voters
from starling.protocol.gossip.messages import Vote
from starling.tools.sim.cores.cluster import CoreCluster
from starling.tools.sim.cores.fault_search import Plan, run_checked, try_seed
from starling.tools.sim.cores.invariants import InvariantBroken, Invariants
from starling.tools.sim.cores.scenario import play
from starling.tools.sim.cores.script import Script
from starling.tools.sim.parallel import run_jobs
from tests.support.seeds import known_first

pytestmark = pytest.mark.slow

SEEDS = 100
SEEDS_AT_ONCE = 10


@pytest.mark.parametrize("first", range(0, SEEDS, SEEDS_AT_ONCE))
@pytest.mark.ci_cases(1)
def test_random_faults_violate_no_invariant(first: int) -> None:
    seeds = range(first, first + SEEDS_AT_ONCE)
    assert [broken for broken in map(try_seed, seeds) if broken is not None] == []


def test_plans_have_every_kind_of_fault_and_differ() -> None:
    plans = [Plan(seed).script() for seed in range(60)]
    commands = {command.split()[0] for plan in plans for command in plan}
    assert commands == {
        "cluster", "load", "run", "kill", "power-cut", "wipe", "restart", "move", "rejoin", "stop", "resume",
        "drift", "slow", "split", "cut", "flap", "filter", "heal", "weather", "order", "offset", "reshard",
        "settle", "migrate", "migrations",
    }  # fmt: skip
    assert len({tuple(plan) for plan in plans}) == 60
    assert 15 < sum(plan[0].endswith("fast-failover=yes") for plan in plans) < 45
    assert Plan(7).script() == Plan(7).script()


def test_double_vote_is_found_and_shrunk_to_a_reproducing_script(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Voter, "_has_voted", lambda *_: False)
    monkeypatch.setattr(Voter, "_is_outdated", lambda *_: False)
    monkeypatch.setattr(
        Voter,
        "_denial_reason",
        lambda self, source, _: "" if self._primary_to_replace(source) else "no seat",
    )
    broken = next(found for found in map(try_seed, known_first(range(100))) if found is not None)
    assert "votes in epoch" in broken.reason or "win epoch" in broken.reason
    assert len(broken.script) < len(Plan(broken.seed).script())
    assert run_checked(list(broken.script)) is not None
    assert broken.log
    path = tmp_path / "found.txt"
    path.write_text("\n".join(broken.script))
    (failure,) = play(path).failures
    assert failure.endswith(f"seed {broken.seed}: {broken.reason}")


def test_core_that_does_not_persist_its_votes_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    """Without persistence, a node can vote, crash, restart and vote again in the same epoch."""
    monkeypatch.setattr(Outbox, "save", lambda *_args, **_kwargs: None)
    assert any(try_seed(seed, shortest=False) for seed in known_first(range(150)))


def test_core_with_too_small_a_quorum_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Voters, "quorum", property(lambda voters: len(voters.ids) // 2))
    broken = next(found for found in map(try_seed, known_first(range(100))) if found is not None)
    assert "FAIL by" in broken.reason or "win epoch" in broken.reason


def _begins_at_epoch_0(components: Components, loaded: SavedView) -> None:
    components._state.members.me.config_epoch = 0
    _restore(components, loaded)


def _prefers_itself(slots: Slots, changed: int) -> list[tuple[int, str, int]]:
    return sorted(_contenders(slots, changed), key=lambda one: one[1] != slots._me.node_id)


_restore, _contenders = Components.restore, Slots._contenders
WRONG_RULES = {
    "configEpoch goes from": (Components, "restore", _begins_at_epoch_0),
    "no agreement within 30000 ms on slot ownership": (Slots, "_contenders", _prefers_itself),
    "no agreement within 30000 ms on the views": (AntiEntropy, "compare", lambda *_: None),
    "BusyLoop: n": (Candidate, "deadline_ms", lambda candidate: candidate._env.now_ms),
}


@pytest.mark.parametrize("why", WRONG_RULES)
def test_each_injected_bug_violates_the_expected_invariant(monkeypatch: pytest.MonkeyPatch, why: str) -> None:
    monkeypatch.setattr(*WRONG_RULES[why])
    found = (try_seed(seed, shortest=False) for seed in known_first(range(100)))
    assert any(broken is not None and why in broken.reason.splitlines()[0] for broken in found)


def test_election_without_a_majority_produces_two_winners(monkeypatch: pytest.MonkeyPatch) -> None:
    def takes_any_vote(candidate: Candidate, _source: Peer, message: Vote) -> None:
        primary = candidate._members.my_primary()
        if primary is not None and message.election_epoch == candidate._election.epoch:
            candidate.take_over(primary, message.election_epoch)

    monkeypatch.setattr(Candidate, "receive_vote", takes_any_vote)
    cluster = CoreCluster(1)
    Invariants(cluster)
    cluster.load(9, 4)
    cluster.run(1500)
    cluster.kill("n1")
    dead = cluster.id("n1")
    cluster.run_until(lambda: all(node.core.peers[dead].failed for node in cluster.running()), 5000)
    cluster.network.split(["n5", "n2"], ["n9", "n3", "n4"])
    with pytest.raises(InvariantBroken, match="both win epoch 5"):
        cluster.run(5000)


def test_exception_in_a_core_is_reported_as_a_failure(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Gossip, "receive_rumors", lambda *_: 1 // 0)
    broken = try_seed(1)
    assert broken is not None
    assert "ZeroDivisionError" in broken.reason


def test_seeds_can_run_in_worker_processes() -> None:
    assert list(run_jobs(try_seed, [1, 2], workers=2)) == [None, None]


def test_plan_setup_runs_without_output() -> None:
    assert Script().run(Plan(3).setup)[-1:] == []
