"""Makes a node expect its archiver after a restart too, so that a dead one is not forgotten."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final

from starling.cluster.core.core import Core
from starling.cluster.core.server_reports import ArchiverExpected
from starling.cluster.node.runtime.errors import error_text
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import World
from starling.cluster.spec.options import ServerOptions

_SUFFIX: Final = ".archived"
_RETIRE_WAIT_MS: Final = 250


class ClusterExpectation:
    """The members agree on it, and keep it in nodes.conf."""

    def __init__(self, core: Core) -> None:
        self._core = core

    @property
    def is_set(self) -> bool:
        return self._core.archiving.is_expected

    def set(self, *, is_set: bool) -> None:
        if is_set != self.is_set:
            self._core.execute(self._core.now_ms, ArchiverExpected(is_set))


class ServerExpectation:
    """A standalone server keeps it in a file beside its data, if it has data files.

    The file names its directory, so a server that starts on a copy of the directory ignores it.
    """

    def __init__(
        self, world: World, log: Log, options: ServerOptions, paths: Callable[[str], Sequence[str]]
    ) -> None:
        self._world, self._log, self._options, self._paths = world, log, options, paths
        self._first_dir, self._first_name = options.dir, options.dbfilename + _SUFFIX
        self._is_saving = self._has_failed = self.is_set = False
        with suppress(OSError):
            stored = world.files.read(self._first_name) or b""
            self.is_set = _line(options.dir) in stored.splitlines(keepends=True)
        self._written = {self._first_name} if self.is_set else set()

    def set(self, *, is_set: bool) -> None:
        """Each report repeats a write that has failed."""
        self.is_set, files = is_set, self._world.files
        paths, written = set(self._paths(_SUFFIX) if is_set else ()), self._written
        if self._is_saving or (paths <= written if is_set else not written):
            return
        content = _line(self._first_dir) + _line(self._options.dir)

        def save() -> None:
            for path in sorted(paths if is_set else written):
                if is_set:
                    files.write_atomically(path, content)
                else:
                    files.remove(path)
                    files.sync_folder(path.rpartition("/")[0] or ".")

        def ended(error: Exception | None) -> None:
            if error is not None and not self._has_failed:
                self._log("warning", f"Could not store whether an archiver is expected: {error_text(error)}")
            self._is_saving, self._has_failed = False, error is not None
            if error is None:
                self._written = paths | written if is_set else paths
                self.set(is_set=self.is_set)

        self._is_saving = True
        wait = self._world.in_background(save, ended)
        if not is_set:  # Nothing repeats a retirement, and a shutdown may follow it.
            wait(_RETIRE_WAIT_MS)


def _line(folder: str) -> bytes:
    return f"{folder}\n".encode(errors="surrogateescape")
