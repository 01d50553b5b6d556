"""Sends bad input to real nodes. They must reply as Redis does and lose nothing, or refuse to start with a
reason.
"""

from __future__ import annotations

import random
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest
import redis

from starling.tools.admin.common.waiting import wait_until
from starling.tools.up.ports import free_port
from tests.support import connecting
from tests.support.connecting import HOST
from tests.support.process import Process, Start, client_of, ready

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("bad-input")]
HALF = 8192
KEPT = {"a": "in slot 15495", "b": "in slot 3300", "c": "in slot 7365"}
GROWTH_BYTES_MAX = 32 << 20
"""How much the node's memory may grow when clients declare huge bulk lengths but do not send the data."""


def _ask(client: redis.Redis, *args: str | int) -> str:
    return str(client.execute_command(*args))  # type: ignore[no-untyped-call]


class Pair:
    """A test cluster of two primaries, which own half of the slots each and hold a few keys."""

    def __init__(self, folder: Path) -> None:
        self.ports = [free_port(), free_port()]
        args = ("--bind", HOST, "--cluster-enabled", "yes", "--save", "")
        self.processes = [
            Process(folder / str(one), [*connecting.server_args(one), *args]) for one in self.ports
        ]
        self.clients = [client_of(port) for port in self.ports]

    def begin(self) -> None:
        for process in self.processes:
            process.wait_for("Ready to accept connections")
        low, high = self.clients
        _ask(low, "CLUSTER", "ADDSLOTSRANGE", 0, HALF - 1)
        _ask(high, "CLUSTER", "ADDSLOTSRANGE", HALF, 16383)
        _ask(low, "CLUSTER", "MEET", HOST, self.ports[1])
        wait_until("both to say ok", self.problem, 30)
        for key, value in KEPT.items():
            self.owner(key).set(key, value)

    def owner(self, key: str) -> redis.Redis:
        slot = int(_ask(self.clients[0], "CLUSTER", "KEYSLOT", key))
        return self.clients[slot >= HALF]

    def problem(self) -> str:
        """Returns a description of what is wrong with the cluster, or "" if it is healthy."""
        for client in self.clients:
            lines = _ask(client, "CLUSTER", "INFO").split("\r\n")
            if not {"cluster_state:ok", "cluster_known_nodes:2"} <= set(lines):
                return str(lines)
        return ""

    def resident_bytes(self) -> int:
        return int(self.clients[0].info("memory")["used_memory_rss"])

    def check(self) -> None:
        """Asserts that both processes are alive, the cluster is healthy and no key has changed."""
        assert [each.process.poll() for each in self.processes] == [None, None]
        assert self.problem() == ""
        assert {key: self.owner(key).get(key) for key in KEPT} == KEPT
        for counter in ("unexpected_error_replies", "background_errors"):
            assert [each.info("stats")[counter] for each in self.clients] == [0, 0]

    def send(self, data: bytes) -> bytes:
        """Sends raw bytes to the first node and returns its response."""
        return connecting.exchange(self.ports[0], data)

    def stop(self) -> None:
        for client, process in zip(self.clients, self.processes, strict=True):
            client.close()
            process.kill()


@pytest.fixture(scope="module")
def shared_pair(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Pair]:
    made = Pair(tmp_path_factory.mktemp("pair"))
    try:
        made.begin()
        yield made
    finally:
        made.stop()


@pytest.fixture
def pair(shared_pair: Pair) -> Iterator[Pair]:
    """The two-node cluster that this file's tests share. After each test, it must be healthy and have all its
    keys.
    """
    yield shared_pair
    shared_pair.check()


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
def test_malformed_requests(pair: Pair, data: bytes, error: str) -> None:
    assert pair.send(b"PING\r\n" + data) == b"+PONG\r\n-ERR " + error.encode() + b"\r\n"


def test_announced_sizes_allocate_no_memory(pair: Pair) -> None:
    before = pair.resident_bytes()
    raws = [connecting.dial(pair.ports[0]) for _ in range(40)]
    for raw in raws:
        raw.sendall(b"*2147483647\r\n$536870912\r\nx")
    assert pair.send(b"PING\r\n") == b"+PONG\r\n"
    assert pair.resident_bytes() - before < GROWTH_BYTES_MAX
    for raw in raws:
        raw.close()


def test_random_bytes_on_the_client_port(pair: Pair) -> None:
    generator = random.Random(1)
    starts = (b"", b"*3\r\n$3\r\nSET\r\n$1\r\na\r\n", b"*1\r\n$", b"*", b"GET ")
    for _ in range(100):
        pair.send(generator.choice(starts) + generator.randbytes(generator.randrange(2000)))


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
def test_wrong_requests(pair: Pair, request_line: str, error: str) -> None:
    assert pair.send(request_line.encode() + b"\r\nPING\r\n").decode() == f"-{error}\r\n+PONG\r\n"


def test_requests_sent_before_eof_are_answered(pair: Pair) -> None:
    assert pair.send(b"PING\r\n" * 20_000) == b"+PONG\r\n" * 20_000


def test_a_key_of_the_other_node_is_redirected(pair: Pair) -> None:
    moved = f"-MOVED 15495 {HOST}:{pair.ports[1]}\r\n"
    assert pair.send(b"SET a lost\r\nGET a\r\n").decode() == 2 * moved


def test_random_bytes_at_the_bus_port(pair: Pair) -> None:
    generator = random.Random(2)
    bus = (HOST, pair.ports[0] + 10_000)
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
