"""Decides whether this node serves a request for a slot, or replies MOVED, ASK, TRYAGAIN or CLUSTERDOWN.

Source: https://redis.io/docs/latest/operate/oss_and_stack/reference/cluster-spec/ (redirection and
resharding)
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from starling.cluster.core import client_addresses
from starling.cluster.core.peers import Peer
from starling.cluster.spec.client_origin import ClientOrigin
from starling.protocol.values import component

if TYPE_CHECKING:
    from starling.cluster.core.state import parts

DOWN = "CLUSTERDOWN The cluster is down"
DOWN_FOR_WRITES = "CLUSTERDOWN The cluster is down and only accepts read commands"
UNBOUND = "CLUSTERDOWN Hash slot not served"
TRY_AGAIN = "TRYAGAIN Multiple keys request during rehashing of slot"


@component
class Router:
    _env: parts.Environment
    _members: parts.Members
    _slot_map: parts.SlotMap
    _identity: parts.Identity

    def route(
        self,
        slot: int,
        *,
        writes: bool,
        readonly: bool,
        asking: bool,
        keys: int,
        missing: int,
        pubsub: bool,
        migrate: bool,
        origin: ClientOrigin,
    ) -> str | None:
        """Returns None if this node serves a request for `slot`, otherwise the MOVED, ASK, TRYAGAIN or
        CLUSTERDOWN error. The rules and their order are those of getNodeByQuery in Redis.

        `keys` is the number of keys in the request, and `missing` how many of them are not on this node (pass
        0 unless the slot is migrating or importing). `pubsub` marks a request on a shard channel. `migrate`
        marks the MIGRATE command, which is always served for an open slot. `origin` selects the address in a
        redirect.
        """
        me, slot_map = self._members.me, self._slot_map
        if asking and slot_map.is_restoring(slot):
            return None
        owner = slot_map.owners[slot]
        if owner is None:
            return UNBOUND
        if not slot_map.is_ok:
            down = self._when_down(writes, pubsub)
            if down is not None:
                return down
        mine = owner is me
        reads_replica = readonly and not writes and me.primary_id == owner.node_id
        target_id = slot_map.replicated_target(slot) if reads_replica else slot_map.migrating.get(slot, "")
        target = self._members.peers.get(target_id) if mine or reads_replica else None
        importing = not mine and slot in slot_map.importing
        if migrate and (target is not None or importing):
            return None
        if target is not None and missing:
            return TRY_AGAIN if missing < keys else self._redirect("ASK", slot, target, origin)
        if importing and asking:
            return TRY_AGAIN if keys > 1 and missing else None
        if mine or reads_replica:
            return None
        return self._redirect("MOVED", slot, owner, origin)

    def _redirect(self, code: str, slot: int, peer: Peer, origin: ClientOrigin) -> str:
        settings, me = self._env.settings, self._members.me
        host = client_addresses.endpoint(settings, peer, origin)
        port = client_addresses.port(settings, peer, origin)
        # A node that restarts with an empty disk has the address of the member that it was. Clients would
        # follow the redirect in a loop.
        if peer is not me and port == client_addresses.port(settings, me, origin):
            is_named = host not in ("", "?")
            if host == client_addresses.endpoint(settings, me, origin) if is_named else peer.host == me.host:
                return DOWN
        return f"{code} {slot} {host}:{port}"

    def _when_down(self, writes: bool, pubsub: bool) -> str | None:
        settings = self._env.settings
        if self._identity.holder_address:
            return f"CLUSTERDOWN {self._identity.refusal}"
        if pubsub:
            return None if settings.allow_pubsub_when_down else DOWN
        if not settings.allow_reads_when_down:
            return DOWN
        return DOWN_FOR_WRITES if writes else None
