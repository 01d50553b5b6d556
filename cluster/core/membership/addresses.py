"""Where members are, when they are not where they said.

A member's address is its own word, versioned by its incarnation like all that it says of itself: so everyone
comes to believe the same, in whatever order the news arrives. But a node without cluster-announce-ip has no
word of its own to give. It may have been started elsewhere meanwhile, be behind a translated address, or have
several. Only others can tell it where it is reached.

So whoever hears a member from another address than the one it has told looks for it at the told one. It is
not there, nor does anyone who was asked reach it: then it is told at which address it was heard (Sought),
takes that for its own, and says so to everyone. An answer at the told address ends the matter, so that a node
with two interfaces stays with one. A loopback address leads nobody on another host anywhere, or to the wrong
node, and those on its own host would vouch for it: it gives way at once, unless all members are on one host.

When all nodes come back with new addresses at once nobody hears anybody. Then names lead on: a member that
does not answer is looked for where its cluster-announce-hostname points to now.

What can go wrong:
- The address where a member was heard is another node's by now: the message names whom it is for.
- Some reach a node only at one address and others only at another: it would move back and forth, each time
  with news for all. So it moves once in node-timeout at the most.
- Both have moved: whoever is found answers to where it was asked from, and hears the other from there.
- It refutes that it is in doubt, as it lives, and so is never taken for dead. So it is sought with each try
  that gets no answer, not only when it is first doubted: by then nobody may have heard it elsewhere.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Callable, Iterable

from starling.cluster.core.effects import Address, ClusterEvent, Resolve
from starling.cluster.core.membership.announce import Announcer
from starling.cluster.core.peers import Peer
from starling.cluster.core.state import State
from starling.protocol.gossip.messages import AddressHint, Rumor, Rumors


class Addresses:
    """`look(peer)` asks a member whether it is where it says, and has others ask it."""

    def __init__(self, state: State, announcer: Announcer) -> None:
        self._state = state
        self._announcer = announcer
        self._heard: dict[str, str] = {}
        self._moved_ms: int | None = None
        self.look: Callable[[Peer], None] = lambda _: None

    def learn(self, host: str) -> None:
        """This node is reached at this address: it is its own, unless it has been given one."""
        state, me = self._state, self._state.me
        if state.settings.announce_ip or host == me.host or not _is_address(host):
            return
        if me.host and not _is_loopback(me.host):
            timeout_ms = state.settings.node_timeout_ms
            if _is_loopback(host) and not all(_is_loopback(peer.host) for peer in state.members):
                return
            if self._moved_ms is not None and state.now_ms - self._moved_ms < timeout_ms:
                return
            self._moved_ms = state.now_ms
        is_news, me.host = bool(me.host), host
        text = f"IP address for this node updated to {host}"
        if is_news:
            state.emit(ClusterEvent("warning", text, "address", me.node_id, address=me.client_address))
        else:
            state.trace("warning", text)
        self._announcer.member()

    def heard(self, peer: Peer, host: str) -> None:
        """A member was heard from another address than its own."""
        if self._heard.get(peer.node_id) == host or not _is_address(host):
            return
        self._heard[peer.node_id] = host
        if peer.failing or (_is_loopback(peer.host) and not _is_loopback(host)):
            self._tell(peer, host)
        else:
            self.look(peer)

    def seek(self, peer: Peer) -> None:
        """A member does not answer at its address."""
        heard = self._heard.get(peer.node_id, peer.host)
        if heard != peer.host:
            self._tell(peer, heard)
        if peer.hostname:
            self._state.emit(Resolve(peer.node_id, peer.hostname))

    def located(self, node_id: str, hosts: Iterable[str]) -> None:
        """A member's name leads to these addresses."""
        peer = self._state.member(node_id)
        if peer is not None:
            for host in hosts:
                if host != peer.host:
                    self._tell(peer, host)

    def forget(self, node_id: str) -> None:
        self._heard.pop(node_id, None)

    def _tell(self, peer: Peer, host: str) -> None:
        state = self._state
        message = AddressHint(state.me.node_id, state.current_epoch, peer.node_id, host)
        state.send(Address(host, peer.bus_port), message, reliable=True)

    def receive(self, source: Address, message: AddressHint) -> None:
        """Somebody looks for this node, and has found it."""
        state = self._state
        if message.target_id != state.me.node_id:
            return
        self.learn(message.host)
        rumor = Rumor(state.me.member_fact())
        answer = Rumors(state.me.node_id, state.current_epoch, 0, (rumor,))
        state.send(source, answer, reliable=True)


def _is_address(host: str) -> bool:
    """Whether others may have a use for it: a link-local one means something on its own link only."""
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return False
    return not address.is_link_local and not address.is_unspecified


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False
