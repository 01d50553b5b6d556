"""Tests the histories of `--archive`, and that they notice a wrong point."""

import re
from dataclasses import replace

import pytest
from typer.testing import CliRunner

from starling.tools.lib.archiver.stream import Stream
from starling.tools.sim.history.kinds import ARCHIVE, select
from starling.tools.sim.history.run import try_history
from starling.tools.sim.subcommands import app
from tests.support.seeds import known_first

pytestmark = pytest.mark.slow

KINDS = select((ARCHIVE, "resharding"))


def run(seed):
    return try_history(seed, kinds=KINDS, duration_ms=3000)


@pytest.mark.parametrize("seed", range(3, 8))
def test_every_point_matches_the_history(seed):
    outcome = run(seed)
    assert outcome.reason == ""
    assert outcome.hits["archive: points restored"] > 0


def test_a_seed_reproduces_its_run():
    assert run(5).trace_hash == run(5).trace_hash


def test_the_command_counts_the_restored_points():
    result = CliRunner().invoke(app, "history --archive --seed 5 --seeds 1 --duration-ms 1000")
    assert result.exit_code == 0, result.output
    assert "points restored" in " ".join(result.output.split())


def with_the_whole_stream(stream):
    state = replace(stream.last.state, replication_id=stream.replication_id, offset=stream.received)
    return replace(stream.last, state=state, is_stale=True, snapshot=stream.snapshot, earlier=stream.earlier)


def test_a_stale_claim_with_a_newer_stream_is_found(monkeypatch):
    monkeypatch.setattr(Stream, "as_stale", with_the_whole_stream)
    reasons = (run(seed).reason for seed in known_first(range(1, 60)))
    assert any(re.search(r"wrong point: .*idle\d = None .*\(stale\)", each) for each in reasons)
