"""Keeps a node that knows none of its passwords out of a self-managing cluster.

A member gets all data and passwords, and can change them. So a node's Meet or Welcome has no effect until it
has answered a PasswordRequest. Both are repeated, so this needs no timer.

It serves only the open bus of a cluster that may have members of release 1.4, where messages can be forged.

- A member sends no proof to a node outside its cluster.
- A member that is catching up admits no node, because its passwords may be retired. Without any sign of a
  shared password, it waits only 5 s.
"""

from __future__ import annotations

import hmac
from dataclasses import dataclass
from typing import Final

from starling.cluster.core.effects import Address
from starling.cluster.core.membership.standing import address_of, reply
from starling.cluster.core.state import parts
from starling.protocol.gossip.discovery import FOUNDING_NODES_MAX, PROOFS_MAX, PasswordProof, PasswordRequest
from starling.protocol.gossip.messages import Meet, Message

REFUSAL_MS: Final = 3000
"""A refusal stands for this long unless it is repeated."""
LOG_PERIOD_MS: Final = 60_000

_PROOF_BYTES: Final = 32
_REMEDY: Final = "the cluster's current password, in requirepass and masterauth or in its ACL file"
LACKS_PASSWORD: Final = f"is refused, and needs {_REMEDY}"


def _proof(password_hash: bytes, prover_id: str, verifier_id: str) -> bytes:
    """The random ids keep a proof from serving any other pair of nodes."""
    return hmac.digest(password_hash, f"starling join {prover_id} {verifier_id}".encode(), "sha256")


@dataclass(eq=False, repr=False)
class PasswordCheck:
    """Both sides of the check."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _epochs: parts.Epochs
    _management: parts.Management

    def __post_init__(self) -> None:
        self._proofs: dict[str, frozenset[bytes] | None] = {}
        """By id, the answers of the nodes that were asked."""
        self._obstacle = ""
        self._failed_until_ms = self._obstacle_until_ms = self._next_log_ms = 0

    @property
    def has_failed(self) -> bool:
        """Whether this node has just refused another, or was refused."""
        return self._env.now_ms < self._failed_until_ms

    @property
    def refusal(self) -> str:
        """Says which recent refusal keeps this node from joining, or is ""."""
        return self._obstacle if self._env.now_ms < self._obstacle_until_ms else ""

    def note_refusal(self, now_ms: int, obstacle: str) -> None:
        """`obstacle` is "" if the other node has to change."""
        self._failed_until_ms = now_ms + REFUSAL_MS
        if obstacle:
            self._obstacle, self._obstacle_until_ms = obstacle, self._failed_until_ms

    def _warn(self, text: str) -> None:
        if self._env.now_ms >= self._next_log_ms:
            self._next_log_ms = self._env.now_ms + LOG_PERIOD_MS
            self._outbox.trace("warning", text)

    # The node that asks

    def admits(self, source: Address, message: Message) -> bool:
        """Returns whether the sender may become a member. If it has yet to prove that, asks it to."""
        sender, passwords = message.sender, self._env.settings.passwords
        if passwords is None or sender in self._members.peers:
            return True
        accepted = passwords.accepted()
        if accepted == []:
            return True
        if accepted is None:
            return False
        me, proofs = self._members.me, self._proofs.setdefault(sender, None)
        if len(self._proofs) > FOUNDING_NODES_MAX:
            del self._proofs[next(iter(self._proofs))]
        if any(_proof(each, sender, me.node_id) in (proofs or ()) for each in accepted):
            return True
        is_refused = proofs is not None
        host = message.target_host if isinstance(message, Meet) else me.host
        request = PasswordRequest(
            *self._outbox.header(), self._management.cluster_id, host, me.bus_port, is_refused
        )
        reply(self._outbox, source, message, request)
        if is_refused:
            self.note_refusal(self._env.now_ms, "")
            address = address_of(source, message)
            self._warn(
                f"Refusing the node at {address.host}:{address.port} (cluster bus): it knows no valid "
                f"password. If it should join, give it {_REMEDY}."
            )
        return False

    def receive_proof(self, message: PasswordProof) -> None:
        if message.sender in self._proofs:
            self._proofs[message.sender] = frozenset(each[:_PROOF_BYTES] for each in message.proofs)

    # The node that answers

    def receive_request(self, source: Address, request: PasswordRequest) -> None:
        now_ms, outbox = self._env.now_ms, self._outbox
        passwords = self._env.settings.passwords
        if passwords is None or not self._may_answer(request):
            return
        my_id = self._members.me.node_id
        proofs = tuple(_proof(each, my_id, request.sender) for each in passwords.known()[:PROOFS_MAX])
        # The request may have come through a proxy, whose address leads nowhere.
        for address in dict.fromkeys((source[:2], (request.host or source.host, request.bus_port))):
            outbox.send(Address(*address), PasswordProof(my_id, self._epochs.current, proofs), reliable=True)
        if request.is_refused:
            self.note_refusal(now_ms, LACKS_PASSWORD)
            who = f"The node at {request.host or source.host}:{request.bus_port} (cluster bus)"
            self._warn(f"{who} refuses this node. Give this node {_REMEDY}.")

    def _may_answer(self, request: PasswordRequest) -> bool:
        """A proof allows guessing the password offline, so a member sends none out of its cluster."""
        management = self._management
        if management.is_blank:
            return bool(request.cluster_id) or request.sender in management.seed_ids
        is_same_cluster = bool(management.cluster_id) and request.cluster_id == management.cluster_id
        return is_same_cluster or request.sender in self._members.peers
