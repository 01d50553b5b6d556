"""Tests that every text file that the tools read may be UTF-8 or UTF-16, with any line end."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest

from starling.tools.chaos.subcommands import _repeated
from starling.tools.faults.page import read_page
from starling.tools.faults.scenario import read_scenario_file
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.layout import Layout, read_layout
from starling.tools.sim.cores.scenario import ScriptError, play

Save = Callable[[str, str], Path]


@pytest.fixture(
    params=[("utf-8-sig", "\n"), ("utf-16", "\r\n"), ("utf-8", "\r\n"), ("utf-8", "\r"), ("utf-8", " \t\n")]
)
def save(request: pytest.FixtureRequest, tmp_path: Path) -> Save:
    encoding, line_end = request.param

    def write(name: str, text: str) -> Path:
        (tmp_path / name).write_bytes(text.replace("\n", line_end).encode(encoding))
        return tmp_path / name

    return write


def test_chaos_scenario(save: Save) -> None:
    steps = read_scenario_file(save("s.txt", "# Café\nkill primary-of café#1\n\nwait 1"))
    assert [step.text for step in steps] == ["kill primary-of café#1", "wait 1"]


def test_chaos_page(save: Save) -> None:
    page = read_page(save("s.md", "# Title\n\nCafé\n\n```scenario\nwait 1\n```\n\nThe end\n"))
    assert (page.title, page.closing) == ("Title", ["The end"])
    assert [step.text for step in page.steps] == ["Café", "wait 1"]


def test_simulator_script(save: Save) -> None:
    result = play(save("s.txt", "# Café\nload 3 3\n\nrun 1\n----\nwrong"))
    assert result.printed[0] == "> load 3 3"
    assert len(result.failures) == 1
    assert "\n-wrong" in result.failures[0]


def test_saved_layout(save: Save) -> None:
    text = '{"port": 7100,\n"primaries": 3, "replicas": 0, "options": {"requirepass": "é", "hz": 20}}\n'
    layout = read_layout(save("cluster.json", text).parent)
    assert layout == Layout(7100, 3, 0, {"requirepass": "é", "hz": "20"})


@pytest.mark.parametrize(
    ("name", "read"),
    [
        ("s.txt", lambda path: _repeated(path, once=True)),
        ("s.md", lambda path: _repeated(path, once=True)),
        ("s.txt", play),
        ("cluster.json", lambda path: read_layout(path.parent)),
    ],
)
def test_another_encoding_is_rejected_with_the_file_and_line(tmp_path: Path, name: str, read) -> None:
    (tmp_path / name).write_bytes("# é\r\n".encode() + "# é\n".encode("latin-1"))
    with pytest.raises((AdminError, ScriptError), match=f"{name}.*line 2 is not UTF-8"):
        read(tmp_path / name)


@pytest.mark.parametrize("data", [b"REDIS\0\1", "wait 1".encode("utf-16-le"), "wait".encode("utf-16")[:-1]])
def test_file_that_is_not_text_is_rejected(tmp_path: Path, data: bytes) -> None:
    (tmp_path / "s").write_bytes(data)
    with pytest.raises(AdminError, match="save it as UTF-8"):
        read_scenario_file(tmp_path / "s")
