"""The simulated clients of `starling sim history`: which operations they send, where and when."""

from __future__ import annotations

import itertools
import json
import random
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cache, partial
from typing import Any

from starling.protocol.keyslot import SLOTS, key_slot
from starling.tools.lib.client.connection import (
    NO_AUTH,
    Address,
    Arg,
    Client,
    Clients,
    ServerError,
    UnreachableError,
)
from starling.tools.lib.errors import AdminError
from starling.tools.lib.histories import json_lists
from starling.tools.lib.histories.forms import Form, draw_form
from starling.tools.lib.histories.linearizability import READS, Kind, Operation
from starling.tools.lib.histories.recording import PLAIN, RETRY_S, RecordingClient, is_refused, tag_of
from starling.tools.sim.history.machines import READER_HOST
from starling.tools.sim.history.state import RunState
from starling.tools.sim.nodes.cluster import PORT, SimHost
from starling.tools.sim.nodes.process import SimProcess

REPLY_S = 1.3
"""How long a client waits for a reply. It is slightly longer than cluster-write-acks-timeout-ms, the time
that a primary waits for replica acks.
"""
_BURST = 10
_READERS = 4
_WATCH_S = 0.02
_MOVE_SHARE = 0.15

_MIX = {
    "register": (Kind.WRITE, Kind.WRITE, Kind.READ, Kind.READ, Kind.DELETE),
    "list": (Kind.APPEND, Kind.APPEND, Kind.APPEND, Kind.READ_LIST),
    "counter": (Kind.INCREMENT, Kind.INCREMENT, Kind.INCREMENT, Kind.READ),
    "lock": (Kind.ACQUIRE, Kind.ACQUIRE, Kind.ACQUIRE, Kind.READ),
}
_LOOP = """local length
for _, args in ipairs(cjson.decode(ARGV[1])) do length = redis.call(unpack(args)) end
local began = os.clock()
repeat for _ = 1, 200 do end until os.clock() - began > ARGV[2] / 1000
return length"""


@cache
def keys_of(slot: int) -> list[str]:
    """Returns the test keys that hash to this slot. In the middle third of the slots, the list is JSON."""
    list_name = json_lists.NAME if 3 * slot // SLOTS == 1 else "list"
    return [tag_of(slot) + name for name in ("register:0", "register:1", list_name, "counter", "lock")]


def type_of(key: str) -> str:
    """Returns what a test key is used as, according to its name: "register" (SET/GET), "list", "counter" or
    "lock".
    """
    return key.partition("}")[2].partition(":")[0]


class HistoryClient(RecordingClient):
    """A simulated client that runs one operation at a time and records it for the linearizability check.

    `error` is the message of its last failed command.
    """

    def __init__(self, state: RunState, number: int | None = None) -> None:
        super().__init__()
        self.error = ""
        self.is_over: Callable[[], bool] = lambda: state.is_over
        self._number = number = next(state.client_numbers) if number is None else number
        self._state = state
        self._layout = state.setup.layout
        self._operations = state.operations
        self._random: random.Random = state.random(f"client {number}")
        self._values = (f"{number}.{count}" for count in itertools.count(1))
        self._connections = Clients(NO_AUTH, REPLY_S)
        self._tokens: dict[str, str] = {}
        """Maps each lock key that this client holds, or may hold, to the unique value that it set with SET
        NX.
        """
        self._existing: set[str] = set()
        """The lists to which this client's last append succeeded."""

    def work(self, process: SimProcess, pause_s_max: float = 0.08, host: SimHost | None = None) -> None:
        """Sends random reads and writes until `is_over()`. With `host`, each goes to that node first."""
        rng = self._random
        while not self.is_over():
            keys = keys_of(slot := rng.choice(self._state.slots))
            if host is not None:
                self._owners[slot] = host.address
            if rng.random() < 0.08:
                # Only multi-key commands can get TRYAGAIN, so send some.
                self._run(process, rng.choice((Kind.READ, Kind.WRITE)), keys[:2])
            else:
                key = rng.choice(keys)
                self._run(process, self._draw_kind(key), [key])
            process.sleep(rng.uniform(0.002, pause_s_max))

    def _draw_kind(self, key: str) -> Kind:
        return Kind.RELEASE if key in self._tokens else self._random.choice(_MIX[type_of(key)])

    def _draw_form(self, kind: Kind, key: str) -> Form:
        form = draw_form(self._random, self._state.kinds, is_read=kind in READS)
        before = self._before_append(key) if kind == Kind.APPEND else ()
        if self._layout.databases and kind not in READS and self._random.random() < _MOVE_SHARE:
            before += self._layout.round_trip(key)
        return replace(form, in_transaction=True, before=before) if before else form

    def _before_append(self, key: str) -> tuple[tuple[Arg, ...], ...]:
        return (json_lists.creation(key),) if json_lists.is_json(key) and key not in self._existing else ()

    def burst(self, slot: int, process: SimProcess) -> None:
        """Sends requests for one slot without pauses, so that some arrive during its hand-over."""
        keys = [key for key in keys_of(slot) if type_of(key) in ("list", "counter")]
        for _ in range(_BURST):
            key = self._random.choice(keys)
            if self._state.is_over or not self._run(process, self._random.choice(_MIX[type_of(key)]), [key]):
                return

    def write_and_read(self, host: SimHost, process: SimProcess) -> None:
        """Writes keys on one node, while other clients read them before the writes are confirmed."""
        for slot in self._state.slots_of(host)[:1]:
            for key in keys_of(slot)[2:4]:
                self._start_readers(host, key)
                self.run_at(host, self.write, key, process)

    def write_and_loop(self, host: SimHost, slot: int, duration_ms: int, _: SimProcess) -> None:
        """Appends to a list in a script that then loops, and waits for its reply."""
        simulation, key, value = self._state.cluster.simulation, keys_of(slot)[2], next(self._values)
        operation = Operation(self._number, Kind.APPEND, key, value, simulation.now_us)
        operation.node = host.host
        self._operations.append(operation)
        client = Client(host.address, timeout_s=duration_ms / 1000 + REPLY_S)
        commands = self._layout.translate([*self._before_append(key), self._command([operation])])
        name = self._layout.locate(key)[1]
        with suppress(ServerError, UnreachableError):
            operation.result = client.call("EVAL", _LOOP, 1, name, json.dumps(commands), duration_ms)
            operation.returned_us = simulation.now_us

    def read_behind_successor(self, old: SimHost, process: SimProcess) -> None:
        """Waits for a failover of `old`, then writes a key on its successor and has it read on `old`.

        Other clients rarely do that, because their writes get stuck on a primary that is cut off.
        """
        state = self._state
        replicas = state.replicas_of(old)
        for slot in state.slots_of(old)[:1]:
            while not (new := next((each for each in replicas if each.core.serving[slot]), None)):
                if state.is_over:
                    return
                process.sleep(_WATCH_S)
            key = self._random.choice(keys_of(slot)[:4])
            while not (state.is_over or self.run_at(new, self.write, key, process)):
                process.sleep(RETRY_S)
            self._start_readers(old, key)

    def _start_readers(self, host: SimHost, key: str) -> None:
        """Starts several clients that read a key, since a node may hold back only some forms of a read."""
        state = self._state
        for number in range(_READERS):
            client = HistoryClient(state)
            read = partial(client.run_at, host, client.read, key)
            state.later(2 * number, partial(SimProcess, state.cluster, READER_HOST, read))

    def run_at(
        self, host: SimHost, run: Callable[[SimProcess, str], bool], key: str, process: SimProcess
    ) -> bool:
        self._owners[key_slot(key.encode())] = host.address
        return not self._state.is_over and run(process, key)

    def read(self, process: SimProcess, key: str) -> bool:
        """Reads a key and returns whether the read succeeded."""
        return self._run(process, Kind.READ_LIST if type_of(key) == "list" else Kind.READ, [key])

    def write(self, process: SimProcess, key: str) -> bool:
        """Runs a write command on a key and returns whether it succeeded."""
        return self._run(process, _MIX[type_of(key)][0], [key])

    def _run(self, process: SimProcess, kind: Kind, keys: Sequence[str]) -> bool:
        parts = [Operation(self._number, kind, key, self._value(kind, key), self.now_us()) for key in keys]
        first, form = parts[0], self._draw_form(kind, keys[0])
        error = self.perform(parts, self._operations, process.sleep, form)
        if form != PLAIN:
            self._state.detail(f"client {self._number}", f"{kind} {first.key} was sent as {form}")
        self._finished(first, error)
        return not error

    def _finished(self, first: Operation, error: AdminError | None) -> None:
        """Notes a command's error, which lists exist, and which locks this client may now hold."""
        if error:
            self.error = str(error)
            self._state.detail(f"client {self._number}", f"{first.summary} failed: {error}")
        if first.kind == Kind.ACQUIRE and (first.result or (error and not is_refused(error))):
            self._tokens[first.key] = first.value or ""
        elif first.kind == Kind.RELEASE and not error:
            self._tokens.pop(first.key, None)
        elif first.kind == Kind.APPEND:
            (self._existing.discard if error else self._existing.add)(first.key)

    def _value(self, kind: Kind, key: str) -> str | None:
        if kind == Kind.RELEASE:
            return self._tokens[key]
        return next(self._values) if kind in (Kind.WRITE, Kind.APPEND, Kind.ACQUIRE) else None

    def now_us(self) -> int:
        return self._state.cluster.simulation.now_us

    def _send(self, address: Address, requests: Sequence[Sequence[Arg]]) -> list[Any]:
        return self._connections[address[0], PORT].pipeline(self._layout.translate(requests))

    def _any_address(self) -> Address:
        """Avoids the victims of an outage, so that the time without service does not depend on luck."""
        hosts = self._state.cluster.hosts
        spared = [each for each in hosts if each not in self._state.victims]
        return self._random.choice(spared or hosts).address

    def _name_of(self, address: Address) -> str:
        return address[0]


def retry(step: Callable[[SimProcess, str], bool], key: str, pause_ms: int, process: SimProcess) -> None:
    while not step(process, key):
        process.sleep(pause_ms / 1000)


def watch_for_successor(state: RunState, primary: SimHost) -> None:
    """Starts a client that looks for stale reads on a primary that may be replaced."""
    state.spawn(HistoryClient(state).read_behind_successor, primary, host=READER_HOST)


def start_burst(state: RunState, primary: SimHost) -> None:
    """Starts a client that writes to a primary at once, so that the next fault has something to lose."""
    state.spawn(HistoryClient(state).write_and_read, primary, host=READER_HOST)
