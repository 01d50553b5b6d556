"""Closes the source for writes with a `min-replicas-to-write` that no primary can meet.

Unlike CLIENT PAUSE, the limit does not expire, can be saved, and holds on a replica that is promoted.

The number carries what a later run must know: its last four digits are the earlier limit, and the others
are a *tag* that is derived from the target and `--database`. A later run thus knows whether the source was
closed for its own import, and never reopens one whose writes go to another cluster.
"""

from __future__ import annotations

import zlib
from collections.abc import Callable, Iterable
from contextlib import suppress

from starling.tools.importing.permissions import require_none_denied, source_denials
from starling.tools.importing.source import SourceUnavailableError
from starling.tools.importing.source_shards import SourceShards
from starling.tools.importing.target import ImportTarget
from starling.tools.lib.client.connection import Address, Client, as_dict, show
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.console.advice import complete_command, with_own_flags
from starling.tools.lib.console.output import say
from starling.tools.lib.errors import AdminError
from starling.tools.lib.settings.rewriting import rewrite_obstacle, save_config
from starling.tools.lib.settings.state import read_shared_status

LIMIT, MAX_LAG = "min-replicas-to-write", "min-replicas-max-lag"
_TAG_UNIT = 10_000
_TAGS = 200_000
"""With this many, the limit fits into the 31 bits that Redis allows."""
_UNMET = 1000
"""An earlier limit from this value up was itself meant to stop writes."""
_SHARE_S = 30.0
_COMMANDS = ("CONFIG SET", "PSYNC", "REPLCONF", "FUNCTION LIST")


class WriteLimit:
    makes_replica = False

    def __init__(
        self, source: SourceShards, target: ImportTarget, database: int | None, *, forces_rewrite: bool
    ) -> None:
        self._source, self._target = source, target
        self._database, self._forces_rewrite = database, forces_rewrite
        self._unsaved: set[Address] = set()
        self.may_be_closed = False

    def check(self) -> None:
        source = self._source
        if {shard.id for shard in self._target.shards()} & {*source.node_ids.values()}:
            raise AdminError("the source and the target are the same cluster")
        self._target.check_commands("CLUSTER MIGRATION")
        for address in source.node_ids:
            with suppress(SourceUnavailableError), source.blamed():
                denied = source_denials(source.clients[address], source.access.login, _COMMANDS)
                require_none_denied(denied, address, source.access, source.rules)
        # Any shard's tag counts, because slots may have moved since the target was opened.
        shard_ids = [each.call("CLUSTER", "MYSHARDID") for each in self._target.primaries()]
        self._tags = [1 + zlib.crc32(each + str(self._database).encode()) % _TAGS for each in shard_ids]
        with source.blamed():
            first = source.primary_clients[0]
            self._is_shared = source.is_managed and not read_shared_status(first).unavailable
            earlier = self._earlier(_read(first)[0])
        self._reopened = 0 if earlier >= _UNMET else earlier
        # Whether a file is writable shows only at the switch.
        for address in () if self._is_shared else self._needed_nodes():
            with suppress(SourceUnavailableError), source.blamed():
                if reason := rewrite_obstacle(source.clients[address], is_forced=self._forces_rewrite):
                    self._cannot_save(address, reason)

    def refresh(self) -> bool:
        for address in self._source.node_ids:
            with suppress(SourceUnavailableError):
                self.may_be_closed |= self._has(address)
        return all(map(self._has, self._source.primaries.values()))

    def _earlier(self, limit: int) -> int:
        return limit % _TAG_UNIT if limit // _TAG_UNIT in self._tags else limit

    def _closed(self, limit: int) -> int:
        return self._tags[0] * _TAG_UNIT + min(self._earlier(limit), _TAG_UNIT - 1)

    def _has(self, address: Address) -> bool:
        with self._source.blamed():
            return _read(self._source.clients[address])[0] // _TAG_UNIT in self._tags

    def _needed_nodes(self) -> list[Address]:
        """Returns the nodes to close, primaries last. A shared limit reaches the others by itself."""
        primaries = [*self._source.primaries.values()]
        others = [] if self._is_shared else [each for each in self._source.node_ids if each not in primaries]
        return others + primaries

    def _without_address(self) -> list[str]:
        """Returns the ids of the nodes that must be closed, but whose address the source does not know."""
        return [] if self._is_shared else self._source.without_address

    def obstacle(self, *, before_copy: bool = False) -> str:
        """Names the nodes that cannot be closed now. One could return, be promoted and accept writes.

        One without an address rarely returns, so a copy would be wasted.
        """
        if before_copy and not self._without_address():
            return ""
        found = [
            self._advice(f"the node {each} has no known address", each) for each in self._without_address()
        ]
        for address in self._needed_nodes():
            try:
                self._has(address)
            except SourceUnavailableError as error:
                problem = f"{show(address)} is unreachable ({error})"
                found.append(self._advice(problem, self._source.node_ids.get(address)))
        return "; ".join(found)

    def _advice(self, problem: str, node_id: str | None) -> str:
        entry = self._advised(self._source.primary_clients[0].address)
        remedy = (
            f"run `starling call {entry} CLUSTER FORGET {node_id}`" if node_id else "start the import again"
        )
        return f"{problem}, so its writes cannot be stopped. Start it, or if it is gone for good, {remedy}"

    def _cannot_save(self, address: Address, reason: str) -> None:
        if address not in self._unsaved:
            self._unsaved.add(address)
            say(
                f"warning: {show(address)} cannot save its configuration ({reason}), "
                "so it will accept writes again if it restarts"
            )

    def prepare(self, *, is_resumed: bool = False) -> None:
        self.may_be_closed = True
        for address in self._needed_nodes()[: -len(self._source.primaries)]:
            try:
                self._change([address], self._closed)
            except SourceUnavailableError:
                if not is_resumed:
                    raise

    def stop_writes(self, drain: Callable[[], object]) -> None:  # noqa: ARG002 - the signature of a Switch
        self._primaries = self._source.primaries
        self._change(self._primaries.values(), self._closed)

    def require_closed(self, target: Client) -> None:  # noqa: ARG002 - the signature of a Switch
        self._source.require_same_primaries(self._primaries, self._needed_nodes())
        if self._without_address():
            raise SourceUnavailableError(self.obstacle())
        for address in self._needed_nodes():
            if not self._has(address):
                raise SourceUnavailableError(f"{show(address)} has restarted or joined during the switch")

    def reopen(self) -> None:
        if not self.may_be_closed:
            return
        is_whole = True
        # A shared limit that no node shows may still be on its way. The same node orders this one after it.
        for address in self._needed_nodes()[:1] if self._is_shared else reversed(self._needed_nodes()):
            try:
                if self._is_shared or self._has(address):
                    self._change([address], self._earlier)
            except AdminError:
                is_whole = False
        self.may_be_closed = not is_whole

    def finish(self, target: Client, *, has_new_login: bool) -> None:  # noqa: ARG002 - the signature of a Switch
        source = self._source
        if self._unsaved:
            listed = ", ".join(map(show, sorted(self._unsaved)))
            say(
                f"warning: this run has not changed the config files of {listed}. After a restart, their own "
                f"{LIMIT} decides whether they accept writes"
            )
        save = " --rewrite-config" if self._forces_rewrite else " --save"
        if self._is_shared or self._unsaved >= source.node_ids.keys():
            save = ""
        say("To go back without the target's new writes, stop those first, and reopen the source with:")
        for address in [source.primary_clients[0].address] if source.is_cluster else source.node_ids:
            command = f"starling config set {self._advised(address)} {LIMIT} {self._reopened}{save}"
            say(f"  {complete_command(command)}")

    def _advised(self, address: Address) -> str:
        return with_own_flags(show(address), self._source.access.flags)

    def _change(self, addresses: Iterable[Address], new_limit: Callable[[int], int]) -> None:
        clients = [self._source.clients[each] for each in addresses]
        with self._source.blamed():
            for client in clients:
                limit, max_lag_s = _read(client)
                change = "CONFIG", "SET", LIMIT, new_limit(limit), MAX_LAG, max_lag_s or 10
                if self._is_shared:
                    client.call("CLUSTER", "SHARED", *change, timeout_s=_SHARE_S)
                    self._await_shared(new_limit(limit))
                    return
                client.call(*change)
                if not (reason := save_config(client, is_forced=self._forces_rewrite)):
                    continue
                if new_limit(limit) // _TAG_UNIT in self._tags:
                    self._cannot_save(client.address, reason)
                else:
                    say(f"warning: if {show(client.address)} has `{LIMIT} {limit}` in its file, remove that")

    def _await_shared(self, limit: int) -> None:
        def missing() -> str:
            lacking = (each for each in self._source.primary_clients if _read(each)[0] != limit)
            return ", ".join(show(each.address) for each in lacking)

        wait_until(f"the source to apply {LIMIT}", missing, _SHARE_S, say)


def has_unmet_limit(primary: Client) -> bool:
    """Whether an operator or any import has stopped the writes."""
    return _read(primary)[0] >= _UNMET


def _read(client: Client) -> tuple[int, int]:
    """Returns the limit that is in force, and the greatest lag. A lag of 0 turns the limit off."""
    values = as_dict(client.call("CONFIG", "GET", LIMIT, MAX_LAG))
    max_lag_s = int(values[MAX_LAG.encode()])
    return int(values[LIMIT.encode()]) if max_lag_s else 0, max_lag_s
