"""Corrects the address of a member that is no longer reachable at the address it announced.

Only a node itself announces its address, versioned by its incarnation, so all members converge on the same
address in whatever order the updates arrive. But a node without cluster-announce-ip cannot know its address:
it may have been restarted on another host, be behind NAT, or have several interfaces. Other nodes must tell
it where they reach it.

A node that receives a member's message from an unexpected address therefore probes the announced address,
directly and indirectly. If no probe is answered, it sends the observed address to the member, which adopts
and announces it. An answer at the announced address ends the check, so a node with two interfaces keeps one
address. A loopback address is useless on other hosts, yet nodes on the same host would confirm it with
indirect acks. It is therefore replaced at once, unless all members run on one host.

If all nodes restart with new addresses at once, no message arrives anywhere. A member that does not answer is
therefore also tried at the addresses that its cluster-announce-hostname resolves to.

Edge cases:
- The observed address may belong to another node by now, so the message names its intended receiver.
- Different members may reach a node at different addresses. To limit flapping, which floods the cluster with
  rumors, a node changes its address at most once per node timeout.
- Both nodes may have moved, so each sends the other its own address. The receiver also replies to the source
  address of the message, which is all that it has if the sender does not know its own address yet.
- A source address may be that of a proxy or NAT gateway. A node adopts it only if it is reached there.
- A moved node refutes every suspicion and is never marked FAIL. The search is therefore repeated after each
  unanswered probe, because its new address may not have been observed yet at the first one.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable

from starling.cluster.core.effects import Address, ClusterEvent, Resolve
from starling.cluster.core.membership.probe import Prober
from starling.cluster.core.myself.announce import Announcer
from starling.cluster.core.peers import Peer
from starling.cluster.core.state import parts
from starling.protocol.gossip.messages import AddressHint, Rumor, Rumors
from starling.protocol.values import component


@component
class Addresses:
    """Tracks the addresses at which members were observed, and updates this node's own address."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _announcer: Announcer
    _prober: Prober

    def __post_init__(self) -> None:
        self._observed_hosts: dict[str, str] = {}
        self._moved_ms: int | None = None

    def learn(self, host: str) -> None:
        """Adopts `host` as this node's address, unless cluster-announce-ip is set or `host` is unusable."""
        me = self._members.me
        if self._env.settings.announce_ip or host == me.host or not _is_usable_address(host):
            return
        if me.host and not is_loopback(me.host):
            timeout_ms = self._env.settings.node_timeout_ms
            if is_loopback(host) and not all(is_loopback(peer.host) for peer in self._members.others):
                return
            if self._moved_ms is not None and self._env.now_ms - self._moved_ms < timeout_ms:
                return
            self._moved_ms = self._env.now_ms
        is_news = bool(me.host)
        self._announcer.set_host(host)
        text = f"IP address for this node updated to {host}"
        if is_news:
            self._outbox.emit(ClusterEvent("warning", text, "address", me.node_id, address=me.client_address))
        else:
            self._outbox.trace("warning", text)
        self._announcer.member()

    def observed_at(self, peer: Peer, host: str) -> None:
        """Reacts to a member's message that came from `host` instead of the member's announced address.

        The announced address is probed to see whether it still works. If the member is already failing, or
        announces a loopback address, it is sent the observed address at once.
        """
        if self._observed_hosts.get(peer.node_id) == host or not _is_usable_address(host):
            return
        self._observed_hosts[peer.node_id] = host
        if peer.failing or (is_loopback(peer.host) and not is_loopback(host)):
            self._send_observed_address(peer, host)
        else:
            self._prober.probe(peer, indirect=True)

    def try_other_addresses(self, peer: Peer) -> None:
        """Tries other ways to reach a member that does not answer at its announced address.

        It tries the source address of the member's latest messages, and the member's announced hostname.
        """
        observed = self._observed_hosts.get(peer.node_id, peer.host)
        if observed != peer.host:
            self._send_observed_address(peer, observed)
        if peer.hostname:
            self._outbox.emit(Resolve(peer.node_id, peer.hostname))

    def hostname_resolved(self, node_id: str, hosts: Iterable[str]) -> None:
        """Tries to reach a member at the addresses that its hostname has resolved to."""
        peer = self._members.get(node_id)
        if peer is not None:
            for host in hosts:
                if host != peer.host:
                    self._send_observed_address(peer, host)

    def forget(self, node_id: str) -> None:
        self._observed_hosts.pop(node_id, None)

    def _send_observed_address(self, peer: Peer, host: str) -> None:
        address = Address(host, peer.bus_port)
        hint = AddressHint(*self._outbox.header(), peer.node_id, host)
        self.send_own_address(address)
        self._outbox.send(address, hint, reliable=True)

    def send_own_address(self, to: Address) -> None:
        """Sends this node's address to a member that may have an outdated one, and that then gossips it."""
        rumor = Rumor(self._members.me.member_fact())
        self._outbox.send(to, Rumors(*self._outbox.header(), 0, (rumor,)), reliable=True)

    def receive(self, source: Address, message: AddressHint) -> None:
        """Adopts the IP address at which a member reached us, and replies with the one we now announce."""
        if message.target_id != self._members.me.node_id:
            return
        self.learn(message.host)
        peer = self._members.peers[message.sender]
        for address in dict.fromkeys((source[:2], (peer.host, peer.bus_port))):
            self.send_own_address(Address(*address))


def _is_usable_address(host: str) -> bool:
    """Returns whether other hosts could use this IP address. Link-local and unspecified ones are useless."""
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return False
    return not address.is_link_local and not address.is_unspecified


def is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False
