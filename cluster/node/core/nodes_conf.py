"""Loads nodes.conf and the shared state at startup. Later changes are written by driver.py."""

from __future__ import annotations

from starling.cluster.core.core import Core
from starling.cluster.core.nodes_format import CorruptNodesConf
from starling.cluster.core.settings import Settings
from starling.cluster.core.unsharded import OtherKindError
from starling.cluster.node.clients.ports import StartError
from starling.cluster.node.config.text_files import NotTextError, decode_text
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import SYNCED, World
from starling.cluster.spec.options import ServerOptions
from starling.protocol.gossip.fields import MalformedFrame

SHARED_SUFFIX = ".shared"
"""The shared state's file has the name of nodes.conf with this suffix."""


def load_core(world: World, log: Log, options: ServerOptions, settings: Settings, bus_port: int) -> Core:
    """Creates the node's cluster state (`Core`) from nodes.conf, or with a new node id if there is no such
    file. Raises StartError if the file is locked, unreadable, corrupt or of the other kind of cluster.
    """
    files, name = world.files, options.cluster_config_file
    settings.secret = world.secret
    try:
        # Lock a separate file, because nodes.conf itself is replaced on every change.
        if not files.lock(f"{name}.lock"):
            raise StartError(
                f"Sorry, the cluster configuration file {name} is already used by a different Redis "
                "Cluster node. Please make sure that different nodes use different cluster configuration "
                "files."
            )
        saved = files.read(name)
        # Treat an empty file as missing: redis-server creates one for its lock before it has any state.
        # Someone may have edited the file, but it must be valid Unicode to be written again.
        text = decode_text(saved).encode().decode() if saved else None
        core = Core(
            settings,
            world.random,
            world.now_ms(),
            host=options.cluster_announce_ip,
            port=options.cluster_announce_port or options.port,
            bus_port=options.cluster_announce_bus_port or bus_port,
            saved=text,
        )
    except (CorruptNodesConf, UnicodeError, NotTextError) as error:
        log("warning", f"{name}: {error.strerror if isinstance(error, NotTextError) else error}")
        if files.read(name + SYNCED) is not None:
            log("warning", f"After a power cut, copy {name}{SYNCED} (the last fsynced version) to {name}.")
        raise StartError("Unrecoverable error: corrupted cluster config file.") from error
    except OtherKindError as error:
        raise StartError(
            f"{name} {error}. A cluster cannot change its kind: correct the directive, or start this node in "
            "an empty directory."
        ) from error
    except OSError as error:
        raise StartError(f"Can't open {name} in order to acquire a lock: {error.strerror}") from error
    found = "Node configuration loaded" if text is not None else "No cluster configuration found"
    log("notice", f"{found}, I'm {core.me.node_id}")
    _load_shared(world, log, core, name + SHARED_SUFFIX)
    return core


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
