"""Merges the SHARDLOG of several nodes into a list of what shards would refuse, with the remedies."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator
from contextlib import closing
from dataclasses import asdict, dataclass, field
from datetime import timedelta
from typing import Any, Final

from starling.cluster.spec import shard_limits as limits
from starling.tools.lib.client.connection import Access, Address, Client, Clients, ServerError, info, show
from starling.tools.lib.client.refusals import Refusal
from starling.tools.lib.console.quoting import quoted
from starling.tools.lib.console.units import counted
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.standalone import find_servers, member_address, path_from_primary
from starling.tools.lib.nodes.topology import Cluster

_TAG: Final = "Give the keys the same {hash tag}."
_OWN_PORT: Final = "Send it to each node's own port."
_KINDS: Final = {
    limits.CROSS_SLOT: ("Keys in several slots", _TAG),
    limits.MULTI_SET: ("Values set in several slots", f"{_TAG} Or set each key separately."),
    limits.TRANSACTION: ("A transaction across slots", f"{_TAG} Or use a pipeline without MULTI."),
    limits.WATCH: ("WATCH and its transaction across slots", _TAG),
    limits.KEYLESS_IN_MULTI: ("A command without keys in MULTI", "Send it outside the transaction."),
    limits.UNDECLARED_KEY: ("A script's key outside its declared slot", f"Pass the key in KEYS. {_TAG}"),
    limits.KEYLESS_IN_SCRIPT: ("A script's command for all keys", "Send it outside the script."),
    limits.NO_CLUSTER: ("A script with the flag no-cluster", "Keep it in one slot, and remove the flag."),
    limits.SORT_PATTERN: ("A SORT pattern for other slots", "Give the pattern the key's {hash tag}."),
    limits.TRACKING: ("Client tracking", "Turn client-side caching off, or use a cluster client."),
    limits.NOTIFICATIONS: ("A subscription to keyspace notifications", _OWN_PORT),
    limits.NOTIFICATION_PATTERN: (
        "A pattern that matches keyspace notifications",
        "Begin the pattern with the prefix of your own channels.",
    ),
    limits.SHARD_CHANNEL: ("A shard channel", "Use SUBSCRIBE and PUBLISH, or a cluster client."),
    limits.ONE_NODE: ("A command for one node", _OWN_PORT),
    limits.CUSTOM: ("A custom command without keys", _OWN_PORT),
    limits.SWAPDB: ("Swapping databases", "Let the application switch to the other database with SELECT."),
    limits.SEARCH_DATABASE: ("Search outside database 0", "Keep indexes and documents in database 0."),
    limits.SPLIT: ("Keys in several slots", f"{_TAG} Or check that the client splits it by slot."),
}
_ALLOWED_BY: Final = {
    limits.MULTI_SET: "standalone-split-transactions",
    limits.TRANSACTION: "standalone-split-transactions",
    limits.SPLIT: "standalone-port",
}
_HEADINGS: Final = {
    None: "Shards would refuse:",
    "standalone-split-transactions": (
        "Shards would refuse, unless `standalone-split-transactions yes` runs them in parts, not atomically:"
    ),
    "standalone-port": "Only for cluster clients. One address splits these by slot, not atomically:",
}


@dataclass
class Entry:
    """The requests of one kind and command. The fields from `database` on describe one of them."""

    kind: str
    command: str
    problem: str
    remedy: str
    allowed_by: str | None
    count: int
    last_seen_ms_ago: int
    database: int
    keys: list[bytes]
    client_name: bytes
    user: bytes
    address: bytes


@dataclass
class ShardingReport:
    entries: list[Entry] = field(default_factory=list)
    recorded_ms: dict[str, int] = field(default_factory=dict)
    """For how long each node has kept its table."""
    gaps: list[str] = field(default_factory=list)
    """The reasons why the list is incomplete."""
    is_sharded: bool = False

    @property
    def refused(self) -> int:
        return sum(each.count for each in self.entries if each.kind != limits.SPLIT)

    def json_text(self) -> str:
        """Bytes that are not UTF-8 appear as \\xNN."""
        fields = {"refused": self.refused, **asdict(self)}
        return json.dumps(fields, default=lambda text: text.decode(errors="backslashreplace"))

    def lines(self) -> Iterator[str]:
        if self.is_sharded:
            yield "This cluster already has shards. INFO errorstats counts what its nodes have refused."
        for allowed_by, heading in _HEADINGS.items():
            if entries := [each for each in self.entries if each.allowed_by == allowed_by]:
                yield heading
                for entry in entries:
                    yield from _describe(entry)
        if self.recorded_ms:
            least, most = (_span(pick(self.recorded_ms.values())) for pick in (min, max))
            yield (
                f"One address of a sharded cluster would refuse {counted(self.refused, 'request')}. "
                f"{counted(len(self.recorded_ms), 'node')} recorded for {least}"
                f"{'' if least == most else f' to {most}'}; rarer requests may be missing."
            )
        yield from (f"warning: {gap}" for gap in self.gaps)


def _span(duration_ms: int) -> str:
    return str(timedelta(seconds=duration_ms // 1000))


def _describe(entry: Entry) -> Iterator[str]:
    example = " ".join((entry.command, *map(quoted, entry.keys)))
    name = f"{quoted(entry.client_name)}, " if entry.client_name else ""
    yield f"  {entry.problem}: {counted(entry.count, 'time')}, last {_span(entry.last_seen_ms_ago)} ago"
    yield f"    example: {example} in database {entry.database}"
    yield f"    client:  {name}user {quoted(entry.user)}, from {quoted(entry.address)}"
    yield f"    remedy:  {entry.remedy}"


def find_nodes(clients: Clients, entry: Address, access: Access) -> tuple[list[Client], list[str]]:
    """Returns the nodes that may have served the clients of `entry`, and the gaps for those that are down."""
    entry = member_address(clients[entry], access)
    if info(clients[entry], "cluster").get("cluster_enabled") != "1":
        path = path_from_primary(clients.__getitem__, entry)
        return [clients[each] for each in find_servers(clients.__getitem__, path)], []
    with closing(Cluster(entry, access)) as cluster:
        gaps = [f"cannot read {each.title}: {cluster.lost[each.id]}" for each in cluster.absent.values()]
        return [clients[each.address] for each in cluster.members], gaps


def read_report(clients: Iterable[Client]) -> ShardingReport:
    """Replicas must be among `clients`, because they serve reads, and may have been the primary."""
    report = ShardingReport()
    for client in clients:
        node = show(client.address)
        try:
            report.recorded_ms[node], omitted, rows = client.call("SHARDLOG", "GET")
        except AdminError as error:
            if isinstance(error, ServerError) and error.code == "SHARDED":
                return ShardingReport(is_sharded=True)
            is_unknown = isinstance(error, ServerError) and Refusal.UNKNOWN_COMMAND.matches(error)
            report.gaps.append(_without_table(client) if is_unknown else str(error))
            continue
        for row in rows:
            _merge(report.entries, row)
        if omitted:
            report.gaps.append(f"the table of {node} is full, and lacks {counted(omitted, 'request')}")
    report.entries.sort(key=lambda each: -each.count)
    return report


def _merge(entries: list[Entry], row: list[Any]) -> None:
    kind, command, count, age_ms = row[0].decode(), row[1].decode().upper().replace("|", " "), *row[2:4]
    for entry in entries:
        if (entry.kind, entry.command) == (kind, command):
            entry.count += count
            entry.last_seen_ms_ago = min(entry.last_seen_ms_ago, age_ms)
            return
    problem, remedy = _KINDS.get(kind, (kind, "Run the `starling` of the node's release to see it."))
    entries.append(Entry(kind, command, problem, remedy, _ALLOWED_BY.get(kind), *row[2:9]))


def _without_table(client: Client) -> str:
    return (
        f"{show(client.address)} does not record what shards would refuse. Run the application's tests "
        "against `starling node`, and check that node"
    )
