"""Repairs a replica with a full sync, and replaces the files that may still hold the wrong data."""

from __future__ import annotations

import math
import time

from starling.protocol.data_check import OPTION
from starling.tools.lib.client.connection import Client, ServerError, config, info, show
from starling.tools.lib.client.refusals import Refusal, ignoring
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.console.output import say
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.replicas import in_sync_replicas, shortage


def rewrite_aof(primary: Client) -> None:
    """Rewrites the AOF, if any, since it may lack the same writes as a replica. Raises AdminError."""
    if info(primary, "persistence")["aof_enabled"] == "1":
        _wait_for_child(primary, "aof")  # A rewrite that is running may be older than those writes.
        with ignoring(Refusal.ALREADY_RUNNING):
            primary.call("BGREWRITEAOF")
        _require_saved(primary, "aof")
        say(f"Rewrote the AOF of {show(primary.address)}.")


def resync(primary: Client, replica: Client, replication_id: str, timeout_s: float) -> None:
    """Returns once the replica has loaded and saved a full sync. Raises AdminError.

    The primary must still have `replication_id`. After a failover or restart, it may be the wrong copy.
    """

    def unlinked() -> str:
        # The repair of the replica that feeds this one has disconnected it.
        _require_same_primary(primary, replication_id)
        return "" if info(replica, "replication").get("master_link_status") == "up" else "its link is down"

    wait_until(show(replica.address), unlinked, timeout_s, say)
    is_needed = shortage(primary, len(in_sync_replicas(primary)) - 1)
    try:
        before = replica.call("REPLCONF", OPTION, "resync", replication_id)
    except ServerError as error:
        if Refusal.NO_DATA_CHECK.matches(error):
            raise AdminError(f"{show(replica.address)} is not Starling, so resync it by hand") from error
        raise
    say(f"Resyncing {show(replica.address)}.")
    if is_needed:
        say(f"[WARNING] {show(primary.address)} needs this replica, so writes wait or fail meanwhile.")
    active_s = time.monotonic()

    def missing() -> str:
        nonlocal active_s
        is_queued = "state=wait_bgsave" in str(_require_same_primary(primary, replication_id))
        generation = replica.call("REPLCONF", OPTION, "generation")
        if generation == before:
            raise AdminError(f"the full sync of {show(replica.address)} failed; see its log")
        if generation is not None:
            return ""
        fields = info(replica, "replication")
        if "master_sync_error" in fields or time.monotonic() - active_s > timeout_s:
            raise AdminError(
                f"{show(replica.address)} does not sync: {fields.get('master_link_error', 'see its log')}"
            )
        if is_queued or fields.get("master_sync_in_progress") == "1":  # Then repl-timeout applies.
            active_s = time.monotonic()
        return f"{int(fields.get('master_sync_read_bytes', 0)):,} bytes received"

    wait_until(f"the full sync of {show(replica.address)}", missing, math.inf, say)
    _save(replica)
    say(f"Resynced {show(replica.address)}.")


def _require_same_primary(primary: Client, replication_id: str) -> dict[str, str]:
    fields = info(primary, "replication")
    if (fields["role"], fields["master_replid"]) != ("master", replication_id):
        raise AdminError(f"{show(primary.address)} has restarted or was failed over")
    return fields


def _save(replica: Client) -> None:
    """Makes sure that a restart does not bring back the replica's old data."""
    if info(replica, "persistence")["aof_enabled"] == "1":
        _require_saved(replica, "aof")  # The sync has started a rewrite.
    elif config(replica, "repl-diskless-load") != "disabled" and config(replica, "save"):
        _wait_for_child(replica, "rdb")
        with ignoring(Refusal.ALREADY_RUNNING):
            replica.call("BGSAVE")
        _require_saved(replica, "rdb")


def _wait_for_child(node: Client, kind: str) -> bool:
    """Waits until the node is not writing its "aof" or "rdb" file. Returns whether it last succeeded."""
    fields: dict[str, str] = {}
    status = "aof_last_bgrewrite_status" if kind == "aof" else "rdb_last_bgsave_status"

    def missing() -> str:
        fields.update(info(node, "persistence"))
        # A rewrite that fails can stay scheduled forever.
        is_due = (
            fields["aof_rewrite_scheduled"] == "1" and fields.get("aof_rewrites_consecutive_failures") == "0"
        )
        is_running = fields["aof_rewrite_in_progress" if kind == "aof" else "rdb_bgsave_in_progress"] == "1"
        return f"{fields.get('current_fork_perc', 0)}% written" if is_due or is_running else ""

    wait_until(f"the {kind.upper()} file of {show(node.address)}", missing, math.inf, say)
    return fields[status] == "ok"


def _require_saved(node: Client, kind: str) -> None:
    if not _wait_for_child(node, kind):
        raise AdminError(f"{show(node.address)} could not write its {kind.upper()} file; see its log")
