"""The connections on which an import writes to the target's primaries."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from functools import partial
from itertools import chain
from typing import Any, TypeAlias

import hiredis

from starling.cluster.commands.cluster.importing import COPYING
from starling.protocol.keyslot import SLOTS, key_slot
from starling.protocol.rdb.errors import quote_key
from starling.protocol.resp.primitives import encode_command
from starling.protocol.spread import HOME_SLOT
from starling.tools.importing.target import ImportTarget
from starling.tools.lib.bulk.writing import functions
from starling.tools.lib.bulk.writing.router import Request, Sender
from starling.tools.lib.client.connection import Arg, Client, Encoded, ServerError, checked, info, show
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.console.output import say
from starling.tools.lib.errors import AdminError, WaitTimeoutError
from starling.tools.lib.nodes.replicas import needed_replicas
from starling.tools.lib.nodes.retry import RETRY_S, UnstableClusterError, is_transient
from starling.tools.lib.nodes.saving import await_save
from starling.tools.lib.nodes.spread import hashes_in

_TIMEOUT_S = 30.0
_WAIT_MS = 500
_COMMANDS_PER_REQUEST = 1000
_BYTES_PER_REQUEST = 256 << 10
Batch: TypeAlias = tuple[int, Sequence[Sequence[Arg]]]
"""A database, and commands for it."""
_PROBE: list[Batch] = [(0, [(b"DBSIZE",)])]
_NOT_RUN = ("NOREPLICAS Not enough good replicas", "NOREPLICAS What this node holds")
"""Unlike the timeout of an acknowledgment, these replies mean that a request has changed nothing."""


class MayFail(list[bytes]):
    """A command whose error does not show that the target's data differs."""


class ReplicaLagError(WaitTimeoutError):
    """The target's replicas have not caught up in time, while the source refused writes."""


class Writers(Sender):
    """Sends commands with CLUSTER IMPORTAPPLY. It never runs one twice, because most are not idempotent.

    Shards are numbered in slot order, and `owners` has the number for each slot. Each has its own thread.
    """

    def __init__(self, target: ImportTarget) -> None:
        self._target = target
        self.shards, self.spread = target.shards(), target.spread
        self.owners = [0] * SLOTS
        self.clients: list[Client] = []
        self._pools: list[ThreadPoolExecutor] = []
        self._opened = opened = ExitStack()
        for number, shard in enumerate(self.shards):
            client = Client(shard.primary, target.nodes.access, timeout_s=_TIMEOUT_S)
            self.clients.append(opened.enter_context(closing(client)))
            opened.enter_context(client.pinned())
            self._pools.append(opened.enter_context(ThreadPoolExecutor(1)))
            for slot in shard.slots:
                self.owners[slot] = number

    def close(self) -> None:
        self._opened.close()

    def _submit[T](self, number: int, work: Callable[[Client], T]) -> Future[T]:
        # After an error or an interruption, the thread may still be using the connection.
        return self._pools[number].submit(work, self.clients[number])

    def each[T](self, work: Callable[[Client], T]) -> list[T]:
        """Runs `work` for all primaries at once."""
        return [future.result() for future in [self._submit(at, work) for at in range(len(self.shards))]]

    def _send(self, number: int, batches: Sequence[Batch]) -> Callable[[], list[Any]]:
        """Returns a function that waits for the replies, and for the replicas that a shard needs to write."""
        exchange = _Exchange(batches)
        sent = self._submit(number, exchange.send)

        def again() -> str:
            self.require_same_shards()
            # One request goes first, because the refusals could end in the middle of a pipeline.
            return self._submit(number, lambda each: exchange.send(each, 1) or exchange.send(each)).result()

        def wait() -> list[Any]:
            if refusal := sent.result():
                if not self._target.is_source_open():
                    raise UnstableClusterError(refusal)
                self._await_replicas(again)
            return exchange.replies

        return wait

    def _await_replicas(self, missing: Callable[[], str]) -> None:
        if self._target.is_source_open():
            wait_until("the target", missing, math.inf, say)
            return
        try:
            wait_until("the target", missing, RETRY_S, say)
        except WaitTimeoutError as error:
            raise ReplicaLagError(str(error)) from error

    # Stages

    def stages(self) -> list[str]:
        return self.each(lambda client: info(client, "cluster").get("import_stage", ""))

    def step(self, name: str, numbers: Iterable[int] | None = None) -> None:
        """Sends CLUSTER IMPORT to one shard after the other. Waits for one that cannot write yet, as while it
        lacks a replica after a failover.
        """

        def refusal(number: int) -> str:
            try:
                self._submit(number, lambda client: client.call("CLUSTER", "IMPORT", name)).result()
            except ServerError as error:
                if not is_transient(error) or name == "ABORT":
                    raise
                self.require_same_shards()
                return str(error)
            return ""

        for number in range(len(self.shards)) if numbers is None else numbers:
            self._await_replicas(partial(refusal, number))

    def begin(self) -> None:
        """Empties the shards, and takes over from any other run."""
        self.step("START")
        self.require_same_shards()

    def require_same_shards(self) -> None:
        shards = self._target.shards()
        if [(each.primary, each.slots) for each in shards] != [
            (each.primary, each.slots) for each in self.shards
        ]:
            raise UnstableClusterError("a primary or its slots have changed")
        self._target.require_same_spread(shards)
        self.shards = shards

    def require_import(self) -> None:
        """Raises AdminError unless all shards are still copying for this run."""
        for wait in [self._send(number, _PROBE) for number in range(len(self.shards))]:
            wait()

    def holds_import(self) -> bool:
        """Returns whether any shard is still copying for this run. No shard can have opened then."""
        for number in range(len(self.shards)):
            with suppress(AdminError):
                self._submit(number, _probe).result()
                return True
        return False

    def replica_lag(self) -> str:
        """Names a shard with a replica that does not catch up in a moment, or returns ""."""
        wanted = {shard.primary: len(shard.replicas) for shard in self.shards}
        if self._target.is_source_open():
            # A failed replica is not listed. The copy advances without it, but the switch may need it.
            for address, needed in zip(wanted, self.each(needed_replicas), strict=True):
                wanted[address] = max(wanted[address], needed)
        counts = self.each(lambda client: client.call("WAIT", wanted[client.address], _WAIT_MS))
        for address, count in zip(wanted, counts, strict=True):
            if count < wanted[address]:
                self.require_same_shards()  # That replica may have been marked as failed by now.
                return f"a replica of {show(address)} lags behind or is missing"
        return ""

    def wait_for_replicas(self, follow: Callable[[], object] = lambda: None) -> None:
        """Returns once any node that could take over has everything, whatever `cluster-write-acks` is.

        Meanwhile, `follow` applies the source's new writes.
        """

        def lagging() -> str:
            if lag := self.replica_lag():
                follow()
            return lag

        self._await_replicas(lagging)

    def save(self) -> None:
        """Returns once all nodes have their keys and their stage on disk, if they persist at all."""
        self.each(partial(await_save, report=say, all_writes=True))

    # Data

    def start(self, database: int, slots: list[int], requests: Sequence[Request]) -> Callable[[], list[Any]]:
        slots = slots if database in self.spread else [HOME_SLOT] * len(slots)
        numbers = [*map(self.owners.__getitem__, slots)]
        groups: list[list[Request]] = [[] for _ in self.shards]
        for number, request in zip(numbers, requests, strict=True):
            groups[number].append(request)
        sent = {
            number: self._send(number, [(database, group)]) for number, group in enumerate(groups) if group
        }

        def wait() -> list[Any]:
            replies = {number: iter(receive()) for number, receive in sent.items()}
            return [*map(next, map(replies.__getitem__, numbers))]

        return wait

    def count_as_use(self, *, counts: bool) -> None:
        """Sets whether the next commands update LFU counters and idle times, where the user may."""
        self.each(lambda client: client.pipeline([("CLIENT", "NO-TOUCH", "OFF" if counts else "ON")]))

    def replay(self, batches: Sequence[Sequence[Batch]]) -> None:
        """Applies writes of the source, given for each shard."""
        for some, wait in [(some, self._send(at, some)) for at, some in enumerate(batches) if some]:
            _check_replay(some, wait())

    def attempt(self, request: list[bytes]) -> ServerError | None:
        """Runs a command without keys that the import can do without, and returns any refusal."""
        try:
            [reply] = self._send(0, [(0, [request])])()
        except ServerError as error:
            if error.code != "NOPERM" and "cannot be imported" not in error.reply:
                raise
            return error
        return reply if isinstance(reply, ServerError) else None

    def set_libraries(self, wanted: functions.Libraries) -> None:
        loads = [(b"FUNCTION", b"LOAD", code) for code in wanted.values()]
        batch: Batch = 0, [(b"FUNCTION", b"FLUSH"), *loads]
        self.replay([[] if held == wanted else [batch] for held in self.each(functions.installed)])

    def clear(self, slots_in: Callable[[int], frozenset[int]], database: int | None = None) -> None:
        """Deletes keys in one database or in all. `slots_in` returns their hash slots in a database."""
        keyspaces = self.each(lambda client: info(client, "keyspace"))
        for number, shard in enumerate(self.shards):
            for index in (int(name.removeprefix("db")) for name in keyspaces[number]):
                slots, held = slots_in(index), hashes_in(self.spread, index, shard.slots)
                if database not in (None, index) or slots.isdisjoint(held):
                    continue
                if held <= slots:
                    self._run(number, index, [(b"FLUSHDB", b"ASYNC")])
                    continue
                cursor = None
                while cursor != b"0":
                    [(cursor, keys)] = self._run(number, index, [(b"SCAN", cursor or 0, b"COUNT", 1000)])
                    self._run(number, index, [(b"UNLINK", key) for key in keys if key_slot(key) in slots])

    def _run(self, number: int, database: int, commands: Sequence[Request]) -> list[Any]:
        return checked(self._send(number, [(database, commands)])())


def _probe(client: Client) -> None:
    try:
        client.call_all([*_requests(*_PROBE[0])])
    except ServerError as error:
        # A full shard does not say whose import it has, but no run can get past require_import() there.
        if error.code != "OOM" or info(client, "cluster").get("import_stage") != COPYING:
            raise


def _check_replay(batches: Sequence[Batch], replies: list[Any]) -> None:
    """The writes succeeded on the source, so an error means that the data differs."""
    commands = chain.from_iterable(some for _, some in batches)
    for argv, reply in zip(commands, replies, strict=True):
        if isinstance(reply, ServerError) and not isinstance(argv, MayFail):
            start = " ".join(quote_key(arg) for arg in argv[:2] if isinstance(arg, bytes))
            raise AdminError(f"the target cannot apply a write of the source ({start}): {reply.reply}")


class _Exchange:
    """The commands for one shard, and their replies so far."""

    def __init__(self, batches: Iterable[Batch]) -> None:
        self.replies: list[Any] = []
        self._unsent: Iterable[Encoded] = (
            request
            for database, commands in batches
            for at in range(0, len(commands), _COMMANDS_PER_REQUEST)
            for request in _requests(database, commands[at : at + _COMMANDS_PER_REQUEST])
        )

    def send(self, client: Client, count: int | None = None) -> str:
        """Sends the next `count` requests, or all. Returns why the last were not run, or "".

        A refusal before an accepted request is an error, because the order is lost.
        """
        requests, refusal = [*self._unsent], ""
        results = client.pipeline(requests[:count])
        while results and isinstance(results[-1], ServerError) and results[-1].reply.startswith(_NOT_RUN):
            refusal = str(results.pop())
        self._unsent = requests[len(results) :]
        replies = [*chain.from_iterable(checked(results))]
        if hiredis.ReplyError in set(map(type, replies)):
            replies = [
                ServerError(client.address, str(each)) if type(each) is hiredis.ReplyError else each
                for each in replies
            ]
        self.replies += replies
        return refusal


def _requests(database: int, commands: Sequence[Sequence[Arg]]) -> Iterator[Encoded]:
    """Wraps the commands in as few requests as fit into the smallest query buffer."""
    request: list[Arg] = ["CLUSTER", "IMPORTAPPLY", database]
    for argv in commands:
        request.append(b"%d" % len(argv))
        request += argv
    data = encode_command([arg if type(arg) is bytes else str(arg).encode() for arg in request])
    if len(commands) > 1 and len(data) > _BYTES_PER_REQUEST:
        yield from _requests(database, commands[: len(commands) // 2])
        yield from _requests(database, commands[len(commands) // 2 :])
    else:
        yield Encoded("CLUSTER IMPORTAPPLY", data)
