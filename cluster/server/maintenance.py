"""The SMIGRATING and SMIGRATED push messages, for clients that sent CLIENT MAINT_NOTIFICATIONS ON.

SMIGRATING makes a client relax its timeouts while this node hands slots over. SMIGRATED restores them, and
lists the migrated slots, so that the client need not wait for a MOVED.

Clients subscribe by default and react by reconnecting, which loses Pub/Sub messages. So nothing is sent
without `cluster-maintenance-notifications`. Failovers are never reported, because node-redis throws an
exception if the target is a node that it knows as a replica.
"""

from __future__ import annotations

from zlib import crc32

from starling.cluster.core import client_addresses
from starling.cluster.core.core import Core
from starling.cluster.core.peers import Peer
from starling.cluster.session.session import Session
from starling.cluster.spec.options import ServerOptions
from starling.cluster.store.clock import Clock
from starling.protocol.gossip import slotset
from starling.protocol.resp.types import Push, Reply

INTERVAL_MS = 500
"""Slot moves within this time after a SMIGRATED are reported together. Each SMIGRATED makes clients reload
the slot map and reconnect, and key-by-key resharding moves hundreds of slots a second.
"""
_CHECKSUM_BITS = 20

_Move = tuple[Peer, Peer, int]
"""The old owner, the new owner, and the bitmap of the slots."""


class MaintenanceNotifications:
    """Sends the pushes to the subscribed clients of one node."""

    def __init__(self, core: Core | None, clock: Clock, options: ServerOptions) -> None:
        self._options = options
        self._core = core
        self._clock = clock
        self.subscribers: dict[int, Session] = {}
        self._relaxed: set[int] = set()
        """The IDs of the clients that got a SMIGRATING and no SMIGRATED since."""
        self._exports: dict[str, int] = {}
        self._lost: dict[str, int] = {}
        """The slots whose move is not reported yet, by the owner that clients last heard of."""
        self._sent_ms = 0

    def subscribe(self, session: Session) -> None:
        self.subscribers[session.id] = session

    def forget(self, session: Session) -> None:
        self.subscribers.pop(session.id, None)
        self._relaxed.discard(session.id)

    def export_started(self, migration_id: str, slots: int) -> None:
        """Announces an atomic migration of the slots in a bitmap away from this node."""
        self._exports[migration_id] = slots
        self.flush()

    def export_ended(self, migration_id: str) -> None:
        """Restores the clients' timeouts, also after a failure: they never do that by themselves."""
        self._exports.pop(migration_id, None)
        self.flush()

    def slots_moved(self, source_id: str, target_id: str, slots: int) -> bool:
        """Records a new owner of the slots in a bitmap; "" is no node. Returns whether flush() is needed."""
        # An export outlasts its hand-over for a moment, and must not be announced again meanwhile.
        self._exports = _without(self._exports, slots)
        if not (self._has_audience and self._is_migration(source_id, target_id)):
            self._lost = _without(self._lost, slots)  # A delayed push would name the promoted replica.
            return False
        for earlier in self._lost.values():
            slots = slotset.without(slots, earlier)
        self._lost[source_id] = self._lost.get(source_id, 0) | slots
        return True

    @property
    def _has_audience(self) -> bool:
        return bool(self.subscribers) and self._options.cluster_maintenance_notifications

    def _is_migration(self, source_id: str, target_id: str) -> bool:
        core = self._core
        if core is None or source_id not in core.peers or target_id not in core.peers:
            return False
        source, target = core.peers[source_id], core.peers[target_id]
        # A primary that has given away its last slots has already joined the target's shard.
        return core.members.shard_id(source) != core.members.shard_id(target) or (
            source is core.me and core.was_drained
        )

    def flush(self) -> None:
        """Sends the pushes that are due. Cron calls this too, for delayed moves and for new subscribers."""
        if self._core is None or not (self._lost or self._exports or self._relaxed):
            return
        is_exporting = bool(self._exports) and self._has_audience
        has_ended = bool(self._relaxed) and not is_exporting
        is_due = has_ended or self._clock.monotonic_ms() - self._sent_ms >= INTERVAL_MS
        moves = self._take_moves(self._core) if is_due else []
        if moves or has_ended:
            self._send_migrated(self._core, moves)
        if is_exporting and len(self._relaxed) < len(self.subscribers):
            self._send_migrating(self._core)

    def _take_moves(self, core: Core) -> list[_Move]:
        """Returns the unreported moves."""
        lost, self._lost = self._lost, {}
        moves = []
        for source_id, slots in sorted(lost.items()):
            source = core.peers.get(source_id)
            if source is not None and self._has_audience:
                targets = [core.peers[each] for each in sorted(core.owners.among(slots)) if each != source_id]
                moves += [(source, target, slots & target.owned) for target in targets]
        return moves

    def _send_migrated(self, core: Core, moves: list[_Move]) -> None:
        if moves:
            self._sent_ms = self._clock.monotonic_ms()
        texts = [_ranges_text(slots) for _, _, slots in moves]
        # Every node must give a move the same number, so that a client handles it once.
        epoch = max((target.config_epoch for _, target, _ in moves), default=core.current_epoch)
        named = [f"{source.node_id} {target.node_id}".encode() for source, target, _ in moves]
        number = _event_number(epoch, named + texts)
        for session in list(self.subscribers.values()):
            if session.protocol == 3 and (moves or session.id in self._relaxed):
                session.deliver(Push([b"SMIGRATED", number, _triples(core, session, moves, texts)]))
        self._relaxed.clear()

    def _send_migrating(self, core: Core) -> None:
        slots = 0
        for each in self._exports.values():
            slots |= each
        number = _event_number(core.current_epoch, [name.encode() for name in self._exports])
        push = Push([b"SMIGRATING", number, _ranges_text(slots)])
        for session in list(self.subscribers.values()):
            if session.protocol == 3 and session.id not in self._relaxed:
                self._relaxed.add(session.id)
                session.deliver(push)


def _without(bitmaps: dict[str, int], slots: int) -> dict[str, int]:
    remaining = ((name, slotset.without(each, slots)) for name, each in bitmaps.items())
    return {name: each for name, each in remaining if each}


def _event_number(epoch: int, parts: list[bytes]) -> int:
    """Returns a number that grows with the epoch and tells apart the events within one epoch."""
    checksum = crc32(b" ".join(parts)) % (1 << _CHECKSUM_BITS)
    return (epoch % (1 << 32)) << _CHECKSUM_BITS | checksum


def _ranges_text(slots: int) -> bytes:
    return slotset.ranges_text(slotset.to_ranges(slots), ",", is_short=True).encode()


def _triples(core: Core, session: Session, moves: list[_Move], texts: list[bytes]) -> list[Reply]:
    """Returns the moves with the addresses that CLUSTER SLOTS shows this client. A move is left out if a host
    is unknown there; the client then finds it by reloading the slot map or by a MOVED.
    """
    triples: list[Reply] = []
    for (source, target, _), text in zip(moves, texts, strict=True):
        addresses = [_address(core, session, source), _address(core, session, target)]
        if all(addresses):
            triples.append([*addresses, text])
    return triples


def _address(core: Core, session: Session, peer: Peer) -> bytes:
    host = client_addresses.endpoint(core.settings, peer, session.origin)
    port = client_addresses.port(core.settings, peer, session.origin)
    return b"" if host in ("", "?") else f"{host}:{port}".encode()
