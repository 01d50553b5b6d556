from __future__ import annotations

from pathlib import Path

import pytest

from starling.cluster.store.dump import snapshot
from starling.protocol.resp.primitives import encode_command
from starling.tools.cli import main
from tests.support.engine_harness import EngineHarness


def test_check_aof_exits_with_1_until_the_file_is_fixed(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = tmp_path / "file.aof"
    path.write_bytes(encode_command([b"PING"]) + b"*1\r\n")
    assert main(["check-aof", str(path)]) == 1
    assert "Use the --fix option" in capsys.readouterr().out
    assert main(["check-aof", "--fix", "--yes", str(path)]) == 0
    assert main(["check-aof", str(path)]) == 0
    assert "AOF file.aof is valid" in capsys.readouterr().out
    assert main(["check-aof", str(tmp_path / "nothing")]) == 1


def test_check_rdb_exits_with_1_for_a_truncated_file(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = tmp_path / "dump.rdb"
    path.write_bytes(b"".join(snapshot(EngineHarness().server.databases, {})))
    assert main(["check-rdb", str(path)]) == 0
    assert "RDB looks OK!" in capsys.readouterr().out
    path.write_bytes(path.read_bytes()[:-1])
    assert main(["check-rdb", str(path)]) == 1
    assert "RDB ERROR DETECTED" in capsys.readouterr().out
