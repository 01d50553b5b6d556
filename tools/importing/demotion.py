"""Closes one whole server by making it a read-only replica of a target without spread databases.

The pause before that only spares its clients errors while neither side accepts writes, so nothing depends on
how long it lasts. The target lets the server sync only once the import has ended.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

from starling.tools.importing.one_server import RULES, OneServer
from starling.tools.importing.permissions import require_none_denied, source_denials
from starling.tools.importing.sentinels import QUORUM_RAISE, Sentinels
from starling.tools.importing.source import SourceUnavailableError
from starling.tools.importing.target import ImportTarget
from starling.tools.lib.bulk.writing import functions
from starling.tools.lib.client.connection import (
    Access,
    Address,
    Client,
    ServerError,
    config,
    info,
    is_loopback,
    show,
)
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.console.output import say
from starling.tools.lib.console.units import counted
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.replicas import primary_of
from starling.tools.lib.nodes.saving import await_save
from starling.tools.lib.settings.rewriting import rewrite_obstacle, save_config

PAUSE_MS = 3000
"""The longest pause of the source's writes, which they wait out if the tool is killed."""
_WAY_BACK_S = 15.0
_SENTINEL_INFO_S = 15.0
"""A Sentinel reads the source's INFO every ten seconds."""
_COMMANDS = ("REPLICAOF", "CONFIG SET", "PSYNC", "REPLCONF", "FUNCTION LIST", "PUBSUB NUMSUB")
_SETTINGS = ("replica-read-only", "masteruser", "masterauth", "tls-replication")
_UNSAVED = "warning: the source will accept writes again if it restarts"
_LOSES_INDEXES = (
    "warning: as a replica, the source loses its search indexes, so searches fail there right after the "
    "switch. With --database 0, it keeps them, and you choose the moment of the switch"
)


class Demotion:
    """`upstream` overrides the address from which the source replicates."""

    makes_replica = True

    def __init__(
        self,
        source: OneServer,
        target: ImportTarget,
        sentinels: Sentinels,
        upstream: Address | None,
        *,
        forces_rewrite: bool,
    ) -> None:
        self._source, self._target, self._sentinels = source, target, sentinels
        self._upstream, self._forces_rewrite = upstream, forces_rewrite
        self.may_be_closed = self._may_pause = self._has_paused = False
        self._old_settings: dict[str, str | None] = {}

    def check(self) -> None:
        source, client = self._source, self._source.client
        with source.blamed():
            denied = source_denials(client, source.access.login, [*_COMMANDS, "CLIENT PAUSE"])
        pause_denial = denied.pop() if denied and denied[-1].command not in _COMMANDS else None
        require_none_denied(denied, client.address, source.access, RULES)
        self._target.check_commands()
        self._may_pause = pause_denial is None
        if self.refresh():
            return  # Both sides may refuse writes, so no dead Sentinel must keep this run from finishing.
        primary = self._target.shards()[0].primary
        if not self._upstream and is_loopback(primary) and not is_loopback(client.address):
            raise AdminError(f"{show(primary)} is another host for the source. Pass --replicate-from")
        with source.blamed():
            self._sentinels.discover(client)
            if reason := rewrite_obstacle(client, is_forced=self._forces_rewrite):
                say(f"{_UNSAVED}: {reason}")
        if not source.is_starling and int(source.info("modules").get("search_number_of_indexes", 0)):
            say(_LOSES_INDEXES)
        if pause_denial is not None:
            say(f"warning: writes will fail during the switch, as the source {pause_denial}")

    def refresh(self) -> bool:
        self.may_be_closed = self._source.replicates_target(self._source.info("replication"))
        return self.may_be_closed

    def obstacle(self, *, before_copy: bool = False) -> str:  # noqa: ARG002 - the signature of a Switch
        return ""

    def prepare(self, *, is_resumed: bool = False) -> None:
        if not is_resumed:
            with self._source.blamed():
                self._sentinels.disarm(self._source.client)

    def stop_writes(self, drain: Callable[[], object]) -> None:
        source, client, access = self._source, self._source.client, self._target.nodes.access
        if self._may_pause:  # A refusal that check() could not see is ignored.
            self._has_paused = True
            with source.blamed(), suppress(ServerError):
                client.call("CLIENT", "PAUSE", PAUSE_MS, "WRITE")
        upstream = self._upstream or self._target.shards()[0].primary
        drain()
        with source.blamed():
            self._old_settings = {name: config(client, name) for name in _SETTINGS}
            self.may_be_closed, source.closed_run_id = True, source.last_run_id()
            client.call("CONFIG", "SET", "replica-read-only", "yes")
            self._log_in_as(access)
            with suppress(ServerError):  # Without certificates it cannot replicate, but is closed anyway.
                client.call("CONFIG", "SET", "tls-replication", "yes" if access.tls else "no")
            client.call("REPLICAOF", *upstream)
            self._save_role()

    def require_closed(self, target: Client) -> None:
        if not self.refresh():
            raise SourceUnavailableError("the source has become a primary again during the switch")
        held = functions.installed(target)
        # With `replica-serve-stale-data no`, the source does not list its libraries any more.
        with suppress(SourceUnavailableError), self._source.blamed():
            if functions.installed(self._source.client) != held:
                raise AdminError("verification failed: the function libraries differ")

    def reopen(self) -> None:
        source, client = self._source, self._source.client
        with suppress(AdminError):
            if self.may_be_closed:
                source.read()  # One that has restarted with older data stays closed.
                client.call("REPLICAOF", "NO", "ONE")
                self.may_be_closed, source.closed_run_id = False, ""
                for name, value in self._old_settings.items():
                    if value is not None:
                        client.call("CONFIG", "SET", name, value)
                self._save_role()
            if self._has_paused:
                self._has_paused = False
                client.call("CLIENT", "UNPAUSE")
            self._sentinels.discover(client)  # check() has not, if an earlier run closed the source.
        with suppress(AdminError):
            wait_until("the Sentinels", self._rearming_obstacle, _SENTINEL_INFO_S)
        if not self.may_be_closed:
            self._sentinels.rearm(say)  # They must be able to replace a source that stays down.

    def _rearming_obstacle(self) -> str:
        """It reads the source's role last, because another run can switch at any time."""
        suspicion = self._sentinels.suspicion()
        return "" if self.refresh() else suspicion

    def finish(self, target: Client, *, has_new_login: bool) -> None:
        source = self._source
        with suppress(AdminError):
            source.client.call("CLIENT", "UNPAUSE")
        if has_new_login or not self._old_settings:  # An earlier run may have lacked --rewrite-config.
            with source.blamed():
                if has_new_login:
                    self._log_in_as(source.access)
                self._save_role()
        if count := len(self._sentinels.found):
            say(f"The quorum of {counted(count, 'Sentinel')} stays raised by {QUORUM_RAISE}.")
        try:
            if int(info(target, "modules").get("search_number_of_indexes", 0)) and not source.is_starling:
                say("As a replica, Redis loses its search indexes. Create them again to go back.")
            await_save(target, say)
        except AdminError as error:
            say(f"warning: the keys may not be on the target's disks yet: {error}")
        try:
            wait_until("the source to replicate", self._link_problem, _WAY_BACK_S)
        except AdminError as error:
            say(f"warning: there is no way back yet: {error}. See the source's log")
        else:
            say("The source replicates from the target.")

    def _log_in_as(self, access: Access) -> None:
        user, password = ("", "", *access.login)[-2:]
        self._source.client.call("CONFIG", "SET", "masteruser", user, "masterauth", password)

    def _save_role(self) -> None:
        """Writes the server's role to its config file, so that a restart keeps it."""
        if reason := save_config(self._source.client, is_forced=self._forces_rewrite):
            stale = "warning: if an earlier run has saved `replicaof` in the source's config file, remove it"
            say(f"{_UNSAVED}: {reason}" if self.may_be_closed else stale)

    def _link_problem(self) -> str:
        fields = self._source.info("replication")
        # master_sync_in_progress is also 1 during an attempt that is about to be refused.
        is_linked = (
            fields.get("master_link_status") == "up" or int(fields.get("master_sync_read_bytes", 0)) > 0
        )
        return "" if is_linked else f"it cannot sync with {show(primary_of(fields))}"
