"""Archivers in processes of their own."""

import subprocess
import sys
import time
from contextlib import suppress

import pytest

from starling.tools.lib.archives.catalog import open_catalog, show_time
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.processes import NODE_COMMAND
from starling.tools.lib.storage.locations import open_location
from tests.support.object_storage import object_storage, seaweedfs  # noqa: F401 - fixtures
from tests.support.waiting import until

WAIT_S = 120


class Archiver:
    def __init__(self, port, place, log, options):
        self.place, self._log = str(place), log
        command = [
            *NODE_COMMAND[:-1],
            "archive",
            "run",
            f"127.0.0.1:{port}",
            self.place,
            "--interval",
            "100ms",
        ]
        with log.open("w") as file:
            self.process = subprocess.Popen([*command, *options], stdout=file, stderr=file)

    @property
    def output(self):
        return self._log.read_text()

    def catalog(self):
        return open_catalog(open_location(self.place))

    def mark(self, write):
        """Calls `write` until a later point is stored, and returns that point's time."""
        after_ms = time.time() * 1000 + 1

        def stored():
            assert self.process.poll() is None, self.output
            write()
            with suppress(AdminError):
                catalog = self.catalog()
                point = catalog.point_at(None)
                is_later = all(each.read_ms > after_ms + 600 for each in point.shards if each.state.slots)
                return is_later and show_time(point.time_ms)
            return False

        return until("a restore point", stored, WAIT_S)

    def stop(self):
        self.process.terminate()
        assert self.process.wait(WAIT_S) == 0, self.output


@pytest.fixture
def archiver(tmp_path):
    started = []

    def start(port, *options, place=tmp_path / "archive"):
        started.append(Archiver(port, place, tmp_path / f"archiver{len(started)}.log", options))
        return started[-1]

    yield start
    for each in started:
        each.process.kill()
        each.process.wait()
        sys.stdout.write(each.output)
