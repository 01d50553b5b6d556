"""Sends bad input to real nodes. They must reply as Redis does and lose nothing, or refuse to start with a
reason.
"""

from __future__ import annotations

import random
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from starling.tools.lib.client.connection import info
from starling.tools.lib.local.ports import free_port
from starling.tools.lib.nodes.topology import cluster_info
from tests.e2e.cluster import RunningCluster
from tests.support import connecting
from tests.support.connecting import HOST
from tests.support.process import Start, ready

pytestmark = pytest.mark.e2e
KEPT = {"b": b"in slot 3300", "c": b"in slot 7365", "a": b"in slot 15495"}
"""One key for each primary, in their order."""
GROWTH_BYTES_MAX = 32 << 20
"""How much the node's memory may grow when clients declare huge bulk lengths but do not send the data."""


class Nodes(RunningCluster):
    def resident_bytes(self) -> int:
        return int(info(self.client(self.port), "memory")["used_memory_rss"])

    def send(self, data: bytes) -> bytes:
        """Sends raw bytes to the first node and returns its response."""
        return connecting.exchange(self.port, data)


@pytest.fixture(scope="module")
def running(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Nodes]:
    tls_files = {name: path for name, path in connecting.options(0).items() if name.endswith("-file")}
    options = {"cluster-node-timeout": "15000", **tls_files}
    with Nodes(tmp_path_factory.mktemp("nodes"), replicas=0, tls=connecting.USES_TLS, **options) as nodes:
        for port, key in zip(nodes.ports, KEPT, strict=True):
            nodes.client(port).call("SET", key, KEPT[key])
        yield nodes


@pytest.fixture
def nodes(running: Nodes) -> Iterator[Nodes]:
    """The cluster that this file's tests share. After each test, it must be healthy and have all its keys."""
    yield running
    for client, key in zip(map(running.client, running.ports), KEPT, strict=True):
        assert cluster_info(client).items() >= {("cluster_state", "ok"), ("cluster_known_nodes", "3")}
        assert client.call("GET", key) == KEPT[key]
        assert info(client, "stats").items() >= {
            ("unexpected_error_replies", "0"),
            ("background_errors", "0"),
        }


@pytest.mark.parametrize(
    ("data", "error"),
    [
        (b"*-x\r\n", "Protocol error: invalid multibulk length"),
        (b"*2147483648\r\n", "Protocol error: invalid multibulk length"),
        (b"*" + b"1" * 70_000, "Protocol error: too big mbulk count string"),
        (b"*1\r\n$536870913\r\n", "Protocol error: invalid bulk length"),
        (b"*1\r\n$-1\r\n", "Protocol error: invalid bulk length"),
        (b"*1\r\n$" + b"1" * 70_000, "Protocol error: too big bulk count string"),
        (b"*1\r\n*1\r\n", "Protocol error: expected '$', got '*'"),
        (b"SET a 'x\r\n", "Protocol error: unbalanced quotes in request"),
        (b"a" * 70_000, "Protocol error: too big inline request"),
    ],
)
def test_malformed_requests(nodes: Nodes, data: bytes, error: str) -> None:
    assert nodes.send(b"PING\r\n" + data) == b"+PONG\r\n-ERR " + error.encode() + b"\r\n"


@pytest.mark.portable
def test_announced_sizes_allocate_no_memory(nodes: Nodes) -> None:
    before = nodes.resident_bytes()
    raws = [connecting.dial(nodes.port) for _ in range(40)]
    for raw in raws:
        raw.sendall(b"*2147483647\r\n$536870912\r\nx")
    assert nodes.send(b"PING\r\n") == b"+PONG\r\n"
    assert nodes.resident_bytes() - before < GROWTH_BYTES_MAX
    for raw in raws:
        raw.close()


@pytest.mark.portable
def test_random_bytes_on_the_client_port(nodes: Nodes) -> None:
    generator = random.Random(1)
    starts = (b"", b"*3\r\n$3\r\nSET\r\n$1\r\na\r\n", b"*1\r\n$", b"*", b"GET ")
    for _ in range(100):
        nodes.send(generator.choice(starts) + generator.randbytes(generator.randrange(2000)))


@pytest.mark.parametrize(
    ("request_line", "error"),
    [
        ("nosuch one two", "ERR unknown command 'nosuch', with args beginning with: 'one' 'two' "),
        ("CLUSTER nosuch", "ERR unknown subcommand 'nosuch'. Try CLUSTER HELP."),
        ("GET", "ERR wrong number of arguments for 'get' command"),
        ("CONFIG SET port", "ERR wrong number of arguments for 'config|set' command"),
        ("LPUSH b x", "WRONGTYPE Operation against a key holding the wrong kind of value"),
        ("INCR b", "ERR value is not an integer or out of range"),
        ("SET b x EX 0", "ERR invalid expire time in 'set' command"),
        ("RESTORE b 0 x REPLACE", "ERR DUMP payload version or checksum are wrong"),
        ("MGET a b", "CROSSSLOT Keys in request don't hash to the same slot"),
        ("SELECT 1", "ERR SELECT is not allowed in cluster mode"),
        ("CLUSTER ADDSLOTS 16384", "ERR Invalid or out of range slot"),
        ("CLUSTER MEET nowhere 0", "ERR Invalid node address specified: nowhere:0"),
    ],
)
def test_wrong_requests(nodes: Nodes, request_line: str, error: str) -> None:
    assert nodes.send(request_line.encode() + b"\r\nPING\r\n").decode() == f"-{error}\r\n+PONG\r\n"


@pytest.mark.portable
def test_requests_sent_before_eof_are_answered(nodes: Nodes) -> None:
    assert nodes.send(b"PING\r\n" * 20_000) == b"+PONG\r\n" * 20_000


def test_a_key_of_another_node_is_redirected(nodes: Nodes) -> None:
    moved = f"-MOVED 15495 {HOST}:{nodes.ports[2]}\r\n"
    assert nodes.send(b"SET a lost\r\nGET a\r\n").decode() == 2 * moved


@pytest.mark.portable
def test_random_bytes_at_the_bus_port(nodes: Nodes) -> None:
    generator = random.Random(2)
    bus = (HOST, nodes.port + 10_000)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as datagrams:
        for size in (0, 1, 8, 100, 1400, 9000):
            for _ in range(30):
                datagrams.sendto(generator.randbytes(size), bus)
    for size in (1, 8, 100, 70_000):
        for _ in range(5):
            with socket.create_connection(bus, timeout=20) as stream:
                try:
                    stream.sendall(generator.randbytes(size))
                    stream.shutdown(socket.SHUT_WR)
                    stream.recv(1)
                except TimeoutError:
                    raise
                except OSError:
                    pass  # Closing the connection at once is acceptable.


@pytest.mark.parametrize("content", [b"\0" * 400, b"vars currentEpoch x lastVoteEpoch 0\n", b"\xff\xfe half"])
def test_a_corrupt_nodes_conf_stops_the_start_and_is_kept(
    start: Start, tmp_path: Path, content: bytes
) -> None:
    (tmp_path / "nodes.conf").write_bytes(content)
    code, output = start("--port", str(free_port()), "--cluster-enabled", "yes").end()
    assert code == 1
    assert output.endswith("# Unrecoverable error: corrupted cluster config file.")
    assert (tmp_path / "nodes.conf").read_bytes() == content


@pytest.mark.portable
def test_a_bus_port_in_use(start: Start) -> None:
    with socket.socket() as taken:
        port = free_port()
        taken.bind((HOST, port + 10_000))
        taken.listen()
        code, output = start("--port", str(port), "--bind", HOST, "--cluster-enabled", "yes").end()
    assert code == 1
    assert output.endswith(f"# Failed listening on port {port + 10_000} (cluster), aborting.")


def test_a_corrupt_rdb_file_stops_the_start_and_is_kept(start: Start, tmp_path: Path) -> None:
    dump = tmp_path / "dump.rdb"
    dump.write_bytes(b"REDIS0010 and nothing that belongs behind it")
    code, output = start("--port", str(free_port())).end()
    assert code == 1
    assert "Fatal error loading the DB: dump.rdb: " in output
    assert dump.read_bytes() == b"REDIS0010 and nothing that belongs behind it"


@pytest.mark.parametrize(
    ("args", "reason"),
    [
        (("--nosuch", "1"), "Unknown directive '--nosuch' on the command line. See docs/configuration.md."),
        (("--port", "65536"), "argument must be between 0 and 65535 inclusive"),
        (("--maxmemory", "much"), "argument must be a memory value"),
    ],
)
def test_invalid_directives_stop_the_start(start: Start, args: tuple[str, str], reason: str) -> None:
    code, output = start(*args).end()
    assert code == 1
    assert "*** FATAL CONFIG FILE ERROR" in output
    assert output.endswith(reason)


def test_a_node_saves_its_keys_after_receiving_garbage(start: Start) -> None:
    process, client = ready(start)
    client.set("key", "value")
    port = client.connection_pool.connection_kwargs["port"]
    generator = random.Random(4)
    for _ in range(50):
        with connecting.dial(port) as raw:
            raw.sendall(b"*2\r\n$3\r\nGET\r\n" + generator.randbytes(200))
    client.shutdown(save=True)
    assert process.end()[0] == 0
    client.close()
    _, again = ready(start)
    assert again.get("key") == "value"
    again.close()
