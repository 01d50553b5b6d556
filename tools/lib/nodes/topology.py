"""Reads a cluster's topology by running CLUSTER NODES on every node, and keeps a connection to each."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import lru_cache

from starling.tools.lib.client.connection import (
    NO_AUTH,
    Access,
    Address,
    Client,
    Clients,
    ServerError,
    UnreachableError,
    numeric,
    parse_address,
    parse_fields,
    show,
)
from starling.tools.lib.client.refusals import Refusal, not_a_cluster_node, sentinel_port
from starling.tools.lib.client.waiting import loaded_cluster_text, when_loaded
from starling.tools.lib.errors import AdminError, WaitTimeoutError
from starling.tools.lib.nodes.busy import read_busy
from starling.tools.lib.nodes.slots import ALL_SLOTS, from_ranges, parse_range

UNUSABLE_FLAGS = {"fail", "noaddr", "handshake"}
_CONDITIONS = {
    "fail": "has failed",
    "fail?": "is not answering",
    "noaddr": "has no known address",
    "handshake": "is still joining",
}


@dataclass
class Member:
    """One line of CLUSTER NODES.

    `migrating` and `importing` map a slot to the other node's id; a node reports them only in its own line.
    `listed` is the address in the line, which can differ from the `address` through which we reach the node.
    """

    id: str
    address: Address
    bus_port: int
    flags: frozenset[str]
    primary_id: str | None
    epoch: int
    slots: frozenset[int] = frozenset()
    migrating: dict[int, str] = field(default_factory=dict)
    importing: dict[int, str] = field(default_factory=dict)
    listed: Address = ("", 0)
    owes_pong: bool = field(default=False, compare=False)

    @property
    def is_primary(self) -> bool:
        """Whether the node is a primary, with or without slots."""
        return "master" in self.flags

    @property
    def is_standalone(self) -> bool:
        return "standalone" in self.flags

    @property
    def title(self) -> str:
        """The node's address and the start of its id, for use in messages."""
        return f"{show(self.address)} ({self.id[:8]}...)"

    @property
    def condition(self) -> str:
        """The node's flags as a clause for messages, such as "the primary 10.0.0.1:7000 has failed"."""
        role = "primary" if self.is_primary else "replica" if "slave" in self.flags else "node"
        name = show(self.address) if all(self.address) else f"{self.id[:8]}..."
        problems = " and ".join(text for flag, text in _CONDITIONS.items() if flag in self.flags)
        return f"the {role} {name} {problems or 'is healthy'}"


LineCache = dict[tuple[object, ...], Member]


def parse_nodes(text: str, queried: Address, cache: LineCache | None = None) -> list[Member]:
    """Parses the CLUSTER NODES reply of the node at `queried`, and puts that node first. Raises
    AdminError. Views that share a `cache` share their equal members, which must then not be changed.
    """
    try:
        members = [_parse_cached(line.split(), queried, cache) for line in text.splitlines() if line.strip()]
    except (ValueError, IndexError) as error:
        raise AdminError(f"{show(queried)} sent an invalid CLUSTER NODES reply: {error}") from error
    members.sort(key=lambda member: "myself" not in member.flags)
    if not members or "myself" not in members[0].flags:
        raise AdminError(f"{show(queried)} does not list itself in CLUSTER NODES")
    return members


def read_view(
    client: Client, report: Callable[[str], None] | None, *, allows_standalone: bool = False
) -> list[Member]:
    """Returns a node's CLUSTER NODES once it has loaded its data. Raises AdminError.

    With `allows_standalone`, a server without cluster support counts as the only primary of a cluster.
    """
    address = client.address
    try:
        return parse_nodes(when_loaded(lambda: loaded_cluster_text(client, "NODES"), report), address)
    except ServerError as error:
        if Refusal.UNKNOWN_COMMAND.matches(error) and (text := sentinel_port(client)):
            raise AdminError(text) from error
        if not Refusal.NO_CLUSTER_MODE.matches(error):
            raise
        if not allows_standalone:
            raise AdminError(not_a_cluster_node(client)) from error
    flags = frozenset(("myself", "master", "standalone"))
    return [Member(show(address), address, 0, flags, None, 0, ALL_SLOTS, listed=address)]


def view(client: Client) -> list[Member]:
    """Returns a node's view of the cluster: its parsed CLUSTER NODES reply, with the node itself first."""
    return parse_nodes(loaded_cluster_text(client, "NODES"), client.address)


def own_view(client: Client) -> Member:
    """Returns a node's own line of CLUSTER NODES, once the node has loaded its data."""
    return when_loaded(lambda: view(client))[0]


def cluster_info(client: Client) -> dict[str, str]:
    """Returns the fields of a node's CLUSTER INFO reply."""
    return parse_fields(loaded_cluster_text(client, "INFO").splitlines())


def _parse_cached(columns: list[str], queried: Address, cache: LineCache | None) -> Member:
    if cache is None:
        return _parse_line(columns, queried)
    # The times of the last ping and pong always differ. A Member has only whether a ping is pending.
    key = "myself" in columns[2] and queried, *columns[:4], columns[4] == "0", *columns[6:]
    return cache.get(key) or cache.setdefault(key, _parse_line(columns, queried))


def _parse_line(columns: list[str], queried: Address) -> Member:
    flags = frozenset(columns[2].split(","))
    endpoint, _, _ = columns[1].partition(",")
    endpoint, _, bus_port = endpoint.partition("@")
    host, _, port = endpoint.rpartition(":")
    slots, migrating, importing = _parse_slots(" ".join(columns[8:]))
    return Member(
        id=columns[0],
        # For the queried node, use the address that is known to work. Its own line may have no IP address.
        address=queried if "myself" in flags else (host, int(port)),
        bus_port=int(bus_port or 0),
        flags=flags,
        primary_id=None if columns[3] == "-" else columns[3],
        epoch=int(columns[6]),
        slots=slots,
        migrating={**migrating},
        importing={**importing},
        owes_pong=columns[4] != "0",
        listed=(host, int(port)),
    )


@lru_cache(maxsize=32)
def _parse_slots(text: str) -> tuple[frozenset[int], Mapping[int, str], Mapping[int, str]]:
    """Returns the owned, migrating and importing slots. Each reload would parse thousands of open slots."""
    columns = text.split()
    migrating: dict[int, str] = {}
    importing: dict[int, str] = {}
    for mark in (each.strip("[]") for each in columns if each[0] == "["):
        is_leaving = "->-" in mark
        slot, _, other = mark.partition("->-" if is_leaving else "-<-")
        (migrating if is_leaving else importing)[int(slot)] = other
    return from_ranges(parse_range(each) for each in columns if each[0] != "["), migrating, importing


def known_ids(members: Iterable[Member]) -> set[str]:
    """Returns the ids in a node's view, without the made-up ones of pending handshakes."""
    return {member.id for member in members if "handshake" not in member.flags}


def with_names(text: str, names: Mapping[str, str]) -> str:
    """Replaces the node ids in a node's message, whole or abbreviated, by their `names`."""

    def named(match: re.Match[str]) -> str:
        return next((name for node_id, name in names.items() if node_id.startswith(match[0])), match[0])

    return re.sub(r"\b[0-9a-f]{8,40}\b", named, text)


class Cluster:
    """The topology of a cluster, discovered from one seed node, `entry`.

    - `members` has each reachable node, as described by its own line of CLUSTER NODES.
    - `views` has each reachable node's whole CLUSTER NODES reply, and `seed_view` that of the seed node.
    - `absent` has each unreachable node, as described by the seed node.
    - `lost` has the reason why each of those nodes could not be reached.

    A node that answers with an error, such as BUSY or WRONGPASS, raises it. With `allows_errors` it is in
    `members` instead, as the seed node describes it, and has no view. Slots must not be moved on that basis.

    It waits for nodes that are loading their data, and the `report` callback receives their progress.
    """

    asks_replicas = True

    def __init__(
        self,
        entry: Address,
        access: Access = NO_AUTH,
        *,
        timeout_s: float = 5.0,
        report: Callable[[str], None] | None = None,
        allows_standalone: bool = False,
        allows_errors: bool = False,
    ) -> None:
        self._report = report
        self._allows_errors = allows_errors
        self._allows_standalone = allows_standalone
        self.members: list[Member] = []
        self.entry = entry
        self.access = access
        self._clients = Clients(access, timeout_s)
        try:
            self.load()
        except BaseException:
            self.close()
            raise

    def load(self) -> None:
        """Reads CLUSTER NODES from the seed node, `entry`, and from every node that it lists. Raises
        AdminError if the seed node is unreachable or not in cluster mode.
        """
        entry = self.client(self.entry)
        try:
            self._load_from(read_view(entry, self._report, allows_standalone=self._allows_standalone))
        except ServerError as error:
            if error.code != "BUSY" or not self._allows_errors:
                raise
            if not (text := read_busy(entry).nodes):
                raise AdminError(f"{show(self.entry)} is BUSY running a script; pass another node") from error
            self._load_from(parse_nodes(text, self.entry))

    def reload(self) -> None:
        """Reads the topology again, starting from the first known node that responds and is still in the
        cluster.

        Raises UnreachableError if there is no such node.
        """
        known = sorted((*self.members, *self.absent.values()), key=lambda each: "fail" in each.flags)
        ids, reason = {member.id for member in known}, ""
        for address in dict.fromkeys((*(each.address for each in known if all(each.address)), self.entry)):
            try:
                # A replica that is loading its data must not delay those who need only the primaries.
                first = self._view(address) if self.asks_replicas else view(self.client(address))
            except (UnreachableError, ServerError, WaitTimeoutError) as error:
                reason = f": {error}"
                continue
            # A node that was reset or lost its files knows only itself, and would show all slots uncovered.
            if first[0].id in ids and (len(first) > 1 or len(ids) == 1 or first[0].slots == ALL_SLOTS):
                with suppress(UnreachableError):
                    self._load_from(first)
                    return
        raise UnreachableError(f"no node of the cluster can be reached{reason}")

    def _load_from(self, first: list[Member]) -> None:
        self.seed_view = first
        self.lost: dict[str, str] = {}
        self.absent: dict[str, Member] = {}
        self.views = {first[0].id: first}
        for member in first[1:]:
            if member.is_primary or self.asks_replicas:
                self._query(member)
        self.members = [self.views.get(each.id, [each])[0] for each in first if each.id not in self.absent]

    def _query(self, member: Member) -> None:
        if member.flags & UNUSABLE_FLAGS:
            reason = member.condition
        else:
            reason = f"{show(member.address)} now has a different node id"
            try:
                if (members := self._view(member.address))[0].id == member.id:
                    self.views[member.id] = members
                    return
            except (UnreachableError, WaitTimeoutError) as error:
                reason = str(error)
            except ServerError as error:
                if not Refusal.NO_CLUSTER.matches(error):
                    if self._allows_errors:
                        return
                    raise
        self.lost[member.id], self.absent[member.id] = reason, member

    def _view(self, address: Address) -> list[Member]:
        return when_loaded(lambda: view(self.client(address)), self._report)

    def client(self, of: Address | Member) -> Client:
        """Returns the cached connection to a node."""
        return self._clients[of.address if isinstance(of, Member) else of]

    def close(self) -> None:
        """Closes the cached connections to all nodes."""
        self._clients.close()

    @property
    def is_standalone(self) -> bool:
        return self.members[0].is_standalone

    @property
    def primaries(self) -> list[Member]:
        """The reachable primaries, with or without slots."""
        return [member for member in self.members if member.is_primary]

    def replicas_of(self, primary: Member) -> list[Member]:
        """Returns the reachable replicas of a primary."""
        return [member for member in self.members if member.primary_id == primary.id]

    def find(self, name: str, *, with_absent: bool = False) -> Member:
        """Returns the node that `name` identifies: an id, a unique id prefix, or HOST:PORT with any name of
        the host. Raises AdminError unless exactly one node matches.
        """
        members = [*self.members, *(self.absent.values() if with_absent else ())]
        if ":" in name:
            addresses = {parse_address(name), *numeric(parse_address(name))}
            found = [one for one in members if addresses & {one.listed, one.address, *numeric(one.address)}]
        else:
            exact = [member for member in members if member.id == name]
            found = exact or [member for member in members if len(name) >= 4 and member.id.startswith(name)]
        if len(found) == 1:
            return found[0]
        raise AdminError(f"'{name}' matches {'more than one' if found else 'no'} node of this cluster")

    def owner(self, slot: int) -> Member | None:
        """Returns the primary that claims a slot. If several do, the highest config epoch wins."""
        claiming = [member for member in self.primaries if slot in member.slots]
        return max(claiming, key=lambda member: member.epoch, default=None)
