"""Checks that the simulated cluster recovers after `starling sim history` has stopped injecting faults."""

from __future__ import annotations

import itertools
from collections.abc import Callable
from functools import partial

from starling.cluster.core.failover.step_down import PROBATION_MAX_MS
from starling.cluster.core.membership.members import FORGET_BAN_MS
from starling.tools.sim.history import liveness, migrations
from starling.tools.sim.history.admin import Admin
from starling.tools.sim.history.clients import CLIENT_HOST, HistoryClient, keys_of
from starling.tools.sim.history.copies import differing_copy
from starling.tools.sim.history.kinds import KEY_BY_KEY
from starling.tools.sim.history.operator import HOSTS_MAX
from starling.tools.sim.history.outages import Outage
from starling.tools.sim.history.sickness import unwell
from starling.tools.sim.history.state import RunState, core_of, id_of, open_slots
from starling.tools.sim.nodes.cluster import SimHost
from starling.tools.sim.nodes.process import SimProcess

RECOVERY_MS = 30_000
_TOOLS_MS = 150_000
"""The time limit for an admin tool, long enough for a MIGRATE with the default timeout."""
_POLL_MS = 100
_FIX_ATTEMPTS = 3


class NotRecovered(Exception):
    """The cluster did not recover after the faults. The message starts with a category, such as "tool
    hangs".
    """


class Recovery:
    """Checks that the cluster works again after the faults.

    Its reads and writes are added to the operations that are checked for linearizability. `keys` collects the
    keys that stayed unreachable.
    """

    def __init__(self, state: RunState, admin: Admin) -> None:
        self.keys: list[str] = []
        self._state = state
        self._admin = admin
        self._client_numbers = itertools.count(-1, -1)

    def await_replacement(self, dead: SimHost) -> None:
        """Checks the liveness rule for a primary that is down. Raises NotRecovered if it is broken."""
        state = self._state
        state.checked_liveness = liveness.must_be_replaced(state, dead)
        state.note("CHECK", f"{dead.host} stays down")
        self._until("needs an operator", partial(liveness.unserved, state, dead), RECOVERY_MS)

    def run(self) -> None:
        """Checks that all test keys are readable and writable without any repair, that atomic migrations
        end by themselves, that `starling fix` leaves no slot open, and that replicas equal their primaries.
        Raises NotRecovered otherwise.
        """
        state = self._state
        self._until("tool hangs", lambda: "" if self._admin.is_idle else "it did not finish", _TOOLS_MS)
        state.later(1500, self._replace_lost_replicas)
        self.use_every_key("unreachable without fix", writes=True)
        # A removed node that was added again during a partition is ignored until its ban ends.
        self._until("did not recover", self._unhealthy, RECOVERY_MS + FORGET_BAN_MS)
        # A source waits for `repl-timeout` if the target has lost the replica that must acknowledge the keys.
        patience_ms = RECOVERY_MS + state.cluster.options().repl_timeout * 1000
        self._until("migration does not end", partial(migrations.unfinished, state), patience_ms)
        if state.kinds & KEY_BY_KEY:
            self._repair()
            self.use_every_key("unreachable after fix", writes=False)
        else:
            self._until("needs fix", lambda: open_slots(state) or migrations.stray_keys(state), RECOVERY_MS)
            self.use_every_key("unreachable at the end", writes=False)
        self._until("copies differ", partial(differing_copy, state), RECOVERY_MS)

    def run_outage(self) -> None:
        """Subjects the recovered cluster to the run's outage, and checks that it recovers again."""
        state = self._state
        self._until(
            "did not recover", lambda: unwell(state) or self._unhealthy(), RECOVERY_MS + PROBATION_MAX_MS
        )
        Outage(state).run()
        self.use_every_key("unreachable after the outage", writes=False)
        self._until("did not recover", self._unhealthy, RECOVERY_MS)
        self._until("copies differ", partial(differing_copy, state), RECOVERY_MS)

    def _repair(self) -> None:
        state, problem = self._state, ""
        for _ in range(_FIX_ATTEMPTS):
            state.note("CHECK", "running fix")
            self._wait_for(self._admin.spawn("fix", self._fix))
            if not (problem := open_slots(state)):
                break
            state.cluster.simulation.run_for(1000)
        if problem:
            raise NotRecovered(f"open after fix: {problem}")

    def use_every_key(self, failure: str, *, writes: bool) -> None:
        """Reads each test key, and also writes it if `writes` is set, retrying on errors.

        On timeout, raises NotRecovered with `failure` as the start of the message.
        """
        state = self._state
        client = HistoryClient(next(self._client_numbers), state)
        simulation = state.cluster.simulation
        # A removed node that was added again during a partition blocks add-node until its ban ends.
        end_ms = simulation.now_ms + RECOVERY_MS + (0 if self._all_know_each_other() else FORGET_BAN_MS)
        state.detail("CHECK", f"reading {'and writing ' if writes else ''}every key")

        def body(process: SimProcess) -> None:
            for key in (key for slot in state.slots for key in keys_of(slot)):
                for step in (client.read, client.write) if writes else (client.read,):
                    while not step(process, key):
                        if simulation.now_ms > end_ms:
                            self.keys.append(key)
                            return
                        process.sleep(_POLL_MS / 1000)

        self._wait_for(SimProcess(state.cluster, CLIENT_HOST, body))
        if self.keys:
            raise NotRecovered(f"{failure}: {self.keys[0]}: {client.error}")

    def _all_know_each_other(self) -> bool:
        members = self._state.members()
        return all(id_of(other) in core_of(host).peers for host in members for other in members)

    def _fix(self) -> None:
        self._admin.operator.forget_absent()
        self._admin.operator.fix()

    def _wait_for(self, process: SimProcess) -> None:
        if not self._state.cluster.simulation.run_until(lambda: not process.alive, _TOOLS_MS):
            process.kill()
            raise NotRecovered("tool hangs: it did not finish")

    def _until(self, failure: str, problem: Callable[[], str], timeout_ms: int) -> None:
        simulation = self._state.cluster.simulation
        end_ms = simulation.now_ms + timeout_ms
        while text := problem():
            if simulation.now_ms > end_ms:
                raise NotRecovered(f"{failure}: {text}")
            simulation.run_for(_POLL_MS)

    def _replace_lost_replicas(self) -> None:
        """Once per second, adds a replica to a primary that has too few, as an administrator would.

        Each write needs acks from `cluster-write-acks` replicas, so a primary with fewer replicas rejects all
        writes.
        """
        state = self._state
        if self._admin.is_idle and not state.victims and len(state.cluster.hosts) < 2 * HOSTS_MAX:
            for host in state.members():
                if self._serves(host) and len(state.replicas_of(host)) < state.cluster.write_acks:
                    self._admin.spawn("add-replica", partial(self._add_replica, id_of(host)))
                    break
        state.later(1000, self._replace_lost_replicas)

    def _add_replica(self, primary_id: str) -> None:
        self._admin.operator.forget_absent()
        self._admin.operator.add_replica(primary_id)

    @staticmethod
    def _serves(host: SimHost) -> bool:
        core = core_of(host)
        return not core.me.is_replica and bool(core.me.owned or core.importing)

    def _unhealthy(self) -> str:
        members = self._state.members()
        ids = {id_of(host) for host in members}
        for host in members:
            core = core_of(host)
            if not core.is_ok:
                return f"cluster_state:fail at {host.host}"
            if core.me.primary_id in ids and not host.node.replication.link_up:
                return f"master_link_status:down at {host.host}"
            if core.me.owned and host.node.server.lacks_in_sync_replicas:
                return f"too few replicas in sync at {host.host}"
        return "" if self._admin.is_idle else "add-node did not finish"
