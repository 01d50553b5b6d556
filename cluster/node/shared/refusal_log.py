"""Logs why two nodes cannot use the bus with each other, and what to set."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from starling.cluster.core.effects import Address
from starling.cluster.node.bus.admission import UNPROVEN
from starling.cluster.node.bus.bus import MISMATCH_LOG_PERIOD_MS, MISMATCHES_MAX
from starling.cluster.node.runtime.log import Log
from starling.protocol.gossip.envelope import NEEDS_PASSWORD, NEEDS_TLS, NOT_LOCAL, PLAIN_LINK

NEEDED_PASSWORD: Final = "the cluster's current password, not its hash, as requirepass or masterauth"
_PROTECTED: Final = "Give all nodes the same password or cluster-secret, or set protected-mode no."
_TLS: Final = "Set tls-cluster yes on all nodes, or give them the same password or cluster-secret."
_TEXTS: Final = {
    (PLAIN_LINK, True): "Refusing the node at {}: it uses the open bus of release 1.4, which a cluster "
    "of 2.0 keeps while it lists a member of 1.4, even a dead one. Start this node with its former "
    "release again. Upgrade every member to 2.0 and remove the dead ones, until CLUSTER INFO shows "
    "cluster_bus_closed:1. Or stop the whole cluster and start it with this release.",
    (NEEDS_PASSWORD, True): f"Refusing the node at {{}}: it knows no valid password. If it should join, give "
    f"it {NEEDED_PASSWORD}.",
    (NEEDS_PASSWORD, False): f"The node at {{}} refuses this node. Give this node {NEEDED_PASSWORD}.",
    (UNPROVEN, True): "Refusing the node at {}: a password's hash or a certificate admits no node. Give both "
    "nodes the password itself, as requirepass or masterauth. Release 2.0 cannot prove a password: upgrade "
    "that node, or if this new node should join its cluster, send CLUSTER MEET to this node.",
    (NOT_LOCAL, True): f"Refusing the node at {{}}: this node is in protected mode. {_PROTECTED}",
    (NOT_LOCAL, False): f"The node at {{}} refuses this node, because it is in protected mode. {_PROTECTED}",
    (NEEDS_TLS, True): f"Refusing the node at {{}}: this node requires client certificates. {_TLS}",
    (NEEDS_TLS, False): f"The node at {{}} refuses this node, because it requires certificates. {_TLS}",
}


class RefusalLog:
    """Logs each peer and reason once per period. A node that is only catching up is not worth a warning."""

    def __init__(self, log: Log, now_ms: Callable[[], int]) -> None:
        self._log, self._now_ms = log, now_ms
        self._logged: set[str] = set()
        self._since_ms = now_ms()

    def add(self, peer: Address, verdict: bytes, *, is_ours: bool) -> None:
        if self._now_ms() - self._since_ms > MISMATCH_LOG_PERIOD_MS:
            self._since_ms = self._now_ms()
            self._logged.clear()
        text = _TEXTS.get((verdict, is_ours), "").format(f"{peer.host}:{peer.port} (cluster bus)")
        if text and text not in self._logged and len(self._logged) < MISMATCHES_MAX:
            self._logged.add(text)
            self._log("warning", text)
