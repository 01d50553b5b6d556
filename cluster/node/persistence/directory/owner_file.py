"""The file beside an AOF directory that says whose AOF it is, and which snapshot that server has last seen.

It stays outside that directory, so that an AOF which is copied to another server brings no owner with it. An
AOF of Redis or of a release up to 1.4 has no such file.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import NamedTuple
from zlib import crc32

from starling.cluster.node.runtime.errors import RESOURCE_ERRORS, error_text
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import Files, Wait, World
from starling.cluster.spec.options import DIRECTIVES, ServerOptions

UNREADABLE = "?"
"""The fingerprint of an incoming snapshot that could not be read."""
_SAMPLE_BYTES = 1 << 14


class SeenSnapshot(NamedTuple):
    """An RDB file that the server has started with, saved or received.

    fingerprint         identifies its contents, and is "" if there was no file
    changed_ns          its file time
    base_changed_ns     that of the AOF's base file, which also changes if the whole directory is copied
    seen_s              the time then; `sequence` and `size_bytes` are those of the AOF. A snapshot that the
                        server saves later records at least these three values.
    incoming            the fingerprint of a full sync's snapshot that is about to replace it
    """

    fingerprint: str
    changed_ns: int
    base_changed_ns: int
    seen_s: int
    sequence: int
    size_bytes: int
    incoming: str = ""


class Owner(NamedTuple):
    """`cluster_config_file` is "" for a standalone server. `snapshots` is keyed by `dbfilename`. After CONFIG
    SET, it also has the name from the start, because the next start may use either. `aof_dir` is set if
    CONFIG SET dir has left the current AOF in another working directory than this file. `port` tells
    a new `dbfilename` from a further server.
    """

    cluster_config_file: str
    snapshots: dict[str, SeenSnapshot]
    aof_dir: str = ""
    port: str = ""


def owner_suffix(options: ServerOptions) -> str:
    """Returns what follows the name of the AOF directory in that of its owner file."""
    is_default = options.appendfilename == DIRECTIVES["appendfilename"].default
    return ".owner" if is_default else f".{options.appendfilename}.owner"


def read_owner(files: Files, name: str) -> Owner | None:
    """Returns None if the file is missing or damaged. Raises OSError."""
    try:
        stored = json.loads(files.read(name) or b"")
        snapshots = {key: SeenSnapshot(*values) for key, values in stored["snapshots"].items()}
        types = [str, int, int, int, int, int, str]
        is_valid = snapshots and all(list(map(type, each)) == types for each in snapshots.values())
        aof_dir, port = str(stored.get("aof_dir", "")), str(stored.get("port", ""))
        return Owner(str(stored["cluster_config_file"]), snapshots, aof_dir, port) if is_valid else None
    except (ValueError, LookupError, TypeError, AttributeError):
        return None


def fingerprint(files: Files, name: str) -> str:
    """Identifies an RDB file by its size, its fields and its checksum. Raises OSError."""
    size = files.size_bytes(name)
    if size is None:
        return ""
    head = files.read_range(name, 0, _SAMPLE_BYTES)
    return f"{size}:{crc32(head + files.read_range(name, max(0, size - _SAMPLE_BYTES), size)):08x}"


class OwnerWriter:
    """Writes owner files on a thread, one at a time. A failure is not retried, because a full disk must not
    stop the node, and the next snapshot brings another attempt.
    """

    def __init__(self, world: World, log: Log) -> None:
        self._world, self._log = world, log
        self._wait: Wait | None = None
        self._due: tuple[str, bytes] | None = None
        self._callbacks: list[Callable[[str], None]] = []

    def write(self, name: str, owner: Owner, done: Callable[[str], None]) -> None:
        """`done` receives "" or an error message."""
        self._due = name, json.dumps(owner._asdict()).encode() + b"\n"
        self._callbacks.append(done)
        if self._wait is None:
            self._start()

    def wait(self, timeout_ms: int | None) -> None:
        """Blocks for the write that is running, and then for one that is due."""
        for _ in range(2):
            if self._wait is not None:
                self._wait(timeout_ms)

    def _start(self) -> None:
        assert self._due is not None
        (name, data), callbacks, files = self._due, self._callbacks, self._world.files
        self._due, self._callbacks = None, []

        def work() -> None:
            files.sync_folder(".")  # A power cut must not bring back a snapshot older than the recorded one.
            files.write_atomically(name, data)

        def ended(error: Exception | None) -> None:
            self._wait = None
            if error is not None:
                self._log("warning", f"Can't write {name}: {error_text(error)}")
            if self._due is not None:
                self._start()
            for callback in callbacks:
                callback("" if error is None else error_text(error))

        try:
            self._wait = self._world.in_background(work, ended)
        except RESOURCE_ERRORS as error:
            ended(error)
