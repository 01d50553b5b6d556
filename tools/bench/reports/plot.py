"""Draws an SVG chart of the benchmark results: a line for each section, with a dot for each row's ratio."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

lazy from matplotlib import rc_context
lazy from matplotlib.backends.backend_svg import FigureCanvasSVG
lazy from matplotlib.figure import Figure

from starling.tools.bench.reports.labels import label
from starling.tools.bench.reports.records import Record, worst_first

_INCHES_PER_LINE, _WIDTH_INCHES = 0.5, 10.0
_TICKS = (0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10, 20)
_GOLDEN = 0.618
"""Multiples of this, modulo 1, spread a section's dots evenly over the height of its line."""


def save(path: Path, records: Sequence[Record]) -> None:
    """Draws the current rows at `path`, and names each section's worst. The same rows give the same bytes."""
    titles = dict.fromkeys(each.section for each in records)
    found = {title: worst_first(each for each in records if each.section == title) for title in titles}
    sections = {title: rows for title, rows in found.items() if rows}
    with rc_context({"svg.fonttype": "none", "svg.hashsalt": "starling", "font.size": 9}):
        figure = Figure(figsize=(_WIDTH_INCHES, (len(sections) + 2) * _INCHES_PER_LINE), layout="constrained")
        FigureCanvasSVG(figure)
        axes = figure.subplots()
        for line, rows in enumerate(sections.values()):
            ratios = [float(each.ratio) for each in rows]
            heights = [line + ((0.5 + at * _GOLDEN) % 1 - 0.5) / 2 for at in range(len(rows))]
            axes.plot(ratios, heights, "o", color="#1f6fb4", markersize=4, markeredgewidth=0, alpha=0.6)
        axes.axvline(1, color="#888888", linewidth=1)
        axes.set_xscale("log")
        axes.set_xticks(_TICKS, [str(tick) for tick in _TICKS])
        axes.minorticks_off()
        labels = [f"{title}\nworst: {label(rows[0])}" for title, rows in sections.items()]
        axes.set_yticks(range(len(labels)), labels)
        axes.set_ylim(len(sections) - 0.5, -0.6)
        axes.tick_params(axis="y", length=0)
        axes.grid(color="#e4e4e4", linewidth=0.6)
        axes.set_axisbelow(True)
        for side in axes.spines.values():
            side.set_visible(False)
        figure.suptitle("Ratio of each row: above 1, Starling is better.")
        figure.savefig(path, metadata={"Date": None})
