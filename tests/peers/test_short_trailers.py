"""Earlier releases, Redis and Valkey load an AOF with short trailers, and this release what they append."""

import pytest

from tests.support.peers import PEERS, peer_program
from tests.support.process import output_of
from tests.support.releases import FIRST_CHECKSUMMED, LAST_WITHOUT_JSON, node_command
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


def write(primary, replica):
    """Leaves a run open, which the cron would end."""
    for server in (primary, replica):
        server.run("DEBUG PAUSE-CRON 1")
    primary.run(*["INCR n", "WAIT 1 0"] * 20)


def stop(server, how):
    if how == "stop":
        server.run("DEBUG PAUSE-CRON 0")
        server.shutdown()
    server.kill()
    if how == "tear":
        assert not increment(server).read_bytes().splitlines()[-1].startswith(b"#SUM:")
        with increment(server).open("ab") as file:
            file.write(b"*2\r\n$4\r\nIN")


@pytest.mark.parametrize("how", ["tear", "kill", "stop"])
@pytest.mark.parametrize("release", [LAST_WITHOUT_JSON, FIRST_CHECKSUMMED], ids=lambda value: value[:8])
@pytest.mark.ci_cases(3)
def test_a_downgrade_and_an_upgrade_keep_all_writes(launch, release, how):
    primary, replica = pair(launch)
    for count, command in ((20, node_command(release)), (40, command_of(STARLING)), (60, primary.command)):
        write(primary, replica)
        for server in (replica, primary):
            stop(server, how if count == 20 else "kill")
        for server in (replica, primary):
            server.command = command
            server.start()
            assert server.do("GET", "n") == b"$2\r\n%d\r\n" % count
            assert "Wrong AOF checksum" not in server.log
        replica.catch_up(primary)
        replica.wait_for("persistence", "aof_rewrite_in_progress", "0")
        assert count == 20 or primary.info("stats", "sync_full") == "0"


def test_release_1_2_continues_from_a_clean_stop(launch):
    primary, replica = pair(launch)
    write(primary, replica)
    stop(replica, "stop")
    primary.run("DEBUG PAUSE-CRON 0", "INCR n")
    replica.command = node_command(LAST_WITHOUT_JSON)
    assert "wrong checksum" not in output_of(*replica.command[:-1], "check-aof", replica.folder / MANIFEST)
    replica.start()
    replica.catch_up(primary)
    assert (primary.info("stats", "sync_full"), replica.do("GET", "n")) == ("1", b"$2\r\n21\r\n")


def test_release_1_2_serves_no_stream_without_the_run(launch):
    primary, replica = pair(launch)
    write(primary, replica)
    stop(replica, "stop")
    primary.run(*["INCR n"] * 20, "SET large " + "x" * 100_000)
    stop(primary, "stop")
    primary.command = node_command(LAST_WITHOUT_JSON)
    primary.start()
    replica.start()
    primary.wait_for_log("can't serve it from the AOF")
    replica.catch_up(primary)
    assert replica.do("GET", "n") == b"$2\r\n40\r\n"


@pytest.mark.parametrize("peer", [REDIS_7_0, *PEERS])
def test_a_peer_repairs_loads_and_extends_a_run(launch, peer):
    command_of(peer)
    tool = "redis-check-aof" if peer == REDIS_7_0 else peer_program(peer, "check-aof")
    primary, replica = pair(launch)
    write(primary, replica)
    stop(primary, "tear")
    output_of(tool, "--fix", primary.folder / MANIFEST, input="y\n")
    for count, kind in enumerate((peer, STARLING), 21):
        primary.command = command_of(kind)
        primary.start()
        assert primary.do("INCR", "n") == b":%d\r\n" % count
        primary.kill()
    assert "does not end with a checksum" in primary.log
