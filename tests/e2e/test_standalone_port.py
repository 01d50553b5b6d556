"""Tests for standalone-port with real processes, sockets and clients."""

import os
import resource
import socket
import ssl
import subprocess
from contextlib import ExitStack

import psutil
import pytest
import redis

from starling.tools.lib.local.ports import free_port
from tests.conftest import needs_redis
from tests.e2e.sockets import HOST, dial
from tests.support.server_process import REDIS_7_0
from tests.support.waiting import until

CONNECTIONS = int(os.environ.get("STARLING_RELAYED_CONNECTIONS", "300"))


class Nodes:
    """Three nodes. `primary` and `relay` are two of their standalone ports."""

    def __init__(self, start, folder, *arguments, prefix="", **client):
        first = free_port(9)
        seeds = " ".join(f"{HOST}:{first + index}" for index in range(3))
        self.processes, self.admin, self._client = {}, {}, client
        for index in range(3):
            port = first + 3 + index
            self.processes[port] = start(
                *("--port", "0", f"--{prefix}port", str(first + index)),
                *(f"--standalone-{prefix}port", str(port)),
                *("--cluster-enabled", "yes", "--cluster-unsharded", "yes", "--cluster-seeds", seeds),
                *("--bind", HOST, "--save", "", "--protected-mode", "no", "--cluster-settle-ms", "100"),
                *("--repl-diskless-sync-delay", "0", "--maxclients", str(CONNECTIONS + 100), *arguments),
                *("--metrics-port", str(port + 3)),
                folder=folder / str(port),
            )
            self.admin[port] = self.client(first + index)
        until(
            "replicas", lambda: len(self._replicas()) == 2, 120, pause_s=0.05, despite=redis.ConnectionError
        )
        self.relay = self._replicas()[0]
        (self.primary,) = self.admin.keys() - self._replicas()

    def _replicas(self):
        return [port for port, each in self.admin.items() if each.info().get("master_link_status") == "up"]

    def client(self, port):
        return redis.Redis(HOST, port, socket_timeout=60, retry=None, **self._client)

    def rss_bytes(self, port):
        return psutil.Process(self.processes[port].process.pid).memory_info().rss


def read_all(sock):
    with sock.makefile("rb") as file:
        return file.read()


@pytest.mark.portable
def test_a_relayed_client_is_not_local_and_may_half_close(start, tmp_path):
    nodes = Nodes(start, tmp_path, "--enable-debug-command", "local")
    direct, relayed = nodes.client(nodes.primary), nodes.client(nodes.relay)
    assert direct.execute_command("DEBUG", "SLEEP", 0)
    with pytest.raises(redis.ResponseError, match="DEBUG command not allowed"):
        relayed.execute_command("DEBUG", "SLEEP", 0)
    with dial(nodes.relay + 3) as sock:
        sock.sendall(b"GET /metrics HTTP/1.0\r\n\r\n")
        assert b"\nstarling_relay_connections 1" in read_all(sock)

    value = os.urandom(3 << 20)
    relayed.set("k", value)
    for port in (nodes.relay, nodes.primary):
        with dial(port) as sock:
            sock.sendall(b"GET k\r\nPING\r\n")
            sock.shutdown(socket.SHUT_WR)
            assert read_all(sock) == b"$%d\r\n%b\r\n+PONG\r\n" % (len(value), value)
    with dial(nodes.relay) as sock:
        sock.sendall(b"BLPOP list 0\r\n")
        until("the blocked client", lambda: direct.info()["blocked_clients"] == 1)
    until("its end", lambda: direct.info()["blocked_clients"] == 0)

    direct.config_set("protected-mode", "yes")
    assert nodes.client(nodes.primary).ping()
    with dial(nodes.relay) as sock:
        refusal = read_all(sock)
    assert refusal.startswith(b"-DENIED")
    assert b"was relayed" in refusal


def test_memory_is_bounded_with_many_clients_and_stalled_ones(start, tmp_path):
    _, limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    if CONNECTIONS > 900:
        resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    nodes = Nodes(start, tmp_path)
    client = nodes.client(nodes.relay)
    client.set("k", bytes(1 << 20))
    before_bytes = nodes.rss_bytes(nodes.relay)
    with ExitStack() as stack:
        for done in range(0, CONNECTIONS, 200):
            batch = [stack.enter_context(dial(nodes.relay)) for _ in range(min(200, CONNECTIONS - done))]
            for sock in batch:
                sock.sendall(b"PING\r\n")
            assert {sock.recv(7) for sock in batch} == {b"+PONG\r\n"}
        never_reads, never_served = (stack.enter_context(dial(nodes.relay)) for _ in range(2))
        never_reads.sendall(b"CLIENT SETNAME stalled\r\n" + b"GET k\r\n" * 64)
        never_served.sendall(b"BLPOP list 0\r\n")
        for _ in range(64):  # The primary buffers the input of a blocked client, and the relay must not.
            never_served.sendall(bytes(1 << 20))
        until("the replies", lambda: client.info("commandstats").get("cmdstat_get", {}).get("calls") == 64)
        (stalled,) = [each for each in client.client_list() if each["name"] == "stalled"]
        assert int(stalled["omem"]) > 32 << 20
        assert nodes.rss_bytes(nodes.relay) - before_bytes < (16 << 20) + CONNECTIONS * 8000
        client.config_set("client-output-buffer-limit", "normal 8mb 0 0")
        until("the limit", lambda: nodes.admin[nodes.relay].info()["relay_connections"] == CONNECTIONS + 2)


@needs_redis
def test_redis_replicates_and_its_tools_work_through_a_relay(start, launch, tmp_path):
    nodes = Nodes(start, tmp_path)
    port = str(nodes.relay)
    for command in (
        ["redis-benchmark", "-n", "200", "-c", "5", "-t", "mset,lpush"],
        ["redis-cli", "--rdb", "copy"],
    ):
        subprocess.run([*command, "-p", port], cwd=tmp_path, check=True, capture_output=True, timeout=60)
    assert b"mylist" in (tmp_path / "copy").read_bytes()
    replica = launch(REDIS_7_0, "--replicaof", HOST, port)
    until("the full sync", lambda: replica.do("LLEN", "mylist") == b":200\r\n")
    nodes.processes[nodes.primary].kill()
    assert nodes.client(nodes.relay).rpush("mylist", "x") == 201
    until("the new primary's write", lambda: replica.do("LLEN", "mylist") == b":201\r\n")


@pytest.mark.portable
def test_tls_clients_need_a_certificate_on_every_node(start, tmp_path, certificates):
    options = certificates.options() | {"tls-cluster": "yes", "tls-replication": "yes"}
    files = {"ssl_certfile": certificates.node.certificate, "ssl_keyfile": certificates.node.key}
    arguments = [arg for name, value in options.items() for arg in (f"--{name}", value)]
    nodes = Nodes(
        start, tmp_path, *arguments, prefix="tls-", ssl=True, ssl_ca_certs=certificates.ca_file, **files
    )
    value = os.urandom(1 << 20)
    for port in (nodes.relay, nodes.primary):
        client = nodes.client(port)
        assert client.set("k", value)
        assert (client.get("k"), client.info()["redis_mode"]) == (value, "standalone")
        context = ssl.create_default_context(cafile=certificates.ca_file)
        with pytest.raises(ssl.SSLError), context.wrap_socket(dial(port), server_hostname=HOST) as sock:
            sock.recv(1)
    with pytest.raises(redis.ResponseError, match="plaintext"):
        client.config_set("tls-cluster", "no")


def test_a_relay_needs_a_certificate_of_the_primarys_new_ca(start, tmp_path, certificates):
    new, both = certificates.untrusted, tmp_path / "both.crt"
    both.write_bytes(certificates.ca_file.read_bytes() + certificates.untrusted_ca_file.read_bytes())
    options = certificates.options() | {"tls-cluster": "yes", "tls-replication": "yes"}
    options |= {"tls-ca-cert-file": str(both), "tls-auth-clients": "no", "cluster-node-timeout": "60000"}
    arguments = [arg for name, value in options.items() for arg in (f"--{name}", value)]
    nodes = Nodes(start, tmp_path, *arguments, prefix="tls-", ssl=True, ssl_ca_certs=both)
    established = {client: client.client_id() for client in map(nodes.client, nodes.admin)}

    def present(port, files):
        nodes.admin[port].config_set("tls-cert-file", str(files.certificate), "tls-key-file", str(files.key))

    for port in nodes.admin.keys() - {nodes.relay}:
        present(port, new)
        assert all(nodes.client(each).ping() for each in nodes.admin)
    nodes.admin[nodes.primary].config_set("tls-ca-cert-file", str(certificates.untrusted_ca_file))
    nodes.admin[nodes.relay].config_set("standalone-wait-ms", 300)
    with pytest.raises(redis.RedisError, match="No primary is available"):
        nodes.client(nodes.relay).ping()
    nodes.admin[nodes.relay].config_set("standalone-wait-ms", 50_000)
    present(nodes.relay, new)
    assert all(nodes.client(each).ping() for each in nodes.admin)
    assert {client: client.client_id() for client in established} == established


def request_without_reading(sock, other_client):
    """Asks for 40 MB of errors, in batches that are each within the limit for unauthenticated clients."""
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    for _ in range(2700):
        sock.sendall(b"HELLO 3\r\n" * 70)
        other_client.ping()


def test_passwords_acls_client_kill_and_maxclients_apply_through_a_relay(start, tmp_path):
    nodes = Nodes(start, tmp_path, "--requirepass", "p", "--masterauth", "p", password="p")
    admin = nodes.client(nodes.relay)
    admin.execute_command("ACL SETUSER", "app", "on", ">q", "+@all", "~app:*")
    with dial(nodes.relay) as sock, sock.makefile("rb") as file:
        sock.sendall(b"GET app:k\r\nAUTH app q\r\nSET app:k v\r\nGET k\r\nBLPOP app:list 0\r\n")
        assert [file.readline().split()[0] for _ in range(4)] == [b"-NOAUTH", b"+OK", b"+OK", b"-NOPERM"]
        address = f"{HOST}:{sock.getsockname()[1]}"
        assert admin.client_kill_filter(addr=address, laddr=f"{HOST}:{nodes.relay}", user="app") == 1
        assert file.read() == b""
    for count, port in enumerate((nodes.primary, nodes.relay), 1):
        with dial(port) as sock, pytest.raises(ConnectionError):
            request_without_reading(sock, admin)
        assert admin.info()["client_output_buffer_limit_disconnections"] == count
    # Until a closed client is freed, a new one may replace it.
    until("them to be freed", lambda: all(each["cmd"] != "hello" for each in admin.client_list()))
    admin.config_set("maxclients", 1)
    with dial(nodes.relay) as sock:
        assert read_all(sock) == b"-MASTERDOWN max number of clients reached\r\n"
