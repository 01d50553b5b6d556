"""Turns the arguments of `starling restore` into its files, and chooses the kind of restore."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from typing import NamedTuple

from starling.tools.lib.archives.catalog import open_catalog, show_time
from starling.tools.lib.archives.given_up import given_up
from starling.tools.lib.archives.objects import read_identity
from starling.tools.lib.bulk.reading.inputs import Inputs, SlotFilter
from starling.tools.lib.client.connection import Access, Address, show
from starling.tools.lib.console.output import say
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.layout import Nodes
from starling.tools.lib.nodes.retry import await_target
from starling.tools.lib.storage.locations import Location, open_location
from starling.tools.lib.storage.remote import local_path
from starling.tools.restore.archive_points import point_files
from starling.tools.restore.lost_shards import LostShardsRestore, Survivors
from starling.tools.restore.restore import Restore, RestoreOptions


class Selection(NamedTuple):
    """What to restore."""

    sources: list[str]
    at_ms: int | None
    database: int | None
    patterns: list[bytes]
    slots: frozenset[int] | None
    lost_shards: bool


@contextmanager
def prepared(
    address: Address, access: Access, selection: Selection, options: RestoreOptions
) -> Iterator[Restore]:
    sources, at_ms, database, patterns, slots, lost_shards = selection
    with ExitStack() as stack:
        survivors = Survivors(address, access) if lost_shards else None
        nodes = stack.enter_context(closing(survivors or Nodes(address, access, say)))
        archive = open_location(sources[0]) if len(sources) == 1 else None
        archive = archive if archive is not None and read_identity(archive) else None
        if survivors is not None and not (slots := survivors.slots):
            raise AdminError(_nothing_lost(address, archive))
        wanted = None
        if slots is not None:
            spread = await_target(lambda: nodes.spread(nodes.layout()))
            wanted = SlotFilter(slots, spread, is_fixed=lost_shards)
        check = survivors.require_member if survivors else lambda _: None
        if archive is not None:
            found = point_files(
                archive,
                at_ms,
                patterns,
                with_settings=options.with_settings,
                wanted=wanted,
                check_members=check,
            )
            files, shared = stack.enter_context(found)
            inputs = Inputs(files, database, patterns, shared, wanted)
        elif at_ms is not None:
            raise AdminError(f"--at needs one archive, and {' '.join(sources)} is none")
        else:
            paths = [stack.enter_context(local_path(each)) for each in sources]
            inputs = Inputs(paths, database, patterns, slots=wanted)
            if survivors:
                _check_backup(inputs, survivors)
        yield LostShardsRestore(survivors, inputs, options) if survivors else Restore(nodes, inputs, options)


def _check_backup(inputs: Inputs, survivors: Survivors) -> None:
    if not all(file.entry for file in inputs.files):
        raise AdminError(
            "--lost-shards needs an archive or a backup, since other files do not list their slots"
        )
    entries = [shard for each in inputs.manifests.values() for shard in each.shards]
    entries += [file.entry for file in inputs.files if file.entry]
    survivors.require_member([each.node_id for each in entries])
    say(f"The backup is of {show_time(min(file.time_ms() for file in inputs.files))}.")


def _nothing_lost(address: Address, archive: Location | None) -> str:
    text = "no shard is lost: a running primary owns each slot"
    if archive is not None and (losses := given_up(open_catalog(archive))):
        return f"{text}. But {losses[-1].describe(show(address), archive)}"
    # An archiver that was down has not seen the loss.
    source = "BACKUP" if archive is None else f"{shlex.quote(str(archive))} --at TIME"
    command = f"starling restore {show(address)} {source} --slots RANGES --skip-existing"
    return f"{text}. If `starling fix` has given slots up, `{command}` adds their keys"
