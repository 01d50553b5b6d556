"""The workload of `--search`. It records its requests as operations that must be linearizable.

A document is a register, and a query reads all of them. The name of an index or alias is a lock, which its
creation acquires. The fields that FT.ALTER adds are a list.

No reply may repeat a document. In the end, all nodes must have the same definitions, and their results must
equal a scan of the keys.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any

from starling.tools.lib.client.connection import Address, Arg, ServerError, as_dict
from starling.tools.lib.errors import AdminError
from starling.tools.lib.histories.linearizability import Kind, Operation
from starling.tools.lib.histories.recording import is_refused, tag_of
from starling.tools.sim.history.clients import HistoryClient, retry
from starling.tools.sim.history.migrations import open_slots
from starling.tools.sim.history.state import POLL_MS, RunState
from starling.tools.sim.nodes.process import SimProcess

_REQUESTS = {
    (Kind.ACQUIRE, "docs"): "FT.CREATE docs SCHEMA v TAG {} TAG",
    (Kind.APPEND, "fields"): "FT.ALTER docs SCHEMA ADD {} TAG",
    (Kind.ACQUIRE, "other"): "FT.CREATE other SCHEMA v TAG {} TAG",
    (Kind.DELETE, "other"): "FT.DROPINDEX other",
    (Kind.ACQUIRE, "alias"): "FT.ALIASADD alias docs",
    (Kind.DELETE, "alias"): "FT.ALIASDEL alias",
    (Kind.READ, "other"): "FT.INFO other",
    (Kind.READ, "alias"): "FT.INFO alias",
    (Kind.READ_LIST, "fields"): "FT.INFO docs",
}
"""The second field of an index has a unique name, which shows whose FT.CREATE has won."""
_QUERIES = ("FT.SEARCH docs * LIMIT 0 99", "FT.AGGREGATE docs * LOAD 2 @__key @v")
_FAILOVER_S = 4
_AFTER_MS = 2000
_NO_EFFECT = re.compile(r"(Index|Alias) already exists|Unknown [Ii]ndex name$|Alias does not exist")


class SearchClient(HistoryClient):
    def __init__(self, state: RunState, ends_ms: int = 0) -> None:
        super().__init__(state)
        self.is_over = lambda: state.is_over and state.now_ms > ends_ms
        self._keys = [f"{tag_of(slot)}register:doc{each}" for slot in state.slots for each in range(3)]

    def write_documents(self, process: SimProcess) -> None:
        while not self.is_over():
            kind = self._random.choice((Kind.WRITE, Kind.WRITE, Kind.DELETE))
            self._run(process, kind, [self._random.choice(self._keys)])
            process.sleep(self._random.uniform(0, 0.05))

    def change_indexes(self, process: SimProcess) -> None:
        retry(self._create, "docs", POLL_MS, process)
        while not self.is_over():
            self._use_index(self._any_address(), *self._random.choice(list(_REQUESTS)))
            process.sleep(0.2 - self._state.now_ms % 200 / 1000)  # At fixed times, so that changes collide.

    def search(self, process: SimProcess) -> None:
        """An atomic migration takes only milliseconds, so it ends the pause between two queries."""
        state, rng = self._state, self._random
        retry(self._create, "docs", POLL_MS, process)
        while not self.is_over():
            for _ in range(rng.randint(1, 40)):
                process.sleep(0.005)
                if is_atomic := any(each.core.slot_map.own_migrations for each in state.members()):
                    break
            move = "an atomic" if is_atomic else "a key-by-key" if open_slots(state) else "no"
            found = self._query(self._any_address(), rng.choice(_QUERIES))
            state.hits["queries failed" if found is None else f"queries answered in {move} move"] += 1

    def compare_with_scan(self, process: SimProcess) -> None:
        """Asks every node. No other client may change documents meanwhile."""
        for key in self._keys:
            retry(self.read, key, POLL_MS, process)
        scan = {
            each.key: each.value for each in self._operations if each.client == self._number and each.value
        }
        for host in self._state.members():
            for query in _QUERIES:
                while (found := self._query(host.address, query)) is None:
                    process.sleep(POLL_MS / 1000)
                if found != scan:
                    self._state.failures.append(f"{query} at {host.host} differs from a scan")
            for kind, name in (each for each in _REQUESTS if each[0] in (Kind.READ, Kind.READ_LIST)):
                while not self._use_index(host.address, kind, name, len(scan)):
                    process.sleep(POLL_MS / 1000)

    def _create(self, _: SimProcess, name: str) -> bool:
        return self._use_index(self._any_address(), Kind.ACQUIRE, name)

    def _use_index(self, address: Address, kind: Kind, name: str, documents: int | None = None) -> bool:
        """Changes or reads a definition, and returns whether there was an answer."""
        value = "docs" if name == "alias" else next(self._values)
        operation = Operation(self._number, kind, name, value, self.now_us())
        may_miss = kind not in (Kind.APPEND, Kind.READ_LIST)
        reply = self._call(address, _REQUESTS[kind, name].format(value), may_miss)
        if isinstance(reply, list):
            info = as_dict(reply)
            _, creator, *added = (each[1] for each in info[b"attributes"])
            reply = {"other": creator, "alias": info[b"index_name"], "fields": added}[name]
            if documents not in (None, count := int(info[b"num_docs"])):
                self._state.failures.append(f"FT.INFO at {address[0]} counts {count} of {documents}")
        elif kind in (Kind.DELETE, Kind.APPEND) and not isinstance(reply, AdminError):
            reply = int(reply is not None) if kind == Kind.DELETE else None
        return not self.record([operation], self._operations, address, reply)

    def _query(self, address: Address, query: str) -> dict[str, str] | None:
        reads = [Operation(self._number, Kind.READ, key, None, self.now_us()) for key in self._keys]
        if isinstance(reply := self._call(address, query), AdminError):
            return None
        if query.startswith("FT.SEARCH"):
            total = reply[0]
            rows = [[b"__key", key, *row] for key, row in zip(reply[1::2], reply[2::2], strict=True)]
        else:
            total, rows = len(reply) - 1, reply[1:]
        found = {row[b"__key"].decode(): row[b"v"] for row in map(as_dict, rows)}
        if not total == len(rows) == len(found):
            self._state.failures.append(f"{query} at {address[0]} repeats or miscounts documents")
        self.record(reads, self._operations, address, [found.get(key) for key in self._keys])
        return {key: value.decode() for key, value in found.items()}

    def _call(self, address: Address, request: str, may_miss: bool = False) -> Any:
        """Returns the reply or error. With `may_miss`, None means that a name is taken or unknown."""
        try:
            return self._connections[address].call(*request.split(), timeout_s=_FAILOVER_S)
        except AdminError as error:
            if isinstance(error, ServerError) and not is_refused(error):
                if may_miss and _NO_EFFECT.match(error.reply):
                    return None
                if not error.reply.startswith(("MASTERDOWN", "Timeout", "UNCERTAIN The change may still")):
                    self._state.failures.append(f"error for {request}: {error}")
            self.error = str(error)
            return error

    def _command(self, parts: Sequence[Operation]) -> list[Arg]:
        key, value = parts[0].key, parts[0].value or ""
        commands = {
            Kind.WRITE: ("HSET", key, "v", value),
            Kind.READ: ("HGET", key, "v"),
            Kind.DELETE: ("DEL", key),
        }
        return [*commands[parts[0].kind]]


def start_searches(state: RunState, faults_ms: int) -> list[SimProcess]:
    """The clients outlast the faults, because the autopilot often moves slots only afterwards."""
    roles = SearchClient.write_documents, *[SearchClient.change_indexes, SearchClient.search] * 2
    return [state.spawn(role, SearchClient(state, state.now_ms + faults_ms + _AFTER_MS)) for role in roles]


def check_searches(state: RunState, clients: list[SimProcess], timeout_ms: int) -> None:
    def differing() -> str:
        hosts = {each.node.server.search.definitions().encoded: each.host for each in state.members()}
        return " and ".join(hosts.values()) if len(hosts) > 1 else ""

    state.wait("no search", lambda: "a client hangs" * any(each.alive for each in clients), timeout_ms)
    state.wait("definitions differ", differing, timeout_ms)
    client = SearchClient(state)
    process = state.spawn(client.compare_with_scan)
    state.wait("no search", lambda: (client.error or "no reply") * process.alive, timeout_ms)
