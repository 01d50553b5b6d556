"""The requests that a handler sends to other nodes for its client, over the streams of routing."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from starling.cluster.search.budget import Budget

LASTING_OBSTACLES: Final = (b"ERR ", b"NOPERM ", b"DENIED ")
"""These need an operator, unless a change is just spreading. So a request waits only BRIEF_WAIT_MS."""
BRIEF_WAIT_MS: Final = 1000


@dataclass(slots=True, eq=False)
class NodeCall:
    node_id: str
    argv: list[bytes]
    note: Sequence[bytes] = ()
    """The other node's handler finds it in its `StreamState`."""
    reply: Sequence[bytes] = ()
    """The pieces of the encoded reply."""
    obstacle: bytes = b""
    """Says why there is no reply."""
    may_have_run: bool = False


class NodeCalls(NamedTuple):
    """At most one call for each node. Without any, it is a pause of `limit_ms`."""

    calls: Sequence[NodeCall]
    limit_ms: int
    budget: Budget | None = None
    """Counts the replies from the end of the calls, while they wait for their request's next step."""
