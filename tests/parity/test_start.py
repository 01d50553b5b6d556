"""Tests how Starling and redis-server read their config file and RDB file at startup."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.server_process import Launch, ServerProcess

pytestmark = pytest.mark.parity


@pytest.fixture
def server(make: Launch, tmp_path: Path) -> ServerProcess:
    (tmp_path / "conf.d").mkdir()
    (tmp_path / "conf.d" / "1.conf").write_text("timeout 1\nmaxmemory 1mb\n")
    (tmp_path / "conf.d" / "2.conf").write_text("timeout 2\n")
    (tmp_path / "conf.d" / "3.other").write_text("timeout 3\n")
    config = f"""
        dir {tmp_path}
        include conf.d/*.conf
        include {tmp_path}/conf.d/[4-9].*
        include nosuch/*.conf
    """
    return make(config=config)


def test_all_files_that_a_pattern_names_are_included(server: ServerProcess) -> None:
    assert server.do("CONFIG", "GET", "timeout").endswith(b"\r\n2\r\n")
    assert server.do("CONFIG", "GET", "maxmemory").endswith(b"\r\n1048576\r\n")


def test_bytes_after_the_end_of_an_rdb_file_are_ignored(server: ServerProcess) -> None:
    server.ok("SET", "key", "value")
    server.ok("SAVE")
    server.kill()
    with (server.folder / "dump.rdb").open("ab") as file:
        file.write(b"more" * 100_000)
    server.start()
    assert server.do("GET", "key") == b"$5\r\nvalue\r\n"


def test_an_empty_dbfilename_disables_loading_and_fails_saves(server: ServerProcess) -> None:
    server.ok("SAVE")
    server.kill()
    server.start("--dbfilename", "")
    server.ok("SET", "key", "value")
    assert server.do("SAVE").startswith(b"-ERR")
    assert server.do("BGSAVE") == b"+Background saving started\r\n"
    server.wait_for("persistence", "rdb_last_bgsave_status", "err")
    assert [path.name for path in server.folder.glob("*.rdb")] == ["dump.rdb"]
