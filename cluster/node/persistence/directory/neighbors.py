"""Finds a node's AOF in a directory that other servers may use too (docs/reference/data-files.md).

`dbfilename` identifies a standalone server, and `cluster-config-file` a cluster node. The first one
gets `appenddirname` for its AOF. Each further one gets that name with its own appended.
"""

from __future__ import annotations

import errno

from starling.cluster.node.persistence.directory.aof_folder import AofFolder, AofFolderError
from starling.cluster.node.persistence.directory.file_choice import DataFiles
from starling.cluster.node.persistence.directory.owner_file import Owner, owner_suffix, read_owner
from starling.cluster.node.persistence.snapshots.rdb import DEFAULT_NAME, NAME_FIELD
from starling.cluster.node.world import Files
from starling.cluster.spec.options import ServerOptions


def config_file(options: ServerOptions) -> str:
    return options.cluster_config_file if options.cluster_enabled else ""


def client_port(options: ServerOptions) -> str:
    return str(options.port or options.tls_port or options.unixsocket)


def second_folder(options: ServerOptions, first: str) -> str:
    """Returns the AOF directory of a server that finds the directory `first` taken."""
    return f"{first}-{(config_file(options) or options.dbfilename).replace('/', '-')}"


class Neighbors:
    """What the files in the working directory show of the servers that use it. May raise OSError."""

    def __init__(self, files: Files, options: ServerOptions) -> None:
        self._files, self._options = files, options
        try:
            self._names = files.names()
        except PermissionError:
            self._names = [options.appenddirname + owner_suffix(options)]
        suffix, self._config = owner_suffix(options), config_file(options)
        self.owners: dict[str, Owner] = {
            name.removesuffix(suffix): owner
            for name in self._names
            if name.startswith(options.appenddirname)
            and name.endswith(suffix)
            and (owner := read_owner(files, name))
        }
        """By AOF directory."""

    def has_aof(self, folder: str) -> bool:
        return self._files.size_bytes(f"{folder}/{self._options.appendfilename}.manifest") is not None

    def own_folder(self, aof: AofFolder) -> str:
        """Returns the directory that has this node's AOF, or "" if there is none. `aof` has not been read."""
        first = self._options.appenddirname
        second = second_folder(self._options, first)
        if second not in self.owners and self.has_aof(second):
            return second
        further = [each for each in self.owners if each.startswith(f"{first}-")]
        folders = [each for each in (*further, first) if each in self.owners and self.has_aof(each)]
        own = [each for each in folders if self.is_same(self.owners[each])]
        if own := own or [each for each in folders if self._is_renamed(self.owners[each], aof)]:
            return own[0]
        return first if first not in folders and self._takes_unowned(aof) else ""

    def folders_of_same_port(self) -> list[str]:
        """Returns the AOF directories of the standalone servers that have last run on this node's port."""
        port = client_port(self._options)
        same = (each for each, owner in self.owners.items() if owner.port == port)
        return [each for each in same if not self.owners[each].cluster_config_file and self.has_aof(each)]

    def check_aof_is_here(self) -> None:
        """Raises OSError if this node has written its AOF in another working directory since."""
        options = self._options
        if not (options.appendonly or options.is_derived("appendonly")):
            return
        for folder, owner in self.owners.items():
            if owner.aof_dir not in ("", options.dir) and self.is_same(owner):
                here = f"{options.dir}/{folder}"
                raise OSError(
                    errno.ENOENT,
                    f"Since CONFIG SET dir, the AOF with the latest writes is {owner.aof_dir}/{folder}. To "
                    f"load it, move any {here} away and copy that directory there. Then, or to start without "
                    f"those writes, delete {here}{owner_suffix(options)}",
                )

    def is_same(self, owner: Owner) -> bool:
        if self._config and owner.cluster_config_file:
            return self._config == owner.cluster_config_file
        return self._options.dbfilename in owner.snapshots

    def _is_renamed(self, owner: Owner, aof: AofFolder) -> bool:
        """Whether the file by which the owner is known has been moved to this node's name for it."""
        size_bytes = self._files.size_bytes
        if self._config and owner.cluster_config_file:
            return size_bytes(owner.cluster_config_file) is None
        snapshot = DataFiles(aof, self._options).snapshot
        name = snapshot.aux.get(NAME_FIELD, DEFAULT_NAME.encode()).decode(errors="surrogateescape")
        return bool(snapshot.aux) and name in owner.snapshots and size_bytes(name) is None

    def _takes_unowned(self, aof: AofFolder) -> bool:
        """Whether there is an AOF without an owner file, and it is this node's."""
        options = self._options
        if not self.has_aof(options.appenddirname) and self._files.size_bytes(aof.prefix) is None:
            return False
        if states_appendonly(options):  # Redis would load it too.
            return True
        if self.shares_snapshot():
            return False
        try:
            aof.read_manifest()
        except AofFolderError:
            return True  # The load reports it.
        others = (each for each in self._names if each != options.dbfilename and not each.startswith("temp-"))
        return DataFiles(aof, options).is_own_aof(
            if_unnamed=not any(each.endswith(".rdb") for each in others)
        )

    def shares_snapshot(self) -> bool:
        """Whether other cluster nodes may write this node's RDB file, as Redis allows."""
        name, config, names = self._options.dbfilename, self._config, self._names
        others = {each for each in names if each != config and f"{each}.lock" in names}
        known = {each.cluster_config_file: name in each.snapshots for each in self.owners.values()}
        return bool(config) and any(known.get(each, name == DEFAULT_NAME) for each in others)


def states_appendonly(options: ServerOptions) -> bool:
    return options.appendonly and not options.is_derived("appendonly")
