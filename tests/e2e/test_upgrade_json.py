"""Tests that JSON documents never reach a node of release 1.2, which cannot hold them."""

import json
import shutil
import subprocess

import pytest

from starling.protocol.keyslot import key_slot
from starling.tools.up.local import HOST
from starling.tools.up.processes import NODE_COMMAND
from tests.e2e.managed import SeededCluster
from tests.e2e.unsharded import UnshardedCluster
from tests.support import releases
from tests.support.waiting import until

pytestmark = pytest.mark.e2e

REFUSED = "JSON writes are refused"
NO_SYNC = "Can't SYNC: there are JSON keys"
OPTIONS = {"cluster-write-acks": "0", "shutdown-on-sigterm": "failover"}


@pytest.fixture
def old():
    return releases.node_command(releases.LAST_WITHOUT_JSON)


def test_no_kind_of_json_write_is_accepted_until_the_replica_is_upgraded(launch, old):
    primary, replica = launch("starling"), launch("starling", command=old)
    payload = primary.run("JSON.SET a $ 1", "DUMP a").partition(b"\r\n")[2][:-2]
    primary.run("DEL a")
    replica.replicate(primary)
    for reply in (
        primary.do("JSON.SET", "a", "$", "1"),
        primary.do("RESTORE", "a", 0, payload),
        primary.do("EVAL", "return redis.call('JSON.MERGE', 'a', '$', '1')", 0),
        primary.run("MULTI", "JSON.MSET a $ 1", "SET b 1", "EXEC"),
    ):
        assert REFUSED in reply.decode() and f"replica {replica.address} runs" in reply.decode()
    replica.catch_up(primary)
    assert primary.do("DEBUG", "DIGEST") == replica.do("DEBUG", "DIGEST")
    replica.kill()
    replica.command = NODE_COMMAND
    replica.start()
    replica.replicate(primary)
    primary.run("JSON.SET a $ 1")


def test_a_replica_applies_json_and_withholds_it_from_its_old_replica(launch, old):
    primary, middle, replica = launch("starling"), launch("starling"), launch("starling", command=old)
    primary.run("SET kept 1")
    middle.replicate(primary)
    replica.replicate(middle)
    primary.run("MULTI", "SET kept 2", "JSON.SET a $ 1", "EXEC")
    replica.wait_for_log(NO_SYNC)
    assert middle.run("JSON.GET a") == replica.run("GET kept") == b"$1\r\n1\r\n"
    primary.run("DEL a")
    replica.catch_up(middle)
    assert replica.run("GET kept") == b"$1\r\n2\r\n"
    assert "Failed to apply" not in replica.log


@pytest.mark.parametrize("appendonly", ["no", "yes"])
def test_a_downgrade_needs_files_without_json(launch, old, appendonly):
    node, replica = launch("starling", "--appendonly", appendonly), launch("starling", command=old)
    node.run("SET kept 1")
    replica.replicate(node)
    replica.run("CONFIG SET masteruser nobody masterauth wrong", "CLIENT KILL TYPE master")
    node.wait_for("replication", "connected_slaves", "0")
    node.run("JSON.SET a $ 1")
    node.shutdown()
    node.command = old
    node.start(wait=False)
    assert node.exit_code() == 1 and "(module)" in node.log
    node.command = NODE_COMMAND
    node.start()
    replica.ok("CONFIG", "SET", "masteruser", "", "masterauth", "")
    replica.wait_for_log(NO_SYNC)
    node.run("DEL a")
    replica.catch_up(node)
    assert "Failed to apply" not in replica.log
    if appendonly == "yes":
        node.rewrite_aof()
    node.shutdown()
    node.command = old
    node.start()
    assert node.run("GET kept") == replica.run("GET kept") == b"$1\r\n1\r\n"


def restart(cluster, port, command=NODE_COMMAND):
    if port in cluster.running_ports():
        cluster.terminate(port)
    cluster.local._command = command
    cluster.restart(port)


def write(cluster, ports):
    """Returns the reply to a JSON write, as soon as one of these nodes serves the key."""

    def attempt():
        replies = (str(cluster.client(port).pipeline([("JSON.SET", "a", "$", "1")])[0]) for port in ports)
        return next((each for each in replies if each == "b'OK'" or REFUSED in each), None)

    return until("the key to be served", attempt, 60)


def owner_first(cluster):
    cluster.wait_for_status("a stable cluster", lambda status: status.is_stable)
    cluster.wait_until_ok(60)
    return sorted(cluster.ports, key=lambda port: key_slot(b"a") not in cluster.myself(port).slots)


def blamed(cluster, port):
    """Returns the texts of the status's findings about older releases."""
    found = json.loads(cluster.starling("status", f"{HOST}:{port}", "--json"))["findings"]
    return [each["text"] for each in found if each["code"] == "older-release"]


def sharded(folder, **options):
    shape = {"cluster-replicas": "0", "cluster-require-full-coverage": "no", "shutdown-on-sigterm": "default"}
    return SeededCluster(folder, 3, **options | shape)


def unsharded(folder, **options):
    return UnshardedCluster(folder, **options | {"cluster-node-timeout": "2000"})


@pytest.mark.parametrize("kind", [sharded, unsharded])
@pytest.mark.ci_cases(1)
def test_json_writes_wait_for_the_last_member_and_then_for_none(tmp_path, by_tls, old, kind):
    with kind(tmp_path / "cluster", tls=by_tls, command=old, **OPTIONS) as cluster:
        owner, other, last = owner_first(cluster)
        restart(cluster, other)
        cluster.wait_until_ok(60)
        cluster.terminate(last)
        for _ in ("the nodes.conf of 1.2", "that of this release"):
            restart(cluster, owner)
            assert f":{last} (" in write(cluster, (owner, other))
        expected = [f"JSON writes and new search indexes are refused until {HOST}:{last} is upgraded"]
        assert blamed(cluster, owner) == expected
        restart(cluster, last, old)
        until("its answer", lambda: "runs an older release" in write(cluster, (owner, other)))
        assert "older-release" in cluster.starling("status", f"{HOST}:{owner}", "--wait", "--timeout", "60")
        assert blamed(cluster, last) == expected
        restart(cluster, last)
        until("the write", lambda: REFUSED not in write(cluster, cluster.ports))
        until("the finding to end", lambda: not blamed(cluster, owner))
        owner, other, last = owner_first(cluster)
        cluster.kill(last)
        restart(cluster, owner)
        assert REFUSED not in write(cluster, (owner, other))


@pytest.mark.release
@pytest.mark.parametrize("method", ["atomic", "keys"])
def test_documents_do_not_move_to_a_downgraded_node(tmp_path, by_tls, old, method):
    with sharded(tmp_path / "cluster", tls=by_tls, **OPTIONS) as cluster:
        owner, other, target = owner_first(cluster)
        cluster.starling("pause", cluster.address)
        slot = min(cluster.myself(owner).slots)
        key = next(key for number in range(10**6) if key_slot(key := b"%d" % number) == slot)
        cluster.client(owner).call("JSON.SET", key, "$", "1")
        restart(cluster, target, old)
        until("the refusal", lambda: f":{target} (" in write(cluster, [owner]))
        cluster.wait_until_ok(60)
        # An upgraded target refuses too, because the old node could be its replica.
        cluster.client(other).call("CLUSTER", "MIGRATION", "IMPORT", slot, slot)
        until("the import to fail", lambda: REFUSED in cluster.log(other))
        restart(cluster, owner)  # It replays the JSON write from its AOF.
        cluster.wait_until_ok(60)
        nodes = "--from", cluster.myself(owner).id, "--to", cluster.myself(target).id
        options = "--slots", "1", "--yes", "--method", method
        command = [*cluster.command_of("starling", "reshard"), cluster.address, *nodes, *options]
        done = subprocess.run(command, capture_output=True, text=True)
        assert done.returncode == 1 and "JSON" in done.stderr
        assert cluster.client(owner).call("JSON.GET", key) == b"1"


@pytest.mark.release
def test_an_old_node_that_joins_gets_no_data_until_it_is_upgraded(tmp_path, by_tls, old):
    with unsharded(tmp_path / "cluster", tls=by_tls, **OPTIONS) as cluster:
        owner, _, last = owner_first(cluster)
        assert REFUSED not in write(cluster, [owner])
        cluster.terminate(last)
        folder = cluster.node_dir(last).folder
        shutil.rmtree(folder / "appendonlydir")
        for path in (*folder.glob("nodes.conf*"), *folder.glob("*.rdb")):
            path.unlink()
        restart(cluster, last, old)
        until("the refused sync", lambda: NO_SYNC in cluster.log(last), 90)
        assert f":{last} (" in write(cluster, [owner])
        assert cluster.plain_call(last, "JSON.GET", "a") == b"1"
        assert cluster.client(last).pipeline([("READONLY",), ("EXISTS", "a")])[1].code == "MASTERDOWN"
        restart(cluster, last)
        cluster.wait_for_roles()
        assert REFUSED not in write(cluster, cluster.ports)
