"""A routed request, from the time that it is parsed until its reply goes to the client."""

from __future__ import annotations

from collections.abc import Callable, Generator
from typing import Any

from starling.cluster.session.session import NO_KEYS
from starling.cluster.spec.uncertain import Uncertain, is_uncertain
from starling.protocol.resp.reader import ReplyReader
from starling.protocol.resp.types import Reply
from starling.protocol.resp.writer import encoded

Pieces = list[bytes]
"""An encoded reply, in the nonempty pieces in which it arrived. Joining a large one would block the node."""

Procedure = Generator[list["Request"], None, Pieces]
"""Serves a command with several requests. It yields those for different slots or nodes, continues when all
have their replies, and returns the command's reply. After a refusal, it can yield none to wait for a moment.
"""


def reply_in_part(error: Pieces) -> Pieces:
    """Returns the error of a write of which one part has failed. That part's own error would mean that
    nothing has changed.
    """
    return [b"-%b\r\n" % Uncertain.IN_PART.error(b"".join(error)[1:-2])]


class Options:
    """What only some requests need."""

    def __init__(self, *, node_id: str = "", slots: int = 0, queued: list[list[bytes]] | None = None) -> None:
        self.node_id = node_id
        """The only node to ask. If it is down or refuses, the request ends with `was_refused`."""
        self.slots = slots
        """The bitmap of the slots that the node must serve, or 0."""
        self.queued = queued
        """For EXEC, the commands of the transaction."""
        self.scripts: dict[bytes, list[bytes]] = {}
        """The script_fields() of the scripts that the node needs, by SHA-1."""
        self.before_resend: Callable[[], None] | None = None
        self.gives_up: Callable[[str], bool] | None = None
        """Says whether to do without the reply of `node_id`. The request then ends with `was_refused`."""


class Request:
    """Either one command for one node, or a `procedure` and its current `parts`."""

    def __init__(self, argv: list[bytes], slot: int, writes: bool) -> None:
        self.argv = argv
        self.slot = slot
        """With NO_KEYS, any primary can serve it."""
        self.writes = writes
        self.options: Options | None = None
        self.procedure: Procedure | None = None
        self.parts: list[Request] | None = None
        self.size_bytes = 0
        self.is_silent = False
        """Whether CLIENT REPLY suppresses the reply."""
        self.ends_connection = False
        """Whether the connection closes if the outcome is unknown."""

        self.node_id = ""
        """The node that it was last sent to, or that a redirect has named."""
        self.is_asking = self.is_sent = self.is_done = self.was_refused = False
        self.reply: Pieces = []
        self.reply_bytes = 0
        self.queue_replies = 0
        """How many replies to queued commands precede that of EXEC."""
        self.queue_error = b""

        self.obstacle = b""
        """The error that says why it has not been executed yet."""
        self.retries = self.waiting_since_ms = self.retried_ms = 0

    def blocks(self) -> bool:
        return self.options is not None and self.options.before_resend is not None


def compound(procedure: Procedure, argv: list[bytes]) -> Request:
    request = Request(argv, NO_KEYS, writes=False)
    request.procedure = procedure
    return request


def for_node(node_id: str, argv: list[bytes], *, slots: int = 0, writes: bool = False) -> Request:
    request = Request(argv, NO_KEYS, writes)
    request.options = Options(node_id=node_id, slots=slots)
    return request


def is_error(reply: Pieces) -> bool:
    first = reply[0]
    return first[0] == ord("-")


def may_have_applied(reply: Pieces) -> bool:
    """Returns whether a reply is an error that leaves the outcome unknown."""
    return is_error(reply) and is_uncertain(b"".join(reply)[1:])


def first_error(replies: list[Pieces]) -> Pieces | None:
    for reply in replies:
        if is_error(reply):
            return reply
    return None


def decode(reply: Pieces) -> Any:
    reader = ReplyReader()
    reader.feed(b"".join(reply))
    return reader.replies()[0]


def to_pieces(value: Reply, protocol: int = 2) -> Pieces:
    return [bytes(encoded(value, protocol))]


def to_integer(reply: Pieces) -> int:
    return int(b"".join(reply)[1:])


def to_array(elements: list[Pieces]) -> Pieces:
    pieces = [b"*%d\r\n" % len(elements)]
    for element in elements:
        pieces += element
    return pieces
