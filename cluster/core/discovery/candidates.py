"""Gathers the blank nodes that report to a seed, and decides when and how they found a cluster."""

from __future__ import annotations

from dataclasses import replace

from starling.cluster.core.autopilot.planning.layout import first_layout
from starling.cluster.core.autopilot.snapshot import Member
from starling.cluster.core.discovery.seeds import Seeds
from starling.cluster.core.effects import Address
from starling.cluster.core.membership.addresses import is_loopback
from starling.cluster.core.membership.bus_refusals import BusRefusals
from starling.cluster.core.membership.standing import difference, has_same_name
from starling.cluster.core.peers import make_node_id
from starling.cluster.core.state import parts
from starling.protocol.gossip.discovery import FOUNDING_NODES_MAX, FirstLayout, Hello, HelloAck, Phase
from starling.protocol.values import component, mutable

PRESENT_MS = 3000
"""A blank node counts as present for this long after its last Hello."""
SETTLE_PERIODS_MAX = 3
"""Nodes that keep coming and going delay founding by at most this many times cluster-settle-ms."""

_NOT_BLANK = {
    Phase.SEATED: "is still in another founding attempt",
    Phase.COMMITTED: "is founding a cluster without this node",
    Phase.MEMBER: "belongs to a cluster, which this node is joining",
    Phase.OCCUPIED: "is not blank: it has keys, slots, members or a cluster id",
}


@mutable
class _Candidate:
    hello: Hello
    host: str
    heard_ms: int


@component
class Candidates:
    """The blank nodes that could found a cluster with this one. Only a seed hears from any."""

    _env: parts.Environment
    _members: parts.Members
    _seeds: Seeds
    _refusals: BusRefusals

    def __post_init__(self) -> None:
        self._candidates: dict[str, _Candidate] = {}
        self._own_host = ""
        self._changed_ms = 0
        self._enough_ms: int | None = None

    def clear(self) -> None:
        self._candidates.clear()
        self._own_host, self._enough_ms = "", None

    def record(self, source: Address, hello: Hello) -> None:
        """Notes the Hello that this blank node has received."""
        ours = self._seeds.standing()
        if hello.standing.phase is not Phase.BLANK or difference(ours, hello.standing):
            self._candidates.pop(hello.sender, None)
            return
        known = self._candidates.get(hello.sender)
        if known is None:
            if len(self._candidates) >= FOUNDING_NODES_MAX:
                return
            self._changed_ms = self._env.now_ms
        elif known.hello.number == hello.number and ":" in source.host:
            return  # The node has tried both address families, and IPv4 is preferred.
        # A TCP connection may come from a proxy, so the source of an earlier datagram is kept.
        host = known.host if known is not None and source.by_link else source.host
        self._candidates[hello.sender] = _Candidate(hello, host, self._env.now_ms)
        if hello.sender != self._members.me.node_id:
            self._own_host = min(hello.target_host, self._own_host or hello.target_host, key=_host_rank)

    def reason_to_wait(self) -> str:
        """Returns why this node does not start a founding attempt now, or "" if it does."""
        self._drop_absent()
        reason = self._obstacle()
        if reason:
            self._enough_ms = None
            return reason
        if self._enough_ms is None:
            self._enough_ms = self._env.now_ms
        settle_ms = self._env.settings.settle_ms
        quiet_ms = max(self._changed_ms, self._enough_ms) + settle_ms
        if self._env.now_ms < min(quiet_ms, self._enough_ms + SETTLE_PERIODS_MAX * settle_ms):
            return f"has enough nodes, and waits {settle_ms} ms for more (cluster-settle-ms)"
        return ""

    def _drop_absent(self) -> None:
        """Drops the nodes that have gone silent, or whose address a node with another id has taken."""
        since_ms = self._env.now_ms - PRESENT_MS
        by_address = {
            (each.hello.profile.host or each.host, each.hello.profile.bus_port): each
            for each in sorted(self._candidates.values(), key=lambda each: each.heard_ms)
            if each.heard_ms >= since_ms
        }
        if len(by_address) < len(self._candidates):
            self._candidates = {each.hello.sender: each for each in by_address.values()}
            self._changed_ms = self._env.now_ms

    def _obstacle(self) -> str:
        settings = self._env.settings
        answers = sorted(self._seeds.answers(), key=lambda answer: answer.standing.phase is not Phase.MEMBER)
        if answers and answers[0].standing.phase is Phase.MEMBER:
            return self._unfit(answers[0])
        if not settings.shards or not settings.may_found:
            cause = "cluster-found is no" if settings.shards else "cluster-shards is not set"
            return self._seeds.problem() or f"no seed belongs to a cluster yet, and {cause}"
        seeds = self._seeds.founding_seeds()
        if reason := next(filter(None, map(self._unfit, seeds.values())), "") or self._seeds.problem():
            return reason + ", or the nodes' passwords differ" * self._refusals.has_failed
        founder = seeds[min(seeds)]
        if founder.sender != self._members.me.node_id:
            return founder.reason or f"waits for seed {founder.seed} to found the cluster"
        # After a stall, every Hello has expired, including the one that this node has sent to itself.
        if founder.sender not in self._candidates:
            return f"seed {founder.seed} is contacting the seeds again"
        for node_id, answer in seeds.items():
            if node_id not in self._candidates:
                problem = "lacks the password of" if self._refusals.has_failed else "has not reached"
                return f"seed {answer.seed} {problem} seed {founder.seed}"
        missing = settings.shape.size - len(self._candidates)
        return f"needs {missing} more node{'s' * (missing > 1)}" if missing > 0 else ""

    def _unfit(self, answer: HelloAck) -> str:
        """Returns why a seed cannot found a cluster with this node, or ""."""
        ours = self._seeds.standing()
        theirs = answer.standing
        if theirs.phase is not Phase.BLANK and has_same_name(ours, theirs):
            text = _NOT_BLANK[theirs.phase]
        else:
            text = difference(ours, theirs) or ("" if theirs.may_found else "has cluster-found no")
        return f"seed {answer.seed} {text}" if text else ""

    def layout(self) -> FirstLayout:
        """Returns a new founding attempt with all present nodes. reason_to_wait() must have returned ""."""
        my_id = self._members.me.node_id
        seeds = self._seeds.founding_seeds()
        hosts = {node_id: answer.target_host for node_id, answer in seeds.items()}
        hosts[my_id] = self._own_host or hosts[my_id]
        profiles, members = [], []
        for node_id, each in sorted(self._candidates.items()):
            hello = each.hello
            profile = replace(hello.profile, host=hello.profile.host or hosts.get(node_id, each.host))
            profiles.append(profile)
            address = f"{profile.host}:{profile.port or profile.tls_port}"
            ordinal = -1 if hello.ordinal is None else hello.ordinal
            members.append(
                Member(node_id, address, no_failover=profile.no_failover, zone=hello.zone, ordinal=ordinal)
            )
        shards = first_layout(members, self._env.settings.shape)
        return FirstLayout(
            my_id, 0, make_node_id(self._env.rng), tuple(sorted(seeds)), tuple(profiles), shards
        )


def _host_rank(host: str) -> tuple[bool, bool]:
    """Orders the addresses at which others reach this node. A loopback address is useless on other hosts."""
    return is_loopback(host), ":" in host
