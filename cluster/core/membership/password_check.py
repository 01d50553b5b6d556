"""Keeps a node that knows none of its passwords out of a self-managing cluster.

A member gets all data and passwords, and can change them. So a node's Meet, Welcome, Hello or FirstLayout has
no effect until it has answered a PasswordRequest. All of those are repeated, so this needs no timer.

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
from starling.protocol.gossip.discovery import (
    FOUNDING_NODES_MAX,
    PROOFS_MAX,
    Hello,
    PasswordProof,
    PasswordRequest,
)
from starling.protocol.gossip.messages import Meet, Message

SILENCE_MS: Final = 3000
"""A node that has sent no proof for this long is refused."""
REFUSAL_MS: Final = 3000
"""A refusal stands for this long unless it is repeated."""
LOG_PERIOD_MS: Final = 60_000

_PROOF_BYTES: Final = 32
_REMEDY: Final = "the cluster's current password, in requirepass and masterauth or in its ACL file"


@dataclass(slots=True)
class _Applicant:
    asked_ms: int
    proofs: frozenset[bytes] | None = None
    next_log_ms: int = 0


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
        self._applicants: dict[str, _Applicant] = {}
        self._refusing_until_ms = self._refused_until_ms = 0
        self._next_log_ms = self._next_warning_ms = 0

    @property
    def has_failed(self) -> bool:
        """Whether this node has just refused another, or was refused."""
        return self._env.now_ms < max(self._refusing_until_ms, self._refused_until_ms)

    def note_refusal(self, now_ms: int, *, is_ours: bool) -> None:
        if is_ours:
            self._refusing_until_ms = now_ms + REFUSAL_MS
        else:
            self._refused_until_ms = now_ms + REFUSAL_MS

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
        applicant = self._applicants.setdefault(sender, _Applicant(self._env.now_ms))
        if len(self._applicants) > FOUNDING_NODES_MAX:
            del self._applicants[next(iter(self._applicants))]
        if any(
            _proof(each, sender, self._members.me.node_id) in (applicant.proofs or ()) for each in accepted
        ):
            return True
        is_refused = applicant.proofs is not None
        me = self._members.me
        host = message.target_host if isinstance(message, Hello | Meet) else me.host
        request = PasswordRequest(
            *self._outbox.header(), self._management.cluster_id, host, me.bus_port, is_refused
        )
        reply(self._outbox, source, message, request)
        if is_refused or self._env.now_ms - applicant.asked_ms >= SILENCE_MS:
            self._refusing_until_ms = self._env.now_ms + REFUSAL_MS
            self._warn(address_of(source, message), applicant)
        return False

    def _warn(self, address: Address, applicant: _Applicant) -> None:
        now_ms = self._env.now_ms
        if now_ms < max(applicant.next_log_ms, self._next_warning_ms):
            return
        applicant.next_log_ms, self._next_warning_ms = now_ms + LOG_PERIOD_MS, now_ms + 1000
        reason = f"it knows no valid password. If it should join, give it {_REMEDY}."
        if applicant.proofs is None:
            reason = "it does not prove that it knows a password. If its release is before 1.4, upgrade it."
        self._outbox.trace(
            "warning", f"Refusing the node at {address.host}:{address.port} (cluster bus): {reason}"
        )

    def receive_proof(self, message: PasswordProof) -> None:
        if applicant := self._applicants.get(message.sender):
            applicant.proofs = frozenset(each[:_PROOF_BYTES] for each in message.proofs)

    # The node that answers

    @property
    def refusal(self) -> str:
        """Says that another node has just refused this one, or is ""."""
        is_refused = self._env.now_ms < self._refused_until_ms
        return f"is refused, and needs {_REMEDY}" if is_refused else ""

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
            self._refused_until_ms = now_ms + REFUSAL_MS
            if now_ms >= self._next_log_ms:
                self._next_log_ms = now_ms + LOG_PERIOD_MS
                who = f"The node at {request.host or source.host}:{request.bus_port} (cluster bus)"
                outbox.trace("warning", f"{who} refuses this node. Give this node {_REMEDY}.")

    def _may_answer(self, request: PasswordRequest) -> bool:
        """A proof allows guessing the password offline, so a member sends none out of its cluster."""
        management = self._management
        if management.is_blank:
            return bool(request.cluster_id) or request.sender in management.seed_ids
        is_same_cluster = bool(management.cluster_id) and request.cluster_id == management.cluster_id
        return is_same_cluster or request.sender in self._members.peers
