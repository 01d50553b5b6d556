"""MONITOR: formats each executed command and sends it to the monitoring clients."""

from __future__ import annotations

from starling.cluster.session.session import SCRIPT_ADDRESS, Session
from starling.protocol.resp.types import Status

_ESCAPES = {
    **{byte: b"\\x%02x" % byte for byte in range(256) if not 32 <= byte <= 126},
    **{ord(raw): f"\\{shown}".encode() for raw, shown in zip('\\"\n\r\t\a\b', '\\"nrtab', strict=True)},
}
_SHOWN = [_ESCAPES.get(byte, bytes([byte])) for byte in range(256)]


class Monitors:
    """The clients of a node that are in MONITOR mode. `sessions` is used as an ordered set."""

    def __init__(self) -> None:
        self.sessions: dict[Session, None] = {}

    def add(self, session: Session) -> None:
        """Puts a client into MONITOR mode, in which it can no longer access the keyspace."""
        session.monitors = True
        self.sessions[session] = None

    def forget(self, session: Session) -> None:
        """Takes a client out of MONITOR mode, on RESET or disconnect."""
        session.monitors = False
        self.sessions.pop(session, None)

    def show(self, unix_us: int, session: Session, argv: list[bytes]) -> None:
        """Sends a client's request to all monitors."""
        args = b" ".join(quoted(arg) for arg in argv)
        seconds, micros = divmod(unix_us, 1_000_000)
        address = "lua" if session.address == SCRIPT_ADDRESS else session.address
        where = b"%d %b" % (session.database, address.encode())
        line = Status(b"%d.%06d [%b] %b" % (seconds, micros, where, args))
        for each in list(self.sessions):
            each.deliver(line)


def quoted(arg: bytes) -> bytes:
    """Returns the argument in double quotes, with unprintable bytes escaped."""
    return b'"%b"' % b"".join([_SHOWN[byte] for byte in arg])
