"""The file nodes.conf.key, which holds the private key by which members recognize this node on the bus."""

from __future__ import annotations

from typing import Final

from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import World
from starling.protocol.gossip.envelope import NODE_KEY_BYTES

KEY_SUFFIX: Final = ".key"
_CONSEQUENCE: Final = "Members that knew an earlier key admit this node only as they would a new one."


def load_node_key(world: World, log: Log, path: str) -> bytes:
    """Returns the stored key, or a new one. A disk fault does not keep the node from starting."""
    key = world.secret(NODE_KEY_BYTES)
    try:
        stored = world.files.read(path)
        if stored is not None and len(stored) == NODE_KEY_BYTES:
            return stored
        if stored is not None:
            log("warning", f"Replacing {path}, which is damaged. {_CONSEQUENCE}")
        world.files.write_atomically(path, key, private=True)
    except OSError as error:
        log("warning", f"Using a temporary key, because of {path}: {error.strerror}. {_CONSEQUENCE}")
    return key
