"""Starling, Redis and Valkey load an AOF with short trailers, and Starling what the others append."""

import pytest

from tests.support.peers import PEERS, peer_program
from tests.support.process import output_of
from tests.support.server_process import REDIS_7_0, STARLING, command_of

pytestmark = pytest.mark.parity

AOF = ("--appendonly", "yes", "--appendfsync", "no")
MANIFEST = "appendonlydir/appendonly.aof.manifest"


def increment(server):
    return max(server.folder.glob("appendonlydir/appendonly*.incr.aof"))


def pair(launch):
    primary = launch(STARLING, *AOF)
    replica = launch(STARLING, *AOF, "--replicaof", "127.0.0.1", str(primary.port))
    replica.catch_up(primary)
    replica.wait_for("persistence", "aof_rewrite_in_progress", "0")
    return primary, replica


def write(primary):
    primary.run(*["INCR n", "WAIT 1 0"] * 20)


def stop(server, how):
    if how == "stop":
        server.shutdown()
    server.kill()
    if how == "tear":
        assert not increment(server).read_bytes().splitlines()[-1].startswith(b"#SUM:")
        with increment(server).open("ab") as file:
            file.write(b"*2\r\n$4\r\nIN")


@pytest.mark.parametrize("how", ["tear", "kill", "stop"])
def test_restarts_in_a_run_keep_all_writes(launch, how):
    primary, replica = pair(launch)
    for count in (20, 40):
        write(primary)
        for server in (replica, primary):
            stop(server, how if count == 20 else "kill")
        for server in (replica, primary):
            server.start()
            assert server.do("GET", "n") == b"$2\r\n%d\r\n" % count
            assert "Wrong AOF checksum" not in server.log
        replica.catch_up(primary)
        replica.wait_for("persistence", "aof_rewrite_in_progress", "0")
        assert count == 20 or primary.info("stats", "sync_full") == "0"


@pytest.mark.parametrize("peer", [REDIS_7_0, *PEERS])
def test_a_peer_repairs_loads_and_extends_a_run(launch, peer):
    command_of(peer)
    tool = "redis-check-aof" if peer == REDIS_7_0 else peer_program(peer, "check-aof")
    primary, _ = pair(launch)
    write(primary)
    stop(primary, "tear")
    output_of(tool, "--fix", primary.folder / MANIFEST, input="y\n")
    for count, kind in enumerate((peer, STARLING), 21):
        primary.command = command_of(kind)
        primary.start()
        assert primary.do("INCR", "n") == b":%d\r\n" % count
        primary.kill()
    assert "does not end with a checksum" in primary.log
