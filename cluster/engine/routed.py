"""The engine's part in routing the clients of standalone-port across shards (docs/internals/routing.md).

The entry node sends a client's requests to each slot's owner over a stream. If the owner cannot serve one, it
marks the error as "not executed" and halts the stream. Otherwise a later write to the same key could overtake
the one that the entry node is about to resend.
"""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import Final

from starling.cluster.core.core import Core
from starling.cluster.engine import checks
from starling.cluster.engine.checks import PASS, Check, Request
from starling.cluster.engine.split_reads import is_split_read, serves_all
from starling.cluster.scripting.scripts import CachedScript, ScriptError
from starling.cluster.server.index_definitions import OFFER, consider_offer
from starling.cluster.server.remote_subscribers import SUBSCRIPTIONS
from starling.cluster.server.selection import missing_database, set_has_database
from starling.cluster.server.server import Server
from starling.cluster.session.session import SEVERAL_SLOTS, Session, TrackingMode
from starling.cluster.session.waiters import Waiter
from starling.cluster.spec.client_origin import StreamState
from starling.protocol.pattern_slot import slot_of_pattern
from starling.protocol.resp.types import NO_REPLY, ErrorReply, Reply

CONTROL: Final = b"(route)"
"""Begins a message of the entry node itself, which gets no reply. Clients cannot send one, because the entry
node forwards only known commands. One of the following names comes next.
"""
RESUME: Final = b"resume"
"""Ends a halt and any SLOTS. The arguments are the stream's token and those of session_fields()."""
ASKING: Final = b"asking"
MULTI: Final = b"multi"
"""Unlike the command, it cannot be refused, which would run the transaction's commands one by one."""
UNWATCH: Final = b"unwatch"
CANCEL: Final = b"cancel"
"""Closes the stream if the request before it blocks, because the client's input has ended."""
SCRIPT: Final = b"script"
"""Caches a script. The arguments are those of script_fields()."""
SLOTS: Final = b"slots"
"""Allows requests only while this node serves exactly the slots in a hexadecimal bitmap."""
NOTE: Final = b"note"
"""Leaves its arguments for the handler of the next request."""

FIND_SCRIPTS: Final = b"(scripts)"
"""Asks for script_fields() of the cached scripts among some SHA-1s. Unlike SCRIPT SHOW, it needs no
permission, because the client never sees the reply.
"""
FROM_ENTRY_NODE: Final = (CONTROL, FIND_SCRIPTS, OFFER, SUBSCRIPTIONS)

SCRIPT_LEFT_SLOT: Final = (
    b"ERR On standalone-port of a sharded cluster, a script can only use the slot of its declared keys. "
    b"Pass its keys as KEYS, and give them the same {hash tag}"
)
CHANNEL_ELSEWHERE: Final = ErrorReply(
    b"ERR SPUBLISH cannot be part of a transaction or script in a whole database, because its channel may "
    b"be on another shard. Send it separately, or use PUBLISH"
)

_TEMPORARY: Final = (
    *(b"MOVED ", b"ASK ", b"TRYAGAIN ", b"CLUSTERDOWN ", b"MASTERDOWN ", b"LOADING "),
    checks.READ_ONLY,
)
_BEHIND: Final = b"TRYAGAIN An earlier request was not executed"
_PROTECTED: Final = ErrorReply(
    b"DENIED The key's node is in protected mode. Set a password, or protected-mode no"
)
_ONLY_SEARCH: Final = ErrorReply(b"TRYAGAIN The key's node knows of no standalone-port in this cluster")
OTHER_SPREAD: Final = ErrorReply(b"TRYAGAIN The nodes disagree about which databases are spread")
_OTHER_SLOTS: Final = ErrorReply(b"TRYAGAIN A shard does not serve the expected slots")


def routes_clients(core: Core) -> bool:
    has_port = any(peer.standalone_ports.for_writes(by_tls=False) for peer in core.peers.values())
    return has_port and core.management.is_managed


def listed_slot(name: str, argv: list[bytes]) -> int | None:
    """Returns the only slot in which a KEYS or SCAN can find keys, or None."""
    if name == "scan":
        patterns = [argv[at + 1] for at in range(2, len(argv) - 1, 2) if argv[at].lower() == b"match"]
        return slot_of_pattern(patterns[-1]) if patterns else None
    return slot_of_pattern(argv[1]) if name == "keys" else None


def session_fields(server: Server, session: Session) -> list[bytes]:
    """Returns what an owner must know of a client. It gets no password, which may have been rotated since."""
    name = session.user.encode(errors="surrogateescape")
    user = server.users.get(name)
    flags = b"P" * (user is not None and user.needs_password) + b"T" * session.no_touch
    flags += b"D" * (user is not None and not user.enabled) + b"E" * session.no_evict
    flags += b"R" * session.origin.by_replica_port
    if session.tracking is not None:
        flags += b"I" + b"L" * session.tracking.ignores_own
    names = session.name, session.lib_name, session.lib_version
    return [
        name,
        flags,
        b"%d" % session.protocol,
        *names,
        b"%d" % session.database,
        str(server.spread).encode(),
    ]


def control(server: Server, session: Session, stream: StreamState, argv: list[bytes]) -> Reply:
    """Applies a CONTROL message, or answers another of FROM_ENTRY_NODE."""
    if argv[0] in (OFFER, SUBSCRIPTIONS) and server.is_protected() and not stream.is_local:
        return _PROTECTED
    if argv[0] == OFFER:
        return consider_offer(server, argv[1])
    if argv[0] == SUBSCRIPTIONS:
        return server.remote_subscribers.report(session, argv[1], argv[2:])
    if argv[0] == FIND_SCRIPTS:
        found = () if stream.halt else filter(None, map(server.scripting.scripts.find, argv[1:]))
        return [[script.name, *script_fields(server, script)] for script in found]
    kind = argv[1]
    if kind == NOTE:
        stream.note = argv[2:]
    elif kind == RESUME:
        _resume(server, session, stream, argv[2:])
    elif kind == UNWATCH:
        server.watches.forget(session)
    elif kind == SCRIPT:
        server.runner.when_idle(partial(cache_script, server, *argv[2:4]))
    elif kind == SLOTS:
        stream.slots = int(argv[2], 16)
    elif kind == ASKING:
        session.asking = True
    elif kind == MULTI:
        session.queue = []
    return NO_REPLY


def script_fields(server: Server, script: CachedScript) -> list[bytes]:
    """Returns a script's source, and the flag L if it came from SCRIPT LOAD and so must not be evicted."""
    return [script.text, b"" if server.scripting.scripts.is_evictable(script) else b"L"]


def cache_script(server: Server, text: bytes, flags: bytes = b"") -> None:
    """Takes a result of script_fields(). The node that runs an invalid script reports the error."""
    scripts = server.scripting.scripts
    with suppress(ScriptError):
        scripts.touch(scripts.load(text, evictable=b"L" not in flags))
        server.statistics.evicted_scripts += scripts.evict()


def _resume(server: Server, session: Session, stream: StreamState, fields: list[bytes]) -> None:
    stream.token, name, flags, protocol, session.name, session.lib_name, session.lib_version = fields[:7]
    session.protocol, session.no_touch, session.no_evict = int(protocol), b"T" in flags, b"E" in flags
    session.logged_in = session.authenticated = True
    session.readonly = b"R" in flags
    if b"I" in flags:  # Tracking every read is safe under OPTIN and OPTOUT too.
        server.tracking.start(session, TrackingMode(ignores_own=b"L" in flags))
    elif session.tracking is not None:
        server.tracking.stop(session)
    stream.slots, user, is_login = 0, server.users.get(name), name != stream.user
    database = int(fields[7])
    if user is None or (is_login and user.needs_password and b"P" not in flags):
        stream.halt = (
            b"NOPERM This user is missing or needs a password on the key's node. Define it on all nodes, as "
            b"ACL SETUSER does on standalone-port"
        )
    elif is_login and not user.enabled and b"D" not in flags:
        stream.halt = b"NOPERM This user is disabled on the key's node"
    elif not stream.user and server.is_protected() and not stream.is_local:
        stream.halt = _PROTECTED
    elif (fields[8] if len(fields) > 8 else b"all") != str(server.spread).encode():
        stream.halt = OTHER_SPREAD
    elif database >= len(server.databases):
        stream.halt = missing_database(server, database)
    else:
        session.context.select(database)
        set_has_database(session, has_database=True)
        stream.halt, stream.user = b"", name
        server.authenticate(session, user)


def mark_rejection(server: Server, session: Session, stream: StreamState, error: ErrorReply) -> ErrorReply:
    """Returns the reply to a request that was not executed. If a retry can help, halts the stream, and
    appends the node to try, the IDs of a blocked XREAD and the stream's token. A script can return MOVED
    too, but lacks the token.
    """
    if not (stream.halt or error.startswith(_TEMPORARY)):
        return error
    stream.halt = stream.halt or _BEHIND
    target = ""
    if server.core is not None and error.startswith((b"MOVED ", b"ASK ")):
        slot = int(error.split()[1])
        target = server.core.migrating.get(slot) or server.core.owners.id_of(slot)
    ids = session.waiting.start_ids if isinstance(session.waiting, Waiter) else ()
    return ErrorReply(b" ".join((error, target.encode(), b",".join(ids), stream.token)))


def _check_stream(server: Server, request: Request) -> Reply:
    stream, core = request.session.origin.stream, server.core
    assert stream is not None and core is not None
    if stream.halt:
        return ErrorReply(stream.halt)
    entry = request.entry
    if stream.note and not server.is_spread(entry.queried_database(request.session)):
        stream.note = ()  # The query began before the cluster had shrunk.
        return OTHER_SPREAD
    if stream.is_for_search and (entry.is_search or entry.spans_slots):
        return PASS
    if stream.is_for_search and not routes_clients(core):
        return _ONLY_SEARCH
    stream.is_for_search = False
    if not stream.slots:
        return PASS
    if core.migrating or core.importing:
        return ErrorReply(b"TRYAGAIN A slot is open for a key-by-key move. Let it end, or run `starling fix`")
    if core.me.owned != stream.slots or core.slot_map.held_slots or not core.is_ok:
        return _OTHER_SLOTS
    return PASS


def _check_slots(server: Server, request: Request) -> Reply:
    """The entry node splits a refused read by slot, and so learns of any redirect."""
    is_split = server.is_spread(request.session.database) and is_split_read(request.session, request.entry)
    if not is_split or request.entry.slot(request.argv) != SEVERAL_SLOTS:
        return checks.check_slot(server, request)
    assert server.core is not None
    return PASS if serves_all(server.core.serving, request.argv) else _OTHER_SLOTS


def _check_routable(_server: Server, request: Request) -> Reply:
    router = request.session.origin.router
    assert router is not None
    return router.refusal(request.entry, request.argv)


STREAM_CHECKS: Final[tuple[Check, ...]] = (
    _check_stream,
    *(_check_slots if check is checks.check_slot else check for check in checks.CHECKS),
)

_CLIENT_CHECKS: Final[tuple[Check, ...]] = (
    checks.check_protected,
    checks.check_authenticated,
    checks.check_shared_state,
    checks.check_acl,
    checks.check_database,
    checks.check_subscriber_mode,
    checks.check_busy_script,
)

ENTRY_CHECKS: Final[tuple[Check, ...]] = (*_CLIENT_CHECKS, _check_routable)
"""The entry node's role and data do not matter, or its LOADING would refuse another node's request."""

FAN_OUT_CHECKS: Final[tuple[Check, ...]] = (*_CLIENT_CHECKS, checks.check_replica_access)
"""The same holds for a query of all shards on a node's own port."""
