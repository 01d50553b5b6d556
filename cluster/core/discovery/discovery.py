"""Exchanges Hello messages with the seeds, and decides from them whether to join or found a cluster.

The members with the lowest ids also contact seed addresses that have no live member, so that a wiped seed
does not stay blank. While the cluster is down, every member does so, which lets the nodes find each other
after all of them have changed their addresses.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import islice

from starling.cluster.core.discovery.candidates import Candidates
from starling.cluster.core.discovery.founding import Founding
from starling.cluster.core.discovery.removal import Removal
from starling.cluster.core.discovery.seeds import Seeds
from starling.cluster.core.effects import Address, ClusterEvent
from starling.cluster.core.membership.addresses import Addresses
from starling.cluster.core.membership.members import Membership
from starling.cluster.core.membership.standing import (
    address_of,
    fact_of,
    has_same_name,
    has_same_seeds,
    phase_of,
    profile_of,
    reply,
)
from starling.cluster.core.myself.announce import Announcer
from starling.cluster.core.myself.roles import Roles
from starling.cluster.core.server_reports import DataSetAside, SeedResolved
from starling.cluster.core.state import parts
from starling.protocol.gossip.autopilot_state import WARNINGS_MAX
from starling.protocol.gossip.discovery import (
    FirstLayout,
    Hello,
    HelloAck,
    MeetRefused,
    Phase,
    Removed,
)
from starling.protocol.gossip.messages import Message, Probe
from starling.protocol.values import component

ROUND_MS = 500
MEMBER_ROUND_MS = 2000
WARNING_MS = 15_000
"""A warning about another cluster stands for this long after the last contact."""

_SEEDS_DIFFER = "waits for all seeds to have the same password"
_MESSAGES = frozenset((Hello, HelloAck, FirstLayout, MeetRefused, Removed))


@component
class Discovery:
    """Gets this node into a cluster. `start_over` drops the members and slots and takes a new node id."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _slot_map: parts.SlotMap
    _local_copy: parts.LocalCopy
    _management: parts.Management
    _membership: Membership
    _addresses: Addresses
    _announcer: Announcer
    _roles: Roles
    _start_over: Callable[[], None]

    def __post_init__(self) -> None:
        self._me, self._settings = self._members.me, self._env.settings
        self._refusals = self._membership.refusals
        self._seeds = Seeds(
            self._env, self._outbox, self._members, self._slot_map, self._management, self._greet
        )
        self._candidates = Candidates(self._env, self._members, self._seeds, self._refusals)
        self._founding = Founding(
            self._env, self._outbox, self._members, self._voters, self._local_copy, self._management,
            self._seeds, self._announcer, self._roles, self._start_over,
        )  # fmt: skip
        self._removal = Removal(self._env, self._outbox, self._members, self._management, self._start_over)
        self._round_ms = self._env.now_ms
        self._reported: tuple[bool, ...] = ()
        self._reason = self._logged = ""
        self._warnings: dict[str, int] = {}
        self._prober: Address | None = None
        """The source of a probe that this node received while it had no members."""
        self._notifier: Address | None = None
        """The member that reported this node's removal. The node rejoins there even without seeds."""

    @property
    def reason(self) -> str:
        """What this node waits for until it is in a founded cluster, or ""."""
        if not self._is_searching():
            return ""
        return self._refusals.obstacle or self._reason or "is contacting its seeds"

    @property
    def warnings(self) -> tuple[str, ...]:
        """The recent contacts with other clusters."""
        return tuple(text for text, until_ms in self._warnings.items() if until_ms > self._env.now_ms)

    def _is_active(self) -> bool:
        return bool(self._settings.seeds or self._management.refuses_members or self._notifier)

    def _is_searching(self) -> bool:
        return (
            self._is_active()
            and phase_of(self._members, self._slot_map, self._management) is not Phase.MEMBER
        )

    def reset(self) -> None:
        """Forgets what this node has heard under its former identity."""
        self._seeds.forget_answers()
        self._candidates.clear()
        self._founding.clear()
        self._round_ms, self._reason, self._notifier = self._env.now_ms, "", None

    def joined(self) -> None:
        self._round_ms = self._env.now_ms

    def settings_changed(self) -> None:
        self._seeds.read_directive()

    def execute(self, command: SeedResolved | DataSetAside) -> None:
        if isinstance(command, SeedResolved):
            self._seeds.resolved(command.name, command.hosts)
        else:
            self._removal.data_set_aside(command)

    # Rounds

    def _progress(self) -> tuple[bool, ...]:
        """Returns the parts of this node's state whose change starts a round at once."""
        founding = self._founding
        if not self._management.is_founding:
            return (bool(self._management.retired_id),)
        return founding.is_ready, self._management.is_committed, founding.has_news()

    def deadline_ms(self) -> int | None:
        if not self._is_active():
            return None
        return self._round_ms if self._progress() == self._reported else self._env.now_ms

    def tick(self) -> None:
        if self._me.node_id in self._management.removed:
            member = next((peer for peer in self._members.others if not peer.failing), None)
            self._removal.retire(self._management.cluster_id)
            self._notifier = Address(member.host, member.bus_port) if member else None
        due_ms = self.deadline_ms()
        if due_ms is None or self._env.now_ms < due_ms:
            return
        if self._is_searching():
            self._set_reason(self._advance())
        self._seeds.next_round()
        self._reported = self._progress()
        if self._is_searching():
            self._round_ms = self._env.now_ms + ROUND_MS
            self._search()
        else:
            self._round_ms = self._env.now_ms + MEMBER_ROUND_MS
            self._reason, self._logged, self._notifier = "", "", None
            self._candidates.clear()
            if self._watches_seeds():
                self._seeds.contact()

    def _advance(self) -> str:
        """Acts on the answers of the last rounds, and returns what this node is waiting for."""
        management = self._management
        if management.retired_id:
            self._removal.request_set_aside()
            return f"was removed, and must set its old data aside: {self._removal.error or 'in progress'}"
        if management.is_founding:
            reason = self._founding.advance()
            return reason if management.is_founding else ""
        if management.is_blank:
            reason = self._candidates.reason_to_wait()
            if not reason:
                self._founding.start(self._candidates.layout())
            return reason or "is founding the cluster"
        if management.cluster_id:
            return next(iter(self.warnings), f"waits for a member of its cluster {management.cluster_id}")
        return "has keys, slots or members of its own, so it neither founds nor joins a cluster"

    def _set_reason(self, reason: str) -> None:
        # Most reasons pass within a round, and are not worth a log line.
        if reason and reason == self._reason and reason != self._logged:
            self._logged = reason
            self._outbox.trace("notice", f"Not in a cluster yet: {reason}")
        self._reason = reason

    def _search(self) -> None:
        self._seeds.contact()
        targets = self._founding.direct_targets() if self._management.is_founding else []
        for address in filter(None, (*targets, self._prober, self._notifier)):
            self._greet(address, "")
        self._prober = None

    def _watches_seeds(self) -> bool:
        """Returns whether this member contacts the seeds. Only a few do, so that a seed's traffic does not
        grow with the cluster, but more than there are seeds, so that one survives if all seeds are wiped.
        """
        if not self._management.cluster_id:
            # A cluster that was formed by hand needs the seeds only to find members that have moved.
            return not self._voters.can_reach_majority()
        live = (node_id for node_id in self._members.ids if node_id not in self._members.failing)
        return (
            self._outbox.is_muted
            or not self._slot_map.is_ok
            or self._me.node_id in islice(live, len(self._seeds) + 1)
        )

    def _greet(self, address: Address, seed: str) -> None:
        me, settings = self._me, self._settings
        hello = Hello(
            *self._outbox.header(), self._seeds.round, seed, address.host,
            self._seeds.standing(),
            profile_of(self._env, self._members), settings.zone,
            settings.ordinal if settings.ordinal >= 0 else None, self._founding.is_ready,
        )  # fmt: skip
        if address[:2] == (settings.announce_ip, me.bus_port):
            # Behind NAT, a node may be unable to reach its own public address.
            self._receive_hello(address, hello)
        else:
            self._outbox.send(address, hello, reliable=address.by_link)

    # Messages

    def receive(self, source: Address, message: Message) -> bool:
        """Handles the messages of discovery and those from removed nodes. Returns False for all others."""
        if message.sender in self._management.removed:
            self._removal.notify(source, message)
            return True
        if type(message) not in _MESSAGES:
            if len(self._members.ids) == 1 and isinstance(message, Probe):
                # This node may have been wiped, and the sender may be probing its former self.
                self._prober = source
            return False
        match message:
            case Hello() if message.profile.node_id == message.sender:
                self._receive_hello(source, message)
            case HelloAck():
                self._receive_answer(source, message)
            case FirstLayout() if self._settings.seeds:
                self._founding.install(message)
            case MeetRefused():
                self._membership.receive_refusal(message)
            case Removed() if self._removal.receive(message):
                self._notifier = source
        return True

    def _receive_hello(self, source: Address, hello: Hello) -> None:
        self._note_hello(source, hello)
        if hello.sender == self._me.node_id:
            self._receive_answer(source, self._answer(hello))
            return
        reply(self._outbox, source, hello, self._answer(hello))
        peer = self._members.get(hello.sender)
        if peer is None or hello.standing.cluster_id != self._management.cluster_id or not hello.profile.host:
            return
        # If all members have restarted with a new cluster-announce-ip, no gossip arrives anywhere.
        if (peer.host, peer.bus_port) != (hello.profile.host, hello.profile.bus_port):
            self._membership.merge_and_spread(fact_of(hello.profile))
            self._addresses.send_own_address(Address(peer.host, peer.bus_port))

    def _note_hello(self, source: Address, hello: Hello) -> None:
        if self._management.is_founding:
            self._founding.receive_hello(hello)
        elif self._management.is_blank and self._settings.seeds:
            self._candidates.record(source, hello)
        self._meet_if_due(address_of(source, hello), hello, is_seed=False)

    def _answer(self, hello: Hello) -> HelloAck:
        me = self._me
        return HelloAck(
            *self._outbox.header(), hello.number, hello.seed, hello.target_host,
            self._seeds.standing(),
            me.hostname, hello.sender in self._members.peers, self._founding.gone,
            _SEEDS_DIFFER if self._refusals.obstacle else self.reason,
        )  # fmt: skip

    def _receive_answer(self, source: Address, answer: HelloAck) -> None:
        is_seed = self._seeds.record(answer, by_link=source.by_link)
        if self._management.is_founding:
            self._founding.receive_answer(answer)
        self._meet_if_due(self._seeds.address_of(source, answer), answer, is_seed=is_seed)

    def _meet_if_due(self, source: Address, message: Hello | HelloAck, *, is_seed: bool) -> None:
        """Joins the sender's cluster if this node belongs there, or warns if it is in a different one."""
        theirs = message.standing
        peer = self._members.get(message.sender)
        if peer is not None and theirs.cluster_id == self._management.cluster_id and source.host != peer.host:
            self._addresses.observed_at(peer, source.host)
        if theirs.phase is not Phase.MEMBER or self._management.refuses_members:
            return
        if message.sender == self._me.node_id:
            return  # An answer to a source address on loopback can reach this node itself.
        ours = self._seeds.standing()
        # A foreign cluster may contact us at a reused address. So an equal cluster-name is enough only if the
        # sender is one of our seeds. Any other sender must also have the same seed list.
        is_ours = bool(ours.seeds_hash) and has_same_seeds(ours, theirs)
        if ours.phase is Phase.BLANK:
            if is_ours or (is_seed and has_same_name(ours, theirs)):
                self._candidates.clear()
                self._membership.join(source, theirs.cluster_id)
        elif self._management.cluster_id and theirs.cluster_id == self._management.cluster_id:
            # The member through which this node joined may have died before it told the others. A node
            # that has heard from a coordinator is known to them, and may have been removed since.
            is_unknown = isinstance(message, HelloAck) and not (
                message.is_member or self._management.config.revision
            )
            if is_unknown or ours.phase is Phase.OCCUPIED:
                self._membership.join(source, self._management.cluster_id)
        elif self._management.cluster_id and theirs.cluster_id and (is_seed or is_ours):
            who = f"seed {message.seed}" if is_seed else f"the node at {source.host}"
            self._warn(f"{who} belongs to cluster {theirs.cluster_id}, not to {self._management.cluster_id}")

    def _warn(self, text: str) -> None:
        self._warnings = {each: self._warnings[each] for each in self.warnings}
        if text not in self._warnings:
            if len(self._warnings) >= WARNINGS_MAX:
                return
            self._outbox.emit(ClusterEvent("warning", f"Found another cluster: {text}", "other-cluster"))
        self._warnings[text] = self._env.now_ms + WARNING_MS
