from __future__ import annotations

from starling.protocol.resp.types import OK, Reply
from tests.cluster.session.unconnected import session
from tests.support.late_replies import LateReplies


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
    assert (one.queue, one.queue_failed) == (None, False)
