"""Merges the SHARDLOG of several nodes into a list of what shards would refuse, with the remedies."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator
from contextlib import closing, suppress
from dataclasses import asdict, dataclass, field
from datetime import timedelta
from typing import Any, Final

from starling.cluster.spec import shard_limits as limits
from starling.protocol.spread import Spread
from starling.tools.lib.client.connection import (
    Access,
    Address,
    Client,
    Clients,
    ServerError,
    config,
    info,
    show,
)
from starling.tools.lib.client.refusals import Refusal
from starling.tools.lib.console.quoting import quoted
from starling.tools.lib.console.units import counted
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.standalone import find_servers, member_address, path_from_primary
from starling.tools.lib.nodes.topology import Cluster

RECENT_MS: Final = 24 * 3600 * 1000
"""An older request does not keep its database from being spread."""
_SPLITS: Final = "standalone-split-transactions"
_SAME_KIND: Final = "spreading both databases"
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
    limits.TRACKING: (
        "Client tracking with BCAST or REDIRECT",
        "Use RESP3 without them, or a cluster client.",
    ),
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
    limits.TWO_DATABASES: ("A request in two databases", "Spread both databases, or neither."),
    limits.SPLIT: ("Keys in several slots", f"{_TAG} Or check that the client splits it by slot."),
}
_ALLOWED_BY: Final = {
    limits.MULTI_SET: _SPLITS,
    limits.TRANSACTION: _SPLITS,
    limits.TWO_DATABASES: _SAME_KIND,
    limits.SPLIT: "standalone-port",
}
_HEADINGS: Final = {
    None: "Shards would refuse:",
    _SPLITS: (
        "Shards would refuse, unless `standalone-split-transactions yes` runs them in parts, not atomically:"
    ),
    _SAME_KIND: "Shards would refuse, if only one of the two databases is spread:",
    "standalone-port": "Only for cluster clients. One address splits these by slot, not atomically:",
}


@dataclass
class Entry:
    """The requests of one kind, command, database and script. The fields from `keys` to `address` describe
    one of them.

    `script` is a SHA1 or a function's name. `databases` are the two that a request combines, if known.
    """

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
    script: bytes = b""
    databases: tuple[int, ...] = ()

    def is_refused_with(self, spread: Spread) -> bool:
        """Returns whether one address would refuse the request once these databases are spread."""
        are_spread = {each in spread for each in self.databases}
        match self.kind:
            case limits.SPLIT | limits.ONE_NODE:  # The tools send the latter, to a node's own port.
                return False
            case limits.NOTIFICATIONS | limits.NOTIFICATION_PATTERN:  # Growth needs an upgrade anyway.
                return False
            case limits.SHARD_CHANNEL | limits.TRACKING:
                return True
            case limits.KEYLESS_IN_MULTI | limits.KEYLESS_IN_SCRIPT if not _fits_one_shard(self.command):
                return True
            case limits.SWAPDB:
                return are_spread != {False}
            case limits.TWO_DATABASES:
                return spread.has_whole and len(are_spread) != 1
        return self.database in spread


def _fits_one_shard(command: str) -> bool:
    """Returns whether a command without keys needs only the shard of a whole database."""
    name = command.lower()
    return name.startswith("ft.") or name in {*limits.SEES_ONE_SHARD, "swapdb"} - {"flushall"}


@dataclass
class ShardingReport:
    entries: list[Entry] = field(default_factory=list)
    recorded_ms: dict[str, int] = field(default_factory=dict)
    """For how long each node has kept its table."""
    gaps: list[str] = field(default_factory=list)
    """The reasons why the list is incomplete."""
    is_sharded: bool = False
    splits_transactions: bool = True
    """Whether every node has standalone-split-transactions."""
    databases: list[int] | None = field(default_factory=list)
    """The databases with keys or entries. None if a node of release 2.0 has merged them in its rows."""

    @property
    def refused(self) -> int:
        """The number of requests that would be refused with all databases spread."""
        return sum(each.count for each in self.entries if each.allowed_by in (None, _SPLITS))

    @property
    def spreadable(self) -> list[int]:
        return [each for each in self.databases or () if not self.objections(Spread((each,)))]

    def objections(self, spread: Spread) -> list[Entry]:
        """Returns the recent requests that speak against spreading these databases."""
        return [
            each
            for each in self.entries
            if each.last_seen_ms_ago < RECENT_MS and each.is_refused_with(spread)
            if not (each.allowed_by == _SPLITS and self.splits_transactions)
        ]

    def json_text(self) -> str:
        """Bytes that are not UTF-8 appear as \\xNN."""
        fields = {"refused": self.refused, "spreadable": self.spreadable, **asdict(self)}
        return json.dumps(fields, default=lambda text: text.decode(errors="backslashreplace"))

    def lines(self) -> Iterator[str]:
        if self.is_sharded:
            yield "This cluster already has shards. INFO errorstats counts what its nodes have refused."
        yield from entry_lines(self.entries)
        if self.recorded_ms:
            refused = counted(self.refused, "request")
            yield f"One address of a sharded cluster would refuse {refused}. {self.coverage}"
        yield from (f"warning: {gap}" for gap in self.gaps)

    @property
    def coverage(self) -> str:
        least, most = (_span(pick(self.recorded_ms.values(), default=0)) for pick in (min, max))
        return (
            f"{counted(len(self.recorded_ms), 'node')} recorded for {least}"
            f"{'' if least == most else f' to {most}'}; rarer requests may be missing."
        )

    def verdicts(self) -> Iterator[str]:
        """Yields for each database in use whether it can be spread on its own."""
        for database in self.databases or ():
            if count := sum(each.count for each in self.objections(Spread((database,)))):
                yield f"Database {database} must stay whole: shards would refuse {counted(count, 'request')}."
            else:
                yield f"Database {database} can be spread{', as far as the list goes' * bool(self.gaps)}."


def entry_lines(entries: list[Entry]) -> Iterator[str]:
    for allowed_by, heading in _HEADINGS.items():
        if listed := [each for each in entries if each.allowed_by == allowed_by]:
            yield heading
            for entry in listed:
                yield from _describe(entry)


def _span(duration_ms: int) -> str:
    return str(timedelta(seconds=duration_ms // 1000))


def _describe(entry: Entry) -> Iterator[str]:
    example = " ".join((entry.command, *map(quoted, entry.keys)))
    name = f"{quoted(entry.client_name)}, " if entry.client_name else ""
    yield f"  {entry.problem}: {counted(entry.count, 'time')}, last {_span(entry.last_seen_ms_ago)} ago"
    where = " and ".join(f"database {each}" for each in entry.databases or [entry.database])
    yield f"    example: {example} in {where}"
    if entry.script:
        yield f"    script:  {quoted(entry.script)}"
    yield f"    client:  {name}user {quoted(entry.user)}, from {quoted(entry.address)}"
    yield f"    remedy:  {entry.remedy}"


def find_nodes(clients: Clients, entry: Address, access: Access) -> tuple[list[Client], list[str]]:
    """Returns the nodes that may have served the clients of `entry`, and the gaps for those that are down."""
    entry = member_address(clients[entry], access)
    if info(clients[entry], "cluster").get("cluster_enabled") != "1":
        path = path_from_primary(clients.__getitem__, entry)
        return [clients[each] for each in find_servers(clients.__getitem__, path)], []
    with closing(Cluster(entry, access)) as cluster:
        # A spare serves no requests, and is often stopped after the cluster has shrunk.
        absent = [each for each in cluster.absent.values() if each.slots or each.primary_id]
        gaps = [f"cannot read {each.title}: {cluster.lost[each.id]}" for each in absent]
        return [clients[each.address] for each in cluster.members], gaps


def read_report(clients: Iterable[Client]) -> ShardingReport:
    """Replicas must be among `clients`, because they serve reads, and may have been the primary."""
    report, databases, has_details = ShardingReport(), set[int](), True
    for client in clients:
        node = show(client.address)
        try:
            report.recorded_ms[node], omitted, rows = _read_table(client)
        except AdminError as error:
            if isinstance(error, ServerError) and error.code == "SHARDED":
                return ShardingReport(is_sharded=True)
            is_unknown = isinstance(error, ServerError) and Refusal.UNKNOWN_COMMAND.matches(error)
            report.gaps.append(_without_table(client) if is_unknown else str(error))
            continue
        for row in rows:
            _merge(report.entries, row)
            has_details &= len(row) > 9
        report.splits_transactions &= config(client, _SPLITS) == "yes"
        with suppress(ServerError):
            databases.update(int(name[2:]) for name in info(client, "keyspace") if name[2:].isdigit())
        if omitted:
            report.gaps.append(f"the table of {node} is full, and lacks {counted(omitted, 'request')}")
    report.entries.sort(key=lambda each: -each.count)
    databases.update(number for each in report.entries for number in each.databases or [each.database])
    report.databases = sorted(databases) if has_details else None
    return report


def _read_table(client: Client) -> Any:
    try:
        return client.call("SHARDLOG", "GET", "DETAILS")
    except ServerError as error:
        if "wrong number of arguments" not in error.reply:
            raise
        return client.call("SHARDLOG", "GET")  # Release 2.0 has no details.


def _merge(entries: list[Entry], row: list[Any]) -> None:
    kind, command, count, age_ms = row[0].decode(), row[1].decode().upper().replace("|", " "), *row[2:4]
    script = row[9] if row[9:] else b""
    databases: tuple[int, ...] = ()
    if kind in (limits.SWAPDB, limits.TWO_DATABASES):
        script, databases = b"", tuple(map(int, script.split()))
    identity = kind, command, row[4], script, databases
    for entry in entries:
        if (entry.kind, entry.command, entry.database, entry.script, entry.databases) == identity:
            entry.count += count
            entry.last_seen_ms_ago = min(entry.last_seen_ms_ago, age_ms)
            return
    problem, remedy = _KINDS.get(kind, (kind, "Run the `starling` of the node's release to see it."))
    entries.append(Entry(kind, command, problem, remedy, _ALLOWED_BY.get(kind), *row[2:9]))
    entries[-1].script, entries[-1].databases = script, databases


def _without_table(client: Client) -> str:
    return (
        f"{show(client.address)} does not record what shards would refuse. Run the application's tests "
        "against `starling node`, and check that node"
    )
