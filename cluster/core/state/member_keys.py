"""The public keys by which this node recognizes its members on the bus, and whether the bus is closed."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from starling.cluster.core.state.outbox import Outbox
from starling.protocol.gossip.envelope import NODE_KEY_BYTES


class MemberKeys:
    """A new node's bus is closed. It is open only if nodes.conf has members but no `busKeys`, as one of
    release 1.4, or after joining such a cluster (cluster/node/shared/bus_admission.py).
    """

    def __init__(self, outbox: Outbox) -> None:
        self._outbox = outbox
        self.is_closed = True
        self.by_id: dict[str, bytes] = {}
        """A key is b"" for a member of the formerly open bus that has yet to present one."""
        self._text = ""

    def restore(self, keys: Mapping[str, bytes] | None, *, has_members: bool) -> None:
        self.is_closed, self.by_id, self._text = keys is not None or not has_members, dict(keys or {}), ""

    def open(self) -> None:
        self.is_closed, self.by_id = False, {}
        self._save()

    def close(self, trusted_ids: Iterable[str]) -> None:
        """The first key that each of `trusted_ids` presents will count as that member's."""
        self.is_closed, self.by_id = True, dict.fromkeys(trusted_ids, b"")
        self._save()

    def update(self, keys: Mapping[str, bytes], removed_ids: Iterable[str]) -> None:
        self.by_id.update(keys)
        for node_id in removed_ids:
            del self.by_id[node_id]
        self._text = ""
        self._outbox.save()  # A new node gets the keys of all members in a burst.

    def _save(self) -> None:
        self._text = ""
        self._outbox.save(now=True)

    def to_text(self) -> str:
        """The text is cached, because each slot move rewrites nodes.conf."""
        if not self._text:
            self._text = ",".join(f"{node_id}:{key.hex()}" for node_id, key in self.by_id.items()) or "-"
        return self._text


def keys_from_text(text: str) -> dict[str, bytes]:
    """Raises ValueError."""
    entries = (each.split(":") for each in text.split(",") if each != "-")
    keys = {node_id: bytes.fromhex(key) for node_id, key in entries}
    if any(len(key) not in (0, NODE_KEY_BYTES) for key in keys.values()):
        raise ValueError("a key has the wrong length")
    return keys
