"""What an import finds out about both sides before it changes either."""

from __future__ import annotations

from collections.abc import Iterable

from starling.cluster.commands.cluster.importing import COMPLETE, COPYING
from starling.tools.importing.command_usage import usage_warnings
from starling.tools.importing.proof import Proof
from starling.tools.importing.source import Source
from starling.tools.importing.switch import Switch
from starling.tools.importing.target import ImportTarget
from starling.tools.importing.write_limit import has_unmet_limit
from starling.tools.lib.client.connection import info, key_count, show
from starling.tools.lib.console.output import print_data, say
from starling.tools.lib.console.units import counted
from starling.tools.lib.errors import AdminError
from starling.tools.lib.monitoring.sharding import read_report
from starling.tools.lib.nodes.keyspace import database_sizes
from starling.tools.lib.nodes.replicas import shortage
from starling.tools.lib.nodes.slots import show_ranges

BY_HAND = "See 'Choosing a side by hand' in docs/reference/import.md"
_SIGNS_OF_DATA = ("aof_enabled", "rdb_changes_since_last_save", "rdb_saves", "rdb_last_load_keys_loaded")


def require_no_import(source: Source, target: ImportTarget, switch: Switch) -> None:
    """Keeps a rehearsal from taking over a real import."""
    switch.refresh()
    links = [info(each).get("import_connected") for each in target.primaries()]
    if switch.may_be_closed or "1" in links or (any(links) and _refuses_writes(source)):
        raise AdminError("cannot rehearse: an import into this target is running or has closed the source")


def _refuses_writes(source: Source) -> bool:
    with source.blamed():
        return has_unmet_limit(source.primary_clients[0])


def keeps_copy(source: Source, target: ImportTarget, switch: Switch, database: int | None) -> bool:
    """Returns False if the target needs a new copy. Raises AdminError if no step is safe."""
    is_copied = _is_copied(target, switch)
    if not is_unopened_copy(target) or (is_copied and Proof(source).is_recorded()):
        return is_copied
    _require_replaceable(target, selected_keys(source.read().values(), database))
    return False


def _is_copied(target: ImportTarget, switch: Switch) -> bool:
    """Returns whether at most the opening of the target is left. Raises AdminError if no step is safe."""
    stages, is_closed = [_stage(info(each)) for each in target.primaries()], switch.refresh()
    if is_closed and COPYING not in stages:
        return True
    # While the source is closed for us, only the end of the import leaves a shard without a stage.
    if (is_closed or switch.may_be_closed) and not all(stages):
        flaw = "another has lost its copy" if is_closed else "only some nodes of the source refuse writes"
        raise AdminError(f"an earlier run has opened a shard of the target, but {flaw}. {BY_HAND}")
    return False


def is_unopened_copy(target: ImportTarget) -> bool:
    """Returns whether all shards are complete. None can have a write of its own then."""
    return all(info(each, "cluster").get("import_stage") == COMPLETE for each in target.primaries())


def _require_replaceable(target: ImportTarget, source_keys: int) -> None:
    """Keeps a source that has lost its data from replacing a complete copy, which may be the only one."""
    held = sum(key_count(info(each, "keyspace")) for each in target.primaries())
    if 2 * source_keys < held:
        raise AdminError(
            f"the source may have lost its data: it has {counted(source_keys, 'key')}, "
            f"and the copy of an earlier run has {held:,}. {BY_HAND}"
        )


def shortfall(source: Source, target: ImportTarget, database: int | None) -> str:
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


def _print_shard_log(source: Source) -> bool:
    """Prints what shards would refuse. Returns False if no node of the source has such a list."""
    report = read_report(source.clients[address] for address in source.node_ids)
    if report.recorded_ms:
        for line in report.lines():
            print_data(line)
    return bool(report.recorded_ms)


def _spreads_whole_database(source: Source, target: ImportTarget, selected: int | None) -> bool:
    if selected is not None:
        return selected not in source.spread and 0 in target.spread
    with source.blamed():
        used = {0}.union(*map(database_sizes, source.primary_clients))
    return any(each in target.spread and each not in source.spread for each in used)


def check_sides(source: Source, target: ImportTarget, switch: Switch, database: int | None) -> None:
    """Raises AdminError if the copy cannot succeed, and prints what the operator should know before it."""
    target.require_empty()
    for shard in target.shards():
        if shard.open_slots:
            raise AdminError(
                f"the target has open slots, {show_ranges(shard.open_slots)}; run `starling fix`"
            )
        # The autopilot may yet make any other member a replica.
        others = len(target.nodes.addresses) - 1 if target.nodes.is_managed else len(shard.replicas)
        if reason := shortage(target.nodes.client(shard.primary), others):
            raise AdminError(f"cannot import into {show(shard.primary)}: {reason}")
    statistics = [fields for _, fields in source.reachable("commandstats", "replication")]
    gains_slots = _spreads_whole_database(source, target, database)
    is_listed = gains_slots and _print_shard_log(source)
    for text in usage_warnings(
        statistics, target.primaries()[0], gains_slots=gains_slots, is_listed=is_listed
    ):
        say(f"warning: {text}")
    if obstacle := switch.obstacle():
        say(f"warning: the switch will have to wait: {obstacle}")
    if _refuses_writes(source) and not switch.may_be_closed:
        say("warning: the source already refuses writes. If it was imported before, its data may be outdated")
    shards = source.read().values()
    keys, selected = selected_keys(shards, None), selected_keys(shards, database)
    say(f"The source has {counted(keys, 'key')} in {counted(len(shards), 'shard')}.")
    if keys and not selected:
        raise AdminError(f"the source has no keys in database {database}")
    if database is not None:
        say(f"Database {database} has {selected:,} of them. The switch stops the writes to all databases.")
