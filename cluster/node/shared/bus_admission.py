"""Keeps a bus without `cluster-secret` as closed as the client port.

A node admits a member that proves the key stored for it, and any other peer only as it would a client: with a
valid password, or if there is none, by its certificate or protected mode. Both ends of a link apply this
rule. A peer's key is stored once it is a member, so no later change of passwords separates two members.

A nodes.conf of Redis, or of a release before 2.0, has no keys. The first key that each of its members
presents is stored.

Release 2.0 proves only a password's hash, and over TLS nothing. Anyone can claim to run it, so that counts
only from a listed member, and only until all members have been upgraded. A new node learns that its cluster
is in that state from a member that has proved the password, from a seed, or from its CLUSTER MEET.
"""

from __future__ import annotations

__lazy_modules__ = ["starling.cluster.node.bus.key_exchange"]

from collections.abc import Callable, Iterable
from typing import Final

from starling.cluster.core.core import Core
from starling.cluster.core.effects import Address
from starling.cluster.node.bus.admission import UNPROVEN, Applicant
from starling.cluster.node.bus.bus import Bus
from starling.cluster.node.bus.key_exchange import public_key_of
from starling.cluster.node.clients.addresses import is_local
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.shared.join_passwords import JoinPasswords
from starling.cluster.node.shared.node_key import KEY_SUFFIX, load_node_key
from starling.cluster.node.shared.refusal_log import NEEDED_PASSWORD, RefusalLog
from starling.cluster.node.world import World
from starling.cluster.server.server import Server
from starling.protocol.gossip.capabilities import JOIN_KEYS
from starling.protocol.gossip.envelope import (
    ADMITTED,
    NEEDS_PASSWORD,
    NEEDS_TLS,
    NOT_LOCAL,
    NOT_YET,
    PLAIN_LINK,
    identity_of,
)

GUESTS_MAX: Final = 4096
JOINING_MS: Final = 30_000
"""A node that has just joined may not know all members, and so cannot tell that all are upgraded."""

_PROTECTED: Final = "protected mode. Give all nodes the same password, or set protected-mode no"
_JOIN_OBSTACLES: Final = {
    (PLAIN_LINK, True): "refuses the open bus of release 1.4, which its cluster still uses",
    (NEEDS_PASSWORD, False): f"is refused, and needs {NEEDED_PASSWORD}",
    (
        UNPROVEN,
        True,
    ): "has no proof of its peers' password; its log says what to do",
    (NOT_LOCAL, False): f"is refused by a node in {_PROTECTED}",
    (NOT_LOCAL, True): f"refuses other hosts in {_PROTECTED}",
    (NEEDS_TLS, False): "is refused by a node that requires certificates. Set tls-cluster yes on all nodes",
}
"""By verdict and whether it is ours, what readiness says of a node that has yet to join."""


class BusAdmission:
    """The `Admission` protocol documents the methods that the bus calls. Those of a handshake leave changes
    of the core to tick(), because the bus may be polled during a slow command. `settle` carries out the
    effects of such a change.
    """

    def __init__(
        self,
        world: World,
        log: Log,
        server: Server,
        core: Core,
        bus: Bus,
        passwords: JoinPasswords,
        settle: Callable[[], None],
    ) -> None:
        self._world, self._log, self._server, self._core, self._bus = world, log, server, core, bus
        self._passwords, self._settle = passwords, settle
        self._keys = core.member_keys
        self.private_key = load_node_key(world, log, server.options.cluster_config_file + KEY_SUFFIX)
        self._public_key = public_key_of(self.private_key)
        self._refusals = RefusalLog(log, world.now_ms)
        self._guests: dict[bytes, Applicant] = {}
        """By credential, the admitted peers whose keys are not stored."""
        self._listed_ids: tuple[str, ...] = ()
        self._ids_by_identity: dict[bytes, str] = {}
        self._checked_ids: tuple[str, ...] = ()
        self._is_tick_due = self._joins_old_members = False
        self._informed_ms = 0

    @property
    def has_members(self) -> bool:
        return bool(self._core.members.others)

    @property
    def has_old_members(self) -> bool:
        # An open bus of release 2.0 would close on hearing this, and cut off its members of 1.4.
        return self._keys.has_old_members and self.has_members and (self._keys.are_saved or self._bus.by_tls)

    def _is_empty(self) -> bool:
        return not (self.has_members or self._core.me.claims or self._server.stored_count())

    def provable(self) -> list[bytes]:
        hashes = dict.fromkeys((*self._passwords.known(), *self._passwords.valid()))
        return [*self._passwords.keys_for(hashes).values(), *hashes]

    def _member_id(self, identity: bytes) -> str:
        if (ids := self._core.members.ids) is not self._listed_ids:
            self._listed_ids, self._ids_by_identity = ids, {identity_of(each): each for each in ids}
        return self._ids_by_identity.get(identity, "")

    def judge(self, applicant: Applicant) -> bytes:
        node_id = self._member_id(applicant.identity)
        stored = self._public_key if node_id == self._core.me.node_id else self._keys.by_id.get(node_id)
        if stored and stored == applicant.public_key:
            self._keys.note_verdict(node_id, is_admitted=True)
            return ADMITTED
        if (guest := self._guests.get(applicant.credential)) is not None and guest.dialed:
            applicant = applicant._replace(dialed=guest.dialed)  # Its answers come on a link of its own.
        # A node that has just joined must reach the members in order to catch up.
        valid = self._passwords.valid() if node_id and not stored else self._valid_hashes()
        # A member that is known to be down may never return, so its id must not replace a password for good.
        is_awaited = stored == b"" and not (valid and self._core.peers[node_id].failed)
        verdict = ADMITTED if is_awaited else self._judge_as_client(applicant, valid)
        self._keys.note_verdict(node_id, is_admitted=verdict == ADMITTED)
        if verdict == ADMITTED:
            self._guests[applicant.credential] = applicant
            self._joins_old_members |= applicant.has_old_members and not self.has_members
            if node_id or self._joins_old_members:
                self._tick_soon()
        return verdict

    def _valid_hashes(self) -> list[bytes] | None:
        """Returns None while this node cannot tell which passwords are valid."""
        return None if self._passwords.may_be_outdated() else self._passwords.valid()

    def _proves(self, applicant: Applicant, hashes: Iterable[bytes]) -> bool:
        return any(key in applicant.proven for key in self._passwords.keys_for(hashes).values())

    def _is_old_member(self, applicant: Applicant) -> bool:
        """Whether release 2.0's rule applies to the peer."""
        if self._is_empty():
            # It dials only where the operator or an admitted peer has pointed it. If it refused its seeds, a
            # rolling upgrade of nodes without disks would destroy every copy of the data.
            return applicant.dialed is not None
        is_listed = self._member_id(applicant.identity) not in ("", self._core.me.node_id)
        return is_listed and (self._keys.has_old_members or self._joins_old_members)

    def _judge_as_client(self, applicant: Applicant, valid: list[bytes] | None) -> bytes:
        # An empty node knows the cluster that it asks to join only by the passwords that it was given for it.
        accepted = valid or []
        if applicant.dialed and self._is_empty():
            accepted = [*self._passwords.known(), *accepted]
        if self._proves(applicant, accepted):
            return ADMITTED
        has_old_proof = not applicant.public_key or any(each in applicant.proven for each in accepted)
        if (has_old_proof or (self._bus.by_tls and self.has_members)) and self._is_old_member(applicant):
            return ADMITTED
        if valid is None:
            return NOT_YET
        if valid:
            return UNPROVEN if has_old_proof else NEEDS_PASSWORD
        if self._bus.by_tls:
            return ADMITTED
        if not any(user.is_open for user in self._server.users):
            return NEEDS_PASSWORD
        if not self._server.options.port and self._server.options.tls_auth_clients == "yes":
            return NEEDS_TLS
        return NOT_LOCAL if self._server.is_protected() and not is_local((applicant.host, 1)) else ADMITTED

    def refused(self, peer: Address, verdict: bytes, *, is_ours: bool) -> None:
        self._refusals.add(peer, verdict, is_ours=is_ours)
        if verdict != NOT_YET:
            self._core.note_refusal(self._world.now_ms(), _JOIN_OBSTACLES.get((verdict, is_ours), ""))

    def message_handled(self) -> None:
        if self._core.members.ids is not self._checked_ids:
            self._tick_soon()

    def _tick_soon(self) -> None:
        """A member's key must be stored at once, since the node may next restart with another password."""
        if not self._is_tick_due:
            self._is_tick_due = True
            self._world.call_at(self._world.now_ms(), self.tick)

    def tick(self) -> None:
        self._is_tick_due = False
        if self._passwords.exchange_keys() and self.has_members and not self._bus.keyring.secrets:
            self._core.announce_keys(self._world.now_ms())
            self._settle()
        if self._keys.has_old_members or self._joins_old_members:
            self._follow_upgrade()
        if self._guests or self._core.members.ids is not self._checked_ids:
            self._review()

    def _follow_upgrade(self) -> None:
        now_ms, others = self._world.now_ms(), self._core.members.others
        if self._joins_old_members:
            self._joins_old_members, self._informed_ms = False, now_ms + JOINING_MS
            has_any = True
        elif others:
            has_any = now_ms < self._informed_ms or not all(each.supports(JOIN_KEYS) for each in others)
        else:
            has_any = bool(self._guests)
        if has_any != self._keys.has_old_members:
            if others and not has_any:
                self._log("notice", "No member runs release 2.0 any more, so its handshake admits none.")
            self._core.set_old_members(now_ms, has_any=has_any)
            self._settle()

    def _review(self) -> None:
        """Stores the keys of new members, and shuts out the peers that would no longer be admitted. Datagram
        keys never expire, so a retired password or a removed member's key would otherwise stay in use.
        """
        stored, new, revoked = self._keys.by_id, {}, set()
        valid = self._valid_hashes() if self._guests else None
        for credential, guest in list(self._guests.items()):
            node_id = self._member_id(guest.identity)
            if node_id and node_id != self._core.me.node_id and guest.public_key:
                new[node_id] = self._guests.pop(credential).public_key
            elif len(self._guests) > GUESTS_MAX or self._judge_as_client(guest, valid) != ADMITTED:
                revoked.add(self._guests.pop(credential).credential)
        self._checked_ids = self._core.members.ids
        removed = sorted(stored.keys() - self._checked_ids)
        if self._bus.keyring.secrets:  # No key would arrive to end the wait for a member's first one.
            removed += [each for each in self._checked_ids if stored.get(each) == b""]
        revoked |= {identity_of(each) + stored[each] for each in (*removed, *new) if stored.get(each)}
        revoked -= {identity_of(node_id) + key for node_id, key in new.items()}
        if revoked:
            self._bus.revoke(revoked)
        if new or removed:
            self._core.update_member_keys(self._world.now_ms(), new, removed)
            self._settle()
