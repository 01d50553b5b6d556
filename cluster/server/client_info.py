"""Describes clients for CLIENT LIST, ACL LOG and the server log, and counts them for INFO."""

from __future__ import annotations

from starling.cluster.server.context import Context
from starling.cluster.server.info_text import InfoText
from starling.cluster.server.server import Server
from starling.cluster.session.session import SCRIPT_ADDRESS, Kind, Session

KIND_LETTERS = {Kind.NORMAL: "", Kind.PRIMARY: "M", Kind.REPLICA: "S", Kind.PUBSUB: "P", Kind.MIGRATION: "E"}
_NORMAL, _REPLICA, _PUBSUB = Kind.NORMAL, Kind.REPLICA, Kind.PUBSUB


class ClientCounts:
    """How many clients are in each of the states that INFO reports."""

    def __init__(self, server: Server) -> None:
        self.connected = self.relayed = self.blocked = self.pubsub = self.watching = 0
        self._count(server)

    def _count(self, server: Server) -> None:
        origin, is_sentinel, is_relayed = None, False, False
        any_watches = bool(server.watches.sessions)
        for session in server.sessions.values():
            if session.origin is not origin:
                origin = session.origin
                is_sentinel, is_relayed = origin.is_sentinel, origin.is_relayed
                if is_duplicate(session):
                    continue
            self.connected += session.kind is not _REPLICA and not is_sentinel
            self.relayed += is_relayed
            self.blocked += session.waiting is not None
            self.pubsub += session.kind is _PUBSUB and session.origin.stream is None
            self.watching += any_watches and len(session.watched) > 0


def is_duplicate(session: Session) -> bool:
    """Returns whether this is the second session of a routed client, for the keys of its entry node."""
    stream = session.origin.stream
    return stream is not None and stream.is_loopback


def describe(ctx: Context, session: Session) -> bytes:
    """Returns the client's line in CLIENT LIST, including the newline."""
    return describe_all(ctx, [session])


def describe_all(ctx: Context, sessions: list[Session]) -> bytes:
    out, now_ms = InfoText(), ctx.clock.monotonic_ms()
    for session in sessions:
        _write_line(ctx, out, session, now_ms)
    return out.encoded()


def _write_line(ctx: Context, out: InfoText, session: Session, now_ms: int) -> None:
    name, lib_name, lib_version = session.name, session.lib_name, session.lib_version
    created_ms = session.created_ms
    unserved, unsent = session.connection.input_bytes(), session.connection.output_bytes()
    socket = session.connection.socket_state() or ctx.server.host.socket_state(session)
    descriptor, writes, is_reading = socket[:3]
    is_served = session is ctx.session or session.waiting is not None
    argv_bytes = sum(map(len, session.context.argv)) if is_served else 0
    age_s = max(0, now_ms - created_ms) // 1000
    idle_s = max(0, now_ms - session.last_interaction_ms) // 1000
    queued = -1 if session.queue is None else len(session.queue)
    redirect = -1 if session.tracking is None else session.tracking.redirect
    values = (
        session.id, session.address, session.local_address, descriptor,
        name.decode(), age_s, idle_s, flag_letters(session), session.database,
        len(session.channels), len(session.patterns), len(session.shard_channels),
        queued, len(session.watched), unserved, argv_bytes, session.queued_bytes,
        max(writes, min(unsent, 1)), unsent, session.memory_bytes(),
        "r" if is_reading else "", "w" if writes else "", session.last_command, session.user,
        redirect, session.protocol, lib_name.decode(), lib_version.decode(),
    )  # fmt: skip
    out.fill(
        "id=%s addr=%s laddr=%s fd=%s "
        "name=%s age=%s idle=%s flags=%s db=%s "
        "sub=%s psub=%s ssub=%s "
        "multi=%s watch=%s qbuf=%s qbuf-free=0 argv-mem=%s multi-mem=%s "
        "rbs=0 rbp=0 obl=0 oll=%s omem=%s tot-mem=%s "
        "events=%s%s cmd=%s user=%s "
        "redir=%s resp=%s lib-name=%s lib-ver=%s\n",
        values,
    )


def flag_letters(session: Session) -> str:
    """Returns the `flags` field of the client's line in CLIENT LIST."""
    letters = "O" if session.monitors else "" if session.kind is _NORMAL else KIND_LETTERS[session.kind]
    if session.queue is not None:
        letters += "x"
    if session.waiting is not None:
        letters += "b"
    if session.tracking is not None:
        letters += "t" + "R" * session.tracking.is_broken + "B" * session.tracking.broadcasts
    if session.watch_broken:
        letters += "d"
    if session.close_after_reply:
        letters += "c"
    if _is_unix(session):
        letters += "U"
    if session.readonly:
        letters += "r"
    if session.no_evict:
        letters += "e"
    if session.no_touch:
        letters += "T"
    return letters or "N"


def _is_unix(session: Session) -> bool:
    """Returns whether the client uses the Unix socket, whose address is its path with port 0."""
    address = session.address
    return address.endswith(":0") and address != SCRIPT_ADDRESS
