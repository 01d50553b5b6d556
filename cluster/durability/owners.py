"""Decides which AOF is a node's, in a directory that other servers may use too.

`dbfilename` identifies a standalone server, and `cluster-config-file` a cluster node. The first one
gets `appenddirname` for its AOF. Each further one gets that name with its own appended.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import NamedTuple

from starling.cluster.durability.data_files import DEFAULT_NAME, DataFile, DataFiles, SeenSnapshot
from starling.cluster.spec.options import DIRECTIVES, ServerOptions

ACCESS_SUFFIX = ".access"
"""The changes that commands have made to users and passwords are in a file of that name with this suffix."""


class Owner(NamedTuple):
    """`cluster_config_file` is "" for a standalone server. `snapshots` is keyed by `dbfilename`. After CONFIG
    SET, it also has the name from the start, because the next start may use either. `aof_dir` is set if
    CONFIG SET dir has left the current AOF in another working directory than this file. `port` tells
    a new `dbfilename` from a further server. `inode` is the snapshot's, as from Files.inode().
    """

    cluster_config_file: str
    snapshots: dict[str, SeenSnapshot]
    aof_dir: str = ""
    port: str = ""
    inode: tuple[str, ...] = ()

    def is_same(self, options: ServerOptions) -> bool:
        if config_file(options) and self.cluster_config_file:
            return config_file(options) == self.cluster_config_file
        return options.dbfilename in self.snapshots


def owner_suffix(options: ServerOptions) -> str:
    """Returns what follows the name of the AOF directory in that of its owner file."""
    is_default = options.appendfilename == DIRECTIVES["appendfilename"].default
    return ".owner" if is_default else f".{options.appendfilename}.owner"


def config_file(options: ServerOptions) -> str:
    return options.cluster_config_file if options.cluster_enabled else ""


def client_port(options: ServerOptions) -> str:
    return str(options.port or options.tls_port or options.unixsocket)


def second_folder(options: ServerOptions, first: str) -> str:
    """Returns the AOF directory of a server that finds the directory `first` taken."""
    return f"{first}-{(config_file(options) or options.dbfilename).replace('/', '-')}"


def states_appendonly(options: ServerOptions) -> bool:
    return options.appendonly and not options.is_derived("appendonly")


@dataclass(frozen=True)
class Neighbors:
    """What the working directory, which has `names`, shows of the servers that use it.

    owners      by AOF directory
    folders     the directories that have an AOF
    missing     those of the files that identify the owners which do not exist
    unowned     the files of an AOF in `appenddirname` that has no owner file
    """

    options: ServerOptions
    names: list[str]
    owners: dict[str, Owner]
    folders: set[str]
    missing: set[str]
    snapshot: DataFile
    unowned: DataFiles | None

    def own_folder(self) -> str:
        """Returns the directory that has this node's AOF, or "" if there is none."""
        first, owners = self.options.appenddirname, self.owners
        further = [each for each in owners if each.startswith(f"{first}-")]
        owned = [each for each in (*further, first) if each in owners and each in self.folders]
        candidates = (
            *({second_folder(self.options, first)} & self.folders - owners.keys()),
            *(each for each in owned if owners[each].is_same(self.options)),
            *(each for each in owned if self._is_renamed(owners[each])),
            first if self._takes_unowned() else "",
        )
        return candidates[0]

    def _is_renamed(self, owner: Owner) -> bool:
        """Whether the file by which the owner is known has been moved to this node's name for it."""
        if config_file(self.options) and owner.cluster_config_file:
            return owner.cluster_config_file in self.missing
        return bool(self.snapshot.aux) and self.snapshot.dbfilename in self.missing & owner.snapshots.keys()

    def _takes_unowned(self) -> bool:
        if self.unowned is None or states_appendonly(self.options):  # Redis would load it too.
            return self.unowned is not None
        if self.shares_snapshot():
            return False
        if not self.unowned.aof and not self.unowned.has_old_style_aof:
            return True  # The load reports the damaged manifest.
        snapshots = {each for each in self.names if each.endswith(".rdb") and not each.startswith("temp-")}
        return self.unowned.is_own_aof(if_unnamed=snapshots <= {self.options.dbfilename})

    def shares_snapshot(self) -> bool:
        """Whether other cluster nodes may write this node's RDB file, as Redis allows."""
        name, config, names = self.options.dbfilename, config_file(self.options), self.names
        others = {each for each in names if each != config and f"{each}.lock" in names}
        known = {each.cluster_config_file: name in each.snapshots for each in self.owners.values()}
        return bool(config) and any(known.get(each, name == DEFAULT_NAME) for each in others)

    def folders_of_same_port(self) -> list[str]:
        """Returns the AOF directories of the servers that have last run on this node's port."""
        same = (each for each, owner in self.owners.items() if owner.port == client_port(self.options))
        return [each for each in same if each in self.folders]

    def moved_aof(self) -> str:
        """Returns why the node must not start if it has written its AOF in another directory since."""
        options = self.options
        if not (options.appendonly or options.is_derived("appendonly")):
            return ""
        for folder, owner in self.owners.items():
            if owner.aof_dir not in ("", options.dir) and owner.is_same(options):
                here = f"{options.dir}/{folder}"
                return (
                    f"Since CONFIG SET dir, the AOF with the latest writes is {owner.aof_dir}/{folder}. To "
                    f"load it, move any {here} away and copy that directory there. Then, or to start without "
                    f"those writes, delete {here}{owner_suffix(options)}"
                )
        return ""
