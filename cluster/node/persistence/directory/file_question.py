"""The message with which a start stops if an operator has put a snapshot beside an AOF that has data."""

from __future__ import annotations

import posixpath
from shlex import quote

from starling.cluster.durability.data_files import DataFiles
from starling.cluster.node.persistence.directory.aof_folder import kept_name
from starling.cluster.node.world import Files

_CLUSTER_STEPS = (
    " To roll a whole shard back, stop its other nodes and give them the same snapshot in the same way "
    "before you start any, or one with newer data takes over."
)


def which_file(files: Files, found: DataFiles) -> str:
    """Returns the question, with a shell command for each answer. Raises OSError."""

    options = found.options

    def path(name: str) -> str:
        return quote(posixpath.join(options.dir, name))

    name, folder = options.dbfilename, options.appenddirname
    # Other servers may have their AOF in the same directory, under another prefix.
    kept, parts = path(kept_name(files, folder)), path(f"{folder}/{options.appendfilename}")
    remedies = [
        f"To load {name}: `mkdir {kept} && mv {parts}* {kept}`.",
        f"To load the AOF: `mv {path(name)} {path(kept_name(files, name))}`.",
    ]
    if found.was(b"on") and found.growth_bytes > 0:  # Whoever takes the first remedy must lose no writes.
        remedies = [f"The AOF has later writes than {name}.", *reversed(remedies)]
    return (
        (
            f"{name} is new to this server, and the AOF in {folder} may have other data. Choose which file "
            "to use, and start again. Neither command deletes anything. "
        )
        + " ".join(remedies)
        + (_CLUSTER_STEPS if options.cluster_enabled else "")
    )
