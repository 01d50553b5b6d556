from __future__ import annotations

from pathlib import Path

from starling.cluster.store.dump import snapshot
from starling.protocol.resp.primitives import encode_command
from tests.support.engine_harness import EngineHarness


def test_check_aof_exits_with_1_until_the_file_is_fixed(tmp_path: Path, starling) -> None:
    path = tmp_path / "file.aof"
    path.write_bytes(encode_command([b"PING"]) + b"*1\r\n")
    assert "Use the --fix option" in starling("check-aof", path, code=1).out
    starling("check-aof", "--fix", "--yes", path)
    assert "AOF file.aof is valid" in starling("check-aof", path).out
    starling("check-aof", tmp_path / "nothing", code=1)


def test_check_rdb_exits_with_1_for_a_truncated_file(tmp_path: Path, starling) -> None:
    path = tmp_path / "dump.rdb"
    path.write_bytes(b"".join(snapshot(EngineHarness().server.databases, {})))
    assert "RDB looks OK!" in starling("check-rdb", path).out
    path.write_bytes(path.read_bytes()[:-1])
    assert "RDB ERROR DETECTED" in starling("check-rdb", path, code=1).out
