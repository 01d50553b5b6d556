"""Shortcuts for command tests, which write each request as one string."""

from collections.abc import Callable

import pytest

from starling.cluster.spec.errors import CommandError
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


def error_from(read: Callable[[], object]) -> str:
    with pytest.raises(CommandError) as caught:
        read()
    return caught.value.reply.decode()
