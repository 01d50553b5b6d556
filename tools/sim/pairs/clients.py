"""The clients of one shard in `starling sim pairs`. They check its data and measure its service.

Each node has clients of its own. A single client would make the time without service depend on which node
it happens to wait for.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from contextlib import suppress

from starling.tools.lib.client.connection import Client, ServerError
from starling.tools.lib.errors import AdminError
from starling.tools.sim.history.clients import REPLY_S, HistoryClient, keys_of, retry
from starling.tools.sim.history.state import RunState
from starling.tools.sim.nodes.cluster import SimHost
from starling.tools.sim.nodes.process import SimProcess
from starling.tools.sim.pairs.plan import Plan

_REQUESTS_PER_TIMEOUT = 10
_TRANSFER = """local began = os.clock()
redis.call('DECR', KEYS[2])
if ARGV[2] == 'FLUSHALL' then redis.call('FLUSHALL') else redis.call(ARGV[2], KEYS[1]) end
repeat
  redis.call('GET', KEYS[2])
  for _ = 1, 10 do os.clock() for _ = 1, 1000 do end end
until os.clock() - began > ARGV[1] / 1000
redis.call('SET', KEYS[1], 0)
return redis.call('INCR', KEYS[3])"""
"""If this is atomic, its first key always exists and the other two add up to 0."""
_ENDLESS_MS = 10**9


def _is_refused(reply: object) -> bool:
    return isinstance(reply, ServerError) and reply.code in ("NOREPLICAS", "CLUSTERDOWN")


class ShardClients:
    """`hosts` are the nodes of the shard, beginning with its first primary."""

    def __init__(self, state: RunState, plan: Plan, primary: SimHost) -> None:
        self.hosts = [primary, *state.replicas_of(primary)]
        self.slot = state.slots_of(primary)[0]
        self.missing_keys = ""
        """Describes the first reply of nil for an existing key."""
        self._state = state
        self._plan = plan
        self._pause_ms = plan.timeout_ms // _REQUESTS_PER_TIMEOUT
        self._list = keys_of(self.slot)[2]
        self._keys = [f"{self._list}:{name}" for name in ("old", "a", "b")]
        self._served_ms: dict[str, list[int]] = {"reads": [], "writes": []}
        self._processes: list[SimProcess] = []
        self._senders: list[SimProcess] = []

    def primaries(self) -> list[SimHost]:
        """Returns the running nodes that are the shard's primary in their own view."""
        return [host for host in self.hosts if host.world.alive and not host.core.me.is_replica]

    def create_keys(self) -> bool:
        return self.hosts[0].call("MSET", *(arg for key in self._keys for arg in (key, "0"))) == b"OK"

    def start(self) -> None:
        for times in self._served_ms.values():
            times.append(self._state.now_ms)
        for host, work in itertools.product(self.hosts, (self._write, self._read)):
            self._processes.append(self._state.spawn(work, host))

    def stop(self) -> None:
        for process in (*self._processes, *self._senders):
            process.kill()

    def _write(self, host: SimHost, process: SimProcess) -> None:
        client = HistoryClient(self._state)
        while True:
            if host in self.primaries() and client.run_at(host, client.write, self._list, process):
                self._served_ms["writes"].append(self._state.now_ms)
            process.sleep(self._pause_ms / 1000)

    def _read(self, host: SimHost, process: SimProcess) -> None:
        # One held reply must not hide for a whole node timeout that later reads are answered.
        client = Client(host.address, timeout_s=min(REPLY_S, self._plan.timeout_ms / 2000))
        while True:
            with suppress(AdminError):
                # READONLY is sent each time, because a busy node refuses it.
                self._check(host, client.call_all([["READONLY"], ["MGET", *self._keys]])[1])
                if host in self.primaries():
                    self._served_ms["reads"].append(self._state.now_ms)
            process.sleep(self._pause_ms / 1000)

    def _check(self, host: SimHost, values: list[bytes | None]) -> None:
        state = self._state
        if None in values and not self.missing_keys:
            role = "primary" if host in self.primaries() else "replica"
            self.missing_keys = f"nil for an existing key at the {role} {host.host}"
            state.note("CHECK", self.missing_keys)
        if sum(int(each or 0) for each in values) and "half a script" not in state.failures:
            state.failures.append("half a script")
            state.note("CHECK", f"half a script at {host.host}: {values}")

    def start_scripts(self, lasts_ms: int) -> None:
        """Sends the plan's script to each node that is or becomes the primary, again and again."""
        for host in self.hosts:
            self._senders.append(self._state.spawn(self._retry_script, host, self._state.now_ms + lasts_ms))

    @property
    def sends_scripts(self) -> bool:
        return any(each.alive for each in self._senders)

    def _retry_script(self, host: SimHost, ends_ms: int, process: SimProcess) -> None:
        plan, note = self._plan, self._state.detail
        began_ms, takes_ms, period_ms = self._state.now_ms, _ENDLESS_MS, plan.retry_ms
        if plan.kind == "long-script":
            takes_ms, period_ms = plan.takes_ms, plan.takes_ms + plan.retry_ms + self._pause_ms
        client = Client(host.address, timeout_s=_ENDLESS_MS / 1000)
        reply: object = None
        # A last script that only one of the runs happens to refuse would spare that run a whole outage.
        while self._state.now_ms < ends_ms or _is_refused(reply):
            reply = None
            if host in self.primaries():
                note("FAULT", f"a script is sent to {host.host}")
                try:
                    reply = client.call("EVAL", _TRANSFER, 3, *self._keys, takes_ms, plan.command)
                except AdminError as error:
                    reply = error
                    process.sleep(self._pause_ms / 1000)
                note("FAULT", f"the script at {host.host} returns {reply}")
            # At fixed times, or the run that ends a script sooner would get more of them.
            process.sleep((period_ms - (self._state.now_ms - began_ms) % period_ms) / 1000)

    def read_list(self) -> SimProcess:
        """Starts a client that reads all that was appended, so that a lost write shows."""
        client = HistoryClient(self._state, -1)
        self._processes.append(self._state.spawn(retry, client.read, self._list, self._pause_ms))
        return self._processes[-1]

    def is_served_since(self, when_ms: int) -> bool:
        return all(times[-1] > when_ms for times in self._served_ms.values())

    def unserved_ms(self) -> Iterator[tuple[str, int]]:
        """Yields the total time so far in which no primary answered reads, and the same for writes."""
        for name, times in self._served_ms.items():
            gaps = (end - start for start, end in itertools.pairwise([*times, self._state.now_ms]))
            total_ms = sum(gap - self._pause_ms for gap in gaps if gap > 1.5 * self._pause_ms)
            yield f"{name} of slot {self.slot}", total_ms
