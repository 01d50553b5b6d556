"""Changes and adopts the definitions of the search indexes while database 0 is spread.

Only the owner of slot 0, the *first shard*, makes a new version. The others adopt any newer one.
"""

from __future__ import annotations

from typing import Final

from starling.cluster.server.server import Server
from starling.protocol.resp.types import OK, ErrorReply, Reply
from starling.protocol.search_definitions import DEFINE, NO_DEFINITIONS, Definitions

OFFER: Final = b"(indexes)"
"""A request on a stream, with encoded definitions. It comes from a member, and so needs no user."""
_NOT_NOW: Final = ErrorReply(b"TRYAGAIN A shard cannot store the definitions of the indexes now")


def is_first_shard(server: Server) -> bool:
    is_primary = server.replication.primary is None and not server.loading
    return is_primary and server.core is not None and bool(server.core.me.owned & 1)


def new_change_id(server: Server) -> bytes:
    return server.host.secret(8).hex().encode()


def stamp_change(server: Server, change_id: bytes) -> list[bytes]:
    """Gives the changed definitions their version, and returns the command that propagates them."""
    assert server.core is not None
    search = server.search
    search.set_stamp(search.stamp.next(server.core.me.config_epoch, server.clock.now_ms, change_id))
    server.dirty += 1
    return _to_propagate(server)


def _to_propagate(server: Server) -> list[bytes]:
    """It counts no change, or a restarted primary would no longer yield to a replica with more data."""
    return [DEFINE, server.search.definitions().encoded]


def adopt_propagated(server: Server, definitions: Definitions) -> None:
    """Takes those of a snapshot, a primary or the AOF. Their version means nothing outside their cluster."""
    keeps_stamp = server.is_spread(0) or server.options.archive_replay
    server.search.adopt(definitions if keeps_stamp else Definitions(definitions.requests))


def drop_after_flush(server: Server) -> None:
    """Clients flush a cluster shard by shard, so the first shard decides for all."""
    is_replayed = server.options.archive_replay or server.loading or server.replication.primary is not None
    if is_replayed and server.search.stamp.counter:
        return  # The stream is a shard's, which has FT._DEFINE if its flush dropped the indexes.
    if is_replayed or not server.is_spread(0):
        server.dirty += len(server.search.indexes)
        server.search.clear()
    elif server.search and is_first_shard(server):
        server.search.adopt(Definitions([], server.search.stamp))
        server.runner.propagate(0, stamp_change(server, new_change_id(server)))
    elif server.core is not None and not server.core.me.owned:
        forget_definitions(server)


def follow_spread(server: Server) -> None:
    """Gives the definitions a version once database 0 is spread, and takes it away once that is whole."""
    search, is_spread = server.search, server.is_spread(0)
    if is_spread == bool(search.stamp.counter) or (is_spread and not search):
        return
    if is_first_shard(server) and _may_store(server):
        search.set_stamp(NO_DEFINITIONS.stamp)
        argv = stamp_change(server, new_change_id(server)) if is_spread else _to_propagate(server)
        server.runner.propagate(0, argv)


def forget_definitions(server: Server) -> None:
    """For a primary without slots, so that it brings no index into its next cluster."""
    if server.search.definitions().encoded:
        server.search.clear()
        server.runner.propagate(0, _to_propagate(server))


def is_wanted(server: Server, offered: Definitions) -> bool:
    """A node without slots takes even an older version, because its own may be from another cluster."""
    assert server.core is not None
    own = server.search.definitions().version
    return offered.version > own if server.core.me.owned else offered.version != own


def consider_offer(server: Server, encoded: bytes) -> Reply:
    core, offered = server.core, Definitions.decode(encoded)
    assert core is not None
    if (
        core.me.is_replica
        or server.replication.primary is not None
        or server.loading
        or not server.is_spread(0)
    ):
        return _NOT_NOW
    if not is_wanted(server, offered):
        return OK
    if not _may_store(server):
        return _NOT_NOW
    adopt(server, offered)
    return OK


def _may_store(server: Server) -> bool:
    core = server.core
    assert core is not None
    is_held = server.scripting.is_suspended or server.paused(writes=True) or server.replication.offset_frozen
    is_unready = core.local_copy.is_comparing_data or (server.lacks_in_sync_replicas and core.me.owned)
    return core.is_ok and not (is_held or is_unready)


def adopt(server: Server, offered: Definitions) -> None:
    if dropped := server.search.indexes.keys() - offered.indexes.keys():
        server.host.log("notice", f"Dropping {len(dropped)} search indexes that the cluster no longer has")
    try:
        server.search.adopt(offered)
    finally:
        server.runner.propagate(0, _to_propagate(server))
