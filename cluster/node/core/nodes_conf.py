"""Loads nodes.conf and the shared state at startup. Later changes are written by state_files.py."""

from __future__ import annotations

from contextlib import suppress

from starling.cluster.core.core import Core
from starling.cluster.core.nodes_format import CorruptNodesConf, parse
from starling.cluster.core.settings import Settings
from starling.cluster.node.clients.ports import StartError
from starling.cluster.node.config.text_files import NotTextError, decode_text
from starling.cluster.node.core.config_versions import END, RECENT_SUFFIX, newest
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import Files, World
from starling.cluster.spec.options import ServerOptions
from starling.protocol.data_state import DataStatus
from starling.protocol.gossip.fields import MalformedFrame

SHARED_SUFFIX = ".shared"
"""The shared state's file has the name of nodes.conf with this suffix."""
_SYNCED_SUFFIX = ".synced"
"""Releases up to 1.0 replaced nodes.conf without an fsync, and kept the last fsynced version in this file."""


def load_core(world: World, log: Log, options: ServerOptions, settings: Settings, data: DataStatus) -> Core:
    """Creates the node's cluster state (`Core`) from nodes.conf, or with a new node id if there is no such
    file. Raises StartError if the file is locked, unreadable, corrupt or of the other kind of cluster.
    """
    files, name = world.files, options.cluster_config_file
    try:
        # Lock a separate file, because nodes.conf itself is replaced on every change.
        if not files.lock(f"{name}.lock"):
            raise StartError(
                f"Sorry, the cluster configuration file {name} is already used by a different Redis "
                "Cluster node. Please make sure that different nodes use different cluster configuration "
                "files."
            )
        saved = _read(files, log, options)
        # Someone may have edited the file, but it must be valid Unicode to be written again.
        text = decode_text(saved).encode().decode() if saved else None
        core = Core(
            settings,
            world.random,
            world.now_ms(),
            host=options.cluster_announce_ip,
            port=options.cluster_announce_port or options.port,
            bus_port=options.cluster_announce_bus_port or options.bus_port(),
            saved=text,
            data=data,
        )
    except (CorruptNodesConf, UnicodeError, NotTextError) as error:
        log("warning", f"{name}: {error.strerror if isinstance(error, NotTextError) else error}")
        log(
            "warning",
            f"Repair {name} to keep this node's id. Otherwise let a replica take over its slots, and add it "
            f"again from an empty directory. To start a new cluster with its data, delete {name}.",
        )
        with suppress(OSError):
            if files.size_bytes(recent := name + RECENT_SUFFIX):
                log("warning", f"As a last resort, copy {recent} to {name}. It may lack the latest votes.")
        raise StartError("Unrecoverable error: corrupted cluster config file.") from error
    except OSError as error:
        raise StartError(f"Can't open {name} in order to acquire a lock: {error.strerror}") from error
    found = "Node configuration loaded" if text is not None else "No cluster configuration found"
    log("notice", f"{found}, I'm {core.me.node_id}")
    _load_shared(world, log, core, name + SHARED_SUFFIX)
    return core


def _read(files: Files, log: Log, options: ServerOptions) -> bytes:
    """Returns the newest whole version of nodes.conf, or b"" for a new node. Raises CorruptNodesConf."""
    name = options.cluster_config_file
    saved = files.read(name)
    if saved is None:
        return b""  # No power cut removes the file, so someone wants a new node.
    if (synced := files.read(name + _SYNCED_SUFFIX)) and _is_torn(saved) and not _is_torn(synced):
        log("warning", f"{name} is incomplete, as after a power cut. Loading {name}{_SYNCED_SUFFIX} instead.")
        return synced
    # redis-server creates an empty file for its lock, before it has any state.
    if not saved and (found := next(filter(files.size_bytes, _data_files(options)), None)):
        raise CorruptNodesConf(f"the file is empty, but {found} shows that this node is not new")
    data = newest(saved, files.read(name + RECENT_SUFFIX) or b"")
    if data != saved:
        log(
            "warning",
            f"Loading {name}{RECENT_SUFFIX}, which has changes that {name} lacks, as after a crash. If you "
            f"have put back an earlier {name} on purpose, stop this node and put it back again.",
        )
    return data


def _data_files(options: ServerOptions) -> tuple[str, ...]:
    manifest = f"{options.appenddirname}/{options.appendfilename}.manifest"
    return options.dbfilename, manifest, options.appendfilename, options.cluster_config_file + SHARED_SUFFIX


def _is_torn(data: bytes) -> bool:
    """Tells an incomplete write from a mistake in an edit, which must not be discarded in silence."""
    try:
        parse(decode_text(data))
    except (CorruptNodesConf, UnicodeError, NotTextError):
        return b"\0" in data or data.count(END.rstrip()) != 1 or not data.rstrip().endswith(END.rstrip())
    return False


def remove_old_copies(files: Files, name: str) -> None:
    """Removes the copies of earlier releases after our first save, because they will lack later votes."""
    for suffix in (_SYNCED_SUFFIX, ".syncing", ".kept", ".spare"):
        with suppress(*RESOURCE_ERRORS):
            if files.size_bytes(name + suffix) is not None:
                files.remove(name + suffix)


def _load_shared(world: World, log: Log, core: Core, name: str) -> None:
    try:
        if (data := world.files.read(name)) is not None:
            core.shared.store.load(data)
    except MalformedFrame as error:
        log(
            "warning",
            f"{name} is damaged ({error}). Fetching the shared users and settings from other members.",
        )
    except OSError as error:
        raise StartError(f"Can't read {name}: {error.strerror}") from error
