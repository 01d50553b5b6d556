from __future__ import annotations

from pathlib import Path

import pytest

from starling.cluster.node.clients.ports import StartError
from starling.cluster.node.config.library_files import load_libraries
from starling.cluster.node.runtime.log import Log
from starling.cluster.scripting.libraries import PYTHON_LIBRARIES

OWN_JSON_SET = """
from starling.extending import command

@command("JSON.SET", "key value", group="string", since="1.0.0", flags="WRITE", keys="OW UPDATE")
def json_set(ctx, key, value):
    ctx.db.put(key, value)
"""


@pytest.fixture
def log() -> Log:
    return Log(lambda _: None, lambda: 0, 1)


def test_a_library_may_have_the_name_of_a_standard_module(tmp_path: Path, log: Log) -> None:
    path = tmp_path / "queue.py"
    path.write_text(
        "from starling.extending import function\n@function()\ndef fresh(redis, keys, args): return 1\n"
    )
    load_libraries([str(path)], log)
    assert list(PYTHON_LIBRARIES.pop("queue").functions) == ["fresh"]


@pytest.mark.parametrize(
    ("name", "text", "reason"),
    [
        ("one.py", "def", "SyntaxError"),
        ("one.py", "raise SystemExit(0)", "SystemExit"),
        ("one.py", OWN_JSON_SET, "json.set is declared twice. Give the new command another name"),
        ("one.txt", "", "does not end in .py"),
        ("none/one.py", None, "FileNotFoundError"),
    ],
)
def test_a_file_that_cannot_be_loaded_keeps_the_node_from_starting(
    tmp_path: Path, log: Log, name: str, text: str | None, reason: str
) -> None:
    if text is not None:
        (tmp_path / name).write_text(text)
    with pytest.raises(StartError, match=reason):
        load_libraries([str(tmp_path / name)], log)
