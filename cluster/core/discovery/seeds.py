"""Resolves the seed names, sends Hello to their addresses in rounds, and keeps the answers.

- A node tries UDP before TCP, and IPv4 before IPv6. The answer goes to the announced address too, because the
  source may be a proxy.
- A node recognizes its own name by its returning `Hello`, or by its `cluster-announce-ip` and bus port.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import field

from starling.cluster.core.data.view_hash import digest
from starling.cluster.core.effects import Address, ResolveSeed
from starling.cluster.core.membership.standing import standing_of
from starling.cluster.core.state import parts
from starling.cluster.spec.seeds import SeedName, ip_address_of, parse_seeds
from starling.protocol.gossip.discovery import HelloAck, Standing
from starling.protocol.values import component, mutable

ADDRESSES_MAX = 4
"""A name with more addresses is a service in front of many nodes, and serves only for joining."""
FRESH_ROUNDS = 6
"""An answer counts for this many rounds, so that a few lost messages change nothing."""
RESOLVE_PERIOD_MS = 1000
RESOLVE_TIMEOUT_MS = 30_000


@mutable
class _Seed:
    """One seed name. `families` holds its IPv4 addresses and then its IPv6 addresses, if it has any.

    `answers` has the latest answer from each address, and `udp_rounds` the latest round answered over UDP.
    """

    name: SeedName
    families: tuple[tuple[str, ...], ...] = ()
    resolve_ms: int = 0
    answers: dict[str, HelloAck] = field(default_factory=dict)
    udp_rounds: dict[str, int] = field(default_factory=dict)

    @property
    def is_service(self) -> bool:
        return any(len(hosts) > ADDRESSES_MAX for hosts in self.families)


@component
class Seeds:
    """The seed names, and the nodes that answer at them.

    `greet` sends one Hello. Its arguments are the address (over TCP if `by_link` is set) and the seed name.
    """

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _slot_map: parts.SlotMap
    _management: parts.Management
    _greet: Callable[[Address, str], None]

    def __post_init__(self) -> None:
        self._seeds: dict[str, _Seed] = {}
        self._directive: tuple[str, ...] = ()
        self._first_round = 0
        self._are_ids_outdated = False
        """Whether `Management.seed_ids` must be rebuilt. That happens only with the next answer, so the old
        ids remain while no seed answers.
        """
        self.hash = 0
        """Identifies the seed list, whatever its order."""
        self.round = 0
        self.read_directive()

    def __len__(self) -> int:
        return len(self._seeds)

    def standing(self) -> Standing:
        return standing_of(self._env, self._members, self._slot_map, self._management, self.hash)

    def read_directive(self) -> None:
        """Adopts the current value of cluster-seeds."""
        if self._directive == self._env.settings.seeds:
            return
        self._directive = self._env.settings.seeds
        names = parse_seeds(self._directive)
        self._seeds = {str(name): _Seed(name) for name in names}
        self._management.note_seeds(())
        self.hash = digest(" ".join(f"{name.host}@{name.bus_port}" for name in names)) if names else 0
        for seed in self._seeds.values():
            if ip_address_of(seed.name.host):
                seed.families = ((seed.name.host,),)

    def forget_answers(self) -> None:
        """Drops the answers so far, and those that are still on their way."""
        self._first_round = self.round + 1 if self.round else 0
        self._are_ids_outdated = True
        for seed in self._seeds.values():
            seed.answers.clear()

    def next_round(self) -> None:
        if not self.round:
            # A random start keeps the answers to an earlier process from counting.
            self.round = self._first_round = 1 + self._env.rng.getrandbits(48)
        self.round += 1

    def is_fresh(self, answer: HelloAck) -> bool:
        return max(self._first_round, self.round - FRESH_ROUNDS, 1) <= answer.number <= self.round

    def contact(self) -> None:
        """Sends this round's Hello to the seeds, and resolves the names that are due."""
        now_ms = self._env.now_ms
        for seed in self._seeds.values():
            if now_ms >= seed.resolve_ms and not ip_address_of(seed.name.host):
                seed.resolve_ms = now_ms + RESOLVE_TIMEOUT_MS
                self._outbox.emit(ResolveSeed(seed.name.host))
            self._contact(seed)

    def _contact(self, seed: _Seed) -> None:
        for family in seed.families:
            hosts = self._env.rng.sample(family, ADDRESSES_MAX) if len(family) > ADDRESSES_MAX else family
            unknown = [host for host in hosts if not self._is_live_member(seed.answers.get(host))]
            for host in unknown:
                self._greet(Address(host, seed.name.bus_port), str(seed.name))
                if seed.udp_rounds.setdefault(host, self.round) < self.round - 2:
                    self._greet(Address(host, seed.name.bus_port, by_link=True), str(seed.name))
            if not unknown or self._fresh_answers(seed, family):
                return

    def _is_live_member(self, answer: HelloAck | None) -> bool:
        """Returns whether the node that last answered at an address needs no Hello, because the failure
        detector watches it.
        """
        members = self._members
        if answer is None or not (self._slot_map.is_ok and members.primary_ids):
            return False
        if answer.sender == self._members.me.node_id:
            return True
        return answer.is_member and answer.sender in members.peers and answer.sender not in members.failing

    def resolved(self, name: str, found: Iterable[str]) -> None:
        """Records the addresses of a seed name, and contacts them at once if it had none."""
        hosts = set(filter(ip_address_of, found))
        ipv6 = {host for host in hosts if ":" in host}
        families = tuple(tuple(sorted(each)) for each in (hosts - ipv6, ipv6) if each)
        for seed in self._seeds.values():
            if seed.name.host == name:
                is_first = not seed.families
                seed.resolve_ms = self._env.now_ms + RESOLVE_PERIOD_MS
                self._are_ids_outdated |= families != seed.families
                seed.families = families
                seed.answers = {host: each for host, each in seed.answers.items() if host in hosts}
                seed.udp_rounds = {host: each for host, each in seed.udp_rounds.items() if host in hosts}
                if is_first:
                    self._contact(seed)

    def record(self, answer: HelloAck, *, by_link: bool) -> bool:
        """Stores an answer, and returns whether it is the latest from a current address of a seed."""
        seed, host = self._seeds.get(answer.seed), answer.target_host
        if seed is None or host not in seed.udp_rounds or not self.is_fresh(answer):
            return False
        if not by_link:
            seed.udp_rounds[host] = answer.number
        previous = seed.answers.get(host)
        if previous is not None and previous.number > answer.number:
            return False
        seed.answers[host] = answer
        if self._are_ids_outdated or previous is None or previous.sender != answer.sender:
            names = (each for each in self._seeds.values() if not each.is_service)
            self._management.note_seeds(one.sender for each in names for one in each.answers.values())
            self._are_ids_outdated = False
        return True

    def address_of(self, source: Address, answer: HelloAck) -> Address:
        """Returns the address at which an answer's sender was reached. `source` may be that of a proxy."""
        seed = self._seeds.get(answer.seed)
        return Address(answer.target_host or source.host, seed.name.bus_port if seed else source.port)

    def _fresh_answers(self, seed: _Seed, hosts: Iterable[str]) -> list[HelloAck]:
        answers = (seed.answers.get(host) for host in hosts)
        return [each for each in answers if each is not None and self.is_fresh(each)]

    def answers(self) -> Iterator[HelloAck]:
        """Yields the recent answers from all addresses."""
        for seed in self._seeds.values():
            yield from filter(self.is_fresh, seed.answers.values())

    def _nodes_at(self, seed: _Seed) -> list[HelloAck]:
        """Returns the answers of the first address family in which every address has answered."""
        for hosts in seed.families:
            if len(answers := self._fresh_answers(seed, hosts)) == len(hosts):
                return answers
        return []

    def founding_seeds(self) -> dict[str, HelloAck]:
        """Returns the recent answers at the names that count for founding, by node id."""
        names = (seed for seed in self._seeds.values() if not seed.is_service)
        return {answer.sender: answer for seed in names for answer in self._nodes_at(seed)}

    def problem(self) -> str:
        """Returns why founding_seeds() may lack a seed, or "" if every one has answered."""
        single: dict[str, _Seed] = {}
        for seed in self._seeds.values():
            if not seed.families:
                return f"seed {seed.name} does not resolve"
            if seed.is_service:
                continue
            # All addresses of a name must answer. A seed that is moving may have two for a while, and must
            # not be mistaken for a service and left out.
            nodes = {answer.sender for answer in self._nodes_at(seed)}
            if not nodes:
                return f"seed {seed.name} does not answer"
            if len(nodes) == 1 and (other := single.setdefault(nodes.pop(), seed)) is not seed:
                return f"seeds {other.name} and {seed.name} lead to the same node"
        if not single:
            return "founding needs a seed name that leads to a single node"
        return self._wrong_hostname(list(single.values()))

    def _wrong_hostname(self, seeds: list[_Seed]) -> str:
        """Detects stale DNS, provided that the nodes announce their seed names as their hostnames."""
        announced = [(seed, self._nodes_at(seed)[0].hostname) for seed in seeds]
        hostnames = {self._env.settings.announce_hostname, *(hostname for _, hostname in announced)}
        if any(_is_same_host(seed.name.host, hostname) for seed in seeds for hostname in hostnames):
            for seed, hostname in announced:
                name = seed.name.host
                if hostname and not ip_address_of(name) and not _is_same_host(name, hostname):
                    return f"seed {seed.name} leads to the node with the hostname {hostname}"
        return ""


def _is_same_host(name: str, hostname: str) -> bool:
    """Returns whether two host names are equal, apart from a DNS search domain."""
    shorter, longer = sorted((f"{each.lower().rstrip('.')}." for each in (name, hostname)), key=len)
    return longer.startswith(shorter)
