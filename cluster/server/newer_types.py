"""Keeps the value types that release 2.0 lacks away from its nodes, while a cluster is being upgraded.

No key of such a type is created while a member or a connected replica is known to run 2.0, and such a replica
is not synced while one exists. A member that has not answered yet does not count, or a dead one would stop
these writes after every restart. Redis and Valkey do not say which modules they have, so they count as new.
"""

from __future__ import annotations

from starling.cluster.replication.primary import Replica
from starling.cluster.server.server import Server
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.key_entry import collection_in
from starling.cluster.store.values.signals import handle_signals
from starling.protocol.gossip.capabilities import NEWER_TYPES
from starling.protocol.keyslot import key_slot
from starling.protocol.value_types import DECLARED, DeclaredValue

_TYPES_OF_2_0 = frozenset((b"MBbloom--", b"ReJSON-RL", b"trietype0"))


def is_older(replica: Replica) -> bool:
    """Only Starling's nodes report features."""
    return replica.features != 0 and replica.features & NEWER_TYPES == 0


def protect_older_nodes(server: Server, value: DeclaredValue, *, is_from_primary: bool) -> None:
    """Raises CommandError if a node could not hold a value that is about to be stored."""
    name = value.value_type().name
    if name in _TYPES_OF_2_0:
        return
    replicas = [each for each in server.primary_side.replicas if is_older(each)]
    # A slot migration has a primary's session too, but runs on a primary, and can still be aborted.
    if is_from_primary and (server.loading or server.replication.primary is not None):
        for each in replicas:
            each.next_offset = 0  # It is sent no more of the stream.
            if session := server.sessions.get(each.session_id):
                server.runner.close_client(session)
        return
    older = [f"the replica at {each.address}" for each in replicas]
    if server.core is not None:
        older += [f"the node at {each.client_address}" for each in server.core.members.older()]
    if older:
        raise CommandError(
            f"ERR Keys of the type {name.decode()} need release 3.0 on all nodes, and {older[0]} runs 2.0."
            " Upgrade or remove it"
        )


class NewerKeys:
    """Looks for a key of a newer type. A refused replica keeps asking, so the last find is tried first."""

    def __init__(self, server: Server) -> None:
        self._server, self._found = server, b""

    def exist(self) -> bool:
        kinds = {kind for kind, declared in DECLARED.items() if declared.name not in _TYPES_OF_2_0}
        if not kinds:
            return False
        for database in self._server.databases:
            entry = database.slots[key_slot(self._found)].get(self._found)
            if entry is not None and type(collection_in(entry)) in kinds:
                return True
        for database in self._server.databases:
            for slot in database.slots:
                keys: list[bytes] = []
                slot.list_keys(keys)
                handle_signals()
                for key in keys:
                    if (entry := slot.get(key)) is not None and type(collection_in(entry)) in kinds:
                        self._found = key
                        return True
        return False
