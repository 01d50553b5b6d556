"""Finds the nodes whose search indexes are missing, different, incomplete or still being built."""

from __future__ import annotations

from collections.abc import Iterator

from starling.protocol.spread import HOME_SLOT
from starling.tools.lib.console.quoting import quoted
from starling.tools.lib.console.units import counted
from starling.tools.lib.health.autopilot_status import MemberStatus
from starling.tools.lib.health.findings import Finding, Kind, Remedy, Severity
from starling.tools.lib.health.reports import ClusterReport, NodeReport, names
from starling.tools.lib.nodes.spread import is_mixed, spread_in
from starling.tools.lib.nodes.unindexed import Unindexed
from starling.tools.lib.settings.values import printable

INDEXES_DIFFER = Kind(
    "indexes-differ",
    Severity.ERROR,
    "A shard lacks a search index or alias, or has an outdated one",
    "Send a change without effect, which updates all shards or replies with what prevents that",
    is_rechecked=True,
)
REPLICA_INDEXES_DIFFER = Kind(
    "replica-indexes-differ",
    Severity.WARNING,
    "A replica is in sync, but its search indexes differ from its primary's",
    "Restart the replica without its RDB and AOF files",
    is_rechecked=True,
)
INDEX_BUILDING = Kind(
    "index-building",
    Severity.WARNING,
    "A node is building a search index, so queries that need this node wait or time out",
    "Wait for the build to finish",
)
INDEXING_FAILURES = Kind(
    "indexing-failures",
    Severity.INFO,  # For a user who may not run FT._UNINDEXED, a warning would outlast the repair.
    "Some documents do not fit the schema of an index, so searches miss them",
    "Correct or delete the key that it names, or drop the index",
)

_FAILING_INDEXES_MAX = 5
_VERSION = "search_definitions_version"
STAMP_DIGITS = 32
"""The rest of a version is a digest of the definitions."""


def find(report: ClusterReport) -> Iterator[Finding]:
    yield from _failures(report)
    primaries = [each for each in report.owners if _is_comparable(report.of(each))]
    if primaries and is_mixed(spread := spread_in(report.best.fields)) and 0 not in spread:
        # Only the home shard has the indexes of a whole database.
        home_ids = {each.id for each in report.best.view if HOME_SLOT in each.slots}
        primaries = [each for each in primaries if each.id in home_ids]
    if not primaries:
        return
    newest = max(primaries, key=lambda each: report.of(each).fields[_VERSION])
    for primary in primaries:
        if text := _difference(report, primary, newest):
            command = f"redis-cli -h {newest.ip} -p {newest.port} FT._ALIASDELIFX no-such-alias"
            yield INDEXES_DIFFER.found([primary], text, command=command)
    members = [*primaries]
    for primary in primaries:
        for replica in report.replicas(primary):
            if _is_comparable(node := report.of(replica)):
                members.append(replica)
                if _has_caught_up(node, report.of(primary)) and (
                    text := _difference(report, replica, primary)
                ):
                    yield REPLICA_INDEXES_DIFFER.found([replica], text)
    if building := [each for each in members if report.of(each).number("search_indexes_building")]:
        percent = min(report.of(each).number("search_build_percent") for each in building)
        text = f"Search indexes are still being built on {names(building)} (at least {percent}% done)"
        if age_s := max(report.of(each).number("search_build_seconds") for each in building):
            text += f". The oldest build began {age_s:,} s ago"
        yield INDEX_BUILDING.found(building, text)


def _failures(report: ClusterReport) -> Iterator[Finding]:
    """A replica fails on the same documents as its primary, so only the primaries count."""
    by_index: dict[bytes | None, list[tuple[MemberStatus, Unindexed]]] = {}
    unlisted = {}
    for primary in report.owners:
        if (listed := report.of(primary).unindexed) is not None:
            for each in listed:
                by_index.setdefault(each.name, []).append((primary, each))
        elif primary.indexes and primary.indexes.failures:
            unlisted[primary] = primary.indexes.failures
    yield from map(_unindexed, [*by_index.values()][:_FAILING_INDEXES_MAX])
    if (more := len(by_index) - _FAILING_INDEXES_MAX) > 0:
        text = f"Searches also miss documents in {counted(more, 'more index', 'more indexes')}"
        yield INDEXING_FAILURES.found((), text, Remedy("List them", report.call_command("FT._UNINDEXED")))
    if unlisted:
        total = counted(sum(unlisted.values()), "indexing failure")
        text = f"Searches may miss some documents: {total} since startup on {names(unlisted)}"
        action = "To see which, ask as a user who may run FT._UNINDEXED, or see `Index Errors` in FT.INFO"
        yield INDEXING_FAILURES.found(unlisted, text, Remedy(action))


def _unindexed(found: list[tuple[MemberStatus, Unindexed]]) -> Finding:
    primaries, first = dict.fromkeys(each for each, _ in found), found[0][1]
    documents = counted(sum(each.documents for _, each in found), "document")
    if first.name is None:
        text = f"Searches miss {documents} in indexes that this user may not read"
        return INDEXING_FAILURES.found(primaries, text, Remedy("Ask as a user who may read all keys"))
    error = printable(first.error.decode(errors="surrogateescape"))
    text = f"The index {quoted(first.name)} lacks {documents}. The key {quoted(first.key)} fails: {error}"
    return INDEXING_FAILURES.found(primaries, text, Remedy("Correct or delete that key, or drop the index"))


def _is_comparable(node: NodeReport) -> bool:
    """Redis reports no version. A node that is cut off or syncing has a finding for that."""
    is_linked = node.fields.get("master_link_status", "up") == "up"
    is_ok = node.is_ok or node.fields.get("cluster_enabled") == "0"
    return _VERSION in node.fields and is_ok and is_linked and not node.is_loading


def _has_caught_up(replica: NodeReport, primary: NodeReport) -> bool:
    """Under load the offsets rarely match. The stamps do, but only a sharded cluster has them."""
    stamp = primary.fields[_VERSION][:STAMP_DIGITS]
    if stamp.strip("0"):
        return replica.fields[_VERSION].startswith(stamp)
    return replica.number("master_repl_offset") >= primary.number("master_repl_offset")


def _difference(report: ClusterReport, member: MemberStatus, model: MemberStatus) -> str:
    nodes = report.of(member), report.of(model)
    if len({each.fields[_VERSION][STAMP_DIGITS:] for each in nodes}) == 1:
        return ""
    held, wanted = (each.number("search_number_of_indexes") for each in nodes)
    if held == wanted:
        return f"{member.name} defines a search index or alias differently from {model.name}"
    return (
        f"{member.name} has {counted(held, 'search index', 'search indexes')}, but {model.name} has {wanted}"
    )
