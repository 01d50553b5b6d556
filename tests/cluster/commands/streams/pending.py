"""A stream whose consumer group has pending entries."""

from __future__ import annotations

from tests.support.local import Local


def delivered(to: Local | None = None) -> Local:
    """Returns a node where consumer "ann" has entries 1-1 to 3-1 pending."""
    local = to or Local()
    for n in (1, 2, 3):
        local.call("XADD", "s", f"{n}-1", "f", f"v{n}")
    local.call("XGROUP", "CREATE", "s", "g", 0)
    local.call("XREADGROUP", "GROUP", "g", "ann", "STREAMS", "s", ">")
    return local
