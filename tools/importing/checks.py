"""What a move (move.py) finds out about both sides before it changes either."""

from __future__ import annotations

from collections.abc import Iterable

from starling.cluster.commands.cluster.importing import COMPLETE, COPYING
from starling.tools.admin.client import AdminError, config, info, key_count, show
from starling.tools.admin.common.slots import show_ranges
from starling.tools.admin.common.units import counted
from starling.tools.admin.nodes.replicas import shortage
from starling.tools.importing.command_usage import usage_warnings
from starling.tools.importing.permissions import source_denials
from starling.tools.importing.source import require_none_denied
from starling.tools.importing.source_shards import RULES, SourceShards
from starling.tools.importing.target import ImportTarget
from starling.tools.importing.write_limit import WriteLimit
from starling.tools.output import say

BY_HAND = "See 'Choosing a side by hand' in docs/reference/import.md"
_SOURCE_COMMANDS = ("CONFIG SET", "PSYNC", "REPLCONF", "FUNCTION LIST")
_SIGNS_OF_DATA = ("aof_enabled", "rdb_changes_since_last_save", "rdb_saves", "rdb_last_load_keys_loaded")


def check_access(source: SourceShards, target: ImportTarget) -> None:
    if {shard.id for shard in target.shards()} & {*source.node_ids.values()}:
        raise AdminError("the source and the target are the same cluster")
    target.check_commands("CLUSTER MIGRATION")
    for address, _ in source.reachable("server"):
        with source.blamed():
            denied = source_denials(source.clients[address], source.access.login, _SOURCE_COMMANDS)
            require_none_denied(denied, address, RULES)


def require_no_import(target: ImportTarget, limit: WriteLimit) -> None:
    """Keeps a rehearsal from taking over a real import."""
    limit.refresh()
    links = [info(each).get("import_connected") for each in target.primaries()]
    if limit.may_be_closed or "1" in links or (limit.is_closed_by_another and any(links)):
        raise AdminError("cannot rehearse: an import into this target is running or has closed the source")


def is_copied(target: ImportTarget, limit: WriteLimit) -> bool:
    """Returns whether at most the opening of the target is left. Raises AdminError if no step is safe."""
    stages, is_closed = [_stage(info(each)) for each in target.primaries()], limit.is_closed()
    if is_closed and COPYING not in stages:
        return True
    # While the source has our limit, only the end of the import leaves a shard without a stage.
    if (is_closed or limit.may_be_closed) and not all(stages):
        flaw = "another has lost its copy" if is_closed else "only some nodes of the source refuse writes"
        raise AdminError(f"an earlier run has opened a shard of the target, but {flaw}. {BY_HAND}")
    return False


def is_unopened_copy(target: ImportTarget) -> bool:
    """Returns whether all shards are complete. None can have a write of its own then."""
    return all(info(each, "cluster").get("import_stage") == COMPLETE for each in target.primaries())


def require_replaceable(target: ImportTarget, source_keys: int) -> None:
    """Keeps a source that has lost its data from replacing a complete copy, which may be the only one."""
    held = sum(key_count(info(each, "keyspace")) for each in target.primaries())
    if 2 * source_keys < held:
        raise AdminError(
            f"the source may have lost its data: it has {counted(source_keys, 'key')}, "
            f"and the copy of an earlier run has {held:,}. {BY_HAND}"
        )


def shortfall(source: SourceShards, target: ImportTarget, database: int | None) -> str:
    """Describes keys that an opened target lacks. Only the operator knows whether that is normal."""
    shards = [info(each, "default", "commandstats") for each in target.primaries()]
    opened = [each for each in shards if "import_stage" not in each]
    if len(opened) < len(shards) and all("cmdstat_cluster|importapply" in each for each in opened):
        return ""  # The opening was interrupted, and no opened primary has restarted since its copy.
    held, wanted = sum(map(key_count, shards)), selected_keys(source.read().values(), database)
    return f"the target has only {held:,} of the source's {wanted:,} keys" if held < wanted else ""


def _stage(fields: dict[str, str]) -> str:
    """A shard that has restarted without files has lost its stage. It has never had a write either."""
    is_blank = not key_count(fields) and all(fields[name] == "0" for name in _SIGNS_OF_DATA)
    return fields.get("import_stage", COPYING if is_blank else "")


def selected_keys(shards: Iterable[dict[str, str]], database: int | None) -> int:
    return sum(
        key_count(each if database is None else {"": each.get(f"db{database}", "")}) for each in shards
    )


def check_sides(source: SourceShards, target: ImportTarget, limit: WriteLimit, database: int | None) -> None:
    """Raises AdminError if the copy cannot succeed, and prints what the operator should know before it."""
    target.require_empty()
    for shard in target.shards():
        if shard.open_slots:
            raise AdminError(
                f"the target has open slots, {show_ranges(shard.open_slots)}; run `starling fix`"
            )
        reason = shortage(target.nodes.client(shard.primary), len(shard.replicas))
        if reason and not target.nodes.is_managed:
            raise AdminError(f"cannot import into {show(shard.primary)}: {reason}")
    has_slots = source.is_cluster and config(source.primary_clients[0], "cluster-unsharded") != "yes"
    statistics = [fields for _, fields in source.reachable("commandstats", "replication")]
    gains_slots = target.is_sharded and not has_slots
    for text in usage_warnings(statistics, target.primaries()[0], gains_slots=gains_slots):
        say(f"warning: {text}")
    if obstacle := limit.obstacle():
        say(f"warning: the switch will have to wait: {obstacle}")
    if limit.is_closed_by_another:
        say("warning: the source already refuses writes. If it was imported before, its data may be outdated")
    shards = source.read().values()
    keys, selected = selected_keys(shards, None), selected_keys(shards, database)
    say(f"The source has {counted(keys, 'key')} in {counted(len(shards), 'shard')}.")
    if keys and not selected:
        raise AdminError(f"the source has no keys in database {database}")
    if database is not None:
        say(f"Database {database} has {selected:,} of them. The switch stops the writes to all databases.")
