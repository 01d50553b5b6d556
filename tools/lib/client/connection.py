"""A minimal blocking RESP client for the admin tools: one connection to one node, with pipelining."""

from __future__ import annotations

import socket
import ssl
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from itertools import chain
from typing import Any, TypeAlias, cast

import hiredis

from starling.protocol.resp.primitives import encode_command
from starling.tools.lib.client.releases import require_supported
from starling.tools.lib.console.advice import NO_FLAGS, Flags
from starling.tools.lib.errors import AdminError

Arg: TypeAlias = str | bytes | int
Address: TypeAlias = tuple[str, int]

_IDLE_S = 0.9
"""A server's `timeout` closes no connection sooner than this."""
_LAST_REPLIES = (
    "ERR max number of clients",
    "MASTERDOWN max number of clients",
    "ERR Protocol error",
    "DENIED",
)
"""The errors after which a server closes the connection."""


class UnreachableError(AdminError):
    """The connection to a node could not be established, timed out or broke."""


class ServerError(AdminError):
    """A node replied with an error; `reply` is its text."""

    def __init__(self, address: Address, reply: str) -> None:
        super().__init__(f"{show(address)}: {reply}")
        self.reply = reply

    @property
    def code(self) -> str:
        """The error prefix, such as MOVED, BUSYKEY or ERR."""
        return self.reply.split(" ", 1)[0]


class LoadingError(ServerError):
    """A node replied LOADING. `client` is the connection to it, on which INFO shows the load's progress."""

    def __init__(self, client: Client, reply: str) -> None:
        super().__init__(client.address, reply)
        self.client = client


def show(address: Address) -> str:
    """Formats an address as HOST:PORT."""
    return f"{address[0]}:{address[1]}"


def parse_address(text: str) -> Address:
    """Parses HOST:PORT, where the host may be an IPv6 address. Raises AdminError if it is malformed."""
    host, colon, port = text.rpartition(":")
    is_number = port.isdecimal() and len(port) <= 5
    if not colon or not host or not is_number or not 0 < int(port) < 65536:
        raise AdminError(f"'{text}' is not an address: HOST:PORT is expected, such as 127.0.0.1:7000")
    return host.strip("[]"), int(port)


def numeric(address: Address) -> list[Address]:
    """Resolves the host name and returns one address per IP, or an empty list if it does not resolve.

    IPv4 addresses come first, because nodes are more likely to listen on them.
    """
    try:
        found = socket.getaddrinfo(*address, type=socket.SOCK_STREAM)
    except socket.gaierror, UnicodeError:  # Python raises UnicodeError for a name that is too long.
        return []
    return sorted(((str(sockaddr[0]), address[1]) for *_, sockaddr in found), key=lambda one: ":" in one[0])


@dataclass(frozen=True)
class Access:
    """Credentials and TLS settings for connecting to a node.

    `login` holds the arguments of AUTH: nothing, a password, or a user and a password. `other_passwords()`
    returns those to try next, after a rotation.
    `identify` is passed on to each Client. `flags` give an advised command the same access. With
    `checks_release`, connecting to a Starling node that is too old raises AdminError.
    """

    login: tuple[str, ...] = ()
    tls: ssl.SSLContext | None = None
    other_passwords: Callable[[], Sequence[str]] = field(default=tuple, compare=False)
    identify: Callable[[Client], None] | None = field(default=None, compare=False)
    flags: Flags = field(default=NO_FLAGS, compare=False)
    checks_release: bool = field(default=False, compare=False)

    def to_any_release(self) -> Access:
        """For the tools that report a refused node as a finding, or that help to leave its release."""
        return replace(self, checks_release=False)


NO_AUTH = Access()
"""The default connection settings: no password and no TLS."""


class Encoded(list[Arg]):
    """A request that its sender has already encoded as `data`. The list has only the command's name."""

    def __init__(self, name: str, data: bytes) -> None:
        super().__init__(name.split())
        self.data = data


class Client:
    """A connection to one node. It connects on the first call, and reconnects after a connection error.

    It also replaces a connection that the node has closed while it was idle. `setup` holds the requests that
    give each new connection its state. `identify` gets each new connection before any request does, and
    raises AdminError if the wrong server answers.
    """

    def __init__(self, address: Address, access: Access = NO_AUTH, *, timeout_s: float = 5.0) -> None:
        self.address = address
        self._access = access
        self._timeout_s = timeout_s
        self._socket: socket.socket | None = None
        self._reader = hiredis.Reader()
        self._has_replied = self._is_pinned = False
        self._sent_s = 0.0
        self._close_reason = ""
        self.request_count = 0
        self.setup: Sequence[Sequence[Arg]] = ()
        self.identify = access.identify
        self.password = ""
        """The one with which it has last logged in."""

    @contextmanager
    def pinned(self) -> Iterator[None]:
        """Makes a closed connection an error, for requests that depend on an earlier one, such as SELECT."""
        was_pinned, self._is_pinned = self._is_pinned, True
        try:
            yield
        finally:
            self._is_pinned = was_pinned

    def call(self, *args: Arg, timeout_s: float | None = None) -> Any:
        """Sends one command and returns its reply: bytes, an int, None or a list.

        Raises ServerError for an error reply and UnreachableError for a connection problem.
        """
        return checked(self.pipeline([args], timeout_s=timeout_s))[0]

    def text(self, *args: Arg) -> str:
        """Like call(), but returns the reply as a string."""
        reply = self.call(*args)
        return reply.decode(errors="replace") if isinstance(reply, bytes) else str(reply)

    def pipeline(self, requests: Sequence[Sequence[Arg]], *, timeout_s: float | None = None) -> list[Any]:
        """Pipelines the commands and returns their replies. An error reply is returned as a ServerError."""
        if not requests:
            return []
        replies = self._exchange(requests, timeout_s)
        # A node that catches up with a shared password ends the earlier logins, even within a pipeline.
        ran = len(replies)
        while ran and isinstance(last := replies[ran - 1], ServerError) and last.code == "NOAUTH":
            ran -= 1
        if ran < len(replies) and not self._is_pinned and self._access.other_passwords():
            self.close()
            replies[ran:] = self._exchange(requests[ran:], timeout_s)
        return replies

    def _exchange(self, requests: Sequence[Sequence[Arg]], timeout_s: float | None) -> list[Any]:
        with self._closed_on_error():
            connection = self._send_pipeline(requests, timeout_s)
            return self._replies(connection, len(requests))

    def begin(self, requests: Sequence[Sequence[Arg]], timeout_s: float | None) -> Callable[[], list[Any]]:
        """Sends a pipeline, and returns a function that reads its replies. The caller must call that, or
        close the connection, before the next request. Both steps raise UnreachableError.
        """
        with self._closed_on_error():
            connection = self._send_pipeline(requests, timeout_s)

        def read() -> list[Any]:
            with self._closed_on_error():
                return self._replies(connection, len(requests))

        return read

    def _send_pipeline(self, requests: Sequence[Sequence[Arg]], timeout_s: float | None) -> socket.socket:
        data = _pack_all(requests)
        self._drop_if_closed()
        connection = self._connected()
        self._sent_s = time.monotonic()
        connection.settimeout(self._timeout_s if timeout_s is None else timeout_s)
        connection.sendall(data)
        self.request_count += len(requests)
        return connection

    @contextmanager
    def _closed_on_error(self) -> Iterator[None]:
        try:
            yield
        except TimeoutError as error:
            self.close()
            raise UnreachableError(f"{show(self.address)} does not answer") from error
        except OSError as error:
            self.close()
            reason = self._close_reason or str(error.strerror or error)
            # A TLS port closes a plain connection without a reply.
            if isinstance(error, ConnectionResetError) and self._access.tls is None and not self._has_replied:
                reason += " (if this is a TLS port, pass --tls)"
            raise UnreachableError(f"cannot talk to {show(self.address)}: {reason}") from error
        except hiredis.ProtocolError as error:
            self.close()
            raise UnreachableError(f"{show(self.address)} does not speak RESP: {error}") from error
        except KeyboardInterrupt:
            self.close()  # The unread replies would be taken for those of the next commands.
            raise

    def receive(self, timeout_s: float) -> list[Any]:
        """Returns the messages that the node has sent unasked, as it does after MONITOR, waiting up to
        `timeout_s` for data. Raises UnreachableError.
        """
        try:
            connection = self._connected()
            connection.settimeout(timeout_s)
            with suppress(TimeoutError):
                if not (data := connection.recv(65536)):
                    raise ConnectionResetError("the connection was closed")
                self._reader.feed(data)
            return list(iter(self._reader.gets, False))  # noqa: FBT003
        except (OSError, hiredis.ProtocolError) as error:
            self.close()
            raise UnreachableError(f"cannot talk to {show(self.address)}: {error}") from error

    def call_all(self, requests: Sequence[Sequence[Arg]]) -> list[Any]:
        """Like pipeline(), but raises the first error reply as a ServerError."""
        return checked(self.pipeline(requests))

    def ends(self) -> tuple[Address, Address] | None:
        """Returns the socket's local and remote addresses, or None if the client is not connected."""
        if self._socket is None:
            return None
        ours, theirs = self._socket.getsockname(), self._socket.getpeername()
        return (ours[0], ours[1]), (theirs[0], theirs[1])

    def close(self) -> None:
        if self._socket is not None:
            self._socket.close()
            self._socket = None

    def _drop_if_closed(self) -> None:
        """Looks before sending, because a request that has been sent may not be safe to repeat."""
        if self._socket is None or self._is_pinned or time.monotonic() - self._sent_s < _IDLE_S:
            return
        self._socket.settimeout(0)
        try:
            while data := self._socket.recv(65536):
                self._reader.feed(data)
        except OSError as error:
            if isinstance(error, BlockingIOError | TimeoutError | ssl.SSLWantReadError):
                return
        self.close()

    def _connected(self) -> socket.socket:
        if self._socket is None:
            self._reader, self._close_reason = hiredis.Reader(), ""
            self._socket = socket.create_connection(self.address, timeout=self._timeout_s)
            self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if self._access.tls is not None:
                self._socket = self._access.tls.wrap_socket(self._socket, server_hostname=self.address[0])
            self._log_in(self._socket)
            for args in self.setup:
                self._socket.sendall(_pack(args))
                self._reply(self._socket)
            if self._access.checks_release:
                self._check_release(self._socket)
            self._check_identity()
        return self._socket

    def _check_release(self, connection: socket.socket) -> None:
        """A node that does not answer INFO passes, so that the caller gets its own request's error."""
        connection.sendall(_pack(("INFO", "server")))
        self.request_count += 1
        reply = self._reply(connection)
        try:
            if self._close_reason:
                raise reply
            if isinstance(reply, bytes):
                lines = reply.decode(errors="replace").splitlines()
                require_supported(show(self.address), parse_fields(lines))
        except AdminError:
            self.close()
            raise

    def _check_identity(self) -> None:
        if (identify := self.identify) is None:
            return
        self.identify = None  # The check itself may reconnect.
        try:
            with self.pinned():
                identify(self)
        except BaseException:
            self.close()
            raise
        finally:
            self.identify = identify

    def _log_in(self, connection: socket.socket) -> None:
        own = self._access.login
        logins = [own, *((*own[:-1], each) for each in self._access.other_passwords() if each)]
        reply = None
        for login in filter(None, dict.fromkeys(logins)):
            connection.sendall(_pack(("AUTH", *login)))
            reply = self._reply(connection)
            if not (isinstance(reply, ServerError) and reply.code == "WRONGPASS"):
                self.password = login[-1]
                break
        # A server without a password rejects AUTH. Like redis-cli, continue in that case, so that one
        # --password option works for all nodes.
        if isinstance(reply, ServerError) and "without any password configured" not in reply.reply:
            self.close()
            raise reply

    def _reply(self, connection: socket.socket) -> Any:
        return self._replies(connection, 1)[0]

    def _replies(self, connection: socket.socket, count: int) -> list[Any]:
        replies: list[Any] = []
        gets, error_type = self._reader.gets, hiredis.ReplyError
        try:
            for _ in range(count):
                while (reply := gets()) is False:
                    if not (data := connection.recv(65536)):
                        raise ConnectionResetError("the connection was closed")
                    self._reader.feed(data)
                replies.append(self._error(str(reply)) if type(reply) is error_type else reply)
        finally:
            self._has_replied |= bool(replies)
        return replies

    def _error(self, text: str) -> ServerError:
        if text.startswith(_LAST_REPLIES):
            self._close_reason = text
        return LoadingError(self, text) if text.startswith("LOADING ") else ServerError(self.address, text)


class Clients(dict[Address, Client]):
    """One connection to each node, created on first use."""

    def __init__(self, access: Access, timeout_s: float = 5.0) -> None:
        self._access = access
        self._timeout_s = timeout_s

    def __missing__(self, address: Address) -> Client:
        return self.setdefault(address, Client(address, self._access, timeout_s=self._timeout_s))

    def close(self) -> None:
        for client in self.values():
            client.close()


def checked(replies: list[Any]) -> list[Any]:
    """Returns the replies, or raises the first ServerError among them."""
    for reply in replies:
        if isinstance(reply, ServerError):
            raise reply
    return replies


def as_dict(pairs: list[Any]) -> dict[Any, Any]:
    """Converts a RESP2 map, which is a flat list of names and values."""
    return dict(zip(pairs[::2], pairs[1::2], strict=True))


def parse_fields(lines: Iterable[str]) -> dict[str, str]:
    """Returns the `name:value` lines of an INFO or CLUSTER INFO reply as a dict."""
    return dict(line.split(":", 1) for line in lines if ":" in line)


def key_count(fields: Mapping[str, str]) -> int:
    """Returns the number of keys in all databases, given the fields of an INFO reply."""
    databases = [value for value in fields.values() if value.startswith("keys=")]
    return sum(int(value.split(",")[0].removeprefix("keys=")) for value in databases)


def info(client: Client, *section: str) -> dict[str, str]:
    """Returns the fields of a node's INFO reply."""
    return parse_fields(client.text("INFO", *section).splitlines())


def is_loopback(address: Address) -> bool:
    return any(host.startswith("127.") or host == "::1" for host, _ in numeric(address))


def config(client: Client, name: str) -> str | None:
    """Returns the value of a directive, or None if the node lacks it or does not allow CONFIG GET."""
    try:
        reply = client.call("CONFIG", "GET", name)
    except ServerError:
        return None  # Some hosted services disable CONFIG.
    return reply[1].decode(errors="replace") if reply else None


def _pack_all(requests: Sequence[Sequence[Arg]]) -> bytes:
    """Arguments that are all bytes need no conversion, which takes most of the time."""
    if set(map(type, chain.from_iterable(requests))) == {bytes}:
        return b"".join(map(encode_command, cast("Sequence[Sequence[bytes]]", requests)))
    return b"".join(map(_pack, requests))


def _pack(args: Sequence[Arg]) -> bytes:
    if type(args) is Encoded:
        return args.data
    # Command line arguments and config files may hold bytes that are not UTF-8.
    encoded = tuple(arg.encode(errors="surrogateescape") if isinstance(arg, str) else arg for arg in args)
    packed: bytes = hiredis.pack_command(encoded)  # type: ignore[arg-type]  # wrong in the stub
    return packed
