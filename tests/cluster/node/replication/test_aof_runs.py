"""A run of short trailers proves as much as full ones do."""

import pytest

from starling.protocol.aof import ANNOTATION_BYTES_MAX
from starling.protocol.aof_trailers import TRAILER, UNTRACKED, parse_trailer, run_header
from starling.protocol.resp.primitives import encode_command
from starling.tools.cli import main
from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.replication.aof_files import Nodes, append_unsynced, edit, increments
from tests.cluster.node.simulated import logged, standalone, start_all

pytestmark = pytest.mark.slow
LOOKALIKES = (b"\r\n#c41?abcde", run_header(7, 3, is_primary=True)[:-2])


def aof(host):
    return host.disk.contents[increments(host)[-1]]


def is_in_run(host):
    return parse_trailer(aof(host), len(aof(host))).database < 0


def open_run(nodes, values=(b"v",) * 12):
    client = nodes.client(nodes.primary.host)
    client.call("SELECT", "2")
    for value in values:
        client.call("APPEND", "text", value)
    assert all(map(is_in_run, nodes.alive()))


def pair(**settings):
    """Starts a primary and its replica outside cluster mode."""
    cluster, (primary, replica) = standalone(2, appendonly="yes", repl_diskless_sync_delay="0", **settings)
    replica.call("REPLICAOF", primary.host, str(PORT))
    cluster.run(2000)
    primary.call("SET", "first", "write")
    return cluster


@pytest.mark.parametrize("start", [pair, Nodes])
@pytest.mark.parametrize("fsync", ["everysec", "always"])
def test_annotations_add_little_to_small_writes(start, fsync):
    nodes = start(appendfsync=fsync)
    primary = next(host for host in nodes.hosts if host.node.server.replication.primary is None)
    before, client = [len(aof(host)) for host in nodes.hosts], nodes.client(primary.host)
    for number in range(1000):
        client.call("SET", f"key:{number:08}", "xxx")
    nodes.run(300)
    for host, size in zip(nodes.hosts, before, strict=True):
        assert 41_000 < len(aof(host)) - size <= 1.4 * 41_000


def test_occasional_writes_continue_a_run_across_pings():
    nodes = Nodes(repl_ping_replica_period="1")
    nodes.write(1)
    for _ in range(8):
        nodes.run(400)
        nodes.write(1)
        assert all(map(is_in_run, nodes.hosts))
    nodes.run(2500)
    nodes.stop("kill", *nodes.hosts)
    start_all(nodes.hosts)
    nodes.check()


@pytest.mark.parametrize("how", ["kill", "power cut"])
def test_a_crash_in_a_run_keeps_the_position_the_database_and_the_proof(how):
    nodes = Nodes(appendfsync="always")
    open_run(nodes, LOOKALIKES * 6)
    positions = [host.node.persistence.aof.synced_position() for host in nodes.hosts]
    nodes.stop(how, *nodes.hosts)
    start_all(nodes.hosts)
    for host, position in zip(nodes.hosts, positions, strict=True):
        assert host.node.persistence.data_set._aof_loader.position == position
        assert host.node.persistence.data_set._aof_end[0].database == 2
        assert logged(host, "has every write that this node has acknowledged")
    nodes.check()


def test_a_replica_is_served_from_runs():
    nodes = Nodes(repl_ping_replica_period="1")
    open_run(nodes)
    nodes.replica.crash()
    for _ in range(3):
        nodes.write_much()
        open_run(nodes, LOOKALIKES * 6)
    nodes.restart(*nodes.alive())
    nodes.replica.start()
    nodes.check()
    assert logged(nodes.owner(), "from the AOF")


@pytest.mark.parametrize(
    "rest",
    [b"*2", b"#c24?a", bytes(600), *(LOOKALIKES[1] + b"\r\n" + mark + b"#c2" for mark in (b"", UNTRACKED))],
    ids=range(5),
)
def test_only_the_torn_batch_of_a_run_is_dropped(rest):
    nodes = Nodes(appendfsync="no")
    open_run(nodes, LOOKALIKES * 6)
    whole = aof(nodes.replica)
    append_unsynced(nodes.replica, encode_command([b"INCR", b"torn"]) + rest)
    nodes.restart(nodes.replica)
    assert aof(nodes.replica).startswith(whole)
    nodes.check()


def test_a_truncated_run_has_the_position_of_its_last_trailer():
    (host, replica), offsets = pair(appendfsync="always").hosts, {}
    for _ in range(7):
        host.call("INCR", "n")
        offsets[len(aof(host))] = host.node.persistence.aof.synced_position().offset
    whole = aof(host)
    host.crash()
    replica.crash()
    for size in range(min(offsets), len(whole), 5):
        host.disk.contents[increments(host)[-1]] = whole[:size]
        host.disk.contents.pop("appendonlydir/appendonly.aof.0.synced", None)  # It would stop the start.
        host.start()
        expected = max(offset for end, offset in offsets.items() if end <= size)
        assert host.node.persistence.data_set._aof_loader.position.offset == expected
        host.crash()


@pytest.mark.parametrize("change", ["value", "header", "batch", "appended"])
def test_a_changed_run_needs_a_full_sync(change, tmp_path, capsys):
    nodes = Nodes()
    open_run(nodes, [b"v"] * 9 + [b"right", b"v"])
    replica, ends = nodes.replica, [each.end() for each in TRAILER.finditer(aof(nodes.replica))]
    if change == "appended":
        append_unsynced(replica, encode_command([b"SET", b"k", LOOKALIKES[0]]))
    replica.crash()
    edits = {"value": (b"right", b"wrong"), "header": (b"#RUN:", b"#RUN:1")}
    edits["batch"] = aof(replica)[ends[-3] : ends[-2]], b""
    if change in edits:
        edit(replica, *edits[change])
    (tmp_path / "aof").write_bytes(aof(replica))
    assert main(["check-aof", str(tmp_path / "aof")]) == (change in edits)
    replica.start()
    assert ("wrong checksum" in capsys.readouterr().out) == (change in edits)
    assert logged(replica, "Wrong AOF checksum") == (change in edits)
    nodes.check(full_syncs=1)


def test_a_run_ends_with_the_batch_that_makes_a_checkpoint_due():
    nodes = Nodes()
    open_run(nodes)
    client = nodes.client(nodes.primary.host)
    client.call("SELECT", "2")
    client.call("SET", "large", b"x" * 300_000)
    assert not is_in_run(nodes.primary)


def test_a_lookalike_before_the_last_fsync_does_not_hide_a_torn_batch():
    nodes = Nodes(appendfsync="everysec")
    nodes.primary.call("SET", "text", b"x" * ANNOTATION_BYTES_MAX + LOOKALIKES[0])
    nodes.run(2500)
    append_unsynced(nodes.replica, encode_command([b"INCR", b"torn"]) + b"*2")
    nodes.restart(nodes.replica)
    nodes.check()
