"""The public keys by which this node recognizes its members on the bus."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from starling.cluster.core.peers import Peer
from starling.cluster.core.state.outbox import Outbox
from starling.protocol.gossip.envelope import NODE_KEY_BYTES


class MemberKeys:
    """cluster/node/shared/bus_admission.py decides which keys are stored."""

    def __init__(self, outbox: Outbox) -> None:
        self._outbox = outbox
        self.by_id: dict[str, bytes] = {}
        """A key is b"" for a member from a nodes.conf without keys, until it presents one."""
        self.are_saved = True
        """False while such a file stays without keys, so that its release can still use its open bus."""
        self._text = ""

    def restore(self, keys: Mapping[str, bytes] | None, members: Sequence[Peer]) -> None:
        self.by_id = {each.node_id: b"" for each in members} if keys is None else dict(keys)
        self.are_saved, self._text = keys is not None or not members, ""

    def update(self, keys: Mapping[str, bytes], removed_ids: Iterable[str]) -> None:
        self.by_id.update(keys)
        for node_id in removed_ids:
            del self.by_id[node_id]
        self.are_saved, self._text = True, ""
        self._outbox.save()  # A new node gets the keys of all members in a burst.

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
