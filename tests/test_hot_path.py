"""Tests how the compiled or pure-Python build is selected, and that both behave identically."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from importlib import import_module
from pathlib import Path

import pytest

from starling import hot_path

pytestmark = pytest.mark.slow

RUNS = int(os.environ.get("STARLING_REPLAYED_RUNS", "150"))


@pytest.fixture
def package(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A temporary package that looks as if one module had been compiled.

    Only the JSON file in which setup.py records a build is written; nothing is really compiled.
    """
    monkeypatch.setattr(hot_path, "PACKAGE", tmp_path)
    monkeypatch.setattr(hot_path, "COMPILED", tmp_path)
    monkeypatch.setattr(sys, "meta_path", [])
    monkeypatch.delenv(hot_path.VARIABLE, raising=False)
    (tmp_path / "module.py").write_text("VALUE = 1")
    manifest = {"modules": ["it.module"], "sources": ["module.py"], "digest": hot_path.digest(["module.py"])}
    (tmp_path / hot_path.MANIFEST).write_text(json.dumps(manifest))
    return tmp_path


def test_a_compiled_module_is_preferred_to_its_source(package: Path) -> None:
    assert hot_path.use_compiled()
    (finder,) = sys.meta_path
    spec = finder.find_spec("it.module", None)
    assert spec is not None
    assert spec.origin == str(package / hot_path.LIBRARY)
    assert finder.find_spec("it.other", None) is None


def test_a_changed_source_disables_the_compiled_build(package: Path) -> None:
    (package / "module.py").write_text("VALUE = 2")
    assert not hot_path.use_compiled()
    assert not sys.meta_path


def test_the_environment_can_select_the_pure_python_build(
    package: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(hot_path.VARIABLE, "interpreted")
    assert not hot_path.use_compiled()


def test_a_missing_compiled_build_is_not_outdated(package: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (package / "module.py").write_text("VALUE = 2")
    monkeypatch.setattr(hot_path, "IS_COMPILED", hot_path.use_compiled())
    assert hot_path.is_outdated()
    (package / hot_path.MANIFEST).unlink()
    assert not hot_path.is_outdated()


def test_a_missing_manifest_selects_the_pure_python_build(package: Path) -> None:
    (package / hot_path.MANIFEST).unlink()
    assert not hot_path.use_compiled()


def test_cython_workers_can_import_setup_py() -> None:
    """From Python 3.14 on, worker processes are not forked, and each imports setup.py as __mp_main__."""
    read = "import runpy; runpy.run_path('setup.py', run_name='__mp_main__')"
    subprocess.run([sys.executable, "-c", read], cwd=Path(__file__).parent.parent, check=True)


@pytest.mark.skipif(not hot_path.IS_COMPILED, reason="the compiled build is not available")
def test_modules_with_the_same_last_name_load_from_one_library() -> None:
    for name in ("starling.cluster.store.eviction", "starling.cluster.engine.eviction"):
        module = import_module(name)
        assert (module.__name__, module.__package__) == (name, name.rpartition(".")[0])
        assert module.__file__ == str(hot_path.COMPILED / hot_path.LIBRARY)


@pytest.mark.skipif(not hot_path.IS_COMPILED, reason="the compiled build is not available")
@pytest.mark.parametrize("seed", [1, 2])
@pytest.mark.ci_cases(1)
def test_both_builds_behave_identically(seed: int) -> None:
    """The same requests, split at random points, must give the same replies, data, counters and files."""
    command = (sys.executable, "-m", "tests.support.replay", str(seed), str(RUNS))
    builds = {"compiled": os.environ, "interpreted": os.environ | {hot_path.VARIABLE: "interpreted"}}
    started = {
        name: subprocess.Popen(
            command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
        )
        for name, environment in builds.items()
    }
    printed = {name: process.communicate() for name, process in started.items()}
    assert {name: stderr.splitlines()[-1:] for name, (_, stderr) in printed.items()} == {
        "compiled": ["True"],
        "interpreted": ["False"],
    }
    ours, theirs = (out.splitlines() for out, _ in printed.values())
    assert [pair for pair in zip(ours, theirs, strict=True) if pair[0] != pair[1]][:3] == []


def test_compiled_code_sees_each_change_of_a_global(monkeypatch: pytest.MonkeyPatch) -> None:
    """setup.py makes it cache them."""
    table = import_module("starling.cluster.engine.command_table")
    spec = table.COMMANDS[b"get"]
    assert not table.is_custom(spec)
    monkeypatch.setattr(table, "BUILT_IN", frozenset())
    assert table.is_custom(spec)
    monkeypatch.delattr(table, "BUILT_IN")
    with pytest.raises(NameError):
        table.is_custom(spec)
    monkeypatch.undo()
    assert not table.is_custom(spec)
