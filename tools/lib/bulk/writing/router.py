"""Sends pipelines of requests to the primaries that own their slots, through redirects and failovers."""

from __future__ import annotations

import time
from abc import ABC, abstractmethod
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from typing import Any, TypeAlias

from starling.protocol.slot_records import DatabaseKey
from starling.protocol.spread import HOME_SLOT
from starling.tools.lib.client.connection import Address, Arg, Clients, ServerError, checked
from starling.tools.lib.client.refusals import Refusal, ignoring
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes import retry
from starling.tools.lib.nodes.keyspace import in_database
from starling.tools.lib.nodes.layout import Nodes
from starling.tools.lib.nodes.preflight import with_directive
from starling.tools.lib.nodes.slots import SLOT_COUNT
from starling.tools.lib.nodes.spread import is_mixed

Request: TypeAlias = tuple[Arg, ...]
_Sent: TypeAlias = list[tuple[list[int], Future[list[Any]]]]

_TIMEOUT_S = 15.0
_THREADS_MAX = 16
_RETRY_PAUSE_S = 0.1
_REDIRECTS_WITHOUT_PAUSE = 2


class Sender(ABC):
    """Sends batches of requests. `retries` counts those that may have run twice or out of order.

    It takes the hash slots of the keys, and sends the requests of a whole database to the home shard.
    """

    retries = 0

    @abstractmethod
    def start(self, database: int, slots: list[int], requests: Sequence[Request]) -> Callable[[], list[Any]]:
        """Sends the requests in the background, and returns a function that waits for their replies."""

    def run(self, database: int, slot: int, requests: Sequence[Request]) -> list[Any]:
        """Executes requests for one slot and returns their replies. Raises the first error reply."""
        return checked(self.start(database, [slot] * len(requests), requests)())


class Router(Sender):
    """Routes one batch of requests at a time, to all its nodes in parallel. A request that fails for a
    transient reason is sent again. With `asking`, the primaries only import the slots.
    """

    def __init__(self, nodes: Nodes, report: Callable[[str], None], *, asking: bool = False) -> None:
        self._asking = asking
        self._nodes = nodes
        self._report = report
        self._pool = ThreadPoolExecutor(_THREADS_MAX)
        self._clients = Clients(nodes.access)
        self._owners: list[Address | None] = [None] * SLOT_COUNT
        self.reload()

    def close(self) -> None:
        self._pool.shutdown()
        self._clients.close()

    def reload(self) -> None:
        """Reads the owner of each slot, and the spread databases."""
        layout = self._nodes.layout()
        self._spread = self._nodes.spread(layout)
        for shard in sorted(layout.shards, key=lambda each: each.epoch):
            for slot in shard.slots:
                self._owners[slot] = shard.primary

    def _owners_in(self, database: int) -> list[Address | None]:
        is_whole = is_mixed(self._spread) and database not in self._spread
        return [self._owners[HOME_SLOT]] * SLOT_COUNT if is_whole else self._owners

    def start(self, database: int, slots: list[int], requests: Sequence[Request]) -> Callable[[], list[Any]]:
        """Sends the requests in the background, and returns a function that waits for their replies.

        A reply may be a ServerError that is not transient. The function raises AdminError if no request
        succeeds for retry.RETRY_S seconds.
        """
        if len(owners := {*map(self._owners_in(database).__getitem__, slots)}) == 1:
            future = self._pool.submit(self._exchange, owners.pop(), database, requests)
            return partial(self._finish_one, database, slots, requests, future)
        sent = self._send(database, slots, requests, range(len(requests)), {})
        return lambda: self._finish(database, slots, requests, sent)

    def _finish_one(
        self, database: int, slots: list[int], requests: Sequence[Request], future: Future[list[Any]]
    ) -> list[Any]:
        """The replies of a single node are already in order."""
        if not _has_errors(replies := future.result()):
            return replies
        return self._finish(database, slots, requests, [([*range(len(requests))], future)])

    def require_writable(self, slot_keys: Mapping[int, DatabaseKey]) -> None:
        """Sends each owner an invalid SET, which gets as far as its syntax error only where a write would."""
        for slot in {self._owners[slot]: slot for slot in slot_keys}.values():
            database, key = slot_keys[slot]
            probe: list[Request] = [(b"SET", key, b"", b"-")]
            with ignoring(Refusal.INVALID_WRITE):
                checked(self._finish(database, [slot], probe, self._send(database, [slot], probe, [0], {})))

    def _send(
        self,
        database: int,
        slots: list[int],
        requests: Sequence[Request],
        indexes: Iterable[int],
        asks: dict[int, Address],
    ) -> _Sent:
        owners = self._owners_in(database)
        groups: dict[Address | None, list[int]] = defaultdict(list)
        for index in indexes:
            if index in asks:
                groups[asks[index]] += (-1, index)
            else:
                groups[owners[slots[index]]].append(index)
        sent = []
        for address, group in groups.items():
            pipeline = [requests[index] if index >= 0 else ("ASKING",) for index in group]
            sent.append((group, self._pool.submit(self._exchange, address, database, pipeline)))
        return sent

    def _exchange(self, address: Address | None, database: int, requests: Sequence[Request]) -> list[Any]:
        if address is None:
            return [retry.UnstableClusterError("no primary serves some of the slots")] * len(requests)
        client = self._clients[address]
        client.setup = [("CLIENT", "NO-TOUCH", "ON")]  # Reading a key back is no use of it.
        try:
            if self._asking:
                asked = [each for request in requests for each in (("ASKING",), request)]
                replies = in_database(client, database, asked, timeout_s=_TIMEOUT_S)[1::2]
            else:
                replies = in_database(client, database, requests, timeout_s=_TIMEOUT_S)
        except AdminError as error:
            if not retry.is_transient(error):
                raise
            return [error] * len(requests)
        for at, reply in enumerate(replies if _has_errors(replies) else ()):
            # A redirect without a host refers to the host of the node that sent it.
            if type(reply) is ServerError and reply.code in ("MOVED", "ASK"):
                code, slot, endpoint = reply.reply.split(" ")
                host, _, port = endpoint.rpartition(":")
                replies[at] = _Redirect(code, int(slot), (host.strip("[]?") or address[0], int(port)))
        return replies

    def _finish(self, database: int, slots: list[int], requests: Sequence[Request], sent: _Sent) -> list[Any]:
        replies: list[Any] = [None] * (len(requests) + 1)  # The last element takes the replies to ASKING.
        left, rounds, progress_s, reported = len(requests), 0, time.monotonic(), False
        while failed := _collect(sent, replies):
            self.retries += 1
            rounds += 1
            if len(failed) < left:
                left, progress_s = len(failed), time.monotonic()
            errors = [replies[index] for index in failed if not isinstance(replies[index], _Redirect)]
            reason = (errors or [replies[failed[0]]])[0]
            waited_s = time.monotonic() - progress_s
            if waited_s > retry.RETRY_S:
                raise AdminError(f"gave up after retrying for {retry.RETRY_S:.0f} s: {reason}")
            if waited_s > 1 and not reported:
                reported = True
                self._report(with_directive(f"retrying: {reason}"))
            asks = self._follow_redirects(failed, replies)
            if errors or rounds > _REDIRECTS_WITHOUT_PAUSE:
                self._pause_and_reload()
            sent = self._send(database, slots, requests, failed, asks)
        return replies[:-1]

    def _follow_redirects(self, failed: list[int], replies: list[Any]) -> dict[int, Address]:
        """Applies the MOVED replies, and returns the node for each request that got ASK."""
        asks = {}
        for index in failed:
            if isinstance(redirect := replies[index], _Redirect):
                if redirect.code == "ASK":
                    asks[index] = redirect.address
                else:
                    self._owners[redirect.slot] = redirect.address
        return asks

    def _pause_and_reload(self) -> None:
        time.sleep(_RETRY_PAUSE_S)
        try:
            self.reload()
        except AdminError as error:
            if not retry.is_transient(error):
                raise


class _Redirect(retry.UnstableClusterError):
    """A MOVED or ASK reply."""

    def __init__(self, code: str, slot: int, address: Address) -> None:
        super().__init__(f"slot {slot} keeps being redirected, last to {address[0]}:{address[1]}")
        self.code = code
        self.slot = slot
        self.address = address


def _has_errors(replies: list[Any]) -> bool:
    return any(issubclass(kind, AdminError) for kind in set(map(type, replies)))


def _collect(sent: _Sent, replies: list[Any]) -> list[int]:
    """Stores the replies, and returns the indexes of the requests that must be sent again."""
    failed = []
    for indexes, future in sent:
        received = future.result()
        for index, reply in zip(indexes, received, strict=True):
            replies[index] = reply
        if _has_errors(received):
            errors = (index for index in indexes if index >= 0 and isinstance(replies[index], AdminError))
            failed += [index for index in errors if retry.is_transient(replies[index])]
    return sorted(failed)
