"""Who watches which keys: what WATCH asks for and EXEC goes by."""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.session.session import Session

DbKey = tuple[int, bytes]
"""A database's index and a key."""


class Watches:
    """The watched keys of one node, each with those who watch it."""

    __slots__ = ("sessions",)

    def __init__(self) -> None:
        self.sessions: dict[DbKey, set[Session]] = {}

    def watch(self, session: Session, place: DbKey, exists: bool) -> None:
        """From now on a change of that key fails the session's EXEC."""
        if place not in session.watched:
            session.watched[place] = exists
            self.sessions.setdefault(place, set()).add(session)

    def forget(self, session: Session) -> None:
        """UNWATCH, and the end of a transaction or a connection."""
        for place in session.watched:
            sessions = self.sessions[place]
            sessions.discard(session)
            if not sessions:
                del self.sessions[place]
        session.watched.clear()
        session.watch_broken = False

    def touch(self, place: DbKey) -> None:
        """The key has changed."""
        for session in self.sessions.get(place, ()):
            session.watch_broken = True

    def expired(self, place: DbKey) -> None:
        """The key is over and removed. Whoever saw it absent when watching sees no change."""
        for session in self.sessions.get(place, ()):
            if session.watched[place]:
                session.watch_broken = True

    def touch_database(self, index: int, exists: Callable[[bytes], bool]) -> None:
        """All keys of the database are gone or others. A key that was absent or over, and of which `exists`
        says that it still is, has not changed."""
        for place, sessions in self.sessions.items():
            if place[0] == index:
                for session in sessions:
                    if session.watched[place] or exists(place[1]):
                        session.watch_broken = True
