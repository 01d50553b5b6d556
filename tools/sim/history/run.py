"""Runs one seed of `starling sim history`: clients, admin operations and faults, all concurrently.

After the faults end, a primary that is still down must be replaced (liveness.py). Once it is back, every key
must be readable and writable without any repair, and every atomic migration must have ended.
Then `starling fix` must resolve all interrupted key-by-key migrations. The operations on
every key, including the reads before and after that repair, must be linearizable.
"""

from __future__ import annotations

import gc
import random
import traceback
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace

from starling.protocol.keyslot import key_slot
from starling.tools.sim.history.admin import Admin
from starling.tools.sim.history.aiming import Aiming
from starling.tools.sim.history.clients import CLIENT_HOST, HistoryClient
from starling.tools.sim.history.events import LOG_LEVEL
from starling.tools.sim.history.faults import Faults
from starling.tools.sim.history.kinds import DEFAULT, OUTAGES, draw_outage, is_drawn
from starling.tools.sim.history.overlaps import SHORT_VALIDITY
from starling.tools.sim.history.recovery import NotRecovered, Recovery
from starling.tools.sim.history.state import NODE_TIMEOUT_MS, RunState, core_of, id_of
from starling.tools.sim.history.timeline import timeline
from starling.tools.sim.linearizability import (
    NEVER_US,
    READ_LIST,
    Appends,
    Operation,
    check_appends,
    first_violation,
    wrong_keys,
)
from starling.tools.sim.nodes.cluster import PORT, NoReplyError, SimCluster
from starling.tools.sim.nodes.process import SimProcess

DURATION_MS = 5000
SLOTS = tuple(key_slot(tag) for tag in (b"3", b"1", b"0"))
"""The three slots that hold all test keys: one in each third of the slot range."""
_SETUP_MS = 60_000
_FAST_FAILOVER_SHARE = 0.75
_SHAPES = ((3, 1), (3, 1), (3, 1), (3, 2), (4, 1), (4, 1))
"""The numbers of shards and of replicas of each of the first three. The others have as few as they need."""
_AIMED_SHAPES = ((3, 1), (3, 2), (3, 2), (4, 2), (5, 2), (5, 2))
"""Only with a second replica can a successor acknowledge writes while its predecessor is away."""


@dataclass
class Outcome:
    """The result of one seed. The field names are keys in the JSON output.

    `wrong` has the operations on each key that is not linearizable, `stuck` describes all other failures, and
    `trouble` logs the faults and admin operations. `struck_steps` lists the steps of atomic migrations that
    a fault or failover was aimed at. `checked_liveness` says that a primary had to be replaced while it was
    still down after the faults. `hits` counts the other aimed faults.
    """

    seed: int
    operations: int = 0
    unknown: int = 0
    appends: Appends = field(default_factory=lambda: Appends(0, (), (), ()))
    wrong: dict[str, list[str]] = field(default_factory=dict)
    stuck: str = ""
    trouble: list[str] = field(default_factory=list)
    struck_steps: list[str] = field(default_factory=list)
    checked_liveness: bool = False
    trace_hash: str = ""
    timeline: list[str] = field(default_factory=list)
    hits: dict[str, int] = field(default_factory=dict)

    @property
    def is_broken(self) -> bool:
        """Whether an acknowledged write was lost, a history is not linearizable, or recovery failed."""
        appends = self.appends
        return bool(appends.lost or appends.doubled or appends.invented or self.wrong or self.stuck)

    @property
    def reason(self) -> str:
        """A one-line summary of the failures."""
        appends = self.appends
        parts = [
            f"{name}: {', '.join(found[:3])}" + (f" and {len(found) - 3} more" if len(found) > 3 else "")
            for name, found in (
                ("lost", appends.lost),
                ("duplicated", appends.doubled),
                ("never written", appends.invented),
                ("not linearizable", tuple(self.wrong)),
            )
            if found
        ]
        return "; ".join([*parts, self.stuck] if self.stuck else parts)


def try_history(
    seed: int,
    acks: int = 1,
    kinds: frozenset[str] = DEFAULT,
    *,
    duration_ms: int = DURATION_MS,
    with_timeline: bool = False,
    shards: int | None = None,
) -> Outcome:
    """Simulates a cluster with clients, admin operations and faults for one seed, and returns the result of
    the checks.

    `acks` is the number of replicas that must ack each write. `kinds` names the enabled operations and faults
    (see kinds.py), which go on for `duration_ms`. By default, the seed picks the number of `shards`.
    """
    with without_gc():
        return _run(seed, acks, kinds, shards, duration_ms, with_timeline)


@contextmanager
def without_gc() -> Iterator[None]:
    """Turns the garbage collector off. Each node has 16384 slot objects, and scanning them would take a
    quarter of the run time.
    """
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        gc.collect(0)
        if was_enabled:
            gc.enable()


def _new_state(seed: int, acks: int, kinds: frozenset[str], rng: random.Random) -> RunState:
    settings = {"cluster_node_timeout": str(NODE_TIMEOUT_MS), "cluster_write_acks": str(acks)}
    settings["loglevel"] = LOG_LEVEL
    outage = draw_outage(seed, kinds, OUTAGES)
    fsync = rng.choice(("", "", "", "everysec", "always", "always"))
    any_crash = fsync == "always" and rng.random() < 0.6
    if is_drawn(seed, kinds, "blackout", 0.1) or outage == "majority-returns":
        fsync, any_crash = "always", True
    if fsync:
        settings |= {"appendonly": "yes", "appendfsync": fsync}
    if random.Random(f"fast failover {seed}").random() < _FAST_FAILOVER_SHARE:
        settings["cluster_fast_failover"] = "yes"
    if outage or random.Random(f"sick failover {seed}").random() < 0.5:
        settings["cluster_sick_failover"] = "yes"
    if acks and "overlap" in kinds:
        settings |= SHORT_VALIDITY
    state = RunState(SimCluster(seed, 0, **settings), kinds, list(SLOTS), any_crash)
    state.outage = outage
    state.log.append(f"{settings}, any_crash={any_crash}")
    return state


def _add_hosts(state: RunState, shards: int | None, rng: random.Random) -> int:
    """Starts the nodes, and returns the number of shards."""
    drawn, replicas = rng.choice(_AIMED_SHAPES if state.is_aimed or state.outage else _SHAPES)
    shards, least = shards or drawn, min(max(state.cluster.write_acks, 1), 2)
    count = shards * (1 + least) + 3 * (replicas > least)
    state.note("SETUP", f"{shards} shards on {count} nodes")
    for _ in range(count):
        state.cluster.add_host()
    return shards


def _run(
    seed: int, acks: int, kinds: frozenset[str], shards: int | None, duration_ms: int, with_timeline: bool
) -> Outcome:
    rng = random.Random(f"history {seed}")
    state = _new_state(seed, acks, kinds, rng)
    cluster = state.cluster
    if with_timeline:
        state.timeline, cluster.simulation.trace = [], []
    state.detail("SETUP", state.log[0])
    shards = _add_hosts(state, shards, rng)
    faults = Faults(state)
    admin = Admin(state, faults)
    aiming = Aiming(state, faults, admin.migrations.change_voters)
    recovery = Recovery(state, admin)
    try:
        _form(state, shards, rng)
        recovery.use_every_key("unreachable at the start", writes=True)
        for host in cluster.hosts:
            # Model a cluster that was formed long ago, so that a power cut cannot undo its setup.
            for name in list(host.disk.unsynced):
                host.disk.synced(name)
        for number in range(rng.choice((3, 4))):
            SimProcess(cluster, CLIENT_HOST, HistoryClient(number, state).work)
        faults.start()
        admin.start()
        aiming.start()
        cluster.simulation.run_for(duration_ms)
        state.is_over = True
        state.note("CHECK", "faults end")
        admin.stop()
        aiming.stop()
        if (dead := faults.stop()) is not None:
            recovery.await_replacement(dead)
        faults.restart_all()
        recovery.run()
        if state.outage and not state.failures:
            recovery.run_outage()
    except NotRecovered as error:
        state.failures.append(str(error))
    except Exception as error:
        # A real node would have crashed, or logged the exception and left its work unfinished.
        state.failures.append(f"exception: {error!r}")
        state.note("CHECK", traceback.format_exc())
    names = {id_of(host): host.host for host in cluster.hosts}
    names |= {node_id: f"former {host}" for node_id, host in state.former_ids.items()}
    return evaluate(state, recovery.keys, names)


def _form(state: RunState, shards: int, rng: random.Random) -> None:
    """Joins the simulated nodes into a cluster and assigns the slots.

    Three primaries share the slots and never lose all of them. Only slot owners can vote, so this leaves two
    voters when one primary fails. Each further primary starts with at most one slot, to test gaining a
    first slot and losing the last one.
    """
    cluster = state.cluster
    hosts = cluster.hosts
    owners = [min(slot // 5461, 2) for slot in range(16384)]
    if shards == 4 and rng.random() < 0.5:
        owners[rng.choice(state.slots)] = 3
    elif shards == 5 and (rng.random() < 0.65 or "change-voters" not in state.kinds):
        owners[-2:] = 3, 4
    edges = [slot for slot in range(16384) if slot == 0 or owners[slot] != owners[slot - 1]]
    commands = [(host, f"CLUSTER SET-CONFIG-EPOCH {epoch}") for epoch, host in enumerate(hosts, 1)]
    commands += [
        (hosts[owners[first]], f"CLUSTER ADDSLOTSRANGE {first} {end - 1}")
        for first, end in zip(edges, [*edges[1:], 16384], strict=True)
    ]
    commands += [(hosts[0], f"CLUSTER MEET {host.host} {PORT}") for host in hosts[1:]]
    joins = [
        (host, f"CLUSTER REPLICATE {id_of(hosts[index % shards])}")
        for index, host in enumerate(hosts[shards:])
    ]
    ids = {id_of(host) for host in hosts}
    for step in (commands, joins):
        for host, command in step:
            if (reply := host.call(*command.split())) != b"OK":
                raise NoReplyError(f"{command}: {reply!r}")
        cluster.until(
            lambda: cluster.agree() and all(ids <= core_of(it).peers.keys() for it in hosts), _SETUP_MS
        )


def evaluate(state: RunState, unreachable: list[str], names: Mapping[str, str]) -> Outcome:
    """Checks the clients' operations. A timeline shows those on the `unreachable` keys too, and has `names`
    in place of node ids.
    """
    simulation, operations = state.cluster.simulation, state.operations
    outcome = Outcome(simulation.seed, len(operations), trouble=state.log, trace_hash=simulation.trace_hash())
    outcome.struck_steps, outcome.checked_liveness = state.struck_steps, state.checked_liveness
    outcome.hits = dict(+state.hits)
    outcome.unknown = sum(each.returned_us == NEVER_US for each in operations)
    outcome.stuck = "; ".join(dict.fromkeys(state.failures))
    outcome.appends = _appends(operations)
    wrong = wrong_keys(operations)
    outcome.wrong = {key: [str(each) for each in found] for key, found in wrong.items()}
    if state.timeline is not None:
        violations = [each for found in wrong.values() if (each := first_violation(found)) is not None]
        first = sorted(violations, key=lambda each: each.returned_us)[:1]
        outcome.timeline = timeline(state, [*(each.key for each in first), *unreachable], first, names)
    return outcome


def _appends(operations: list[Operation]) -> Appends:
    """Finds lost, duplicated and never-written list elements by comparing all RPUSHes with the last LRANGE of
    each list.

    An RPUSH that completed after that LRANGE began does not count as lost.
    """
    reads = {each.key: each for each in operations if each.kind == READ_LIST}
    due = [
        each if each.returned_us <= reads[each.key].called_us else replace(each, returned_us=NEVER_US)
        for each in operations
        if each.key in reads
    ]
    return check_appends(due, {key: (each.value or "").split() for key, each in reads.items()})
