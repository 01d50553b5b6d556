"""Tests CONFIG SET of addresses, ports, directories and limits, on both Starling and redis-server."""

from __future__ import annotations

import contextlib
import socket

import pytest

from starling.tools.lib.local.ports import free_port
from tests.support.platforms import needs_other_loopbacks
from tests.support.server_process import STARLING, Launch, ServerProcess

pytestmark = pytest.mark.parity
OTHER_LOOPBACK = "127.0.0.2"


@pytest.fixture
def server(make: Launch) -> ServerProcess:
    """A Starling or redis-server process that listens on all addresses, as it does by default."""
    return make("--bind", "*", "-::*", "--protected-mode", "no", "--enable-protected-configs", "yes")


def answers(host: str, port: int) -> bool:
    with contextlib.suppress(OSError), socket.create_connection((host, port), timeout=10):
        return True
    return False


def refusal(name: str, reason: str) -> bytes:
    return f"-ERR CONFIG SET failed (possibly related to argument '{name}') - {reason}\r\n".encode()


@needs_other_loopbacks
def test_bind(server: ServerProcess) -> None:
    assert answers(OTHER_LOOPBACK, server.port)
    server.ok("CONFIG", "SET", "bind", "127.0.0.1")
    assert answers("127.0.0.1", server.port)
    assert not answers(OTHER_LOOPBACK, server.port)
    failed = refusal("bind", "Failed to bind to specified addresses.")
    assert server.do("CONFIG", "SET", "bind", "9.9.9.9") == failed
    assert server.do("CONFIG", "GET", "bind") == b"*2\r\n$4\r\nbind\r\n$9\r\n127.0.0.1\r\n"
    assert answers("127.0.0.1", server.port)
    server.ok("CONFIG", "SET", "bind", "* -::*")
    assert answers(OTHER_LOOPBACK, server.port)


def test_port(server: ServerProcess, make: Launch) -> None:
    other = make()
    failed = refusal("port", "Unable to listen on this port. Check server logs.")
    assert server.do("CONFIG", "SET", "port", other.port) == failed
    assert answers("127.0.0.1", server.port)
    port = free_port()
    server.ok("CONFIG", "SET", "port", port)
    assert answers("127.0.0.1", port)
    assert not answers("127.0.0.1", server.port)


def test_dir(server: ServerProcess) -> None:
    (server.folder / "file").touch()
    (server.folder / "new").mkdir()
    assert server.do("CONFIG", "SET", "dir", "nosuch") == refusal("dir", "No such file or directory")
    assert server.do("CONFIG", "SET", "dir", "file") == refusal("dir", "Not a directory")
    server.ok("CONFIG", "SET", "dir", "new")
    assert str(server.folder / "new").encode() in server.do("CONFIG", "GET", "dir")
    server.ok("SAVE")
    assert (server.folder / "new" / "dump.rdb").exists()


def test_a_rewrite_starts_again_in_a_new_dir(launch) -> None:
    server = launch(STARLING)  # Redis fails the rewrite.
    (server.folder / "new" / "appendonlydir").mkdir(parents=True)
    server.kill()
    server.start("--appendonly", "yes", "--enable-protected-configs", "yes", "--rdb-key-save-delay", "500000")
    server.do("INCR", "k")
    server.do("BGREWRITEAOF")
    server.ok("CONFIG", "SET", "dir", "new")
    server.do("INCR", "k")
    server.wait_for_log("Background AOF rewrite finished successfully")
    server.kill()
    server.start("--appendonly", "yes", "--dir", str(server.folder / "new"))
    assert server.do("GET", "k") == b"$1\r\n2\r\n"


def test_out_of_range_values(server: ServerProcess) -> None:
    refused = server.do("CONFIG", "SET", "maxclients", 4_000_000)
    assert refused.startswith(refusal("maxclients", "The operating system is not able to handle the ")[:-2])
    assert server.do("CONFIG", "GET", "maxclients") == b"*2\r\n$10\r\nmaxclients\r\n$5\r\n10000\r\n"
    for name, value, taken in (("hz", 0, "1"), ("hz", 501, "500"), ("repl-backlog-size", 1, "16384")):
        server.ok("CONFIG", "SET", name, value)
        assert server.do("CONFIG", "GET", name).endswith(f"\r\n{taken}\r\n".encode())
    unknown = refusal("proc-title-template", "template format is invalid or contains unknown variables")
    assert server.do("CONFIG", "SET", "proc-title-template", "{title} {nosuch}") == unknown


@needs_other_loopbacks
def test_bind_source_addr(server: ServerProcess) -> None:
    with socket.create_server(("127.0.0.1", 0)) as primary:
        primary.settimeout(30)
        # The last address is not local, so the server falls back to another.
        for source, seen in ((OTHER_LOOPBACK, OTHER_LOOPBACK), ("", "127.0.0.1"), ("9.9.9.9", "127.0.0.1")):
            server.ok("CONFIG", "SET", "bind-source-addr", source)
            server.ok("REPLICAOF", "127.0.0.1", primary.getsockname()[1])
            connection, (host, _) = primary.accept()
            server.ok("REPLICAOF", "NO", "ONE")
            connection.close()
            assert host == seen
