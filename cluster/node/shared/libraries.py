"""Keeps a primary's function libraries equal to the shared ones.

The primary changes them with ordinary FUNCTION writes. A replica only applies its stream, so it never
diverges, and snapshots, the AOF and replicas of other servers have the libraries too.
"""

from __future__ import annotations

from collections.abc import Mapping

from starling.cluster.core.core import Core
from starling.cluster.core.data.shared_content import Key
from starling.cluster.engine.engine import Engine
from starling.cluster.scripting.libraries import LibraryError
from starling.cluster.server.server import Server
from starling.cluster.server.shared.entries import label


class SharedLibraries:
    """`own` lists the shared libraries that a FUNCTION command has replaced while the cluster was managed by
    hand, each with the shared version at that time. They are left alone until that version changes.
    """

    def __init__(
        self, server: Server, core: Core, engine: Engine, own: dict[str, int], unclaimed: set[Key]
    ) -> None:
        self._own, self._unclaimed = own, unclaimed
        self._server = server
        self._core = core
        self._engine = engine
        self._libraries = server.scripting.libraries
        self._wanted: Mapping[Key, bytes | None] = {}
        self._synced: object = None
        """The table of libraries after the last sync. Every change, as by a loaded file, replaces it."""
        self.held: dict[int, set[Key]] = {}
        """By client ID, the libraries that it has changed here, and that are being shared."""
        self.failures: dict[Key, str] = {}

    def code(self, key: Key) -> bytes | None:
        library = self._libraries.by_name.get(key[1].decode("latin-1"))
        return None if library is None else library.code

    def want(self, wanted: Mapping[Key, bytes | None]) -> None:
        self._wanted, self._synced, self.failures = wanted, None, {}
        self._libraries.shared_codes = frozenset(filter(None, wanted.values()))

    def role_changed(self) -> None:
        self.held.clear()
        self.want(self._wanted)

    def release(self, client_id: int) -> None:
        if self.held.pop(client_id, None):
            self._synced = None

    def is_own(self, key: Key) -> bool:
        return self._own.get(key[1].hex()) == self._core.shared.content.get(*key).version

    def _is_held(self, key: Key) -> bool:
        return any(key in keys for keys in self.held.values())

    def outdated(self) -> list[Key]:
        return [key for key in self._differing() if not self._is_held(key)]

    def _differing(self) -> list[Key]:
        return [key for key, code in self._wanted.items() if self.code(key) != code and not self.is_own(key)]

    def track_own(self) -> bool:
        """Makes FUNCTION writes last in a cluster that is managed by hand. Returns whether there were any."""
        is_tracked = self._wanted and not self._server.loading and not self._core.management.is_managed
        # A replica that is in sync differs only through its primary's writes.
        is_in_sync = self._server.replication.primary is not None and not self._server.replication.is_stale
        keys = [key for key in self._differing() if is_in_sync or self._is_held(key)] if is_tracked else []
        self._own |= {key[1].hex(): self._core.shared.content.get(*key).version for key in keys}
        return bool(keys)

    def _may_write(self) -> bool:
        server, core = self._server, self._core
        if (
            server.replication.primary is not None
            or not core.local_copy.acts_as_primary
            or not core.shared.is_current
        ):
            return False
        return (core.is_ok or not core.me.owned) and not (
            server.loading
            or server.scripting.is_suspended
            or server.paused(writes=True)
            or server.slot_state.holds_writes
            or server.slot_state.import_stage.name
        )

    def sync(self) -> None:
        if not self._wanted or self._synced is self._libraries.by_name or not self._may_write():
            return
        self.failures = {}
        for key in sorted(self.outdated(), key=lambda key: self._wanted[key] is not None):
            self._write(key, self._wanted[key])
        # A function may have moved here from a library that had not been replaced yet.
        while any(self._write(key, self._wanted[key]) for key in list(self.failures)):
            pass
        for key, reason in self.failures.items():
            self._server.host.log("warning", f"Could not apply the shared {label(key)}: {reason}")
        self._synced = self._libraries.by_name

    def _write(self, key: Key, code: bytes | None) -> bool:
        """Loads or deletes a library, and returns whether that succeeded.

        The write does not count in `dirty`. A restarted primary that has lost its data must still hand over
        to a replica, which it does only as long as it has made no change.
        """
        if code is None:
            self._libraries.delete(key[1].decode("latin-1"))
            argv = [b"FUNCTION", b"DELETE", key[1]]
        else:
            try:
                self._libraries.load(code, replaces=True)
            except LibraryError as error:
                self.failures[key] = str(error).removeprefix("ERR ")
                return False
            argv = [b"FUNCTION", b"LOAD", b"REPLACE", code]
        self.failures.pop(key, None)
        self._unclaimed.add(key)
        self._server.scripting.schedule_gc()
        if self._server.propagates():
            self._engine.propagate(0, argv)
        self._server.host.log("notice", f"{'Loaded' if code else 'Deleted'} the shared {label(key)}")
        return True
