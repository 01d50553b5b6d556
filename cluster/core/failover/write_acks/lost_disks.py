"""Recognizes an in-sync copy that will never return, so that its shard stops waiting for it."""

from __future__ import annotations

from starling.cluster.core.membership.addresses import is_loopback
from starling.cluster.core.peers import Peer
from starling.cluster.core.state import parts


def replacement_of(env: parts.Environment, members: parts.Members, peer: Peer, since_ms: int) -> Peer | None:
    """Returns the node without data that runs in place of this dead one, if it has answered since `since_ms`.
    The dead node has then lost its disk, and waiting for it cannot bring any write back.

    An IP address other than loopback may just have passed to another machine, so without a hostname the dead
    node gets cluster-replace-after-ms to return.
    """
    delay_ms = 0 if peer.hostname or is_loopback(peer.host) else env.settings.replace_after_ms
    if not peer.failed or env.now_ms - peer.failed_since_ms < delay_ms:
        return None
    # A hostname that several live nodes announce says nothing about their disks.
    nodes = (members.me, *members.others)
    alive = [each for each in nodes if each.machine == peer.machine and not each.failed]
    if len(alive) != 1 or (new := alive[0]) is members.me:
        return None
    has_data = new.owned or (new.is_replica and not new.is_loading)  # A member has only changed its address.
    return new if new.pong_received_ms > since_ms and not (new.failing or has_data) else None
