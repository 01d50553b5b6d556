"""Closes existing data files to other users. The node creates its own with mode 0600, but those of Redis, of
release 1.4 or from a copy may be readable by all.

The node's `dir` keeps its mode, because it may be a home directory or /tmp. Kubernetes would also open all
files to the pod's `fsGroup` again if the mode of a volume's root changed.
"""

from __future__ import annotations

import re

from starling.cluster.node.persistence.directory.aof_folder import AofFolder
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS, error_text
from starling.cluster.node.runtime.log import Log
from starling.cluster.spec.options import ServerOptions


def make_data_private(folder: AofFolder, options: ServerOptions, log: Log) -> None:
    """Call this after loading, and before the owner file records the file times. A failure is only logged.

    A chmod changes a file's time, by which start_cases.py orders the snapshot and the AOF. The AOF is
    therefore closed by the mode of its directory.
    """
    files = folder.files
    snapshot, aof, directory = map(re.escape, (options.dbfilename, folder.prefix, options.appenddirname))
    in_use = rf"({snapshot}|{aof}|{directory})(\.(kept-|cut).*)?"
    is_data = re.compile(rf"{in_use}|set-aside-\d+-{snapshot}|removed-\d+|temp-.*\.(rdb|aof)").fullmatch
    try:
        names = list(filter(is_data, files.names()))
    except RESOURCE_ERRORS:  # The node may use a directory that it cannot list.
        names = [options.dbfilename, options.appenddirname]
    for name in names:
        try:
            if name == options.dbfilename:
                _make_snapshot_private(folder, name)
            elif files.is_exposed(name):
                files.make_private(name)
        except RESOURCE_ERRORS as error:
            log("warning", f"Other users may be able to read {name}. Can't chmod it: {error_text(error)}")


def _make_snapshot_private(folder: AofFolder, name: str) -> None:
    """A snapshot that was older than the AOF stays so, or it would pass for a restored backup."""
    files = folder.files
    if not files.is_exposed(name):
        return
    paths = [folder.path(each.name) for each in folder.manifest.files]
    newest = max(paths, key=files.changed_ns, default=None)
    is_older = newest is not None and files.changed_ns(name) <= files.changed_ns(newest)
    files.make_private(name)
    if newest is not None and is_older:
        files.make_private(newest)
