from __future__ import annotations

import pytest

from starling.cluster.session.session import Kind, Session
from starling.protocol.resp.types import OK, Reply
from tests.support.late_replies import LateReplies


def session() -> Session:
    return Session(1, "127.0.0.1:1", "127.0.0.1:2", lambda _: None, lambda: None, 0)


@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("authenticated", False),
        ("asking", True),
        ("replies_on", False),
        ("skips_next", True),
        ("has_deferred_pushes", True),
        ("kind", Kind.PUBSUB),
    ],
)
def test_special_client_states_disable_the_fast_path(field: str, value: object) -> None:
    one = session()
    one.refresh()
    assert one.fast_path_allowed
    setattr(one, field, value)
    one.refresh()
    assert not one.fast_path_allowed


def test_finish_delivers_the_deferred_reply() -> None:
    got: list[Reply] = []
    one = session()
    one.connection = LateReplies(got)
    one.waiting = object()
    one.finish(OK)
    assert (got, one.waiting) == ([OK], None)


def test_forget_transaction_clears_the_multi_state() -> None:
    one = session()
    inside = {"queue": [[b"GET", b"k"]], "queue_failed": True}
    for name, value in inside.items():
        setattr(one, name, value)
    one.forget_transaction()
    assert (one.queue, one.queue_failed, one.fast_path_allowed) == (None, False, True)
