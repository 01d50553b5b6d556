"""Keeps the AOF on where `save ""` alone would turn it off, and so hide the data of an existing AOF."""

from __future__ import annotations

from starling.cluster.node.persistence.directory.aof_folder import AofFolder, AofFolderError
from starling.cluster.node.runtime.log import Log
from starling.cluster.spec.options import ServerOptions


def keep_existing_aof(
    options: ServerOptions, folder: AofFolder, log: Log, outdated_sequence: int | None = None
) -> bool:
    """Turns `appendonly` on at startup if nothing states it and the folder has an AOF, and returns whether it
    did. An AOF whose base has `outdated_sequence` is known to have been turned off, and does not count.
    """
    if options.appendonly or not options.is_derived("appendonly"):
        return False
    try:
        folder.read_manifest()
        is_current = bool(folder.manifest.files) and folder.manifest.base_sequence != outdated_sequence
        options.appendonly = is_current or folder.is_old_style()
    except (AofFolderError, OSError):
        return False  # The load reports it, and stops the start.
    if options.appendonly:
        log("notice", "The folder has an AOF, so it stays on. To turn it off, set 'appendonly no'.")
    return options.appendonly
