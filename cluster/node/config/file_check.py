"""Reads a node's files on a thread for CLUSTER SHARED FILES, so that a disk that hangs stops nothing."""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import cached_property

from starling.cluster.node.config.comparison import Comparison, Configured, evaluate
from starling.cluster.node.config.sources import ConfigSources, Configuration
from starling.cluster.node.runtime.errors import error_text
from starling.cluster.node.world import World
from starling.cluster.server.server import Server
from starling.cluster.server.shared.entries import user_values
from starling.cluster.server.shared.files import FileReport
from starling.cluster.session.acl.users import UserError
from starling.cluster.spec.options import ServerOptions
from starling.protocol.gossip.autopilot_state import NO_SHAPE

READ_TIMEOUT_MS = 500
_TOO_SLOW = f"reading them takes more than {READ_TIMEOUT_MS} ms"


class FileCheck:
    """At most one read runs at a time. `own` are the node's directives before any shared one was applied."""

    def __init__(
        self,
        world: World,
        server: Server,
        own: Configuration,
        sources: ConfigSources | None,
        when_idle: Callable[[Callable[[], None]], None],
    ) -> None:
        self._world, self._server, self._own, self._when_idle = world, server, own, when_idle
        self._sources = sources and sources.for_another_reader()
        self._last: tuple[Configuration, Configured] | None = None
        self._free_bytes: int | None = None
        self._waiting: list[Callable[[FileReport], None]] = []
        self._is_reading = False

    def request(self, done: Callable[[FileReport], None]) -> None:
        """Calls `done` within READ_TIMEOUT_MS, possibly at once."""
        sources = self._sources
        if sources is None:
            done(self._report(""))
        elif self._is_reading and not self._waiting:
            done(self._report(_TOO_SLOW))
        else:
            if not self._is_reading:
                self._start(sources)
            self._waiting.append(done)

    def _start(self, sources: ConfigSources) -> None:
        def ended(error: Exception | None) -> None:
            self._is_reading = False
            timer.cancel()
            self._answer("" if error is None else error_text(error))

        self._world.in_background(lambda: self._read(sources), ended)
        self._is_reading = True
        timer = self._world.call_at(self._world.now_ms() + READ_TIMEOUT_MS, lambda: self._answer(_TOO_SLOW))

    def _read(self, sources: ConfigSources) -> None:
        """Runs on the thread, which also does the parsing, since an ACL file can be large."""
        self._free_bytes = self._world.files.free_bytes()
        _ = self._started
        found = sources.read()
        if self._last is not None and self._last[0] is found:
            return
        path = found.options.aclfile
        if path and found.options.user:
            raise OSError(0, "there are both `user` lines and an aclfile")
        try:
            self._last = found, evaluate(*found)
        except UserError as error:  # Its text may quote a password.
            number = re.search(rf"(?:^{re.escape(path)}:|found on line )(\d+)", str(error))
            where = f"line {number[1]} of {path}" if path and number else "a `user` line"
            raise OSError(0, f"{where} is invalid") from None

    def _answer(self, error: str) -> None:
        waiting, self._waiting = self._waiting, []

        def send() -> None:
            report = self._report(error)
            for done in waiting:
                done(report)

        if waiting:
            self._when_idle(send)

    @property
    def _started_options(self) -> ServerOptions:
        return self._own.options if self._sources is None else self._sources.started

    @cached_property
    def _started(self) -> Configured:
        return evaluate(self._started_options, self._own.acl_text)

    def _report(self, error: str) -> FileReport:
        server, sources, last = self._server, self._sources, None if error else self._last
        started = self._started if last else Configured(self._started_options, {}, has_default_line=False)
        now = last[1] if last else started
        is_in_files = sources.is_in_files if sources else lambda _name: False
        comparison = Comparison(now, started, server.options, is_in_files, self._own.options.maxclients)
        shape = NO_SHAPE if server.core is None else server.core.management.config.shape
        users = comparison.users(user_values(server.users)) if last else ()
        options = now.options
        paths = [server.host.config_path, *(path for (path,) in options.include)] if sources else []
        return FileReport(
            [*comparison.directives(shape), *users],
            error,
            config_file=next(filter(None, paths), ""),
            acl_file=options.aclfile,
            has_includes=bool(options.include),
            lists_users=bool(options.aclfile) or len(now.users) > 1,
            free_bytes=self._free_bytes,
        )
