"""Keeps the subcommands that change a cluster by hand from working against its autopilot."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import suppress

from starling.tools.lib.client.connection import Client, ServerError, config, show
from starling.tools.lib.client.waiting import when_loaded
from starling.tools.lib.errors import AdminError
from starling.tools.lib.health.autopilot_status import read_status
from starling.tools.lib.nodes.topology import Cluster, Member, cluster_info

_PREFIX = "cluster_autopilot_"


class AutopilotInfo:
    """The autopilot of any cluster, as CLUSTER INFO shows it. Every check passes if there is none."""

    def __init__(self, cluster: Cluster, report: Callable[[str], None] = lambda _line: None) -> None:
        self._cluster, self._report = cluster, report
        self._client = cluster.client(cluster.members[0])
        self._fields: dict[str, str] = {}
        with suppress(ServerError):  # The user may lack the permission.
            self._fields = when_loaded(lambda: cluster_info(self._client))
        self._state, self._step = self._field("state"), self._field("step")
        self.is_on = bool(self._state)
        if self._step:
            with suppress(AdminError):  # CLUSTER INFO has this text too, but with dots for colons.
                status = read_status(self._client)
                self._state = status.state
                self._step = status.step.text if status.step else ""

    def _field(self, name: str) -> str:
        return self._fields.get(_PREFIX + name, "")

    def spares(self) -> list[Member]:
        """Returns the reachable primaries that have neither slots nor replicas, in a managed cluster."""
        used = {each.primary_id for each in (*self._cluster.members, *self._cluster.absent.values())}
        return [
            each for each in self._cluster.primaries if self.is_on and not each.slots and each.id not in used
        ]

    def require_paused(self, advice: str) -> None:
        """Raises AdminError unless the autopilot is off, or paused between steps."""
        if not self.is_on:
            return
        if self._state != "paused" or self._step:
            raise AdminError(
                f"this cluster manages itself, and would undo the change. {advice}, or run `starling pause` "
                "first. Nothing was changed"
            )
        self._report("[WARNING] After `starling resume`, the autopilot may undo this change")

    def allow_slot_moves(self) -> None:
        """Like require_paused(), but a stable cluster that does not balance itself may be resharded too."""
        if self._state == "stable" and config(self._coordinator(), "cluster-balance") == "off":
            self._report("[WARNING] The autopilot undoes any change in the number of shards")
        else:
            self.require_paused("Use `starling scale` or the cluster-balance directive")

    def warn_if_working(self) -> None:
        """Only warns, because a repair must be possible in a cluster that is too broken to be paused."""
        if self._step:
            self._report(f"[WARNING] The autopilot is at work ({self._step}); `starling pause` stops it")

    def _coordinator(self) -> Client:
        view = self._cluster.views.get(self._field("coordinator"))
        return self._cluster.client(view[0]) if view else self._client


def require_no_founders(clients: Iterable[Client]) -> None:
    """Raises AdminError if a node is configured to found or join a cluster by itself."""
    for client in clients:
        kind = "cluster-unsharded" if config(client, "cluster-unsharded") == "yes" else "cluster-shards"
        if config(client, "cluster-seeds") and config(client, kind) not in (None, "", "0"):
            where = show(client.address)
            raise AdminError(
                f"{where} has cluster-seeds and {kind}, so the nodes form their cluster by "
                f"themselves; `starling status {where} --wait` waits for that"
            )
