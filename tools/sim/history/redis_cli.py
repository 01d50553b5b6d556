"""The commands that `redis-cli --cluster reshard` (7.0) sends to move a slot."""

from __future__ import annotations

from starling.tools.lib.client.connection import ServerError
from starling.tools.lib.nodes.topology import Cluster, Member

TIMEOUT_MS = 60_000
"""The default of redis-cli's --cluster-timeout, which it passes to MIGRATE as the timeout."""


def move_slot(
    cluster: Cluster, slot: int, source: Member, target: Member, batch: int, timeout_ms: int = TIMEOUT_MS
) -> None:
    """Moves one slot with the SETSLOT and MIGRATE commands that redis-cli sends.

    Raises AdminError at the first error and, like redis-cli, leaves the slot half migrated.
    """
    source_client, target_client = cluster.client(source), cluster.client(target)
    target_client.call("CLUSTER", "SETSLOT", slot, "IMPORTING", source.id)
    source_client.call("CLUSTER", "SETSLOT", slot, "MIGRATING", target.id)
    while keys := source_client.call("CLUSTER", "GETKEYSINSLOT", slot, batch):
        source_client.call(
            "MIGRATE", *target.address, "", 0, timeout_ms, "KEYS", *keys, timeout_s=TIMEOUT_MS / 1000
        )
    target_client.call("CLUSTER", "SETSLOT", slot, "NODE", target.id)
    try:
        source_client.call("CLUSTER", "SETSLOT", slot, "NODE", target.id)
    except ServerError as error:
        # A source that has lost its last slot may already be a replica of the target.
        if "SETSLOT only with masters" not in error.reply:
            raise
    for member in cluster.primaries:
        if member.id not in (source.id, target.id):
            cluster.client(member).call("CLUSTER", "SETSLOT", slot, "NODE", target.id)
