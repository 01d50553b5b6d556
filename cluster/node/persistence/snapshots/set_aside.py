"""Saves the keys of a node that its cluster has given up, before the node deletes or replaces them.

Unlike a removed node (set_aside.py), this one keeps using its data files, so a child writes a snapshot beside
them. Whoever is about to destroy the keys waits for it, and keeps them if it fails. A node that is configured
to write no data files writes none here either.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable
from functools import partial

from starling.cluster.node.persistence.snapshots.child_progress import RDB
from starling.cluster.node.persistence.snapshots.rdb import RdbPersistence
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS, error_text
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import Child, World
from starling.cluster.server.server import Server
from starling.protocol.data_state import DataState
from starling.protocol.position import Position
from starling.protocol.takeover import has_dropped_writes
from starling.protocol.values import component

SNAPSHOTS_MAX = 3
"""A further snapshot replaces the oldest. Waiting for an administrator would cost a shard a replica."""

RETRY_MS = 10_000
"""How long a node that could not save its keys waits before it tries again."""

Done = Callable[[str], None]
"""Receives "" once the keys may be destroyed, or else why they could not be saved."""


@component
class SetAsideSnapshots:
    """Writes the files `set-aside-N-<dbfilename>`. No method may be called inside a request."""

    _world: World
    _log: Log
    _server: Server
    _rdb: RdbPersistence

    def __post_init__(self) -> None:
        self._reason = ""
        """Why the present keys have yet to be saved, or ""."""
        self._saved_version: tuple[int, ...] = ()
        self._child: Child | None = None
        self._waiting: list[Done] = []

    def save(self, reason: str, done: Done = lambda _: None) -> None:
        """`reason` is a clause for the log. After a failure, the next full sync tries again."""
        self._reason = reason
        self._when_saved(done)

    def before_full_sync(self, primary: Position, done: Done) -> None:
        """Calls `done` once a snapshot at the position `primary` may replace this node's data."""
        replication = self._server.replication
        is_same_shard = self._server.core is not None and replication.data.state is not DataState.EMPTY
        if is_same_shard and has_dropped_writes(primary, replication.position(), replication.data_offset):
            self._reason = "a node that lacked some of its writes has taken over"
        self._when_saved(done)

    def stop(self) -> None:
        if self._child is not None:
            self._child.kill()

    def _version(self) -> tuple[int, ...]:
        """Changes with the data, so that a retried full sync does not save the same keys again."""
        replication = self._server.replication
        return replication.data_generation, replication.data_offset, self._server.stored_count()

    def _when_saved(self, done: Done) -> None:
        options = self._server.options
        has_keys = (options.appendonly or options.save) and self._server.stored_count()
        if self._child is not None:
            self._waiting.append(done)
        elif not (self._reason and has_keys) or self._version() == self._saved_version:
            self._reason = ""
            done("")
        elif failure := self._fork():
            done(self._failed(failure))
        else:
            self._waiting.append(done)

    def _next_name(self) -> str:
        dbfilename = self._server.options.dbfilename
        names = (f"set-aside-{number}-{dbfilename}" for number in range(1, SNAPSHOTS_MAX + 1))
        return min(names, key=self._world.files.changed_ns)

    def _fork(self) -> str:
        rdb = self._rdb
        if not rdb.has_memory_for_child():
            return "there is not enough memory for another child process"
        reason, version, keys = self._reason, self._version(), self._server.stored_count()
        progress = rdb.track_child()

        def ended(name: str, failure: str) -> None:
            rdb.children.close(progress, RDB)
            self._child = None
            waiting, self._waiting = self._waiting, []
            if failure:
                self._reason, failure = reason, self._failed(failure)
            else:
                self._saved_version = version
                text = f"Set aside the keys of this node ({keys}), because {reason}."
                self._log("warning", f"{text} {restore_advice(self._server, name)}")
            for done in waiting:
                # More slots may have been lost since the fork.
                then = partial(done, failure) if failure else partial(self._when_saved, done)
                self._server.runner.when_idle(then)

        try:
            name = self._next_name()
            produce = partial(rdb.snapshot, count=progress.count)
            self._child = self._world.fork_save(name, produce, partial(ended, name), progress)
        except RESOURCE_ERRORS as error:
            rdb.children.close(progress, RDB)
            return error_text(error)
        self._reason = ""
        return ""

    def _failed(self, failure: str) -> str:
        text = f"Can't set aside the keys of this node, so it keeps them: {failure}"
        self._log("warning", text)
        return text


def restore_advice(server: Server, name: str) -> str:
    """Returns the sentence that says how to get the keys back from the RDB file `name`."""
    me = server.core.me if server.core is not None else None
    address = me.client_address if me is not None and me.host else "HOST:PORT"
    path = shlex.quote(f"{server.options.dir}/{name}")
    return f"To add those that the cluster lacks, run `starling restore {address} {path} --skip-existing`"
