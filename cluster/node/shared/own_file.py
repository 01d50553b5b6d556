"""The file nodes.conf.own, in which a node remembers when the values of its configuration were written.

It is JSON with mode 0600. It has the fingerprints and dates of the values that the node has loaded, and of
those that it last saw in its files. If the file is damaged, the node acts as if it had started with an
empty disk.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from starling.cluster.node.runtime.log import Log
from starling.cluster.node.shared.own_state import Dated, Dates
from starling.cluster.node.shared.own_values import Part
from starling.cluster.node.world import World


def _encode(dates: Dates) -> list[Any]:
    return [(kind, name.hex(), found) for (kind, name), found in sorted(dates.items())]


def _decode(stored: list[Any]) -> Dates:
    return {
        (int(kind), bytes.fromhex(name)): {
            Part(part): Dated([*items], int(version), *more)
            for part, (items, version, *more) in found.items()
        }
        for kind, name, found in stored
    }


class OwnFile:
    """The attributes are the file's content. It exists only while the cluster has shared state."""

    def __init__(self, world: World, log: Log, path: str) -> None:
        self._world = world
        self._path = path
        self.loaded: Dates = {}
        """What the node has loaded, at its start or by ACL LOAD."""
        self.written: Dates = {}
        """What it has last seen in its files."""
        self.overwritten: dict[str, dict[str, int]] = {}
        """By key and part, the fingerprints and dates of what CONFIG REWRITE or ACL SAVE has overwritten."""
        self.was_readable = False
        """Whether it could read its files when it last tried."""
        self.all_channels = False
        """The acl-pubsub-default with which users are fingerprinted. It never changes, because every user
        would otherwise look edited.
        """
        self.version = 0
        """The version of the last shared change of a directive that these dates take into account. On disk,
        it falls behind while the file cannot be written.
        """
        self.own_libraries: dict[str, int] = {}
        """The shared libraries that were changed without the autopilot, with their versions."""
        self.outdated_aof: int | None = None
        """The sequence number of the AOF's base file when the AOF was last seen switched off."""
        self.whole: dict[str, tuple[int, bool]] = {}
        """Release 1.0's dates of whole values, with 0 for OUTDATED."""
        self.has_new_dates = True
        """Whether the dates must be encoded again, which takes long for thousands of users."""
        self._dates = ""
        self.is_from_1_0 = False
        self._saved = b""
        self._wait: Callable[[int | None], None] | None = None
        try:
            self._read()
        except (OSError, ValueError, TypeError, LookupError, AttributeError) as error:
            log("warning", f"Ignoring {path}, so the shared values override all edits: {error}")

    def _read(self) -> None:
        if data := self._world.files.read(self._path):
            stored = json.loads(data)
            self.outdated_aof = stored["outdated-aof"]
            self.is_from_1_0 = "loaded" not in stored
            if self.is_from_1_0:
                self.whole = {name: (int(each[0]), each[1]) for name, each in stored["values"].items()}
            else:
                self.version, self.all_channels = int(stored["version"]), bool(stored["all-channels"])
                self.was_readable, self.own_libraries = stored["readable"], dict(stored["libraries"])
                # If release 1.4 has added this field, the outer ones have the fingerprints of 1.3.
                dates = stored.get("as-written", stored)
                self.loaded, self.written = _decode(dates["loaded"]), _decode(dates["written"])
                self.overwritten = {name: dict(each) for name, each in dates["overwritten"].items()}
            self._saved = data

    @property
    def exists(self) -> bool:
        return bool(self._saved)

    @property
    def is_saving(self) -> bool:
        return self._wait is not None

    def wait(self, timeout_ms: int) -> None:
        if self._wait is not None:
            self._wait(timeout_ms)

    def remove(self) -> None:
        if self._saved and not self.is_saving:
            with suppress(OSError):
                self._world.files.remove(self._path)
                self._saved = b""

    def save(self, done: Callable[[Exception | None], None]) -> None:
        """Writes the file in the background and calls `done`, unless it is up to date or being written."""
        if self.is_saving:
            return
        if self.has_new_dates:
            loaded, written = _encode(self.loaded), _encode(self.written)
            self._dates = json.dumps({"loaded": loaded, "written": written, "overwritten": self.overwritten})
            self.has_new_dates = False
        stored: dict[str, object] = {
            "outdated-aof": self.outdated_aof,
            "all-channels": self.all_channels,
            "version": self.version,
            "readable": self.was_readable,
            "libraries": self.own_libraries,
        }
        data, files = f"{json.dumps(stored)[:-1]}, {self._dates[1:]}".encode(), self._world.files

        def ended(error: Exception | None) -> None:
            self._wait = None
            if error is None:
                self._saved = data
            done(error)

        if data != self._saved:
            self._wait = self._world.in_background(
                lambda: files.write_atomically(self._path, data, private=True), ended
            )
