from __future__ import annotations

import socket
from collections.abc import Iterator
from contextlib import closing

import pytest

from starling.tools.lib.client.connection import (
    Access,
    Client,
    ServerError,
    UnreachableError,
    parse_address,
    show,
)
from starling.tools.lib.errors import AdminError
from tests.support.listener import Listener


class Scripted(Listener):
    """A server that sends the next prepared reply each time data arrives. None closes the connection."""

    def __init__(self) -> None:
        super().__init__(self._serve)
        self.address = "127.0.0.1", self.port
        self.replies: list[bytes | None] = []
        self.received: list[bytes] = []
        self.client = Client(self.address)

    def _serve(self, connection: socket.socket) -> None:
        while data := connection.recv(65536):
            self.received.append(data)
            if (reply := self.replies.pop(0)) is None:
                break
            connection.sendall(reply)


@pytest.fixture
def server() -> Iterator[Scripted]:
    with closing(Scripted()) as scripted, closing(scripted.client):
        yield scripted


def test_addresses_are_parsed_and_formatted() -> None:
    assert parse_address("127.0.0.1:7000") == ("127.0.0.1", 7000)
    assert parse_address("[::1]:7000") == ("::1", 7000)
    assert show(("h", 1)) == "h:1"


@pytest.mark.parametrize(
    "text",
    ["", "7000", ":7000", "host:", "host:port", "host:0", "host:65536", "host:²", f"host:{'9' * 5000}"],
)
def test_invalid_address_is_rejected(text: str) -> None:
    with pytest.raises(AdminError, match="HOST:PORT"):
        parse_address(text)


def test_a_pipeline_gives_replies_in_order_with_errors_among_them(server: Scripted) -> None:
    server.replies = [b"+OK\r\n$1\r\nv\r\n-MOVED 1 h:2\r\n:5\r\n"]
    ok, value, error, number = server.client.pipeline(
        [("SET", "k", "v"), ("GET", b"k"), ("GET", "x"), ("DBSIZE",)]
    )
    assert (ok, value, number) == (b"OK", b"v", 5)
    assert isinstance(error, ServerError)
    assert (error.code, error.reply) == ("MOVED", "MOVED 1 h:2")
    assert server.received[0].startswith(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n*2\r\n")


def test_an_error_reply_is_raised_with_the_address(server: Scripted) -> None:
    server.replies = [b"-ERR no\r\n"]
    with pytest.raises(ServerError, match=rf"127\.0\.0\.1:{server.address[1]}: ERR no"):
        server.client.call("PING")


def test_client_reconnects_after_a_closed_connection(server: Scripted) -> None:
    server.replies = [None, b"+PONG\r\n"]
    with pytest.raises(UnreachableError):
        server.client.call("PING")
    assert server.client.text("PING") == "PONG"


def test_tls_is_suggested_only_if_the_node_has_never_replied(server: Scripted) -> None:
    server.replies = [None, b"+PONG\r\n", None]
    with pytest.raises(UnreachableError, match="pass --tls"):
        server.client.call("PING")
    server.client.call("PING")
    with pytest.raises(UnreachableError, match=r"the connection was closed$"):
        server.client.call("PING")


def test_auth_is_sent_first(server: Scripted) -> None:
    server.replies = [b"+OK\r\n", b"+PONG\r\n"]
    client = Client(server.address, Access(("secret",)))
    client.call("PING")
    assert b"AUTH" in server.received[0]
    assert b"secret" in server.received[0]
    client.close()


def test_password_for_a_server_without_one_is_ignored(server: Scripted) -> None:
    server.replies = [b"-ERR AUTH <password> called without any password configured for x\r\n", b"+PONG\r\n"]
    client = Client(server.address, Access(("secret",)))
    assert client.text("PING") == "PONG"
    client.close()


def test_a_pipeline_continues_with_the_new_password_where_its_login_ended(server: Scripted) -> None:
    login = [b"-WRONGPASS invalid\r\n", b"+OK\r\n"]
    server.replies = [b"+OK\r\n", b":1\r\n-NOAUTH Authentication required.\r\n", *login, b":2\r\n"]
    with closing(Client(server.address, Access(("old",), other_passwords=lambda: ["new"]))) as client:
        assert client.pipeline([("INCR", "first"), ("INCR", "second")]) == [1, 2]
    assert server.received[-1] == b"*2\r\n$4\r\nINCR\r\n$6\r\nsecond\r\n"


def test_wrong_password_raises(server: Scripted) -> None:
    server.replies = [b"-WRONGPASS invalid username-password pair or user is disabled.\r\n"]
    with pytest.raises(ServerError, match="WRONGPASS"):
        Client(server.address, Access(("secret",))).call("PING")


def test_timeout_is_reported(server: Scripted) -> None:
    server.replies = [b""]
    with pytest.raises(UnreachableError, match="does not answer"):
        Client(server.address, timeout_s=0.05).call("PING")


def test_non_resp_reply_is_reported(server: Scripted) -> None:
    server.replies = [b"HTTP/1.1 400 Bad Request\r\n\r\n"]
    with pytest.raises(UnreachableError, match="does not speak RESP"):
        Client(server.address).call("PING")


def test_refused_connection_is_reported() -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        address = taken.getsockname()
    with pytest.raises(UnreachableError, match="Connection refused"):
        Client(address).call("PING")
