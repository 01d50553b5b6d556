"""Plots measurement results as PNG files. Requires matplotlib, from the package's `sim` extra."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

lazy from matplotlib.backends.backend_agg import FigureCanvasAgg
lazy from matplotlib.figure import Figure

from starling.tools.sim.cores.measure import Outcome


def save(path: Path, name: str, outcomes: Sequence[Outcome]) -> None:
    """Writes a PNG with three charts of gossip measurements: the share of nodes reached over time, the
    traffic by message type, and the time to reach the last node.

    `name` is the label in the legends.
    """
    figure = Figure(figsize=(15, 5), layout="constrained")
    FigureCanvasAgg(figure)
    coverage, traffic, last = figure.subplots(1, 3)
    longest = max(outcomes, key=lambda outcome: max(outcome.times_ms, default=0.0))
    times_ms = sorted(longest.times_ms)
    shares = [100 * rank / len(times_ms) for rank in range(1, len(times_ms) + 1)]
    coverage.step([0.0, *times_ms], [0.0, *shares], where="post", label=f"{name}, slowest seed")
    ends_ms = [max(outcome.times_ms) for outcome in outcomes if outcome.times_ms]
    last.hist(ends_ms, bins=20, alpha=0.6, label=name)
    kinds = sorted(outcomes[0].bytes_by_kind)
    sent = [
        sum(outcome.bytes_by_kind.get(kind, 0) / outcome.case.nodes for outcome in outcomes) / len(outcomes)
        for kind in kinds
    ]
    traffic.barh([f"{name}: {kind}" for kind in kinds], sent)
    coverage.set(title="Coverage over time", xlabel="ms", ylabel="% of the nodes")
    traffic.set(title="Traffic by message type", xlabel="bytes per node")
    last.set(title="Time to reach the last node", xlabel="ms", ylabel="seeds")
    for axes in (coverage, last):
        if axes.get_legend_handles_labels()[0]:
            axes.legend()
    figure.savefig(path, dpi=110)
