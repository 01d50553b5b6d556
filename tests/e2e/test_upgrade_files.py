"""Opens the files that self-managing clusters of earlier releases have left in the middle of their work."""

from __future__ import annotations

import signal
import subprocess
from types import SimpleNamespace

import pytest

from starling.tools.cli import main
from starling.tools.lib.client.connection import config
from starling.tools.lib.errors import AdminError
from starling.tools.lib.health.autopilot_status import read_status
from starling.tools.lib.local.processes import NODE_COMMAND
from tests.e2e.managed import SeededCluster
from tests.e2e.unsharded import UnshardedCluster
from tests.peers.content import content
from tests.peers.workloads import EVERY_TYPE, FIELD_EXPIRY, LIBRARY, STREAM_STATE
from tests.support import releases
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(900)]

FLUSHES = [("FLUSHALL",), ("FUNCTION", "FLUSH")]


def persistence(appendonly):
    return {"appendonly": appendonly, "shutdown-on-sigterm": "nosave" if appendonly == "yes" else "save"}


def wait_for_reads(cluster, *ports):
    """A new primary of an older release can lack its read lease for a quarter of the node timeout."""
    until("reads", lambda: [cluster.client(port).call("KEYS", "none") for port in ports], despite=AdminError)


def fill(cluster):
    wait_for_reads(cluster, *primary_ports(cluster))
    with cluster.redis() as client:
        for command in (*EVERY_TYPE, *FIELD_EXPIRY, *STREAM_STATE):
            name, *args = command.split()
            key = args[{"XGROUP": 1, "XREADGROUP": -2}.get(name, 0)]
            cluster.client(client.get_node_from_key(key).port).call(name, *args)
        client.mset_nonatomic({f"key:{number}": number for number in range(300)})
        client.function_load(LIBRARY)


def content_of(ports):
    """Returns what these primaries hold together. No key may be visible on two of them."""
    parts = [content(SimpleNamespace(port=port), databases=1) for port in ports]
    found = {key: value for part in parts for key, value in part.items()}
    assert len(found) - 1 == sum(len(part) - 1 for part in parts)
    return found


def primary_ports(cluster):
    return [each.address[1] for each in cluster.primaries()]


def settings(cluster, port):
    status = read_status(cluster.client(port))
    return status.myself, status.cluster_id, status.shape, status.paused, status.drained, status.revision


def offset_of(cluster, port):
    with cluster.redis_to(port) as client:
        return client.info("replication")["master_repl_offset"]


def saved_variables(cluster, port):
    return (cluster.node_dir(port).folder / "nodes.conf").read_text().splitlines()[-1].split()


def leave_a_hand_over_undecided(cluster, source, target):
    """Stops all nodes after the source has committed to moving 3,000 slots to a spare, and returns those.

    The spare is no voter, so with the other two shards stopped it gets no majority for its claim.
    """
    first = min(source.slots) + 1
    source_port, replica_port = source.address[1], cluster.replica_of(source).address[1]
    remaining = (source_port, replica_port, target.port)
    for port in remaining:
        cluster.client(port).call("CONFIG", "SET", "cluster-node-timeout", "60000", "cluster-write-acks", "0")
    cluster.terminate(*(port for port in cluster.running_ports() if port not in remaining))
    request = ("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", first, first + 2999, "NODE", target.id)
    cluster.client(source_port).call(*request)
    until("the commit", lambda: "migrations" in saved_variables(cluster, source_port))
    cluster.terminate(*remaining)
    return set(range(first, first + 3000))


@pytest.mark.parametrize(
    ("release", "appendonly"),
    [(releases.FIRST_SELF_MANAGING, "no"), *((each, "yes") for each in releases.SELF_MANAGING)],
    ids=lambda value: value[:8],
)
@pytest.mark.ci_cases(2)
def test_the_files_and_the_backup_of_a_cluster_open_whole(tmp_path, release, appendonly):
    old_command = releases.node_command(release)
    options = {"cluster-node-timeout": "5000", **persistence(appendonly)}
    with SeededCluster(tmp_path / "nodes", 7, tls=False, command=old_command, **options) as cluster:
        spare = next(one for one in cluster.wait_for_shape(3, spares=1).members if one.role == "spare")
        cluster.wait_until_ok()
        assert main(["pause", cluster.address]) == 0
        fill(cluster)
        expected, ports = content_of(primary_ports(cluster)), cluster.running_ports()
        until("the pause", lambda: all(read_status(cluster.client(port)).paused for port in ports))
        before = [settings(cluster, port) for port in ports]
        source, owner, importer = cluster.primaries()
        offsets = {port: offset_of(cluster, port) for port in primary_ports(cluster)}
        subprocess.run([*old_command[:-1], "backup", cluster.address, "backup"], cwd=tmp_path, check=True)
        open_slot = min(owner.slots)
        cluster.client(importer.address[1]).call("CLUSTER", "SETSLOT", open_slot, "IMPORTING", owner.id)
        cluster.client(owner.address[1]).call("CLUSTER", "SETSLOT", open_slot, "MIGRATING", importer.id)
        moving = leave_a_hand_over_undecided(cluster, source, spare)

        cluster.local._command = NODE_COMMAND
        for port, offset in offsets.items():
            cluster.restart(port)
            assert offset_of(cluster, port) >= offset > 0
        cluster.restart(*set(ports) - offsets.keys())
        until("the hand-over", lambda: cluster.myself(spare.port).slots == moving, 60)
        assert [settings(cluster, port) for port in ports] == before
        assert f"[{open_slot}->-" in "".join(cluster.client(port).text("CLUSTER", "NODES") for port in ports)
        assert main(["fix", cluster.address]) == 0
        cluster.wait_until_ok()
        assert content_of(primary_ports(cluster)) == expected

        # The former spare has no replica.
        cluster.client(spare.port).call("CONFIG", "SET", "cluster-write-acks", "0")
        with cluster.redis() as client:
            client.flushall()
            client.function_flush()
        assert main(["restore", cluster.address, str(tmp_path / "backup"), "--yes"]) == 0
        assert content_of(primary_ports(cluster)) == expected


def start_import(client):
    """Fills three databases, as `starling import` does."""
    client.call("CLUSTER", "IMPORT", "START")
    client.call("CLUSTER", "IMPORTAPPLY", 0, 3, "FUNCTION", "LOAD", LIBRARY)
    for database in (0, 1, 15):
        for command in (*EVERY_TYPE, *FIELD_EXPIRY, *STREAM_STATE, f"SET database {database}"):
            client.call("CLUSTER", "IMPORTAPPLY", database, len(command.split()), *command.split())


def all_databases(port):
    return content(SimpleNamespace(port=port), databases=16)


@pytest.mark.parametrize(
    ("release", "appendonly", "stage"),
    [
        (releases.FIRST_UNSHARDED, "no", "copying"),
        (releases.LATEST, "yes", "complete"),
        (releases.FIRST_UNSHARDED, "yes", "complete"),
        (releases.FIRST_SHARING, "no", "complete"),
        (releases.FIRST_CHECKSUMMED, "yes", "complete"),
        (releases.LAST_WITHOUT_JSON, "yes", "complete"),
    ],
    ids=lambda value: value[:8],
)
@pytest.mark.ci_cases(2)
def test_the_files_and_the_backup_of_an_unsharded_cluster_open_whole(tmp_path, release, appendonly, stage):
    old_command = releases.node_command(release)
    options = {"cluster-node-timeout": "5000", **persistence(appendonly)}
    with UnshardedCluster(tmp_path / "nodes", command=old_command, **options) as cluster:
        primary, replicas = cluster.wait_for_roles()
        wait_for_reads(cluster, primary)
        ports = [*replicas, primary]
        client = cluster.client(primary)
        start_import(client)
        client.call("CLUSTER", "IMPORT", "END", "FORCE")
        backed_up = all_databases(primary)
        subprocess.run([*old_command[:-1], "backup", cluster.address, "backup"], cwd=tmp_path, check=True)
        client.call_all(FLUSHES)
        start_import(client)
        if stage == "complete":
            client.call("CLUSTER", "IMPORT", "COMPLETE")
        expected, voters = all_databases(primary), cluster.status().voters
        assert expected[15, b"database"][0] == b"15"
        until("the settings to spread", lambda: len({settings(cluster, port)[-1] for port in ports}) == 1)
        before = [settings(cluster, port) for port in ports]
        cluster.terminate(*ports)

        cluster.local._command = NODE_COMMAND
        # The replicas start first, so that they show what they have loaded.
        for port in ports:
            cluster.restart(port)
            assert read_status(cluster.client(port)).voters == voters
            assert f"import_stage:{stage}" in cluster.client(port).text("INFO", "cluster")
            assert "db15:" in cluster.client(port).text("INFO", "keyspace")
        primary, _ = cluster.wait_for_roles()
        assert [settings(cluster, port) for port in ports] == before
        client = cluster.client(primary)
        until("writes", lambda: client.pipeline([("CLUSTER", "IMPORT", "END", "FORCE")]) == [b"OK"])
        assert all_databases(primary) == expected

        client.call_all(FLUSHES)
        assert main(["restore", cluster.address, str(tmp_path / "backup"), "--yes"]) == 0
        assert all_databases(primary) == backed_up


def test_two_crashed_nodes_of_1_0_serve_with_their_shared_state_and_complete_files(tmp_path):
    old_command = releases.node_command(releases.FIRST_SHARING)
    options = {"cluster-node-timeout": "3000", "appendfsync": "always"}
    with UnshardedCluster(tmp_path / "nodes", command=old_command, **options) as cluster:
        primary, replicas = cluster.wait_for_roles()
        wait_for_reads(cluster, primary)
        client = cluster.client(primary)
        client.call("CLUSTER", "SHARED", "ACL", "SETUSER", "app", "on", ">password", "~app:*", "+get")
        client.call("CLUSTER", "SHARED", "CONFIG", "SET", "slowlog-max-len", "77")
        client.call("CLUSTER", "SHARED", "FUNCTION", "LOAD", LIBRARY)
        client.call_all([command.split() for command in (*EVERY_TYPE, *FIELD_EXPIRY, *STREAM_STATE)])
        expected, users = all_databases(primary), client.call("ACL", "LIST")
        subprocess.run([*old_command[:-1], "backup", cluster.address, "backup"], cwd=tmp_path, check=True)
        cluster.signal(primary, signal.SIGSTOP)  # It must not shrink the in-sync set.
        cluster.kill(*replicas, primary)

        cluster.local._command = NODE_COMMAND
        cluster.restart(*replicas)
        write = [("SET", "probe", ""), ("DEL", "probe")]
        [elected] = until(
            "writes",
            lambda: [port for port in replicas if cluster.client(port).pipeline(write) == [b"OK", 1]],
        )
        client = cluster.client(elected)
        assert all_databases(elected) == expected
        assert (client.call("ACL", "LIST"), config(client, "slowlog-max-len")) == (users, "77")

        cluster.restart(primary)
        client = cluster.client(cluster.wait_for_roles()[0])
        client.call("CLUSTER", "SHARED", "ACL", "DELUSER", "app")
        assert main(["restore", cluster.address, str(tmp_path / "backup"), "--with-settings", "--yes"]) == 0
        assert client.call("ACL", "LIST") == users


@pytest.mark.parametrize("release", releases.SHARING[:3], ids=lambda value: value[:8])
@pytest.mark.parametrize(("acks", "fsync"), [("1", "always"), ("0", "everysec")])
@pytest.mark.ci_cases(1)
def test_a_downgrade_after_a_crash_prefers_no_older_replica(tmp_path, release, acks, fsync):
    """The older release must find the position of the last write in the files of the killed nodes."""
    options = {"cluster-write-acks": acks, "appendfsync": fsync, "enable-debug-command": "yes"}
    with UnshardedCluster(tmp_path, **options, **persistence("yes")) as cluster:
        primary, (stopped, other) = cluster.wait_for_roles()
        for port in (primary, other):
            cluster.client(port).call("DEBUG", "PAUSE-CRON", "1")
        for count in range(1, 41):
            assert cluster.client(primary).call("INCR", "n") == count
            if count == 20:
                cluster.terminate(stopped)
        cluster.kill(primary, other)
        for count, command in enumerate((releases.node_command(release), NODE_COMMAND), 41):
            cluster.local._command = command
            cluster.restart(stopped, other, primary)
            owner, replicas = cluster.wait_for_roles()
            wait_for_reads(cluster, owner)
            assert cluster.client(owner).call("INCR", "n") == count
            cluster.kill(owner, *replicas)


def test_a_downgrade_after_a_crash_elects_no_damaged_copy(tmp_path):
    options = {"cluster-write-acks": "0", "enable-debug-command": "yes"}
    with UnshardedCluster(tmp_path, **options, **persistence("yes")) as cluster:
        primary, replicas = cluster.wait_for_roles()
        client = cluster.client(primary)
        until("the AOFs", lambda: client.call_all([("INCR", "n"), ("WAITAOF", 1, 2, 2000)])[1] == [1, 2])
        for port in cluster.ports:
            cluster.client(port).call("CONFIG", "SET", "appendfsync", "always")
        client.call("DEBUG", "PAUSE-CRON", "1")
        for value in ["other"] * 20 + ["intact"]:
            client.call_all([("SET", "key", value), ("WAITAOF", 1, 2, 0)])
        cluster.signal(primary, signal.SIGSTOP)
        cluster.kill(*replicas, primary)
        files = cluster.node_dir(primary).folder.glob("appendonlydir/*.incr.aof")
        (file,) = (each for each in files if b"intact" in each.read_bytes())
        file.write_bytes(file.read_bytes().replace(b"intact", b"broken"))
        cluster.local._command = releases.node_command(releases.LAST_WITHOUT_JSON)
        cluster.restart(primary, *replicas)
        owner, _ = cluster.wait_for_roles()
        wait_for_reads(cluster, owner)
        assert cluster.client(owner).call("GET", "key") == b"intact"


@pytest.mark.release
def test_the_short_trailers_of_a_crashed_cluster_are_verified(tmp_path):
    options = {"appendfsync": "always", "enable-debug-command": "yes", **persistence("yes")}
    with UnshardedCluster(
        tmp_path, command=releases.node_command(releases.CLUSTER_RUNS), **options
    ) as cluster:
        primary, replicas = cluster.wait_for_roles()
        cluster.client(primary).call("DEBUG", "PAUSE-CRON", "1")
        for _ in range(20):
            cluster.client(primary).call("INCR", "n")
        cluster.signal(primary, signal.SIGSTOP)
        cluster.kill(*replicas, primary)
        files = cluster.node_dir(primary).folder.glob("appendonlydir/*.incr.aof")
        assert any(b"#RUN:" in each.read_bytes() for each in files)
        cluster.local._command = NODE_COMMAND
        cluster.restart(primary, *replicas)
        owner, _ = cluster.wait_for_roles()
        wait_for_reads(cluster, owner)
        assert cluster.client(owner).call("INCR", "n") == 21
        assert "has every write that this node has acknowledged" in cluster.log(primary)
