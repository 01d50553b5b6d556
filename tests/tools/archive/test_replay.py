"""The temporary node replays a stream as its source did, whatever the source's configuration."""

from functools import partial
from pathlib import Path

import pytest

from starling.testing import Server

pytestmark = pytest.mark.e2e

EXAMPLES = Path(__file__).parents[3] / "docs" / "examples"


@pytest.fixture
def restored(starling):
    """Restores an archive's newest point, and returns a client of the target."""
    with Server() as target:

        def run(running):
            running.stop()
            starling("restore", f"127.0.0.1:{target.port}", running.place, "--yes")
            return target.client()

        yield run


def test_renamed_and_custom_commands(archiver, restored, tmp_path):
    (config := tmp_path / "more.conf").write_text(
        'rename-command RPUSH push\nrename-command APPEND "--x"\nrename-command SETNX APPEND\n'
        + "".join(f"load-library {each}\n" for each in sorted(EXAMPLES.glob("*.py")))
    )
    with Server(include=str(config)) as source:
        client, running = source.client(), archiver(source.port)
        running.mark(tick := partial(client.incr, "tick"))
        for request in (
            ("push", "list", "a"),
            ("--x", "text", "a"),
            ("APPEND", "other", "b"),
            ("LEASE", "lease", "me", 600_000),
            ("RATELIMIT", "limit", 5, 600_000),
            ("FCALL", "push_job", 1, "jobs", 1, "job"),
        ):
            client.execute_command(*request)
        running.mark(tick)
        target = restored(running)
        for key in ("list", "text", "other", "limit", "jobs"):
            assert target.dump(key) == client.dump(key) is not None
        assert target.hgetall("lease") == client.hgetall("lease") != {}
