"""Tests that CI notices a test which ran in no stage, and which tests it repeats on the other build."""

from __future__ import annotations

import os
import sys

import pytest

from tests.stages import TESTS, differs_by_build, varied_cases
from tests.support.process import ROOT, output_of

EXAMPLE = """
import os, pytest

@pytest.mark.xdist_group("group")
@pytest.mark.parametrize("category", ["+@all"])
def test_grouped(category): pass

@pytest.mark.skipif("OTHER_BUILD" not in os.environ, reason="needs the other build")
def test_skipped(): pass

@pytest.mark.slow
def test_unselected(): pass

@pytest.mark.release
def test_long(): assert False

@pytest.mark.ci_cases(1)
@pytest.mark.parametrize("seed", range(3))
def test_repeated(seed): assert seed == 0
"""


@pytest.mark.slow
def test_a_test_must_run_in_some_stage_or_be_marked_for_the_release(tmp_path):
    (tmp_path / "test_example.py").write_text(EXAMPLE)

    def run(*args, code=0, **variables):
        command = (sys.executable, "-m", "pytest", "-q", "-p", "tests.stages", "-p", "xdist.plugin", *args)
        variables |= {"PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
        return output_of(*command, code=code, cwd=tmp_path, env=os.environ | variables).splitlines()

    check = ("--check-records=records", "-m", "not release")
    run("--record=records/quick.json", "-m", "not slow", "-n", "1", "--dist", "loadgroup")
    assert run(*check, code=1)[:3] == [
        "test_example.py::test_skipped: Skipped: needs the other build",
        "test_example.py::test_unselected: No stage selected it",
        "2 tests ran in a stage, and 2 in none.",
    ]
    run("--record=records/other.json", "-k", "skipped or unselected", OTHER_BUILD="1")
    assert run(*check)[0] == "4 tests ran in a stage, and 0 in none."


@pytest.mark.parametrize(
    ("file", "quick", "slow"),
    [
        ("protocol/test_lzf.py", True, True),
        ("cluster/replication/test_replica.py", True, False),
        ("tools/lib/migration/test_fix.py", False, False),
    ],
)
def test_only_tests_of_compiled_code_run_on_both_builds(file, quick, slow):
    assert [differs_by_build(TESTS / file, is_slow=each) for each in (False, True)] == [quick, slow]


def test_the_cases_for_ci_vary_every_parameter():
    cases = [{"victim": victim, "acks": acks} for victim in ("source", "target", "tool") for acks in (0, 1)]
    chosen = [tuple(cases[index].values()) for index in varied_cases(cases, 3)]
    assert chosen == [("source", 0), ("target", 1), ("tool", 0)]
    assert sorted(varied_cases(cases, 10)) == list(range(6))
