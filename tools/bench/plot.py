"""Draws an SVG chart of the benchmark results, as ratios of Starling's performance to redis-server's."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from starling.tools.bench.load import PIPELINES
from starling.tools.bench.table import PURE_PYTHON_RATIO, RATIO, Cells, Table

if TYPE_CHECKING:
    from matplotlib.axes import Axes

_UNPIPELINED, _PIPELINED = PIPELINES
_INCHES_PER_LINE, _WIDTH_INCHES = 0.21, 12.0
_MARKS = {
    "Starling": ("o", "#1f6fb4", "#1f6fb4"),
    "Starling, pipeline 16": ("o", "#1f6fb4", "white"),
    "pure Python": ("D", "#b08030", "#b08030"),
    "pure Python, pipeline 16": ("D", "#b08030", "white"),
}
"""The shape, edge colour and fill colour of each series' marker."""
_TICKS = (0.05, 0.1, 0.2, 0.5, 1, 2, 5)

Lines = Mapping[str, Mapping[str, float]]
"""Maps each benchmark's title to its ratios to redis-server, by series, such as "Starling, pipeline 16"."""


def lines_of(section: Sequence[Cells]) -> Lines:
    """Extracts the ratios to redis-server from one section of the results table, as one chart row per
    benchmark. A command's pipelined and unpipelined results share a row.
    """
    lines: dict[str, dict[str, float]] = {}
    for cells in section[1:]:
        title, suffix = (
            cells[0].removesuffix(_PIPELINED),
            _PIPELINED if cells[0].endswith(_PIPELINED) else _UNPIPELINED,
        )
        for name, column in (("Starling", RATIO), ("pure Python", PURE_PYTHON_RATIO)):
            if cells[column]:
                lines.setdefault(title, {})[name + suffix] = float(cells[column])
    return lines


def halves(table: Table) -> Iterator[dict[str, Lines]]:
    """Distributes the sections of the results table over two chart columns of about the same height."""
    all_lines = {title: lines for title, section in table.items() if (lines := lines_of(section))}
    heights = {title: len(lines) + 2 for title, lines in all_lines.items()}
    left: dict[str, Lines] = {}
    for title, lines in all_lines.items():
        if left and sum(heights[each] for each in left) + heights[title] / 2 > sum(heights.values()) / 2:
            break
        left[title] = lines
    yield left
    yield {title: lines for title, lines in all_lines.items() if title not in left}


def save(path: Path, table: Table) -> None:
    """Draws the benchmark results as an SVG chart at `path`. The same results always produce the same
    bytes.
    """
    from matplotlib import rc_context
    from matplotlib.backends.backend_svg import FigureCanvasSVG
    from matplotlib.figure import Figure

    columns = [each for each in halves(table) if each] or [{}]
    count = 1 + max(sum(len(lines) + 2 for lines in each.values()) for each in columns)
    with rc_context({"svg.fonttype": "none", "svg.hashsalt": "starling", "font.size": 9}):
        figure = Figure(figsize=(_WIDTH_INCHES, (count + 4) * _INCHES_PER_LINE), layout="constrained")
        FigureCanvasSVG(figure)
        for axes, sections in zip(
            figure.subplots(1, len(columns), sharex=True, squeeze=False)[0], columns, strict=True
        ):
            _draw(axes, sections, count)
        drawn = [axes.get_legend_handles_labels() for axes in figure.axes]
        marks = {name: mark for marks, names in drawn for mark, name in zip(marks, names, strict=True)}
        figure.legend(marks.values(), marks.keys(), loc="outside lower center", ncols=4, frameon=False)
        figure.suptitle("Ratio to redis-server: above 1, Starling is better")
        figure.savefig(path, metadata={"Date": None})


def _draw(axes: Axes, sections: Mapping[str, Lines], count: int) -> None:
    names: list[tuple[str, str]] = []
    for title, lines in sections.items():
        names += [("", ""), (title, "bold")]
        for name, ratios in lines.items():
            for mark, ratio in ratios.items():
                shape, edge, face = _MARKS[mark]
                axes.plot(ratio, len(names), shape, c=edge, mfc=face, markersize=5, label=mark)
            names.append((name, "normal"))
    axes.axvline(1, color="#888888", linewidth=1)
    axes.set_xscale("log")
    axes.set_xticks(_TICKS, [str(tick) for tick in _TICKS])
    axes.minorticks_off()
    axes.set_yticks(range(len(names)), [name for name, _ in names])
    for label, (_, weight) in zip(axes.get_yticklabels(), names, strict=True):
        label.set_fontweight(weight or "normal")
    axes.set_ylim(count, 0)
    axes.tick_params(axis="y", length=0)
    axes.grid(color="#e4e4e4", linewidth=0.6)
    axes.set_axisbelow(True)
    for side in axes.spines.values():
        side.set_visible(False)
