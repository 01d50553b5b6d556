"""The cluster that an import fills: finds its shards, and checks that it is ready."""

from __future__ import annotations

from collections.abc import Callable

from starling.tools.lib.bulk.writing import functions
from starling.tools.lib.client.connection import Client, info, key_count, show
from starling.tools.lib.client.refusals import hidden_cluster, sentinel_port
from starling.tools.lib.console.units import counted
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes import retry
from starling.tools.lib.nodes.layout import Layout, Nodes, Shard
from starling.tools.lib.nodes.preflight import require_commands

_COMMANDS = ("CLUSTER IMPORT", "CLUSTER IMPORTAPPLY", "WAIT", "FUNCTION LIST")


class ImportTarget:
    """Raises AdminError unless `nodes` is a Starling cluster."""

    def __init__(self, nodes: Nodes) -> None:
        self.nodes = nodes
        self.is_source_open: Callable[[], bool] = lambda: False
        """While the source accepts writes, a wait for the target's replicas has no limit."""
        entry = nodes.client(nodes.entry)
        if not nodes.is_cluster and (wrong_port := hidden_cluster(entry) or sentinel_port(entry)):
            raise AdminError(wrong_port)
        if not nodes.is_cluster or "starling_version" not in info(entry, "server"):
            raise AdminError(
                f"{show(nodes.entry)} is not the cluster port of a Starling cluster. "
                "Use `starling backup` and `starling restore` for other targets"
            )
        self.spread = retry.await_target(lambda: nodes.spread(nodes.layout()))

    def shards(self) -> list[Shard]:
        """Waits until each slot has one primary, and returns the shards in slot order."""

        def read() -> list[Shard]:
            layout = self.nodes.layout()
            if layout.uncovered:
                raise retry.UnstableClusterError(layout.describe_uncovered())
            layout.require_disjoint()
            return layout.serving

        return retry.await_target(read)

    def require_same_spread(self, shards: list[Shard]) -> None:
        if self.nodes.spread(Layout(shards)) != self.spread:
            raise AdminError("the target has changed its spread databases during the import")

    def primaries(self) -> list[Client]:
        return [self.nodes.client(shard.primary) for shard in self.shards()]

    def members(self) -> list[Client]:
        return [
            self.nodes.client(node) for shard in self.shards() for node in (shard.primary, *shard.replicas)
        ]

    def check_commands(self, *more: str) -> None:
        for primary in self.primaries():
            require_commands(primary, [*_COMMANDS, *more])

    def require_empty(self) -> None:
        """Raises AdminError if a shard has data that does not belong to an unfinished import."""
        for number, primary in enumerate(self.primaries()):
            fields = info(primary)
            # The other shards keep their indexes for a moment after a flush.
            has_indexes = number == 0 and int(fields.get("search_number_of_indexes", 0))
            if "import_stage" not in fields and (
                key_count(fields) or has_indexes or functions.installed(primary)
            ):
                other = "search indexes" if has_indexes else "function libraries"
                what = counted(key_count(fields), "key") if key_count(fields) else other
                raise AdminError(f"the target is not empty: {show(primary.address)} has {what}")
