"""Translates this node's view of the home shard into Sentinel's instances.

The primary's address is its standalone-port, which also serves the keys of the other shards.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from starling.cluster.core import client_addresses
from starling.cluster.core.core import Core
from starling.cluster.core.peers import Peer
from starling.cluster.spec.client_origin import ClientOrigin
from starling.protocol.gossip.health import NodeHealth
from starling.protocol.spread import HOME_SLOT

_FAILS_PING: Final = (NodeHealth.SCRIPT_STUCK, NodeHealth.SAVE_FAILED, NodeHealth.AOF_FAILED)


class Instance(NamedTuple):
    """A member in one of its roles, which is "master", "slave" or "sentinel", at a client's address for it.

    `is_down` means that it cannot serve, and `is_sick` that it answers with errors such as BUSY. `has_failed`
    is Sentinel's o_down: a majority agrees that it is down.
    """

    role: str
    peer: Peer
    host: str
    port: int
    is_down: bool
    has_failed: bool = False
    is_sick: bool = False

    @property
    def is_flagged(self) -> bool:
        """Sentinel's s_down: clients should not use it."""
        return self.is_down or self.is_sick

    @property
    def address(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    @property
    def name(self) -> str:
        """The name of a replica or a Sentinel."""
        return self.peer.node_id if self.role == "sentinel" else self.address


class View(NamedTuple):
    """The primary, its replicas and the other nodes that have a sentinel-port."""

    primary: Instance
    replicas: list[Instance]
    sentinels: list[Instance]
    epoch: int


def view_of(core: Core, origin: ClientOrigin) -> View | None:
    """Returns the instances as a client should see them, or None while this node knows no primary.

    A node without a majority may have missed a failover. It reports the primary and the replicas as down,
    which makes clients ask the next Sentinel.
    """
    owner, by_tls = core.owners[HOME_SLOT], origin.by_tls
    if owner is None:
        return None
    is_cut_off = not core.voters.let_me_serve()
    # This node relays to a primary that has no standalone-port, or has not reported it yet.
    entrance = owner if owner.standalone_ports.for_writes(by_tls=by_tls) else core.me
    has_reported = owner is core.me or owner.relay_key is not None
    primary = Instance(
        "master",
        owner,
        _host(core, entrance, origin),
        entrance.standalone_ports.for_writes(by_tls=by_tls),
        is_down=owner.seems_down() or not (core.is_ok and has_reported),
        has_failed=owner.fail_holds(),
        # A primary with a failed disk still serves reads, and hands over as soon as it can.
        is_sick=owner.health is NodeHealth.SCRIPT_STUCK,
    )
    view = View(primary, [], [], owner.config_epoch)
    # If all disks fail, the replicas serve reads as well as any node does.
    shard = owner, *core.members.replicas_of(owner.node_id)
    is_any_well = any(not (each.health.is_sick or each.seems_down()) for each in shard)
    flagged = _FAILS_PING if is_any_well else (NodeHealth.SCRIPT_STUCK,)
    for peer in sorted(core.peers.values(), key=lambda each: each.node_id):
        host, ports = _host(core, peer, origin), peer.standalone_ports
        if _is_home_replica(core, peer, owner) and (port := ports.for_reads(by_tls=by_tls)):
            is_down = is_cut_off or peer.seems_down() or peer.is_loading or not peer.is_replica
            is_sick = peer.health in flagged
            view.replicas.append(Instance("slave", peer, host, port, is_down, is_sick=is_sick))
        if peer is not core.me and (port := ports.for_sentinel(by_tls=by_tls)):
            view.sentinels.append(Instance("sentinel", peer, host, port, peer.seems_down()))
    return view


def _is_home_replica(core: Core, peer: Peer, owner: Peer) -> bool:
    """A replaced primary counts while it is down, because it will return as a replica. So do the replicas
    that have yet to leave it.
    """
    primary = core.peers.get(peer.primary_id or peer.node_id)
    if peer is owner or not core.management.spread:
        return peer is not owner and (peer.is_replica or bool(peer.claims))
    return primary is not None and (primary is owner or bool(primary.claims >> HOME_SLOT & 1))


def _host(core: Core, peer: Peer, origin: ClientOrigin) -> str:
    """Sentinel's replies have no notation for an unknown endpoint, so the IP address is the fallback."""
    if core.settings.preferred_endpoint == "hostname" and peer.hostname:
        return peer.hostname
    return client_addresses.ip(core.settings, peer, origin)
