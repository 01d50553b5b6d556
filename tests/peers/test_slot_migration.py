"""Replicates and backs up Redis 8.8 and Valkey 9.1 primaries during their atomic slot migration."""

from __future__ import annotations

from pathlib import Path

import pytest

from starling.protocol.keyslot import key_slot
from starling.tools.cli import main
from starling.tools.lib.local.ports import free_port
from tests.support.peers import NEWEST
from tests.support.server_process import STARLING, Launch, ServerProcess
from tests.support.waiting import until

pytestmark = pytest.mark.parity

AOF = ("--appendonly", "yes", "--appendfsync", "always")
SLOT = key_slot(b"b")
MOVING = {b"{b}%d" % number for number in range(100)}


def keys_of(server: ServerProcess) -> set[bytes]:
    return {child.text for child in server.client.call("KEYS", "*").children}


def two_shards(kind: str, launch: Launch) -> list[ServerProcess]:
    """The first shard has the MOVING keys and "f", the second has "a"."""
    buses = [str(free_port()), str(free_port())]
    nodes = [launch(kind, "--cluster-enabled", "yes", "--cluster-port", bus, *AOF) for bus in buses]
    nodes[0].run("CLUSTER ADDSLOTSRANGE 0 8191", "CLUSTER SET-CONFIG-EPOCH 1")
    nodes[1].run("CLUSTER ADDSLOTSRANGE 8192 16383", f"CLUSTER MEET 127.0.0.1 {nodes[0].port} {buses[0]}")
    for node in nodes:
        until("the cluster", lambda node=node: b"cluster_state:ok" in node.do("CLUSTER", "INFO"))
    nodes[0].run("SET f 1", *(f"SET {key.decode()} {'v' * 20_000}" for key in MOVING))
    nodes[1].run("SET a 1")
    return nodes


def migrate(source: ServerProcess, target: ServerProcess) -> None:
    if source.kind.startswith("redis"):
        target.run(f"CLUSTER MIGRATION IMPORT {SLOT} {SLOT}")
    else:
        target_id = target.client.call("CLUSTER", "MYID").text.decode()
        source.run(f"CLUSTER MIGRATESLOTS SLOTSRANGE {SLOT} {SLOT} NODE {target_id}")


@pytest.mark.parametrize("kind", NEWEST)
def test_a_cancelled_and_a_completed_migration(
    kind: str, launch: Launch, ours: ServerProcess, tmp_path: Path
) -> None:
    source, target = two_shards(kind, launch)
    of_source, of_target = ours, launch(STARLING)
    of_target.replicate(target)

    source.run("CONFIG SET rdb-key-save-delay 200000")
    migrate(source, target)
    until("the first keys", lambda: len(keys_of(of_target)) > 1)
    target.run("SAVE")
    of_source.load(target)
    assert keys_of(of_source) == {b"a"}
    if kind == "redis-8.8":
        target.run("CLUSTER MIGRATION CANCEL ALL")
    else:
        source.run("CLUSTER CANCELSLOTMIGRATIONS")
    until("the rollback", lambda: keys_of(of_target) == {b"a"})

    source.run("CONFIG SET rdb-key-save-delay 0")
    of_source.replicate(source)
    source.run("CONFIG SET rdb-key-save-delay 2000")
    migrate(source, target)
    assert main(["backup", f"127.0.0.1:{source.port}", str(tmp_path / "backup")]) == 0
    until("the keys to leave", lambda: keys_of(of_source) == {b"f"})
    of_target.catch_up(target)
    assert keys_of(of_target) == {b"a", *MOVING}
    assert keys_of(launch(STARLING, *AOF, files=target.folder)) == {b"a", *MOVING}

    if kind == "valkey-9.1":
        target.run(f"CLUSTER FLUSHSLOT {SLOT}")
        until("the flush", lambda: keys_of(of_target) == {b"a"})
    assert "Failed to apply" not in of_source.log + of_target.log

    of_source.reset()
    assert main(["restore", f"127.0.0.1:{of_source.port}", str(tmp_path / "backup"), "--yes"]) == 0
    assert keys_of(of_source) == {b"a", b"f", *MOVING}
