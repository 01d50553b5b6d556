"""The file beside an AOF directory that says whose AOF it is, and which snapshot that server has last seen.

It stays outside that directory, so that an AOF which is copied to another server brings no owner with it. An
AOF of Redis or of a release up to 1.4 has no such file.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from zlib import crc32

from starling.cluster.durability.data_files import SeenSnapshot
from starling.cluster.durability.owners import Owner
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS, error_text
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import Files, Wait, World

_SAMPLE_BYTES = 1 << 14


def read_owner(files: Files, name: str) -> Owner | None:
    """Returns None if the file is missing or damaged. Raises OSError."""
    try:
        stored = json.loads(files.read(name) or b"")
        snapshots = {key: SeenSnapshot(*values) for key, values in stored["snapshots"].items()}
        types = [str, int, int, int, int, int, str]
        is_valid = snapshots and all(list(map(type, each)) == types for each in snapshots.values())
        aof_dir, port = str(stored.get("aof_dir", "")), str(stored.get("port", ""))
        inode = tuple(map(str, stored.get("inode", ())))
        return (
            Owner(str(stored["cluster_config_file"]), snapshots, aof_dir, port, inode) if is_valid else None
        )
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
