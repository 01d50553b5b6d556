"""The faults of kinds.DIRECTORIES: copied and rolled-back directories, and damaged AOFs.

They strike a recovered cluster one at a time. A copy has forgotten later votes and acks, so no cluster could
survive it together with arbitrary partitions and crashes. Here, all other nodes keep running while a copy may
take over an id. Several nodes are killed only with `appendfsync always`, and all but one keep their files.

Exactly one of all running processes must serve each slot, and no copy may replace a member that still
answers.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial

from starling.protocol.keyslot import SLOTS
from starling.tools.lib.histories.recording import tag_of
from starling.tools.sim.history.clients import HistoryClient
from starling.tools.sim.history.faults import Faults
from starling.tools.sim.history.kinds import DIRECTORIES
from starling.tools.sim.history.machines import COPY, MAIN, Machine
from starling.tools.sim.history.redundancy import is_replaceable
from starling.tools.sim.history.state import POLL_MS, NotRecovered, RunState
from starling.tools.sim.history.survival import may_crash
from starling.tools.sim.nodes.aof_damage import DAMAGES, damage_aof
from starling.tools.sim.nodes.cluster import NoReplyError

_ROUNDS = 2
_DELAYS_MS = (10, 100, 600, 1500, 3000, 4500)
_TIMEOUT_MS = 30_000


class DirectoryFaults:
    """`settle` waits until all members are well. `state.hits` counts the faults by kind."""

    def __init__(self, state: RunState, faults: Faults, settle: Callable[[], None]) -> None:
        self._state = state
        self._supervisor = faults.supervisor
        self._network = faults.network
        self._settle = settle
        self._random = state.random(f"directories {state.setup.shape.size} {state.slots}")
        self._kinds = [kind for kind in DIRECTORIES if kind in state.kinds]
        self._copies: dict[str, list[tuple[int, dict[str, bytes]]]] = defaultdict(list)
        """The time and the files of each copy, by node id."""

    def start(self) -> None:
        """Takes copies while the other faults and operations go on."""
        if self._kinds:
            self._state.repeat(partial(self._random.uniform, 200, 3000), self._take_copies)

    def run(self, check: Callable[[], None]) -> None:
        """Injects the faults, and calls `check` after each. Raises NotRecovered."""
        state = self._state
        faults = {"running-copy": self._run_copy, "rollback": self._roll_back, "damaged-aof": self._damage}
        for _ in range(_ROUNDS):
            if state.failures or not self._kinds:
                return
            self._settle()
            self._take_copies()
            kind, machine = self._random.choice(self._kinds), self._pick()
            with self._client(), self._client():
                self._outdate_copies(machine)
                if self._await_redundancy(machine):
                    with state.protected():
                        state.hits[kind] += faults[kind](machine)
            check()
            state.wait("not one primary", partial(wrong_primaries, state), _TIMEOUT_MS)
            for outsider in state.machines(COPY):
                self._stop(outsider)

    def _take_copies(self) -> None:
        for each in self._state.machines():
            if each.is_member:
                self._copies[each.node_id].append((self._state.now_ms, each.copy_directory()))

    def _draw_copy(self, machine: Machine, action: str) -> dict[str, bytes]:
        fresh = self._state.now_ms, machine.copy_directory()
        taken_ms, files = self._random.choice([*self._copies[machine.node_id] * 2, fresh])
        self._state.note("FAULT", f"a copy from {self._state.now_ms - taken_ms} ms ago {action}", [machine])
        return files

    def _pick(self) -> Machine:
        state, rng = self._state, self._random
        primary = rng.choice([each for each in state.primaries() if state.slots_of(each)])
        return rng.choice((rng.random() < 0.5 and state.replicas_of(primary)) or [primary])

    def _outdate_copies(self, machine: Machine) -> None:
        """Lets clients write, and perhaps restarts the node or fails its shard over."""
        state, rng = self._state, self._random
        for _ in range(rng.choice((0, 0, 1, 2))):
            replicas = [each for each in state.shard_of(machine) if each.core.me.is_replica]
            with state.protected():
                if replicas and rng.random() < 0.3:
                    replica = machine if machine in replicas else rng.choice(replicas)
                    state.note("ADMIN", "CLUSTER FAILOVER at", [replica])
                    state.cluster.send(replica.host, "CLUSTER", "FAILOVER")
                elif self._await_redundancy(machine):
                    self._supervisor.kill(machine, rng.choice((10, 100, 400)))
                state.run_for(500)
            self._settle()
        state.run_for(rng.randint(200, 800))

    def _await_redundancy(self, machine: Machine) -> bool:
        """Returns whether another running node has all acknowledged writes, after waiting for that."""
        state = self._state
        return state.cluster.simulation.run_until(
            lambda: may_crash(state, machine) and is_replaceable(state, machine), 3000
        )

    @contextmanager
    def _client(self, host: Machine | None = None) -> Iterator[None]:
        state, is_over = self._state, False
        client = HistoryClient(state)
        client.is_over = lambda: is_over
        process = state.spawn(partial(client.work, pause_s_max=0.15, host=host))
        try:
            yield
        finally:
            is_over = True
            # An operation enters the history only when it ends.
            state.cluster.until(lambda: not process.alive, _TIMEOUT_MS)

    def _delay(self) -> None:
        self._state.run_for(self._random.choice(_DELAYS_MS))

    def _roll_back(self, machine: Machine) -> bool:
        files = self._draw_copy(machine, "replaces the directory of")
        self._supervisor.kill(machine)
        machine.restore_directory(files)
        if self._random.random() < 0.5:
            machine.settings.pop("cluster_announce_ip", None)
            self._network.move(machine)
        self._delay()
        self._supervisor.restart([machine])
        self._delay()
        return True

    def _damage(self, machine: Machine) -> bool:
        state, rng = self._state, self._random
        if len(state.shard_of(machine)) < 2:
            return False  # Without an intact copy, the node stops until an operator repairs its AOF.
        groups = [machine], state.shard_of(machine), state.members()
        killed, damage = rng.choice(groups) if state.any_crash else [machine], rng.choice(DAMAGES)
        for each in killed:
            # A power cut can shorten the ack log, without which a node cannot notice a shorter AOF.
            self._supervisor.kill(each, may_cut_power=each is not machine)
        if is_damaged := damage_aof(machine, damage, rng):
            state.note("FAULT", f"{damage} in the AOF of", [machine])
        for each in rng.sample(killed, len(killed)):
            if rng.random() < 3 / len(killed):
                self._delay()
            self._supervisor.restart([each])
        self._delay()
        return is_damaged

    def _run_copy(self, original: Machine) -> bool:
        state, rng = self._state, self._random
        files, settings = self._draw_copy(original, "starts beside"), dict(original.settings)
        address = state.cluster.new_address()
        if rng.random() < 0.5 or "cluster_announce_ip" in settings:
            settings["cluster_announce_ip"] = address
        copy = Machine(state.cluster, COPY, original.ordinal, settings, files=files, address=address)
        state.cluster.machines.append(copy)
        state.note("FAULT", f"it announces {settings.get('cluster_announce_ip', 'no address')}:", [copy])
        self._track_member(original, copy)
        with self._client(copy), self._client(original):
            self._delay()
            if original.group == COPY:
                raise NotRecovered(f"id taken: {copy.host} has replaced {original.host}, which still answers")
            for each in rng.sample((original, copy), rng.choice((0, 1, 1, 2))):
                self._supervisor.kill(each, rng.choice(_DELAYS_MS))
                self._delay()
            self._supervisor.restart((original, copy))
            self._delay()
        if rng.random() < 0.5 and not original.is_retired:
            if copy.group == MAIN:
                self._swap(copy, original)
            self._stop(copy)
        return True

    def _track_member(self, member: Machine, outsider: Machine) -> None:
        """Treats that process as the member whose address most other nodes list."""
        if member.is_retired or outsider.is_retired:
            return
        others = [each for each in self._state.members() if each is not member]
        listed = [peer.host for each in others if (peer := each.core.peers.get(member.node_id))]
        if member.node_id != outsider.node_id:
            # The autopilot has removed the id. Both would join as new nodes, with one name and ordinal.
            self._stop(outsider)
        elif 2 * listed.count(outsider.host) > len(listed):
            self._swap(member, outsider)
            member, outsider = outsider, member
        self._state.later(POLL_MS / 10, partial(self._track_member, member, outsider))

    def _swap(self, member: Machine, outsider: Machine) -> None:
        fleet = self._state.cluster
        self._state.note("CHECK", f"{outsider.host} counts as the member, instead of {member.host}")
        member.group, outsider.group = COPY, MAIN
        member.name, outsider.name = outsider.name, member.name
        fleet.records |= {each.name: each.host for each in (member, outsider)}
        fleet.hosts[fleet.hosts.index(member)] = outsider

    def _stop(self, outsider: Machine) -> None:
        self._state.note("FAULT", "stopped for good:", [outsider])
        outsider.crash()
        outsider.is_retired = True


def wrong_primaries(state: RunState) -> str:
    """Describes slots that several running processes serve, or none does, or returns "". Copies count too."""
    serving = [each for each in (*state.machines(), *state.machines(COPY)) if _serves(each)]
    for index, one in enumerate(serving):
        for other in serving[:index]:
            if one.core.me.owned & other.core.me.owned:
                return f"{other.host} and {one.host} serve the same slots"
    missing = SLOTS - sum(each.core.me.owned.bit_count() for each in serving)
    return f"no node serves {missing} slots" if missing else ""


def _serves(machine: Machine) -> bool:
    """Asks as a client does, since a process that stays out of the cluster may still list its old slots."""
    if machine.world.alive and (owned := machine.core.me.owned):
        with suppress(NoReplyError):
            return isinstance(machine.call("EXISTS", tag_of(owned.bit_length() - 1)), int)
    return False
