"""Tests sentinel-port on real processes: against redis-sentinel, and with redis-py and ioredis."""

import subprocess
from contextlib import closing, suppress

import pytest
import redis
from redis.sentinel import Sentinel

from starling.testing import Cluster
from starling.tools.lib.local.ports import free_port
from starling.tools.lib.local.tls import tls_files
from tests.apps.javascript import PROGRAMS, javascript_environment
from tests.apps.sentinels import HOST, NAME, PASSWORD, wait_for_instances
from tests.support import connecting
from tests.support.oracle import Connection
from tests.support.server_process import REDIS_7_0
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("apps"), pytest.mark.timeout(600)]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """Three nodes with a password, which use TLS only on a second Sentinel port."""
    timing = {"node_timeout_ms": 5000, "cluster_settle_ms": 300, "cluster_write_acks_timeout_ms": 30_000}
    cluster = Cluster(tmp_path_factory.mktemp("sentinel"), unsharded=True, password=PASSWORD, **timing)
    files = {name: path for name, path in tls_files(cluster.folder).options(0).items() if "-file" in name}
    for node in cluster.nodes:
        node.settings = files | {"sentinel-tls-port": str(free_port())}
    with cluster:
        for node in cluster.nodes:
            wait_for_instances(node.sentinel_port, 2, 2)
        yield cluster
    assert not [log for log in cluster.folder.glob("*/node.log") if "Unhandled error" in log.read_text()]


@pytest.fixture(params=[REDIS_7_0, "redis-7.4"])
def real_sentinel(request, launch, start, tmp_path):
    """The port of one of two Sentinels, which monitor a primary with one replica."""
    primary = launch(request.param)
    launch(request.param).replicate(primary)
    for port in (free_port(), free_port()):
        config = tmp_path / f"{port}.conf"
        config.write_text(f"port {port}\nbind {HOST}\nsentinel monitor {NAME} {HOST} {primary.port} 2\n")
        start(config, "--sentinel", command=primary.command)
    wait_for_instances(port, 1, 1)
    return port


SAME_REPLY = (
    *("PING", "PING a", "PING a b", "ROLE", "ROLE a", "GET a", "SELECT 0", "MULTI", "ECHO a", "PUBLISH a b"),
    *("CLIENT SETNAME a", "CLIENT GETNAME", "CLIENT nope", "HELLO 4", "AUTH nobody a", "INFO nope"),
    *("CLIENT TRACKING ON OPTIN", "CLIENT CACHING YES", "CLIENT TRACKINGINFO", "CLIENT GETREDIR"),
    *("CLIENT TRACKING OFF", "CLIENT NO-EVICT ON", "CLIENT NO-EVICT a", "CLIENT REPLY ON", "ACL WHOAMI"),
    *("COMMAND INFO get", "COMMAND DOCS get", "COMMAND LIST FILTERBY PATTERN sentinel|myid"),
    *("SENTINEL", "SENTINEL nope", "SENTINEL MASTER", "SENTINEL MASTERS a", "SENTINEL PENDING-SCRIPTS"),
    *(
        f"SENTINEL {each} nope"
        for each in ("MASTER", "REPLICAS", "SLAVES", "SENTINELS", "CKQUORUM", "FAILOVER")
    ),
    *("SENTINEL GET-MASTER-ADDR-BY-NAME nope", "SENTINEL GET-MASTER-ADDR-BY-NAME MYMASTER"),
    *("SUBSCRIBE +switch-master", "PSUBSCRIBE *", "PING", "ROLE", "UNSUBSCRIBE", "PUNSUBSCRIBE"),
)
CONSTANT_FIELDS = {b"flags", b"role-reported", b"master-link-status", b"slave-priority", b"quorum", b"mode"}


def shape(frame):
    """Returns the types and field names of a reply, and the values that do not depend on the server."""
    items = frame.children
    if items and items[0].children:
        return frame.kind, {shape(each) for each in items}
    if len(items) <= 2:
        return frame.kind, [(each.kind, each.text.isdigit()) for each in items]
    return frame.kind, *(
        (name, value if name.text in CONSTANT_FIELDS else (value.kind, value.text.isdigit()))
        for name, value in zip(items[::2], items[1::2], strict=True)
    )


def info_fields(connection, section):
    return dict(line.split(b":", 1) for line in connection.call("INFO", section).text.split()[2:])


def test_replies_match_redis_sentinel(cluster, real_sentinel):
    for protocol in (2, 3):
        with (
            closing(Connection(cluster.sentinels[0][1], protocol, 60)) as ours,
            closing(Connection(real_sentinel, protocol, 60)) as theirs,
        ):
            named = ("GET-MASTER-ADDR-BY-NAME", "MASTER", "REPLICAS", "SLAVES", "SENTINELS", "CKQUORUM")
            for request in (
                "HELLO",
                "SENTINEL MASTERS",
                "SENTINEL MYID",
                *(f"SENTINEL {x} {NAME}" for x in named),
            ):
                assert shape(ours.call(*request.split())) == shape(theirs.call(*request.split())), request
            assert ours.raw("SENTINEL", "CKQUORUM", NAME)[5:] == theirs.raw("SENTINEL", "CKQUORUM", NAME)[5:]
            assert list(info_fields(ours, "sentinel")) == list(info_fields(theirs, "sentinel"))
            assert b"redis_mode:sentinel\r\n" in ours.raw("INFO")
            for request in SAME_REPLY:
                assert ours.raw(*request.split()) == theirs.raw(*request.split()), request


def test_discovery_over_tls(cluster):
    ports = [int(node.settings["sentinel-tls-port"]) for node in cluster.nodes]
    with redis.Redis(HOST, ports[0], **connecting.for_redis_py(tls_files(cluster.folder))) as client:
        assert {each["port"] for each in client.sentinel_sentinels(NAME)} == set(ports[1:])


def test_clients_follow_a_planned_failover_and_a_killed_primary(cluster):
    sentinel = Sentinel(cluster.sentinels)
    primary, replica = (
        sentinel.master_for(NAME, password=PASSWORD),
        sentinel.slave_for(NAME, password=PASSWORD),
    )
    command = ["node", PROGRAMS / "sentinel.cjs", PASSWORD, *(str(port) for _, port in cluster.sentinels)]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True, "bufsize": 1}
    written = []

    def writes():
        # As with Redis, an application retries while there is no primary.
        with suppress(redis.ConnectionError):
            return primary.set(f"key{len(written)}", "v")

    def serves(old_port):
        until("a new primary", lambda: writes() and primary.info()["tcp_port"] != old_port, pause_s=0.05)
        written.append(f"key{len(written)}")
        until("the replica", lambda: replica.exists(*written) == len(written))
        ioredis.stdin.write(f"{written[-1]}\n")
        port = int(ioredis.stdout.readline())
        assert port == primary.info()["tcp_port"]
        return port

    with subprocess.Popen(command, env=javascript_environment(), **pipes) as ioredis, primary, replica:
        first = serves(0)
        assert replica.info()["role"] == "slave"
        with redis.Redis(*cluster.sentinels[0], password=PASSWORD) as admin, admin.pubsub() as events:
            events.subscribe("+switch-master")
            assert events.get_message(timeout=60)["type"] == "subscribe"
            admin.execute_command("SENTINEL", "FAILOVER", NAME)
            message = events.get_message(timeout=60)["data"].decode()
        second = serves(first)
        assert message == f"{NAME} {HOST} {first} {HOST} {second}"
        until("two replicas in sync", lambda: primary.wait(2, 100) == 2)
        cluster.primary().kill()
        serves(second)
