"""Recognizes an in-sync copy that will never return, so that its shard stops waiting for it."""

from __future__ import annotations

from starling.cluster.core.membership.addresses import is_loopback
from starling.cluster.core.peers import Peer
from starling.cluster.core.state import parts


def has_lost_its_disk(env: parts.Environment, members: parts.Members, peer: Peer, since_ms: int) -> bool:
    """Returns whether a new node runs in place of this dead one, and has answered since `since_ms`. Waiting
    for the dead node cannot bring any write back.

    An IP address other than loopback may just have passed to another machine, so without a hostname the dead
    node gets cluster-replace-after-ms to return.
    """
    delay_ms = 0 if peer.hostname or is_loopback(peer.host) else env.settings.replace_after_ms
    if not peer.failed or env.now_ms - peer.failed_since_ms < delay_ms:
        return False
    # A hostname that several live nodes announce says nothing about their disks.
    nodes = (members.me, *members.others)
    alive = [each for each in nodes if each.machine == peer.machine and not each.failed]
    if len(alive) != 1 or alive[0] is members.me:
        return False
    return alive[0].pong_received_ms > since_ms and not alive[0].failing
