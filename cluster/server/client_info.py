"""Describes clients for CLIENT LIST, ACL LOG and the server log, and counts them for INFO."""

from __future__ import annotations

from starling.cluster.server.context import Context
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
                if origin.stream is not None and origin.stream.is_loopback:
                    continue
            self.connected += session.kind is not _REPLICA and not is_sentinel
            self.relayed += is_relayed
            self.blocked += session.waiting is not None
            self.pubsub += session.kind is _PUBSUB
            self.watching += any_watches and len(session.watched) > 0


def describe(ctx: Context, session: Session) -> bytes:
    """Returns the client's line in CLIENT LIST, including the newline."""
    now_ms = ctx.clock.monotonic_ms()
    age_s = max(0, now_ms - session.created_ms) // 1000
    idle_s = max(0, now_ms - session.last_interaction_ms) // 1000
    queued = -1 if session.queue is None else len(session.queue)
    redirect = -1 if session.tracking is None else session.tracking.redirect
    unserved, unsent = session.buffers()
    descriptor, writes, is_reading = ctx.server.host.socket_state(session)[:3]
    is_served = session is ctx.session or session.waiting is not None
    argv_bytes = sum(map(len, session.context.argv)) if is_served else 0
    return (
        f"id={session.id} addr={session.address} laddr={session.local_address} fd={descriptor} "
        f"name={session.name.decode()} age={age_s} idle={idle_s} flags={flag_letters(session)} "
        f"db={session.database} sub={len(session.channels)} psub={len(session.patterns)} "
        f"ssub={len(session.shard_channels)} multi={queued} watch={len(session.watched)} qbuf={unserved} "
        f"qbuf-free=0 argv-mem={argv_bytes} multi-mem={session.queued_bytes} rbs=0 rbp=0 obl=0 "
        f"oll={max(writes, min(unsent, 1))} omem={unsent} tot-mem={session.memory_bytes()} "
        f"events={'r' if is_reading else ''}{'w' if writes else ''} cmd={session.last_command} "
        f"user={session.user} redir={redirect} resp={session.protocol} "
        f"lib-name={session.lib_name.decode()} lib-ver={session.lib_version.decode()}\n"
    ).encode("utf-8", "surrogateescape")


def flag_letters(session: Session) -> str:
    """Returns the `flags` field of the client's line in CLIENT LIST."""
    letters = "O" if session.monitors else "" if session.kind is _NORMAL else KIND_LETTERS[session.kind]
    letters += "x" if session.queue is not None else ""
    letters += "b" if session.waiting is not None else ""
    if session.tracking is not None:
        letters += "t" + "R" * session.tracking.is_broken + "B" * session.tracking.broadcasts
    letters += "d" if session.watch_broken else ""
    letters += "c" if session.close_after_reply else ""
    letters += "U" if _is_unix(session) else ""
    letters += "r" if session.readonly else ""
    letters += "e" if session.no_evict else ""
    letters += "T" if session.no_touch else ""
    return letters or "N"


def _is_unix(session: Session) -> bool:
    """Returns whether the client uses the Unix socket, whose address is its path with port 0."""
    address = session.address
    return address.endswith(":0") and address != SCRIPT_ADDRESS
