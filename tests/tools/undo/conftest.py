import json
from functools import partial

import pytest

from starling.testing import Server
from tests.tools.archive.conftest import archiver  # noqa: F401 - a fixture


class Archived:
    """A server or cluster with a running archiver."""

    def __init__(self, source, archiver, starling):  # noqa: F811
        self.source, self.client, self._starling = source, source.client(), starling
        self.port = source.port if isinstance(source, Server) else source.nodes[0].port
        self.running = archiver(self.port)

    def mark(self):
        """Returns a time after all earlier writes, and before all later ones."""
        return self.running.mark(partial(self.client.incr, "tick"))

    def arguments(self, start, end):
        return "undo", f"127.0.0.1:{self.port}", self.running.place, "--from", start, "--to", end

    def run(self, *options, code=0):
        return self._starling(
            "undo", f"127.0.0.1:{self.port}", self.running.place, "--yes", *options, code=code
        )

    def log(self, *options):
        self.mark()
        output = self._starling("archive", "log", self.running.place, "--json", *options).out
        return [*map(json.loads, output.splitlines())]

    def undo(self, start, end, *options, code=0):
        return self._starling(*self.arguments(start, end), "--yes", *options, code=code)


@pytest.fixture
def archived(archiver, starling, tmp_path, monkeypatch):  # noqa: F811
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    return partial(Archived, archiver=archiver, starling=starling)


@pytest.fixture
def server(archived):
    with Server() as source:
        yield archived(source)
