"""Offers Starling the Redis 8.8 types that it cannot hold. It must name the key and keep its own data."""

from __future__ import annotations

import pytest

from starling.tools.check_files.rdb import check_rdb
from tests.support.server_process import STARLING, Launch, ServerProcess
from tests.support.waiting import until

pytestmark = pytest.mark.parity

COMMANDS = {"vectorset": "VADD odd VALUES 2 1 2 e"}


@pytest.mark.parametrize("type_name", COMMANDS)
def test_the_key_and_its_type_are_named(type_name: str, launch: Launch, ours: ServerProcess) -> None:
    peer = launch("redis-8.8", "--appendonly", "yes", "--appendfsync", "always")
    peer.run("SET a 1", COMMANDS[type_name], "SET b 2", "SAVE")
    reason = f"key 'odd' in DB 0 has type {type_name}"
    for appendonly, text in (("no", reason), ("yes", f"key 'odd' of the unsupported type {type_name}")):
        failed = launch(STARLING, "--appendonly", appendonly, files=peer.folder, wait=False)
        assert (failed.exit_code(), text in failed.log) == (1, True)

    lines: list[str] = []
    found = check_rdb(peer.folder / "dump.rdb", 0, lines.append)
    assert (found.keys, found.unsupported) == (2, 1)
    assert all(text in "\n".join(lines) for text in (reason, "Checksum OK"))
    assert "--- RDB ERROR DETECTED ---" not in lines

    ours.run("SET odd mine")
    reply = peer.do("MIGRATE", "127.0.0.1", ours.port, "odd", 0, 30_000, "REPLACE")
    assert f"key 'odd' has the unsupported type {type_name}".encode() in reply

    for load in ("disabled", "swapdb"):
        ours.run(
            "REPLICAOF NO ONE", f"CONFIG SET repl-diskless-load {load}", f"REPLICAOF 127.0.0.1 {peer.port}"
        )
        until("the refusal", lambda: reason in ours.info("replication", "master_sync_error"))
        assert int(ours.info("replication", "master_sync_retry_seconds")) >= 5
        assert ours.run("MGET odd a") == b"*2\r\n$4\r\nmine\r\n$-1\r\n"


def test_an_unknown_command_in_the_stream_is_reported(launch: Launch, ours: ServerProcess) -> None:
    peer = launch("redis-8.8")
    ours.replicate(peer)
    peer.run(COMMANDS["vectorset"])
    ours.catch_up(peer)
    assert all(text in ours.info("replication", "slave_apply_error") for text in ("VADD", "odd"))
