"""Which form of the hot path runs, and that both do the same."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from importlib.machinery import EXTENSION_SUFFIXES
from pathlib import Path

import pytest

from starling import hot_path

RUNS = int(os.environ.get("STARLING_REPLAYED_RUNS", "150"))


@pytest.fixture
def made(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A package with a module that is compiled, as far as one can see."""
    monkeypatch.setattr(hot_path, "PACKAGE", tmp_path)
    monkeypatch.setattr(hot_path, "COMPILED", tmp_path)
    monkeypatch.setattr(sys, "meta_path", [])
    monkeypatch.delenv(hot_path.VARIABLE, raising=False)
    (tmp_path / "module.py").write_text("VALUE = 1")
    manifest = {"modules": ["it.module"], "sources": ["module.py"], "digest": hot_path.digest(["module.py"])}
    (tmp_path / hot_path.MANIFEST).write_text(json.dumps(manifest))
    return tmp_path


def test_what_is_compiled_is_found_before_its_source(made: Path) -> None:
    assert hot_path.use_compiled()
    (finder,) = sys.meta_path
    spec = finder.find_spec("it.module", None)
    assert spec is not None
    assert spec.origin == str(made / f"it.module{EXTENSION_SUFFIXES[0]}")
    assert finder.find_spec("it.other", None) is None


def test_a_changed_source_runs_as_it_is(made: Path) -> None:
    (made / "module.py").write_text("VALUE = 2")
    assert not hot_path.use_compiled()
    assert not sys.meta_path


def test_the_environment_can_ask_for_the_interpreted_form(
    made: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(hot_path.VARIABLE, "interpreted")
    assert not hot_path.use_compiled()


def test_only_a_form_that_is_there_can_be_outdated(made: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (made / "module.py").write_text("VALUE = 2")
    monkeypatch.setattr(hot_path, "IS_COMPILED", hot_path.use_compiled())
    assert hot_path.is_outdated()
    (made / hot_path.MANIFEST).unlink()
    assert not hot_path.is_outdated()


def test_nothing_compiled_is_no_mistake(made: Path) -> None:
    (made / hot_path.MANIFEST).unlink()
    assert not hot_path.use_compiled()


def test_processes_that_help_to_compile_can_be_started() -> None:
    """Where Python does not fork them (from 3.14 on), each first reads setup.py by this name."""
    read = "import runpy; runpy.run_path('setup.py', run_name='__mp_main__')"
    subprocess.run([sys.executable, "-c", read], cwd=Path(__file__).parent.parent, check=True)


@pytest.mark.skipif(not hot_path.IS_COMPILED, reason="there is only one form here")
@pytest.mark.parametrize("seed", [1, 2])
def test_both_forms_do_the_same(seed: int) -> None:
    """The same bytes, cut anywhere: the same replies, data, counters and files."""
    command = (sys.executable, "-m", "tests.support.replay", str(seed), str(RUNS))
    forms = {"compiled": os.environ, "interpreted": os.environ | {hot_path.VARIABLE: "interpreted"}}
    started = {
        name: subprocess.Popen(
            command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
        )
        for name, environment in forms.items()
    }
    printed = {name: process.communicate() for name, process in started.items()}
    assert {name: told.splitlines()[-1:] for name, (_, told) in printed.items()} == {
        "compiled": ["True"],
        "interpreted": ["False"],
    }
    ours, theirs = (out.splitlines() for out, _ in printed.values())
    assert [pair for pair in zip(ours, theirs, strict=True) if pair[0] != pair[1]][:3] == []
