"""Selects the findings that `redis-cli --cluster check` has, which decide whether slots may be moved."""

from __future__ import annotations

from collections.abc import Sequence

from starling.tools.lib.health import nodes, slots
from starling.tools.lib.health.findings import Severity, of_kinds, worst
from starling.tools.lib.health.output import tagged_lines
from starling.tools.lib.health.reports import ClusterReport, NodeReport, status_from_view
from starling.tools.lib.nodes.migrations import SlotMigration
from starling.tools.lib.nodes.topology import UNUSABLE_FLAGS, Cluster


class Health:
    def __init__(self, report: ClusterReport) -> None:
        self._absences, self._found = [*nodes.find(report)], [*slots.find(report)]
        self.is_healthy = worst(self._absences + self._found) < Severity.ERROR
        self.agreed = not of_kinds(self._found, slots.VIEWS_DIFFER)
        views = slots.Views(report)
        self.uncovered = views.uncovered()
        self.open_slots: dict[int, list[str]] = {}
        for member, state, opened in views.opened():
            for slot in opened:
                self.open_slots.setdefault(slot, []).append(slots.describe_state(member, state, [slot]))

    def lines(self) -> list[str]:
        """Returns the [OK], [WARNING] and [ERR] lines of redis-cli."""
        moves = of_kinds(self._found, slots.MIGRATION_RUNNING, slots.MIGRATION_STUCK)
        return [
            slots.AGREEMENT if self.agreed else f"[ERR] {slots.DISAGREEMENT}",
            *(f"[WARNING] {each.text}" for each in self._absences),
            *(f"[WARNING] {text}." for texts in self.open_slots.values() for text in texts),
            *(tagged_lines(each)[0] for each in moves),
            *([slots.describe_open(self.open_slots)] if self.open_slots else []),
            f"[ERR] {slots.describe_uncovered(self.uncovered)}." if self.uncovered else slots.COVERAGE,
        ]


def check(cluster: Cluster, migrations: Sequence[SlotMigration] = ()) -> Health:
    """Judges the CLUSTER NODES replies that `cluster` has already read."""
    answers = {key: NodeReport(view=view, migrations=migrations) for key, view in cluster.views.items()}
    silent = {key: why for key, why in cluster.lost.items() if not cluster.absent[key].flags & UNUSABLE_FLAGS}
    return Health(ClusterReport(status_from_view(next(iter(cluster.views.values()))), answers, silent))
