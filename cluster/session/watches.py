"""WATCH: tracks which clients watch which keys, so that a change makes their EXEC fail."""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.session.session import Session
from starling.cluster.session.sparse_dicts import shrink_sparse

DbKey = tuple[int, bytes]
"""A database index and a key."""


class Watches:
    """Maps each watched key of a node to the clients that watch it."""

    __slots__ = ("sessions",)

    def __init__(self) -> None:
        self.sessions: dict[DbKey, set[Session]] = {}

    def watch(self, session: Session, db_key: DbKey, exists: bool) -> None:
        """Watches a key, so that a change to it makes the session's EXEC fail."""
        if db_key not in session.watched:
            session.watched[db_key] = exists
            sessions = self.sessions.setdefault(db_key, set())
            sessions.add(session)

    def forget(self, session: Session) -> None:
        """Unwatches all of a session's keys, on UNWATCH, at the end of a transaction or on disconnect."""
        for db_key in session.watched:
            sessions = self.sessions[db_key]
            sessions.discard(session)
            if not sessions:
                del self.sessions[db_key]
        session.watched.clear()
        session.watch_broken = False

    def free_unused_memory(self) -> None:
        shrink_sparse(self.sessions)

    def touch(self, db_key: DbKey) -> None:
        """Fails the transactions of all clients that watch the modified key."""
        for session in self.sessions.get(db_key, ()):
            session.watch_broken = True

    def expired(self, db_key: DbKey) -> None:
        """Fails the transactions that watch an expired key, unless it was already missing at WATCH."""
        for session in self.sessions.get(db_key, ()):
            if session.watched[db_key]:
                session.watch_broken = True

    def touch_database(self, index: int, exists: Callable[[bytes], bool]) -> None:
        """Fails the transactions that watch keys of a flushed or swapped database. A watched key counts as
        unchanged only if it was missing at WATCH and the `exists` callback still does not find it.
        """
        for db_key, sessions in self.sessions.items():
            if db_key[0] == index:
                for session in sessions:
                    if session.watched[db_key] or exists(db_key[1]):
                        session.watch_broken = True
