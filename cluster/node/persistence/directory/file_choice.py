"""Reads the facts from which cluster/durability/ decides at startup. The functions may raise OSError."""

from __future__ import annotations

from contextlib import suppress
from zlib import crc32

from starling.cluster.durability.data_files import AOF_FIELD, DataFile, DataFiles, SeenSnapshot
from starling.cluster.durability.owners import Neighbors, client_port, owner_suffix, second_folder
from starling.cluster.node.persistence.directory.aof_folder import AofFolder, AofFolderError
from starling.cluster.node.persistence.directory.owner_file import fingerprint, read_owner
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS, is_shortage
from starling.cluster.node.world import Files
from starling.cluster.spec.options import ServerOptions
from starling.protocol.rdb.versions import MAGICS

_HEAD_BYTES = 1 << 14


def read_data_files(
    folder: AofFolder,
    options: ServerOptions,
    seen: SeenSnapshot | None = None,
    seen_inode: tuple[str, ...] = (),
    *,
    is_shared: bool = False,
) -> DataFiles:
    """The manifest must have been read."""
    files, manifest = folder.files, folder.manifest
    snapshot = _read_file(files, options.dbfilename)
    found = fingerprint(files, options.dbfilename) if snapshot.head.startswith(MAGICS) else ""
    aof = tuple(_read_file(files, folder.path(each.name)) for each in manifest.files)
    contents, access = files.inode(options.dbfilename)
    if seen and found == seen.fingerprint and seen_inode[:1] == (contents,) and seen_inode[1:] != (access,):
        snapshot.changed_ns = seen.changed_ns  # A chmod or chown explains the later file time.
    tail = b""
    for listed, file in zip(manifest.files, aof, strict=True):
        if file.head:
            start = max(0, file.size_bytes - _HEAD_BYTES)
            tail = files.read_range(folder.path(listed.name), start, file.size_bytes)
    is_old_style = folder.is_old_style()
    return DataFiles(
        options, snapshot, found, aof, tail, manifest.base_sequence, is_old_style, seen, is_shared
    )


def read_neighbors(unread: AofFolder, options: ServerOptions) -> Neighbors:
    """`unread` serves to read an AOF that may prove to be another server's."""
    files, first, suffix = unread.files, options.appenddirname, owner_suffix(options)
    try:
        names = files.names()
    except PermissionError:
        names = [first + suffix]
    owners = {
        name.removesuffix(suffix): owner
        for name in names
        if name.startswith(first) and name.endswith(suffix) and (owner := read_owner(files, name))
    }
    folders = set(filter(unread.exists_in, (first, second_folder(options, first), *owners)))
    known = (name for each in owners.values() for name in (each.cluster_config_file, *each.snapshots))
    missing = {name for name in known if name and files.size_bytes(name) is None}
    unowned = None
    if (first not in owners) if first in folders else unread.is_old_style():
        with suppress(AofFolderError):
            unread.read_manifest()
        unowned = read_data_files(unread, options)
    return Neighbors(options, names, owners, folders, missing, _read_file(files, options.dbfilename), unowned)


def aof_under_other_name(files: Files, options: ServerOptions, names: list[str]) -> tuple[str, str] | None:
    """Returns the directory and prefix of an AOF that this server has written on this port, if any."""
    for name in (each for each in names if each.endswith(".owner")):
        for folder in (each for each in names if name.startswith(f"{each}.")):
            prefix = name[len(folder) + 1 : -len(".owner")] or "appendonly.aof"
            with suppress(OSError):  # It may be no directory, or that of another user's server.
                owner = files.size_bytes(f"{folder}/{prefix}.manifest") and read_owner(files, name)
                if owner and owner.is_same(options) and owner.port == client_port(options):
                    return folder, prefix
    return None


def _read_file(files: Files, name: str) -> DataFile:
    return DataFile(_read_head(files, name), files.size_bytes(name), files.changed_ns(name))


def _read_head(files: Files, name: str) -> bytes:
    try:
        return files.read_range(name, 0, _HEAD_BYTES)
    except (FileNotFoundError, PermissionError, IsADirectoryError):
        return b""  # The load reports this if it needs the file.


def describe_aof(folder: AofFolder, open_bytes: int | None) -> dict[bytes, bytes]:
    """Returns the auxiliary field for a snapshot that is taken now, if there is an AOF. `open_bytes` is the
    size of an AOF that is in use, with its buffer.
    """
    if not folder.manifest.files:
        return {}
    try:
        if open_bytes is not None:  # The files grow while a child reads them.
            state, size_bytes = b"on", open_bytes
        else:
            kept = b"outdated" if folder.is_outdated else b"unloaded"
            state, size_bytes = kept if folder.must_keep else b"off", folder.total_bytes()
        starts = (_read_head(folder.files, folder.path(each.name)) for each in folder.manifest.files[:2])
        heads = [b"%d:%d" % (len(head), crc32(head)) for head in starts]
    except RESOURCE_ERRORS as error:
        if open_bytes is not None and is_shortage(error):
            raise  # A later attempt will succeed. A restart could not tell who has written this snapshot.
        return {}  # An unreadable AOF must not prevent a snapshot.
    return {AOF_FIELD: b"%b %d %d %b" % (state, folder.manifest.base_sequence, size_bytes, b" ".join(heads))}
