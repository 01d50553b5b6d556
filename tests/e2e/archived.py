"""Runs an archiver that can be killed around an upload, and compares its points with clients' histories."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import Any, BinaryIO, Self
from unittest.mock import patch

from starling.protocol.keyslot import key_slot
from starling.testing import Cluster, Node
from starling.tools.cli import main
from starling.tools.lib.archiver.connections import Connections
from starling.tools.lib.archives import replay, temporary_node
from starling.tools.lib.archives.catalog import Catalog, open_catalog
from starling.tools.lib.archives.download import download
from starling.tools.lib.archives.points import Point, Share, choose_shares, stale_slots
from starling.tools.lib.client.connection import Address, show
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.processes import environment
from starling.tools.lib.storage.locations import Folder
from tests.e2e.histories import History, Key, Value, contents, now_ms
from tests.support.forking import fork_node
from tests.support.process import ROOT
from tests.support.waiting import until

_LATE_S = 0.55


class Archive:
    """The archiver reaches its folder through a link, which an outage points elsewhere."""

    def __init__(self, cluster: Cluster, folder: Path) -> None:
        self.path, self.history = folder / "archive", History()
        self._cluster, self._link, self._trap = cluster, folder / "link", folder / "trap"
        self._log = folder / "archiver.log"
        self.path.mkdir()
        self._link.symlink_to(self.path)

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._process.kill()
        self._process.wait()
        print(self._log.read_text())

    def start(self) -> None:
        where = show(self._cluster.entry().admin.address)
        command = [sys.executable, "-m", __name__, self._trap, "archive", "run", where, self._link]
        with self._log.open("ab") as log:
            self._process = subprocess.Popen([*command, "--interval=100ms"], cwd=ROOT, stdout=log, stderr=log)

    def kill_at(self, moment: str) -> None:
        """Kills the archiver "before" or "after" its next upload."""
        self._trap.symlink_to(moment)
        assert self._process.wait(120) == -signal.SIGKILL
        self._trap.unlink()

    @contextmanager
    def outage(self) -> Iterator[None]:
        earlier = self._log.read_text().count("warning: cannot write to")
        self._point_link(self._log)
        until("a failed upload", lambda: self._log.read_text().count("warning: cannot write to") > earlier)
        yield
        self._point_link(self.path)

    @contextmanager
    def late_answers(self, node: Node) -> Iterator[None]:
        """The node's stream arrives, but its state comes too late for each point."""
        (marker := self._trap.with_name(f"late-{node.port}")).touch()
        yield
        marker.unlink()

    def _point_link(self, target: Path) -> None:
        (new := self._link.with_suffix(".new")).symlink_to(target)
        new.replace(self._link)

    def catalog(self) -> Catalog:
        return open_catalog(Folder(self.path))

    def next_point(self) -> Point:
        """Waits for a point without stale shards, whose readings have begun after this call."""
        start_ms = now_ms()

        def found() -> Point | None:
            assert self._process.poll() is None, "the archiver has ended"
            catalog = self.catalog()
            point = catalog.point_at(None)
            is_complete = not stale_slots(choose_shares(point.shards))
            return point if is_complete and _start_ms(catalog, point.time_ms) > start_ms else None

        return until("a restore point", found, 120, pause_s=0.05, despite=AdminError)

    def points(self) -> list[Point]:
        return [each for each in _all_points(self.catalog()) if not each.problem]

    def restored(self, point: Point, shares: Sequence[Share]) -> dict[Key, Value]:
        forking = SimpleNamespace(Popen=_forked, DEVNULL=None)
        with tempfile.TemporaryDirectory() as folder, patch.object(temporary_node, "subprocess", forking):
            download(self.catalog(), [each.shard for each in shares], point, Path(folder))
            return contents(replay.restore_files(shares, Path(folder)))

    def mismatches(self, point: Point, data: Mapping[Key, Value] | None = None) -> list[str]:
        """Only the slots of a stale shard may be older than the point, and only moving ones may be split."""
        shares, catalog, found = choose_shares(point.shards), self.catalog(), []
        data = self.restored(point, shares) if data is None else data
        starts = [
            (each.slots, _start_ms(catalog, each.shard.read_ms) if each.shard.is_stale else point.time_ms - 1)
            for each in shares
        ]
        end_ms = max(point.time_ms, *(each.read_ms for each in point.shards)) + 1
        for key in {*data, *self.history.writes}:
            start_ms = min(start for slots, start in starts if key_slot(key[1]) in slots)
            if data.get(key) not in (possible := self.history.possible(key, start_ms, end_ms)):
                found.append(f"point {point.serial}: {key} is {data.get(key)}, and none of {possible[:4]}")
        moving = {slot for each in shares for slot in each.arriving}
        split = [name for name in self.history.split_transactions(data) if key_slot(name) not in moving]
        return found + [f"point {point.serial}: the transaction of {name!r} is split" for name in split]


def _all_points(catalog: Catalog) -> list[Point]:
    objects = catalog.read(1, catalog.extents[-1].last)
    return [*{each.serial: each for _, whole in objects for each in whole.points()}.values()]


def _start_ms(catalog: Catalog, read_ms: int) -> int:
    """A reading begins after the time of the last point before its end."""
    times = (each.time_ms for each in _all_points(catalog) if each.time_ms < read_ms)
    return max(times, default=0)


@contextmanager
def _forked(command: Sequence[str], cwd: Path, **_: Any) -> Iterator[Any]:
    """Replaces Popen, since a new interpreter would take ten times as long as the replay."""
    node = fork_node(command, cwd, cwd / "output", environment())
    try:
        yield SimpleNamespace(poll=node.poll, kill=lambda: node.send_signal(signal.SIGKILL))
    finally:
        node.wait()


def _run_with_trap(trap: Path, arguments: list[str]) -> int:
    create, read = Folder.create, Connections._read_node

    def read_late(self: Connections, address: Address, lag_ms: int) -> Any:
        if trap.with_name(f"late-{address[1]}").exists():
            time.sleep(_LATE_S)
        return read(self, address, lag_ms)

    def trapped(self: Folder, name: str, content: BinaryIO) -> None:
        moment = trap.readlink().name if trap.is_symlink() else ""
        if moment != "before":
            create(self, name, content)
        if moment:
            os.kill(os.getpid(), signal.SIGKILL)

    with patch.object(Folder, "create", trapped), patch.object(Connections, "_read_node", read_late):
        return main(arguments)


if __name__ == "__main__":
    sys.exit(_run_with_trap(Path(sys.argv[1]), sys.argv[2:]))
