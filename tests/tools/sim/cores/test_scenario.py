from __future__ import annotations

from pathlib import Path

import pytest

from starling.cluster.core.failover.elections.candidate import Candidate
from starling.tools.sim.cores import scenario
from starling.tools.sim.cores.cluster import CoreCluster
from starling.tools.sim.cores.invariants import InvariantBroken
from starling.tools.sim.cores.scenario import play
from starling.tools.sim.cores.script_args import ScriptError


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "one.txt"


def test_matching_output_is_no_failure(path: Path) -> None:
    path.write_text("load 3 3\nserve 0\n----\nn1\n\nsettle\n----\nall agree\n")
    result = play(path)
    assert result.failures == []
    assert result.printed == ["> load 3 3", "> serve 0", "n1", "> settle", "all agree"]


def test_each_mismatching_block_is_reported_and_the_run_continues(path: Path) -> None:
    path.write_text("cluster seed=7\nload 3 3\nserve 0\n----\nn2\n\nserve 0\n----\nn3\n\nserve 0\n")
    first, second = play(path).failures
    assert first.startswith(f"{path}:3: seed 7: unexpected output")
    assert first.endswith("-n2\n+n1")
    assert second.startswith(f"{path}:7: seed 7: unexpected output")


def test_error_is_reported_with_its_line_and_the_output_so_far(path: Path) -> None:
    path.write_text("cluster seed=9\nload 4 2\n\nkill n1\nrun 3000\nnew n5\nsettle 0\n")
    result = play(path)
    (failure,) = result.failures
    assert failure.startswith(f"{path}:7: seed 9: NotSettled: no agreement within 0 ms on ")
    assert any("Cluster state changed: fail" in line for line in result.printed)


def test_exception_in_a_core_is_reported_with_its_traceback(
    path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Candidate, "deadline_ms", lambda _: int("soon"))
    path.write_text("\nload 3 3\n")
    (failure,) = play(path).failures
    assert failure.startswith(f"{path}:2: seed 1: Traceback")
    assert failure.endswith("ValueError: invalid literal for int() with base 10: 'soon'")


def test_convergence_is_checked_when_a_script_ends_with_settle(
    path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def broken(_: CoreCluster) -> None:
        raise InvariantBroken("two serve")

    monkeypatch.setattr(scenario, "check_converged", broken)
    path.write_text("load 3 3\nsettle\nrun 5\n")
    assert play(path).failures == []
    path.write_text("load 3 3\nsettle\n----\nall agree\n")
    assert play(path).failures == [f"{path}:2: seed 1: InvariantBroken: two serve"]


def test_expected_output_without_a_command_is_a_mismatch(path: Path) -> None:
    path.write_text("load 3 3\n\n----\nn1\n")
    (failure,) = play(path).failures
    assert failure.startswith(f"{path}:1: seed 1: unexpected output")


def test_empty_cluster_settles(path: Path) -> None:
    path.write_text("settle\n")
    assert play(path).failures == []


def test_invalid_line_is_reported_with_file_and_line_number(path: Path) -> None:
    path.write_text("load 3 3\n\n# Nobody.\nkill n9\n")
    with pytest.raises(ScriptError, match=f"^{path}:4: kill: no such node: n9$"):
        play(path)
    path.write_bytes(b"load 3 3\nkill \xff\n")
    with pytest.raises(ScriptError, match=f"^{path}: line 2 is not UTF-8"):
        play(path)
