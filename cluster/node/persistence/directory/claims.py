"""Keeps the servers in one directory out of each other's data files.

A running node reserves the names of the files that it writes. The owner file of its AOF speaks for it while
it is stopped. A node that writes no data files leaves no trace in the directory.
"""

from __future__ import annotations

import errno
from collections.abc import Callable
from contextlib import suppress

from starling.cluster.durability.data_files import UNREADABLE, SeenSnapshot
from starling.cluster.durability.owners import (
    ACCESS_SUFFIX,
    Neighbors,
    Owner,
    client_port,
    config_file,
    owner_suffix,
    second_folder,
    states_appendonly,
)
from starling.cluster.node.persistence.directory.aof_folder import AofFolder
from starling.cluster.node.persistence.directory.file_choice import aof_under_other_name, read_neighbors
from starling.cluster.node.persistence.directory.owner_file import OwnerWriter, fingerprint, read_owner
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import World
from starling.cluster.spec.options import ServerOptions

_WAIT_MS = 1000
"""How long CONFIG SET and a shutdown wait for a write of the owner file."""


class FileClaims:
    """Sets `appenddirname` to the directory of this node's AOF, and keeps the claims on its files current."""

    def __init__(self, world: World, log: Log, options: ServerOptions, folder: AofFolder) -> None:
        self._world, self._files, self._log = world, world.files, log
        self._options, self.folder = options, folder
        self._writer = OwnerWriter(world, log)
        self._first = options.appenddirname
        self._first_dir = self._dir = options.dir
        self._aof_dir = options.dir
        """The directory of the open AOF, which follows CONFIG SET dir only at the next rewrite."""
        self._first_name = options.dbfilename
        self._releases: dict[tuple[str, str], Callable[[], None]] = {}
        """By directory and name."""
        self._owner: Owner | None = None
        self._aof_folder = ""
        """The AOF directory that this node has reserved, if any."""
        self._is_loaded = False
        self._has_twin = False
        """Whether another process under the same name had this node's AOF at startup."""
        self.shares_snapshot = False
        """Whether other cluster nodes may write the RDB file too."""

    # Startup

    def find_aof(self) -> None:
        """Call this before anything reads the AOF. Raises OSError."""
        options = self._options
        neighbors = read_neighbors(AofFolder(self._files, self._log, options), options)
        if refusal := neighbors.moved_aof():
            raise OSError(errno.ENOENT, refusal)
        self.shares_snapshot, own = neighbors.shares_snapshot(), neighbors.own_folder()
        if own and self._reserve(self._aof_name(own)):
            options.appenddirname = self._aof_folder = own
            self._owner = neighbors.owners.get(own)
            return
        if not own:
            self._refuse_other_name(neighbors)
            self._report_stopped_owner(neighbors)
        if own or self._first in neighbors.folders:
            options.appenddirname = second_folder(options, self._first)
            if (owner := neighbors.owners.get(own)) and owner.cluster_config_file == config_file(options):
                self._has_twin = options.cluster_enabled or list(owner.snapshots) == [options.dbfilename]

    def _refuse_other_name(self, neighbors: Neighbors) -> None:
        options = self._options
        would_use = options.appendonly or options.is_derived("appendonly")
        if would_use and (found := aof_under_other_name(self._files, options, neighbors.names)):
            folder, prefix = found
            raise OSError(
                errno.EEXIST,
                f"This server's AOF has another name. To load it, set 'appenddirname {folder}' and "
                f"'appendfilename {prefix}'. To start without its writes, move {folder}/{prefix}* away.",
            )

    def _report_stopped_owner(self, neighbors: Neighbors) -> None:
        """No file proves whether this is a further server, or an AOF's owner with a new name."""
        options, same_port = self._options, neighbors.folders_of_same_port()
        folders = (each for each in (*same_port, self._first) if each in neighbors.folders)
        folder = next((each for each in folders if self._is_free(self._aof_name(each))), "")
        if not folder:
            return
        owner = neighbors.owners.get(folder)
        directive = "cluster-config-file" if owner and owner.cluster_config_file else "dbfilename"
        if owner is None:
            text = f"The AOF in {folder} may be that of another server in this directory."
            remedy = "start with 'appendonly yes'"
        else:
            name = owner.cluster_config_file or next(iter(owner.snapshots))
            text = f"The AOF in {folder} belongs to the server with '{directive} {name}'."
            remedy = f"delete {folder}{owner_suffix(options)} and start with 'appendonly yes'"
            if self._files.size_bytes(name + ACCESS_SUFFIX) is not None:
                new_name = options.cluster_config_file if options.cluster_enabled else options.dbfilename
                remedy = f"rename {name}{ACCESS_SUFFIX} to {new_name}{ACCESS_SUFFIX}, {remedy}"
            remedy += f" and 'appenddirname {folder}'" if folder != self._first else ""
        second = second_folder(options, self._first)
        # Starting empty would be a loss if the owner's clients come here, or if Redis would load this AOF.
        # An older snapshot under the new name would hide that loss from the owner's clients.
        would_use = options.appendonly or options.is_derived("appendonly")
        is_empty = self._files.size_bytes(options.dbfilename) is None
        if (would_use and folder in same_port) or (states_appendonly(options) and is_empty):
            raise OSError(
                errno.EEXIST,
                f"{text} If that is this server, {remedy}. Otherwise set 'appenddirname {second}'.",
            )
        self._log(
            "warning",
            f"{text} It is not loaded. If it is this server's, stop it, move any {second} away, {remedy}.",
        )

    @property
    def seen_snapshot(self) -> SeenSnapshot | None:
        return self._owner.snapshots.get(self._options.dbfilename) if self._owner else None

    @property
    def seen_inode(self) -> tuple[str, ...]:
        return self._owner.inode if self._owner else ()

    def loaded(self) -> None:
        """Records the owner and the snapshot, once the data has been loaded."""
        self._is_loaded, self._first_name = True, self._options.dbfilename
        self.note_snapshot()
        self._writer.wait(None)

    # Reservations

    def update(self, *, needs_aof: bool = False) -> None:
        """Reserves the files that the directives name now. Raises OSError if they are another server's."""
        options = self._options
        needs_aof |= options.appendonly
        writes_snapshot = needs_aof or bool(options.save)
        if writes_snapshot and not self._reserve(options.dbfilename) and not options.cluster_enabled:
            raise self._in_use(options.dbfilename)
        if needs_aof and not self._aof_folder:
            self._aof_folder = self._take_aof()
        options.appenddirname = self._aof_folder or options.appenddirname  # A failed CONFIG SET resets it.
        self._release_unused(writes_snapshot=writes_snapshot)
        if not options.appendonly:
            self._aof_dir = self._dir
        if self.seen_snapshot is None or (self._owner and self._owner.aof_dir):
            is_moved = self._owner is not None or self._aof_dir != self._dir
            self.note_snapshot()
            if is_moved:  # Until then, a restart with the new `dbfilename` or `dir` would not find the AOF.
                self._writer.wait(_WAIT_MS)

    def _release_unused(self, *, writes_snapshot: bool) -> None:
        aof = self._aof_name(self._aof_folder)
        # The open AOF stays in its directory after CONFIG SET dir, and the next start may look for it there.
        kept = {(self._dir, aof), (self._first_dir, aof)}
        if writes_snapshot:
            kept.add((self._dir, self._options.dbfilename))
        for key in [each for each in self._releases if each not in kept]:
            self._releases.pop(key)()

    def _take_aof(self) -> str:
        """Reserves the directory for a new AOF. Another server may have begun one since this node started."""
        options = self._options
        if self._has_twin and not self._is_loaded:  # If it has exited since, a new AOF would hide its data.
            raise self._in_use(self._first)
        for folder in (options.appenddirname, second_folder(options, self._first)):
            if not self.folder.exists_in(folder) and self._reserve(self._aof_name(folder)):
                return folder
        raise self._in_use(options.appenddirname)

    def enter_dir(self) -> None:
        """Applies CONFIG SET dir. Raises OSError and stays if the files there are another server's."""
        options, before, owner = self._options, self._dir, self._owner
        self._writer.wait(_WAIT_MS)  # A write that is due belongs in the old directory.
        self._dir = options.dir = self._files.enter(options.dir)
        try:
            if self._dir != before and self._aof_folder:
                self._move_aof()
            self.update()
        except OSError:
            self._dir, self._owner = self._files.enter(before), owner
            for key in [each for each in self._releases if each[0] not in (before, self._first_dir)]:
                self._releases.pop(key)()
            raise
        if owner and owner.aof_dir and before not in (self._dir, self._first_dir):
            with suppress(*RESOURCE_ERRORS):  # The node has only visited it, as for a backup.
                self._files.remove(f"{before}/{self._owner_name}")

    @property
    def is_aof_here(self) -> bool:
        return self._aof_dir == self._dir

    def aof_rewritten(self, directory: str) -> None:
        """Called when a rewrite has been installed. If the AOF has moved, both directories record that."""
        before, self._aof_dir = self._aof_dir, directory
        self.note_snapshot()
        if before != directory and self._owner is not None:
            self._writer.wait(_WAIT_MS)
            if before != self._dir:
                moved = self._owner._replace(aof_dir=directory)
                self._writer.write(f"{before}/{self._owner_name}", moved, lambda _: None)
                self._writer.wait(_WAIT_MS)

    def _move_aof(self) -> None:
        """The next rewrite replaces any AOF in the new directory."""
        name = self._aof_folder
        owner = read_owner(self._files, name + owner_suffix(self._options))
        is_taken = owner is not None and self.folder.exists_in(name) and not owner.is_same(self._options)
        if (is_taken and self._dir != self._first_dir) or not self._reserve(self._aof_name(name)):
            raise self._in_use(name)
        self._owner = None

    def check_snapshot(self) -> None:
        """Raises OSError if another server has reserved the RDB file. Cluster nodes may share it."""
        if not self.may_write_snapshot():
            raise self._in_use(self._options.dbfilename)

    def may_write_snapshot(self) -> bool:
        return self._options.cluster_enabled or self._is_free(self._options.dbfilename)

    def _in_use(self, name: str) -> OSError:
        return OSError(
            errno.EBUSY,
            f"{name} in {self._options.dir} is in use by another server. Give each server its own 'dir' or "
            "'dbfilename'.",
        )

    def _aof_name(self, folder: str) -> str:
        return f"{folder}/{self._options.appendfilename}"

    def _reserve(self, name: str) -> bool:
        key = self._dir, name
        if key not in self._releases:
            try:
                release = self._files.reserve(name)
            except OSError:
                return True  # The directory is read-only or has no locks. Redis would run there.
            if release is None:
                return False
            self._releases[key] = release
        return True

    def _is_free(self, name: str) -> bool:
        key = self._dir, name
        if key in self._releases:
            return True
        is_free = self._reserve(name)
        if key in self._releases:
            self._releases.pop(key)()
        return is_free

    # The owner file

    def note_snapshot(self) -> None:
        """Records the present RDB file as one that no operator has put in place."""
        if not (self._is_loaded and self._aof_folder and (self._options.appendonly or self._owner)):
            return
        files, folder, name = self._files, self.folder, self._options.dbfilename
        with suppress(*RESOURCE_ERRORS):
            listed, before = folder.manifest.files, self.seen_snapshot
            base_changed_ns = files.changed_ns(folder.path(listed[0].name)) if listed else 0
            found = fingerprint(files, name), files.changed_ns(name), base_changed_ns
            position = folder.manifest.base_sequence, folder.total_bytes()
            seen = SeenSnapshot(*found, self._world.unix_ms() // 1000, *position)
            if (
                before is not None
                and before[:3] == found
                and (before.sequence, before.size_bytes) <= position
            ):
                seen = before
            elif before is not None and before.incoming not in (seen.fingerprint, UNREADABLE):
                seen = seen._replace(incoming=before.incoming)
            if (owner := self._owner_with(seen)._replace(inode=files.inode(name))) != self._owner:
                self._store(owner)

    def expect_snapshot(self, temporary: str, done: Callable[[str], None]) -> None:
        """Calls `done` once the file `temporary`, from a full sync, may become the RDB file, or with an
        error message.
        """
        if (seen := self.seen_snapshot) is not None:
            incoming = UNREADABLE
            with suppress(*RESOURCE_ERRORS):
                incoming = fingerprint(self._files, temporary)
            self._store(self._owner_with(seen._replace(incoming=incoming)), done)
        else:
            done("")

    def _owner_with(self, seen: SeenSnapshot) -> Owner:
        before = self._owner.snapshots if self._owner else {}
        snapshots = {self._first_name: before.get(self._first_name, seen), self._options.dbfilename: seen}
        aof_dir = "" if self._aof_dir == self._dir else self._aof_dir
        inode = self._owner.inode if self._owner else ()
        return Owner(config_file(self._options), snapshots, aof_dir, client_port(self._options), inode)

    @property
    def _owner_name(self) -> str:
        return self._options.appenddirname + owner_suffix(self._options)

    def _store(self, owner: Owner, done: Callable[[str], None] = lambda _: None) -> None:
        self._owner = owner
        self._writer.write(self._owner_name, owner, done)

    def close(self, *, has_snapshot: bool) -> None:
        with suppress(*RESOURCE_ERRORS):
            is_away = has_snapshot and self._aof_dir != self._dir
            if is_away and not self.folder.exists_in(self._aof_folder):
                self._aof_dir = self._dir  # A start here loads the final snapshot.
                self.note_snapshot()
        self._writer.wait(_WAIT_MS)
