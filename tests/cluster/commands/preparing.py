"""Shortcuts for command tests, which write each request as one string."""

from starling.protocol.resp.types import ErrorReply, Reply
from tests.support.local import Local


def run(local: Local, request: str) -> Reply:
    return local.call(*request.split())


def prepared(*requests: str) -> Local:
    """Returns a node that has run the requests, and has forgotten their events and what they propagated."""
    local = Local()
    for request in requests:
        assert not isinstance(run(local, request), ErrorReply), request
    local.events.clear()
    local.written.clear()
    return local
