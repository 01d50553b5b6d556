"""Keeps a client that stalls after ASK from writing a key on the wrong node (cluster-write-acks).

ASKING does not say which migration has redirected the client. If the slot has since moved away and is being
imported again, the source may have the key, and its copy would win over the acknowledged write. So the target
first asks the source whether it would still redirect the request. Even a new node does, because the redirect
may have meant an earlier node at its address.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from starling.cluster.core.core import Core
from starling.cluster.core.peers import Peer
from starling.cluster.engine.engine import Engine
from starling.cluster.node.world import World
from starling.cluster.server.server import Server
from starling.cluster.session.session import Session
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.types import ErrorReply
from starling.protocol.slot_records import DatabaseKey
from starling.protocol.values import mutable

AskSource = Callable[[Peer, list[DatabaseKey], Callable[[str], None]], Callable[[], None]]
"""Sends keys to a source's answer(), and passes the error text to a callback. The result cancels that."""


@mutable
class _Query:
    keys: list[DatabaseKey]
    import_count: int
    deadline_ms: int
    cancel: Callable[[], None]
    is_redirected: bool | None = None


class LateAsking:
    """Both sides of the query. Each waiting client has at most one."""

    def __init__(self, world: World, server: Server, core: Core, engine: Engine, ask: AskSource) -> None:
        self._world = world
        self._server = server
        self._core = core
        self._engine = engine
        self._ask = ask
        self._queries: dict[Session, _Query] = {}

    def is_redirected(self, session: Session, keys: list[DatabaseKey]) -> bool | None:
        """Implements Migrator.is_redirected()."""
        slot = self._server.spread.slot(*keys[0])
        source, count = self._core.owners[slot], self._server.slot_state.import_counts[slot]
        if source is None or source is self._core.me or self._core.slot_map.is_restoring(slot):
            return True
        query = self._queries.get(session)
        if query is not None and (query.keys, query.import_count) == (keys, count):
            if query.is_redirected is not None:
                del self._queries[session]
            return query.is_redirected
        if query is not None:
            query.cancel()
        deadline_ms = self._world.now_ms() + self._server.options.cluster_write_acks_timeout_ms
        cancel = self._ask(source, keys, partial(self._answered, session))
        self._queries[session] = _Query(keys, count, deadline_ms, cancel)
        return None

    def _answered(self, session: Session, error: str) -> None:
        query = self._queries[session]
        query.cancel()
        query.is_redirected = error.startswith("ASK ")
        self._engine.retry_soon()

    def tick(self) -> None:
        """Ends the queries that are overdue, or whose clients no longer wait."""
        if not self._queries:
            return
        for session, query in list(self._queries.items()):
            if session.waiting is None or session.id not in self._server.sessions:
                self._queries.pop(session).cancel()
            elif query.is_redirected is None and self._world.now_ms() > query.deadline_ms:
                self._answered(session, "")

    def answer(self, session: Session, target_id: str, keys: list[DatabaseKey]) -> ErrorReply:
        """Replies ASK if this source redirects requests for all these keys to the target."""
        slot, databases = key_slot(keys[0][1]), self._server.databases
        in_doubt = self._server.slot_state.in_doubt.of_open_slot(slot)
        is_open = (
            self._core.is_ok and not self._server.loading and self._core.migrating.get(slot) == target_id
        )
        stored = (databases[index].peek(key) for index, key in keys if index < len(databases))
        if not is_open or any(entry is not None for entry in stored) or any(key in in_doubt for key in keys):
            return ErrorReply(b"TRYAGAIN This node does not redirect these keys")
        # Like a client's redirect, this one is held until our replicas have deleted the keys.
        redirect = session.rejection = ErrorReply(b"ASK %d" % slot)
        return redirect
