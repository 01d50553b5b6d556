"""Tests that real nodes keep serving through bad certificate renewals and a flood of TLS clients."""

import resource
import socket
import ssl
from contextlib import ExitStack

import pytest
import redis

from starling.tools.cli import main
from starling.tools.lib.local.ports import free_port
from tests.support.certificates import Issued, install
from tests.support.waiting import until

pytestmark = pytest.mark.e2e

HOST = "127.0.0.1"
CA = Issued()


class Node:
    """A node with TLS files of its own. `client` uses a Unix socket, and so works with any of them."""

    def __init__(self, start, folder, *arguments):
        self.folder, self.port, self.first = folder, free_port(), Issued(CA)
        files = install(folder, ca_cert=CA.pem, **self.first.files())
        self.process = start(
            *f"--port 0 --tls-port {self.port} --bind {HOST} --unixsocket s --tls-auth-clients no".split(),
            *(word for name, path in files.items() for word in (f"--{name}", path)),
            *arguments,
            folder=folder,
        )
        self.process.wait_for("eady to accept connections")
        self.client = redis.Redis(unix_socket_path=str(folder / "s"), decode_responses=True)

    def serves(self, certificate):
        return ssl.get_server_certificate((HOST, self.port)).encode() == certificate.pem

    def error(self):
        return self.client.info("server").get("tls_reload_error", "")

    def is_ok(self):
        return self.client.cluster("INFO")["cluster_state"] == "ok"


@pytest.fixture
def nodes(start, tmp_path_factory):
    arguments = ["--cluster-enabled", "yes", "--tls-cluster", "yes", "--enable-debug-command", "yes"]
    made = [Node(start, tmp_path_factory.mktemp("n"), *arguments) for _ in range(2)]
    for node, slots in zip(made, [(0, 9999), (10000, 16383)], strict=True):
        node.client.cluster("ADDSLOTSRANGE", *slots)
    made[0].client.cluster("MEET", HOST, made[1].port)
    until("the cluster", lambda: all(node.is_ok() for node in made))
    return made


def assert_bus_works(nodes):
    """A large message needs a TCP link, and so a new handshake."""
    other_id = nodes[1].client.execute_command("CLUSTER", "MYID")
    nodes[0].client.execute_command("DEBUG", "CLUSTERLINK", "KILL", "ALL", other_id)
    with nodes[1].client.pubsub(ignore_subscribe_messages=True) as subscriber:
        subscriber.subscribe("news")

        def arrives():
            nodes[0].client.publish("news", "x" * 5000)
            return subscriber.get_message(timeout=0.1) is not None

        until("a message from the other node", arrives)
    assert all(node.is_ok() for node in nodes)


def test_nodes_keep_the_working_certificate_until_the_new_one_works(nodes, capsys):
    def advice():
        assert main(["check", f"{HOST}:{nodes[0].port}", "--tls", "--insecure"]) == 0
        return capsys.readouterr().out.count("Correct the files")

    bad = {"purpose": Issued(CA, only="server"), "not yet valid": Issued(CA, valid_s=(3600, 7200))}
    for reason, renewed in bad.items():
        for node in nodes:
            install(node.folder, **renewed.files())
            node.client.config_set("tls-auto-reload-interval", 1)
        for node in nodes:
            assert "keeps the previous" in node.process.wait_for(reason)
            assert reason in node.error()
            assert node.serves(node.first)
        assert_bus_works(nodes)
    assert advice() == len(nodes)
    soon = Issued(CA, valid_s=(3, 3600))
    for node in nodes:
        install(node.folder, **soon.files())
    until("the new certificate", lambda: all(node.serves(soon) and not node.error() for node in nodes))
    assert not advice()
    assert_bus_works(nodes)


def test_the_bus_survives_config_set_of_a_bad_certificate(nodes):
    renewed = Issued(CA, only="server")
    for node in nodes:
        node.client.config_set("tls-cert-file", install(node.folder, **renewed.files())["tls-cert-file"])
        assert node.serves(renewed)
    assert_bus_works(nodes)
    assert all("as a client" in node.error() for node in nodes)


@pytest.mark.portable
def test_700_clients_that_connect_before_their_handshakes_all_get_in(start, tmp_path_factory):
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, 1024), hard))
    node = Node(start, tmp_path_factory.mktemp("n"))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.load_verify_locations(cadata=CA.pem.decode())
    with ExitStack() as stack:
        opened = [stack.enter_context(socket.create_connection((HOST, node.port), 30)) for _ in range(700)]
        # On a busy machine, 700 handshakes take longer than a connection may stay silent.
        for each in [opened.pop(at) for at in (*range(699, 0, -20), 0)]:
            each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            connection = stack.enter_context(context.wrap_socket(each))
            connection.sendall(b"PING\r\n")
            assert connection.recv(100) == b"+PONG\r\n"
        for each in opened:
            each.settimeout(0)
            with pytest.raises(BlockingIOError):
                each.recv(1)
