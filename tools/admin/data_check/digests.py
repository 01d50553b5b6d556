"""Has a primary and its replicas digest their data at the same replication offset."""

from __future__ import annotations

import secrets
import time
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from typing import Any, NamedTuple

from starling.protocol.data_check import DONE, OPTION, WAITING
from starling.tools.lib.client.connection import Access, Address, Arg, Clients, ServerError, info, show
from starling.tools.lib.client.refusals import Refusal
from starling.tools.lib.console.output import out
from starling.tools.lib.console.progress import KeyProgress
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.layout import Shard

_POLL_S = 0.05
_TEMPORARY_CODES = ("TRYAGAIN", "LOADING", "BUSY")


class Problem(NamedTuple):
    """Why a replica could not be compared."""

    text: str
    is_temporary: bool = False
    is_unsupported: bool = False


class DigestRound:
    """One fork on each node of a shard. Afterwards, each replica is in either `results` or `problems`, and
    the primary is in `results` if any replica is.
    """

    def __init__(self, shard: Shard, access: Access, timeout_s: float) -> None:
        self._shard = shard
        self._clients = Clients(access, timeout_s)
        self._timeout_s = timeout_s
        self._offsets: dict[Address, tuple[int, float]] = {}
        """Each node's replication offset, and when it was first seen."""
        self._keys_done: dict[Address, int] = {}
        self.keys_total = 0
        self.replication_id = ""
        self.results: dict[Address, bytes] = {}
        self.problems: dict[Address, Problem] = {}

    def run(self, buckets: Sequence[int] = ()) -> None:
        """Fetches each node's summary or, with `buckets`, its listing."""
        primary, token = self._shard.primary, secrets.token_hex(16)
        with closing(self._clients):  # This ends the unfinished jobs.
            for address in self._pending():
                with self._guarded(address):
                    if not all(address):
                        raise AdminError("a node's address is not known")
                    if address == primary:
                        self.replication_id = info(self._clients[primary], "replication")["master_replid"]
                    self._call(address, "prepare", self.replication_id, token, *buckets)
            if self._has_replicas():
                with self._guarded(primary):
                    self._call(primary, "start")
                self._wait(f"{'naming keys' if buckets else 'comparing'} {show(primary)}")

    def _has_replicas(self) -> bool:
        return any(replica not in self.problems for replica in self._shard.replicas)

    def _pending(self) -> Iterator[Address]:
        for address in (self._shard.primary, *self._shard.replicas):
            if address not in self.results and address not in self.problems:
                yield address

    def _wait(self, title: str) -> None:
        with KeyProgress(out, title) as progress:
            while self._has_replicas() and any(self._pending()):
                time.sleep(_POLL_S)
                for address in self._pending():
                    with self._guarded(address):
                        self._poll(address)
                slowest = min(map(self._keys_done.__getitem__, self._pending()), default=self.keys_total)
                progress.update(slowest, self.keys_total)

    def _poll(self, address: Address) -> None:
        state, offset, self._keys_done[address], keys_total, result = self._call(address, "poll")
        if address == self._shard.primary:
            self.keys_total = keys_total
        last_offset, since_s = self._offsets.get(address, (-1, 0.0))
        if state == DONE:
            self.results[address] = result
        elif offset != last_offset:
            self._offsets[address] = offset, time.monotonic()
        elif state == WAITING and time.monotonic() - since_s > self._timeout_s:
            raise AdminError(f"{show(address)} has not advanced for {self._timeout_s:.0f} s")

    def _call(self, address: Address, *args: Arg) -> Any:
        return self._clients[address].call("REPLCONF", OPTION, *args)

    @contextmanager
    def _guarded(self, address: Address) -> Iterator[None]:
        """Records an error as the problem of this node or, if it is the primary, of all."""
        try:
            yield
        except AdminError as error:
            is_primary = address == self._shard.primary
            for each in (address, *self._shard.replicas) if is_primary else (address,):
                self.problems[each] = _problem(address, error, is_primary=is_primary)
                self.results.pop(each, None)


def _problem(address: Address, error: AdminError, *, is_primary: bool) -> Problem:
    if not isinstance(error, ServerError):
        return Problem(str(error), is_temporary=is_primary)  # A replica may take over.
    if Refusal.NO_DATA_CHECK.matches(error):
        return Problem(f"{show(address)} is not Starling", is_unsupported=True)
    return Problem(str(error).replace("TRYAGAIN ", ""), is_temporary=error.code in _TEMPORARY_CODES)
