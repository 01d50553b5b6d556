"""Brings the definitions of the search indexes to new and restarted primaries, before a query needs them.

The other shards also offer theirs to the first, because it may have restarted from old files.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Final

from starling.cluster.core.peers import Peer
from starling.cluster.node.standalone.routing.calls import Caller
from starling.cluster.node.standalone.routing.tunnels import Tunnels
from starling.cluster.server.index_definitions import OFFER, follow_spread
from starling.cluster.server.node_calls import NodeCall, NodeCalls
from starling.protocol.search_definitions import NO_DEFINITIONS

_LIMIT_MS: Final = 2000


class IndexOffers:
    """The first shard tells all primaries, and the other shards tell the first. At rest, nothing is sent."""

    def __init__(self, tunnels: Tunnels, need_key: Callable[[], None]) -> None:
        self._tunnels, self._core, self._search = tunnels, tunnels.core, tunnels.server.search
        self._caller, self._need_key = Caller(tunnels), need_key
        self._told: dict[str, object] = {}

    def tick(self) -> None:
        follow_spread(self._tunnels.server)
        core, definitions = self._core, self._search.definitions()
        if definitions.version == NO_DEFINITIONS.version or self._caller.is_busy:
            return
        if not (core.me.owned and core.is_ok) or self._tunnels.server.loading:
            return
        states = {
            peer.node_id: (definitions.version, peer.incarnation, peer.config_epoch, peer.owned > 0)
            for peer in core.members.others
            if self._needs_offer(peer)
        }
        self._told = {each: state for each, state in states.items() if self._told.get(each) == state}
        if calls := [
            NodeCall(each, [OFFER, definitions.encoded]) for each in states if each not in self._told
        ]:
            self._need_key()
            self._caller.call(NodeCalls(calls, _LIMIT_MS), partial(self._answered, calls, dict(states)))

    def _needs_offer(self, peer: Peer) -> bool:
        return not (peer.is_replica or peer.seems_down()) and bool(peer.owned & 1 or self._core.me.owned & 1)

    def _answered(self, calls: list[NodeCall], states: dict[str, object]) -> None:
        for call in calls:
            if b"".join(call.reply) == b"+OK\r\n":
                self._told[call.node_id] = states[call.node_id]
        self._caller.close()
