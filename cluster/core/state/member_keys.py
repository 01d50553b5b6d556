"""The public keys by which this node recognizes its members on the bus, and the join keys that they pass
to each other (cluster/session/acl/join_keys.py).
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from starling.cluster.core.peers import Peer
from starling.cluster.core.state.outbox import Outbox
from starling.protocol.gossip.envelope import NODE_KEY_BYTES
from starling.protocol.gossip.messages import JoinKey


class MemberKeys:
    """cluster/node/shared/bus_admission.py decides which keys are stored."""

    def __init__(self, outbox: Outbox) -> None:
        self._outbox = outbox
        self.by_id: dict[str, bytes] = {}
        """A key is b"" for a member from a nodes.conf without keys, until it presents one."""
        self.are_saved = True
        """False while such a file stays without keys, so that its release can still use its open bus."""
        self.has_old_members = False
        """Whether members may run release 2.0, which proves only a hash or a certificate."""
        self.join_keys: tuple[JoinKey, ...] = ()
        """What this node sends to a member that asks for its capabilities."""
        self.refused_ids: set[str] = set()
        """The members that have last presented another key than the stored one, and were refused."""
        self._received: dict[bytes, bytes] = {}
        self._text = ""

    def restore(self, keys: Mapping[str, bytes] | None, members: Sequence[Peer], *, is_old: bool) -> None:
        self.has_old_members = is_old and bool(members)
        self.by_id = {each.node_id: b"" for each in members} if keys is None else dict(keys)
        self.are_saved, self._text = keys is not None or not members, ""

    def update(self, keys: Mapping[str, bytes], removed_ids: Iterable[str]) -> None:
        self.by_id.update(keys)
        for node_id in removed_ids:
            del self.by_id[node_id]
            self.refused_ids.discard(node_id)
        self.are_saved, self._text = True, ""
        self._outbox.save()  # A new node gets the keys of all members in a burst.

    def note_verdict(self, node_id: str, *, is_admitted: bool) -> None:
        if is_admitted:
            self.refused_ids.discard(node_id)
        elif self.by_id.get(node_id):
            self.refused_ids.add(node_id)

    def set_old_members(self, *, has_any: bool) -> None:
        self.has_old_members = has_any
        self._outbox.save(now=True)

    def offer_join_keys(self, keys: Mapping[bytes, bytes]) -> None:
        self.join_keys = tuple(JoinKey(*each) for each in keys.items())

    def receive_join_keys(self, keys: Iterable[JoinKey]) -> None:
        self._received |= {each.password_hash: each.key for each in keys}

    def take_join_keys(self) -> dict[bytes, bytes]:
        received, self._received = self._received, {}
        return received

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
