"""A session without a connection."""

from __future__ import annotations

from starling.cluster.session.session import Session


def session() -> Session:
    return Session(1, "127.0.0.1:1", "127.0.0.1:2", lambda _: None, lambda: None, 0)
