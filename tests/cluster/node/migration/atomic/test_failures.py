"""Tests of atomic slot migrations that are refused, cancelled or interrupted, and of who may start one."""

import pytest

from starling.cluster.node.migration.atomic import exporting
from starling.cluster.spec.command import COMMANDS
from starling.protocol.resp.types import ErrorReply
from starling.tools.sim.nodes.cluster import PORT, SimCluster
from tests.cluster.node.migration.moving import TAG, Moving
from tests.cluster.node.simulated import logged
from tests.support.managed import id_of

pytestmark = pytest.mark.slow

FORGED_ID = "f" * 40


def is_forked(moving):
    return b"slot_migration_fork_in_progress:1" in moving.source.call("INFO", "persistence")


@pytest.mark.parametrize("side", ["source", "target"])
def test_a_cancelled_move_kills_its_child_and_does_not_block_the_next(monkeypatch, side):
    """Valkey leaked the child, or crashed on what was left in its pipe (valkey-io/valkey#4546, #2721)."""
    monkeypatch.setattr(exporting, "READ_AHEAD_BYTES", 1000)
    moving = Moving(replicas=1)
    moving.fill(1000, 1000)
    moving.start_slowly()
    assert is_forked(moving)
    assert getattr(moving, side).call("CLUSTER", "MIGRATION", "CANCEL", "ID", moving.id) == 1
    moving.fail(b"canceled")
    assert moving.status(moving.source)["state"] == b"canceled"
    assert not is_forked(moving)
    assert moving.stored(moving.target_replica) == 0
    moving.speed_up()
    moving.move()
    assert moving.target.call("DBSIZE") == 1000


@pytest.mark.parametrize("side", ["source", "target"])
@pytest.mark.parametrize("command", [("FLUSHALL",), ("DEBUG", "RELOAD")])
def test_replacing_the_data_fails_the_move(side, command, moving):
    """Redis went on with a move after its data set was replaced (redis/redis#15377)."""
    moving.start_slowly()
    assert getattr(moving, side).call(*command) == b"OK"
    assert moving.fail().startswith("The data was")
    assert moving.source.call("DBSIZE") == (0 if (side, command) == ("source", ("FLUSHALL",)) else 100)


def test_a_renamed_flushall_fails_the_move_too(monkeypatch):
    monkeypatch.setitem(COMMANDS, b"wipe", COMMANDS[b"flushall"])
    moving = Moving()
    moving.start_slowly()
    assert moving.target.call("WIPE") == b"OK"
    assert moving.fail() == "The data was flushed"


def test_a_write_that_is_propagated_as_a_disabled_command_does_not_fail_the_move(monkeypatch):
    build = SimCluster.options

    def options(self, **overrides):
        built = build(self, **overrides)
        built.set("rename-command", ["DEL", ""])
        return built

    monkeypatch.setattr(SimCluster, "options", options)
    moving = Moving()
    moving.start_slowly()
    assert moving.source.call("PEXPIREAT", f"{TAG}0", "1") == 1
    moving.speed_up()
    moving.complete()
    assert moving.stored(moving.target) == 99


def test_flushing_an_imported_slot_on_the_target_cannot_lose_keys(moving):
    moving.start_slowly()
    assert moving.target.call("CLUSTER", "FLUSHSLOT", "0") == b"OK"
    moving.speed_up()
    moving.end()
    assert moving.source.call("DBSIZE") + moving.target.call("DBSIZE") == 100


def test_a_target_that_is_reset_keeps_no_imported_key(moving):
    moving.target = moving.cluster.add_host()
    assert moving.target.call("CLUSTER", "MEET", moving.source.host, str(PORT)) == b"OK"
    moving.until(lambda: all(len(host.node.core.members.ids) == 4 for host in moving.cluster.hosts))
    moving.settle()
    moving.start_slowly()
    assert moving.target.call("CLUSTER", "RESET") == b"OK"
    assert moving.stored(moving.target) == 0
    moving.until(lambda: moving.status(moving.source)["state"] == b"failed")
    assert moving.source.call("DBSIZE") == 100


def test_a_lost_connection_fails_the_move(moving):
    moving.start_slowly()
    assert moving.source.call("CLIENT", "KILL", "FLAGS", "E") == 1
    assert "connection" in moving.fail()


@pytest.mark.parametrize(
    "command",
    [
        "CLIENT KILL TYPE normal",
        "CLIENT KILL SKIPME yes",
        "CLIENT KILL MAXAGE 1",
        "CLIENT KILL LADDR {host}:7000",
        "CLIENT KILL NOT-TYPE replica",
        "CLIENT KILL TYPE normal USER default",
        "CLIENT PAUSE 4000 ALL",
        "CONFIG SET timeout 1",
        "CONFIG SET maxmemory-clients 1",
    ],
)
def test_what_is_aimed_at_clients_spares_the_link_of_a_move(command):
    moving = Moving(repl_timeout="2")
    moving.start_slowly()
    moving.run(1100)
    source = moving.source
    moving.cluster.send(source.host, *command.format(host=source.host).split())
    moving.run(5000)
    moving.complete()


def test_the_link_of_a_move_is_listed_but_not_as_a_normal_client(moving):
    moving.start_slowly()
    assert b" flags=E " in moving.source.call("CLIENT", "LIST")
    assert b"cmd=replconf" not in moving.source.call("CLIENT", "LIST", "TYPE", "normal")
    assert moving.source.call("CLIENT", "KILL", "USER", "default")
    assert "connection" in moving.fail()


def test_killing_normal_clients_spares_a_handshake(moving):
    moving.start()
    sessions = moving.source.node.server.sessions
    moving.until(lambda: any(each.last_command == "replconf" for each in sessions.values()))
    moving.target.world.pause()
    assert moving.source.call("CLIENT", "KILL", "TYPE", "normal") == 0
    moving.target.world.resume()
    moving.complete()


def test_a_failed_fork_fails_the_move(monkeypatch):
    def refuse(*_args):
        raise MemoryError

    moving = Moving()
    moving.fill(1)
    monkeypatch.setattr(moving.source.world, "fork_stream", refuse)
    moving.start()
    assert moving.fail() == "Can't fork: Cannot allocate memory"


def test_buffered_writes_are_bounded(moving):
    moving.configure(moving.source, "client-output-buffer-limit", "replica 50kb 0 0")
    moving.start_slowly()
    moving.client(moving.source).pipeline(*[["SET", f"{TAG}0", "x" * 10_000]] * 10)
    assert "client-output-buffer-limit" in moving.fail()
    assert moving.source.node.server.waiting_bytes() == 0


def test_the_unsent_snapshot_does_not_count_toward_maxmemory(moving):
    moving.start_slowly()
    moving.until(lambda: moving.source.node.server.waiting_bytes() > 0)
    moving.speed_up()
    moving.complete()
    assert moving.source.node.server.waiting_bytes() == 0


def test_a_move_that_cannot_catch_up_with_the_writes_fails():
    moving = Moving(cluster_slot_migration_sync_buffer_drain_timeout="500")
    moving.start_slowly()
    client = moving.client(moving.source)
    for _ in range(200):
        client.send("SET", f"{TAG}0", "x" * 2000)
        moving.run(100)
        if not moving.source.node.core.slot_map.migrations:
            break
    assert moving.fail() == "The target is not catching up with the writes"


def test_a_target_without_enough_memory_refuses_before_it_takes_a_key(moving):
    moving.fill(100, 10_000)
    used = moving.target.node.server.memory.limited_bytes()
    moving.configure(moving.target, "maxmemory", used + 500_000)
    moving.start()
    assert moving.fail().startswith("OOM ")
    assert moving.status(moving.target)["sent_keys"] == 0
    assert moving.status(moving.source)["last_error"].startswith(b"OOM ")
    moving.configure(moving.target, "maxmemory", used + 5_000_000)
    moving.move()


@pytest.mark.parametrize("starter", ["source", "target"])
def test_a_target_without_its_required_replicas_refuses_and_both_sides_know_why(starter, moving):
    moving.configure(moving.target, "min-replicas-to-write", 1)
    if starter == "target":
        moving.start()
    else:
        moving.source.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", "0", "10", "NODE", id_of(moving.target))
    assert moving.fail().startswith("NOREPLICAS ")
    for host in (moving.source, moving.target):
        assert [task.error.split()[0] for task in host.node.cluster.migrations.tasks()] == ["NOREPLICAS"]
        assert logged(host, "NOREPLICAS")


def test_a_paused_target_imports_nothing(moving):
    moving.start_slowly()
    assert moving.target.call("CLIENT", "PAUSE", "100000", "WRITE") == b"OK"
    stored = moving.stored(moving.target)
    moving.speed_up()
    moving.run(1000)
    assert moving.stored(moving.target) == stored
    assert not moving.source.node.core.slot_map.held_slots
    assert moving.target.call("CLIENT", "UNPAUSE") == b"OK"
    moving.complete()


def test_the_nodes_need_only_the_permissions_of_a_replica(moving):
    """Valkey's import failed with restricted default and replication users (valkey-io/valkey#2783)."""
    moving.fill(5)
    for host in (moving.source, moving.target):
        assert host.call("ACL", "SETUSER", "repl", "on", ">secret", "+replconf", "+psync", "+ping") == b"OK"
        assert host.call("ACL", "SETUSER", "default", "resetkeys", "-@write", "-replconf") == b"OK"
    moving.start()
    assert moving.fail().startswith("NOPERM")
    for host in (moving.target, moving.source):
        assert host.call("CONFIG", "SET", "masteruser", "repl", "masterauth", "wrong") == b"OK"
        moving.configure(moving.target, "masterauth", "secret")
    moving.start()
    assert moving.fail().startswith("WRONGPASS")
    moving.configure(moving.source, "masterauth", "secret")
    moving.move()
    assert moving.target.call("DBSIZE") == 5


def test_a_client_cannot_start_or_disturb_a_move_with_the_internal_requests(moving):
    source, target = moving.source, moving.target

    def request(host, *args):
        return host.call("REPLCONF", "slot-migration", *args)

    assert isinstance(request(source, "REQUEST", FORGED_ID, id_of(target), "1", "0"), ErrorReply)
    assert isinstance(request(target, "OFFER", FORGED_ID, id_of(source), "1", FORGED_ID, "0"), ErrorReply)
    for malformed in (["PULL", "x"], ["REQUEST", FORGED_ID, id_of(target), "-1", "0"], ["ACK", FORGED_ID]):
        assert request(source, *malformed) == b"ERR syntax error"
    for host in (source, target):
        assert host.call("CLUSTER", "MIGRATION", "STATUS", "ALL") == []
        assert not host.node.core.slot_map.migrations

    moving.start_slowly()
    assert isinstance(request(source, "PULL", moving.id, FORGED_ID, "0"), ErrorReply)
    prefix = ["REPLCONF", "slot-migration"]
    moving.client(source).send_all(
        [*prefix, "ABORT", moving.id, "no"], [*prefix, "ACK", moving.id, 1 << 40, 1 << 40]
    )
    moving.speed_up()
    moving.complete()
