"""The requests by which two primaries set up a slot migration, and the connection that sends them.

They go to the client port as `REPLCONF slot-migration <request> <migration id> ...`. A node logs in as a
replica does, so an ACL user that may replicate needs no further permission.

| request | sender | meaning |
|---|---|---|
| `REQUEST target-id slots bandwidth` | target | Asks for an offer, after CLUSTER MIGRATION IMPORT. |
| `OFFER source-id slots token is-requested` | source | Fetch these slots with this secret token. |
| `PULL token has-memory-limit` | target | After +OK, this connection carries the frames of the data. |
| `ACK applied replicated [SAVING] [BUFFER bytes]` | target | The bytes that it and its replicas have. |
| `ABORT reason` | target | The target has given up. |

`BUFFER` offers to hold that many unapplied bytes.
`SAVING` means that the target has yet to do what a SAVE frame has asked. The target's replicas report on that
with `REPLCONF slot-migration UNSAVED <number>` (saving.py). The target of a key-by-key migration sends
`REPLCONF slot-migration MISSING <target id> <key> ...` to check a client's redirect (late_asking.py). If a
key is outside database 0, it sends `MISSING-IN <target id> <database> <key> <database> <key> ...` instead.

Any client with that permission can send these requests, so they are not trusted. Each node dials the other at
the address that it knows from the cluster bus. The token thus reaches only the real target, and the target
takes data only from the real source. Neither changes its state before the source has accepted the token.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from starling.cluster.core.peers import Peer
from starling.cluster.node.world import Link, World
from starling.cluster.server.server import Server
from starling.cluster.spec.options import ServerOptions
from starling.protocol.gossip import slotset
from starling.protocol.resp.primitives import encode_command
from starling.protocol.slot_records import DatabaseKey

OPTION: Final = b"slot-migration"
REQUEST, OFFER, PULL, ACK, ABORT = b"REQUEST", b"OFFER", b"PULL", b"ACK", b"ABORT"
SAVING, UNSAVED, MISSING, BUFFER = b"SAVING", b"UNSAVED", b"MISSING", b"BUFFER"
MISSING_IN: Final = b"MISSING-IN"
REASON_BYTES_MAX: Final = 512
_LINE_BYTES_MAX: Final = 4096
_ID_CHARACTERS: Final = 40
_DIGITS_MAX: Final = 19


def is_request(argv: list[bytes]) -> bool:
    """Returns whether a REPLCONF command belongs to a slot migration."""
    return len(argv) > 3 and argv[1] == OPTION


def unsaved_report(number: int) -> bytes:
    return encode_command([b"REPLCONF", OPTION, UNSAVED, b"%d" % number])


def missing_request(target_id: str, keys: list[DatabaseKey]) -> list[bytes]:
    if not any(database for database, _ in keys):
        return [MISSING, target_id.encode(), *(key for _, key in keys)]
    return [MISSING_IN, target_id.encode(), *(arg for index, key in keys for arg in (b"%d" % index, key))]


def parse_missing(name: bytes, args: list[bytes]) -> list[DatabaseKey]:
    """Parses the keys of a missing_request(). Raises ValueError."""
    if name == MISSING:
        return [(0, key) for key in args]
    return list(zip(map(parse_count, args[::2]), args[1::2], strict=True))


def encode_slots(slots: int) -> bytes:
    return b"%x" % slots


def parse_slots(text: bytes) -> int:
    """Parses a non-empty slot bitmap. Raises ValueError."""
    if len(text) > slotset.SLOTS // 4 or (slots := int(text, 16)) <= 0:
        raise ValueError("invalid slots")
    return slots


def parse_count(text: bytes) -> int:
    """Parses a number of bytes. Raises ValueError."""
    if not text.isdigit() or len(text) > _DIGITS_MAX:
        raise ValueError("invalid number")
    return int(text)


def parse_id(text: bytes) -> str:
    """Parses the ID of a node or a migration. Raises ValueError."""
    if len(text) != _ID_CHARACTERS or text.strip(b"0123456789abcdef"):
        raise ValueError("invalid ID")
    return text.decode()


def parse_reason(text: bytes) -> str:
    """Makes a peer's error text fit for a log line and an error reply."""
    return " ".join(text[:REASON_BYTES_MAX].decode(errors="replace").split())


class PeerConnection:
    """An outgoing connection to the other primary of a migration, which logs in and sends one request.

    `on_reply` is called once, with "" or the reason why the request failed. After a successful reply,
    `on_data` gets any further bytes and `on_lost` the end of the connection. No callback follows close().
    """

    def __init__(
        self,
        world: World,
        server: Server,
        peer: Peer,
        request: list[bytes],
        on_reply: Callable[[str], None],
        on_data: Callable[[bytes], None] | None = None,
        on_lost: Callable[[str], object] | None = None,
    ) -> None:
        self._on_reply = on_reply
        self._on_data = on_data
        self._on_lost = on_lost
        self._link: Link | None = None
        self._is_closed = False
        self._buffer = b""
        options = self._options = server.options
        self._member_login = server.users.member.request_for(options)
        logins = [self._member_login] if self._member_login else _login(options)
        self._requests = [*logins, [b"REPLCONF", OPTION, *request]]
        """The requests whose replies have not arrived."""
        by_tls = options.tls_replication or bool(peer.tls_port and (options.tls_cluster or not peer.port))
        port = peer.port_for(by_tls=by_tls)
        self._address = f"{peer.host}:{port}"
        world.connect(peer.host, port, self, by_tls=by_tls)

    def send(self, *request: bytes) -> None:
        """Sends a request that has no reply."""
        if self._link is not None and not self._is_closed:
            self._link.write(encode_command([b"REPLCONF", OPTION, *request]))

    def close(self) -> None:
        self._is_closed = True
        if self._link is not None:
            self._link.close()

    def connected(self, link: Link) -> None:
        self._link = link
        if self._is_closed:
            link.abort()
        else:
            link.write(encode_command(self._requests[0]))

    def received(self, data: bytes) -> None:
        while self._requests and not self._is_closed:
            line, found, data = (self._buffer + data).partition(b"\r\n")
            self._buffer = b"" if found else line
            if not found and len(line) <= _LINE_BYTES_MAX:
                return
            self._replied(line)
        if data and self._on_data is not None and not self._is_closed:
            self._on_data(data)

    def _replied(self, line: bytes) -> None:
        if self._requests.pop(0) is self._member_login and line.startswith(b"-WRONGPASS"):
            self._requests[:0] = _login(self._options)  # The peer lacks the shared state, or has no password.
        elif line != b"+OK":
            self.close()
            self._on_reply(parse_reason(line.removeprefix(b"-")) or "Invalid reply")
            return
        if not self._requests:
            self._on_reply("")
        elif self._link is not None:
            # A node limits the size of requests until the client has logged in, so do not pipeline them.
            self._link.write(encode_command(self._requests[0]))

    def closed(self, reason: str) -> None:
        was_closed, self._is_closed, self._link = self._is_closed, True, None
        if was_closed:
            return
        text = f"The connection to {self._address} failed: {reason or 'closed by the peer'}"
        if self._requests:
            self._on_reply(text)
        elif self._on_lost is not None:
            self._on_lost(text)


def _login(options: ServerOptions) -> list[list[bytes]]:
    credentials = filter(None, (options.masteruser, options.masterauth))
    login = [b"AUTH", *(each.encode(errors="surrogateescape") for each in credentials)]
    return [login] if options.masterauth else []
