"""Tests real node processes that have run out of file descriptors."""

from __future__ import annotations

import contextlib
import resource
import socket
import sys
from pathlib import Path
from urllib.request import urlopen

import pytest

from starling.protocol.resp.reader import ReplyReader
from starling.protocol.resp.types import ErrorReply
from starling.tools.lib.local.ports import free_port
from tests.support.oracle import Connection
from tests.support.platforms import IS_LINUX, needs_linux
from tests.support.server_process import STARLING, ServerProcess
from tests.support.waiting import until

pytestmark = pytest.mark.slow

LIMIT = 128
PROGRAM = f"""
import os, resource, sys
resource.setrlimit(resource.RLIMIT_NOFILE, ({LIMIT}, {LIMIT}))
from starling.cluster.node.os import file_calls
sync_data = file_calls.sync_data
def logged(descriptor):
    sync_data(descriptor)
    os.write(1, b"fdatasync of %d bytes\\n" % os.fstat(descriptor).st_size)
file_calls.sync_data = logged
from starling.cluster.node.process import main
sys.exit(main(sys.argv[1:]))
"""
ENDS_THE_SESSION = {"shutdown", "quit", "monitor", "sync", "psync", "multi", "client|reply"}
ENDS_THE_SESSION |= {"subscribe", "psubscribe", "ssubscribe", "client|pause"}
NEEDS_A_PEER = {"replicaof", "slaveof", "failover", "migrate", "cluster|meet"}
SAMPLES = {"integer": "1", "double": "0.01", "unix-time": "1", "key": "key", "pattern": "*", "string": "1"}
NEED_FILES = (
    "INFO everything",
    "MEMORY STATS",
    "MEMORY DOCTOR",
    "CONFIG REWRITE",
    "CONFIG SET oom-score-adj yes",
    "ACL SAVE",
    "ACL LOAD",
    "SAVE",
    "DEBUG RELOAD",
    "INCREX float BYFLOAT 1.5",
    "EVAL return(cjson.encode({cmsgpack.pack(1),redis.sha1hex('')})) 0",
)


class Starved(ServerProcess):
    """A node process with `ulimit -n 128`, and a client that connected before the descriptors ran out."""

    def __init__(self, stack, folder, *arguments):
        folder.mkdir()
        (folder / "users.acl").write_text("user default on nopass ~* &* +@all")
        self.stack, self.bus_port, self.metrics_port = stack, free_port(), free_port()
        config = f"cluster-port {self.bus_port}\nmetrics-port {self.metrics_port}\n"
        config += "appendonly yes\nsave 3600 1\naclfile users.acl\nrepl-ping-replica-period 10\n"
        super().__init__(STARLING, folder, *arguments, config=config, command=(sys.executable, "-c", PROGRAM))
        stack.push(self)

    def call(self, command):
        reader = ReplyReader()
        reader.feed(self.client.raw(*command.split()))
        (reply,) = reader.replies()
        assert not isinstance(reply, ErrorReply), command
        return reply

    def fields(self, command="INFO"):
        return dict(line.split(":", 1) for line in self.call(command).decode().splitlines() if ":" in line)

    def flood(self, port):
        """Opens more idle connections than the node has descriptors."""
        before = int(self.fields()["rejected_connections"])
        for _ in range(LIMIT + 20):
            self.stack.enter_context(socket.create_connection(("127.0.0.1", port)))
        until("connections to be rejected", lambda: int(self.fields()["rejected_connections"]) >= before + 20)

    def starve(self, how):
        self.flood(self.port)
        if how == "lowered limit":
            used = {int(path.name) for path in Path(f"/proc/{self.process.pid}/fd").iterdir()}
            first_free = min(set(range(20 + LIMIT // 3, LIMIT + 1)) - used)
            resource.prlimit(self.process.pid, resource.RLIMIT_NOFILE, (first_free - 10, LIMIT))
            self.flood(self.port)
        elif self.fields()["cluster_enabled"] == "1":
            self.flood(self.bus_port)

    def check_log(self):
        assert "Traceback" not in self.log
        assert self.fields()["background_errors"] == self.fields()["unexpected_error_replies"] == "0"


@pytest.fixture
def stack():
    with contextlib.ExitStack() as made:
        yield made


def pairs(flat):
    return dict(zip(flat[::2], flat[1::2], strict=True))


def sample_arguments(arguments):
    """Yields a sample value for each required argument of a command, given its argument descriptions from
    COMMAND DOCS.
    """
    for argument in map(pairs, arguments):
        if b"optional" in argument.get(b"flags", ()):
            continue
        kind = argument[b"type"].decode()
        if b"token" in argument:
            yield argument[b"token"].decode()
        if kind in ("oneof", "block"):
            yield from sample_arguments(argument[b"arguments"][: 1 if kind == "oneof" else None])
        elif kind != "pure-token":
            yield SAMPLES[kind]


def sample_commands(docs):
    for name, doc in ((name.decode(), pairs(doc)) for name, doc in pairs(docs).items()):
        if b"subcommands" in doc:
            yield from sample_commands(doc[b"subcommands"])
        elif name not in ENDS_THE_SESSION | NEEDS_A_PEER:
            yield " ".join([*name.split("|"), *sample_arguments(doc.get(b"arguments", ()))])


@pytest.mark.parametrize("how", ["connections", pytest.param("lowered limit", marks=needs_linux)])
@pytest.mark.parametrize("cluster", ["no", "yes"])
@pytest.mark.ci_cases(1)
def test_all_commands_and_the_cron_work_without_free_descriptors(stack, tmp_path, cluster, how):
    node = Starved(stack, tmp_path / "node", "--cluster-enabled", cluster)
    if cluster == "yes":
        node.call("CLUSTER ADDSLOTSRANGE 0 16383")
        until("a healthy cluster", lambda: node.fields("CLUSTER INFO")["cluster_state"] == "ok")
    node.starve(how)

    node.call("SET short lived PX 10")
    assert not node.call("BLPOP nothing 0.05")
    until("the keys to be gone", lambda: node.call("DBSIZE") == 0)
    size = (node.folder / "appendonlydir/appendonly.aof.1.incr.aof").stat().st_size
    until("the fsync", lambda: f"fdatasync of {size} bytes" in node.log)

    for command in NEED_FILES:
        if IS_LINUX or "oom-score-adj" not in command:
            assert node.call(command)
    for command, field in (("BGSAVE", "rdb_bgsave_in_progress"), ("BGREWRITEAOF", "aof_rewrite_in_progress")):
        node.call(command)
        until("the child to finish", lambda field=field: node.fields()[field] == "0")
    assert {value for name, value in node.fields().items() if name.endswith("_status")} == {"ok"}
    with urlopen(f"http://127.0.0.1:{node.metrics_port}/metrics", timeout=30) as response:
        assert b"\nstarling_background_errors_total 0.0\n" in response.read()

    commands = list(sample_commands(node.call("COMMAND DOCS")))
    assert len(commands) > 300
    for command in commands:
        node.client.raw("DEL", "key")
        assert b"Too many open files" not in node.client.raw(*command.split()), command
    assert "Too many open files" not in node.log
    node.check_log()
    with pytest.raises(ConnectionError):
        node.call("SHUTDOWN SAVE")
    assert node.process.wait(30) == 0


def test_maxclients_can_be_reached_and_the_next_client_gets_an_error(stack, tmp_path):
    node = Starved(stack, tmp_path / "node")
    node.flood(node.port)
    assert node.fields()["connected_clients"] == node.fields()["maxclients"] == str(LIMIT - 32)
    with socket.create_connection(("127.0.0.1", node.port), 30) as late:
        assert late.recv(100) == b"-ERR max number of clients reached\r\n"


@pytest.mark.parametrize("flooded", ["port", "cluster-port", "tls-port", "sentinel-port"])
def test_idle_peers_without_a_password_cannot_take_all_descriptors(stack, tmp_path, certificates, flooded):
    ports = {name: free_port() for name in ("tls-port", "standalone-port", "sentinel-port")}
    options = certificates.options() | ports | {"cluster-enabled": "yes", "cluster-unsharded": "yes"}
    options["cluster-seeds"] = " ".join(f"127.0.0.1:{free_port()}@{free_port()}" for _ in range(3))
    arguments = [arg for name, value in options.items() for arg in (f"--{name}", str(value))]
    node = Starved(stack, tmp_path / "node", *arguments)
    node.call("CONFIG SET requirepass p")
    node.flood((ports | {"port": node.port, "cluster-port": node.bus_port})[flooded])

    def logs_in(port):
        with contextlib.suppress(ConnectionError):
            client = stack.enter_context(contextlib.closing(Connection(port, timeout_s=30)))
            return client.raw("AUTH", "p") == b"+OK\r\n"

    assert 40 < sum(bool(logs_in(node.port)) for _ in range(LIMIT)) < LIMIT
    assert all(logs_in(ports["sentinel-port"]) for _ in range(20))
    node.check_log()


def test_a_node_flooded_with_clients_can_join_replicate_and_be_promoted(stack, tmp_path):
    primary, replica = (Starved(stack, tmp_path / name, "--cluster-enabled", "yes") for name in "ab")
    primary.call("CLUSTER ADDSLOTSRANGE 0 16383")
    until("the primary to serve", lambda: primary.fields("CLUSTER INFO")["cluster_state"] == "ok")
    primary.call("SET key value")
    replica.flood(replica.port)
    primary.call(f"CLUSTER MEET 127.0.0.1 {replica.port} {replica.bus_port}")
    until("the replica to serve", lambda: replica.fields("CLUSTER INFO")["cluster_state"] == "ok")
    replica.call(f"CLUSTER REPLICATE {primary.call('CLUSTER MYID').decode()}")
    until("the link", lambda: replica.fields().get("master_link_status") == "up")
    until("the primary to know its replica", lambda: b"slave" in primary.call("CLUSTER NODES"))
    replica.call("CLUSTER FAILOVER")
    until("the promotion", lambda: replica.fields()["role"] == "master")
    assert replica.call("GET key") == b"value"
    until(
        "the promotion in nodes.conf", lambda: "myself,master" in (replica.folder / "nodes.conf").read_text()
    )
    replica.check_log()
    target = Starved(stack, tmp_path / "target", "--cluster-enabled", "yes")
    target.call("CLUSTER ADDSLOTSRANGE 0 16383")
    until("the target to serve", lambda: target.fields("CLUSTER INFO")["cluster_state"] == "ok")
    assert replica.call(f"MIGRATE 127.0.0.1 {target.port} key 0 10000") == b"OK"
