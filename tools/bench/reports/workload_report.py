"""Formats workload results: one line per row, then the figures that have a target, and the worst rows."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from statistics import geometric_mean
from typing import TypeAlias

from starling.hot_path import IS_COMPILED
from starling.tools.bench.harness.peers import MODULES_VARIABLE
from starling.tools.bench.harness.results import Row, matches
from starling.tools.bench.harness.servers import BASELINE, PURE_PYTHON, STARLING
from starling.tools.bench.reports.table import Cells, figure, line
from starling.tools.bench.workloads.aged import ERROR
from starling.tools.bench.workloads.defaults import DURABLE, NO_DISK
from starling.tools.bench.workloads.deployed import (
    AOF_SIZE,
    CLUSTER_PORT,
    MODES,
    RELAYED,
    SLOW_DISK,
    STANDALONE_AOF_SIZE,
)
from starling.tools.bench.workloads.documents import COUNTER, TENFOLD
from starling.tools.bench.workloads.large import CPU, PEAK
from starling.tools.bench.workloads.production import ALL_SETTINGS
from starling.tools.bench.workloads.sharded_search import costs_by_query
from starling.tools.bench.workloads.types import TYPES

Results: TypeAlias = Mapping[str, Sequence[Row]]
"""The rows of each section that has run, by the section's name."""

_WORST = 15
_REGRESSION = 0.03
"""The share by which a mean may be worse than that of --baseline."""
_SHORT_WAIT_MS = 10
"""A shorter wait meets its target whatever the peers' is."""
_MONITORED = "wait:monitored:p99"
"""The exception, because monitoring never ends."""
_CONNECTION = "production:short-connections:get"
_ADMIN_TARGETS = {"info": 0.5, "cluster-slots": 0.5, "cluster-shards": 0.5}
"""The rows that are not data commands, with the lowest acceptable speed of each."""
_SLOW_DISK_TARGETS = {"1": 1.8, "8": 1.8, "50": 2.0}
"""The lowest acceptable ratio of SET's rate, by the number of clients."""
_DURABLE_APPLICATION = r"deployed:always-acks:(?!set:|get:).*:\d+:rate"
_TARGET_COLUMNS = ("", "result", "target", "")


@dataclass(frozen=True)
class Headline:
    """A figure that sums up some rows. `row` names the worst of them, if the figure is that row's."""

    id: str
    title: str
    value: float
    at_least: float | None = None
    at_most: float | None = None
    row: str = ""

    def cells(self) -> Cells:
        is_met = self.value >= self.at_least if self.at_least else self.value <= (self.at_most or self.value)
        target = f">= {self.at_least}" if self.at_least else f"<= {self.at_most}" if self.at_most else ""
        title = f"{self.title} ({self.row})" if self.row else self.title
        return (title, f"{self.value:.2f}", target, "" if is_met else "missed")


def _ratios(rows: Sequence[Row]) -> dict[str, float]:
    return {row.id: ratio for row in rows if (ratio := row.ratio())}


def _costs(rows: Sequence[Row], suffix: str = "") -> dict[str, float]:
    """Returns how many times worse Starling is than the better peer, in the rows with that end of the ID."""
    return {row: 1 / ratio for row, ratio in _ratios(rows).items() if row.endswith(suffix)}


def headlines(results: Results) -> list[Headline]:
    """Returns the figures that sum up the rows that were measured."""
    found = list(_peer_headlines(results))
    for each in _peer_headlines({name: list(map(_against_baseline, rows)) for name, rows in results.items()}):
        if each.id.endswith("-mean") or each.id == "deployed-worst":
            at_least, at_most = (1 - _REGRESSION, None) if each.at_least else (None, 1 + _REGRESSION)
            title = f"{each.id} against the baseline"
            found.append(Headline(f"baseline-{each.id}", title, each.value, at_least, at_most, each.row))
    return found


def _against_baseline(row: Row) -> Row:
    """Returns the row with the earlier build as its only peer."""
    names = {STARLING.name: STARLING.name, BASELINE: "peer"}
    return replace(row, rounds=[{names[of]: each[of] for of in names if of in each} for each in row.rounds])


def _peer_headlines(results: Results) -> Iterator[Headline]:
    rows = defaultdict(tuple, results)
    yield from _deployed_headlines(rows["deployed"])
    yield from _durable_headlines(rows["deployed"])
    yield from _default_headlines(_ratios(rows["common"]), _ratios(rows["durable"]))
    yield from _command_headlines(_ratios(rows["commands"]))
    for name, target in (("mixes", 1.0), ("lua", 0.7)):
        yield from (Headline(row, f"speed, {row}", each, target) for row, each in _ratios(rows[name]).items())
    yield from _highest("library-worst", "times the CPU time, worst", _costs(rows["library"]), 3.0)
    yield from _production_headlines(_ratios(rows["production"]))
    if memory := _costs(rows["shapes"]):
        mean = geometric_mean(memory.values())
        yield Headline("memory-mean", "times the memory, geometric mean", mean, at_most=1.1)
    yield from _highest("memory-worst", "times the memory, worst", memory, 1.3)
    yield from _aged_headlines(rows["aged"])
    yield from _wait_headlines(rows["waits"])
    for name, what in ((CPU, "CPU time"), (PEAK, "peak memory")):
        yield from _highest(
            f"large-{name}-worst", f"times the {what}, worst", _costs(rows["large"], name), 2.0
        )
    yield from _highest("growth-worst", "times the peers' growth, worst", _costs(rows["growth"]), 2.0)
    yield from _empty_headlines(rows["empty"])
    yield from _json_headlines(rows["json"])
    yield from _search_headlines(rows["search"])
    yield from _shard_headlines(rows["sharded-search"])
    yield from _instruction_headlines(rows["instructions"])
    growth = {row.id: each for row in rows["flat"] if (each := row.value(STARLING.name))}
    yield from _highest("flat-worst", "growth, worst", growth, None)


def _values(rows: Sequence[Row], server: str) -> dict[str, float]:
    return {row.id: abs(value) for row in rows if (value := row.value(server)) is not None}


def _aged_headlines(rows: Sequence[Row]) -> Iterator[Headline]:
    yield from _highest("aged-worst", "times the memory, worst", _costs(rows), 1.3)
    rows = [row for row in rows if row.id.endswith(ERROR)]
    ours, pure = _values(rows, STARLING.name), _values(rows, PURE_PYTHON.name)
    yield from _highest("used-memory-worst", "% error of used_memory, worst", ours, 5 if IS_COMPILED else 25)
    yield from _highest("used-memory-pure-python-worst", "% error in pure Python, worst", pure, 25)


def _wait_headlines(rows: Sequence[Row]) -> Iterator[Headline]:
    """Yields the ratio of every long wait, and the longest of the short ones."""
    waits_ms = _values(rows, STARLING.name)
    short = {row: each for row, each in waits_ms.items() if each < _SHORT_WAIT_MS and row != _MONITORED}
    for row, ratio in _ratios(rows).items():
        if row not in short:
            yield Headline(row, f"times the wait, {row} ({waits_ms[row]:.1f} ms)", 1 / ratio, at_most=1.5)
    yield from _highest("wait-short", f"ms, longest of {len(short)} short waits", short, _SHORT_WAIT_MS)


def _empty_headlines(rows: Sequence[Row]) -> Iterator[Headline]:
    for row in rows:
        ours, valkey = row.value(STARLING.name), row.value("Valkey")
        if ours and row.id.endswith(":memory"):
            yield Headline(row.id, f"MB, {row.id}", ours, at_most=40)
        elif ours and valkey and row.id.endswith(":start"):
            yield Headline(row.id, f"times Valkey's, {row.id}", ours / valkey, at_most=7)
        elif row.id == "empty:cluster:idle":
            yield from _against_redis(row, 2.0)


def _json_headlines(rows: Sequence[Row]) -> Iterator[Headline]:
    left = _costs(rows)
    for name, pattern, title, at_most in (
        ("whole", "*:whole", "times the CPU time, whole", 1.0),
        ("memory", "json.memory", "times the memory", 0.7),
        ("path", "*", "times the CPU time, paths", 1.5),
    ):
        costs = {row: left.pop(row) for row in list(left) if matches(row, pattern)}
        yield from _highest(f"json-{name}-worst", f"{title}, worst", costs, at_most)
    ours = _values(rows, STARLING.name)
    pairs = [(f"{COUNTER}:{small}", f"{COUNTER}:{large}") for small, large in TENFOLD.items()]
    growth = {large: ours[large] / ours[small] for small, large in pairs if ours.get(small) and large in ours}
    yield from _highest("json-growth-worst", "growth at ten times the size, worst", growth, 2.0)


_SEARCH_QUERIES = r"search\.(tag|range|text|sorted|aggregate|flat-(knn|filtered|user)).*:100k"
_SEARCH_TARGETS = {
    "aggregate-counts": 0.02, "aggregate-sortable": 0.2, "aggregate-total": 0.1, "aggregate-sums": 0.5,
    "text": 0.3, "text-any": 0.4, "text-prefix": 0.7, "text-fuzzy": 1.0,
    "tag-rare": 1.5, "flat-user-knn": 1.5, "json-build": 1.5,
}  # fmt: skip


def _search_headlines(rows: Sequence[Row]) -> Iterator[Headline]:
    costs = _costs(rows)
    for name, pattern, title, at_most in (
        ("query", "(tag|range|text|sorted)[-:]", "CPU time, queries", 1.5),
        ("write", "write", "CPU time, writes", 1.5),
        ("memory", ".*memory", "memory", 1.0),
        ("exact", "flat-knn", "CPU time, exact KNN", 1.0),
        ("hnsw", "hnsw-knn:25k", "CPU time, HNSW", 1.0),
        ("build", "hnsw-build", "CPU time, builds", 0.1),
    ):
        some = {row: cost for row, cost in costs.items() if re.match(f"search.{pattern}", row)}
        yield from _highest(f"search-{name}-worst", f"times the {title}", some, at_most)
    for name, at_most in _SEARCH_TARGETS.items():
        if cost := costs.get(row := f"search.{name}:100k"):
            yield Headline(row, f"times the CPU time, {name}", cost, at_most=at_most)
    if queries := [cost for row, cost in costs.items() if re.fullmatch(_SEARCH_QUERIES, row)]:
        yield Headline("search-query-mean", "times the CPU time, mean", geometric_mean(queries), at_most=0.5)
    ours = _values(rows, STARLING.name)
    yield from (Headline(row, row, each, 0.95) for row, each in ours.items() if "recall" in row)
    if (scan := ours.get("search.hnsw-knn:250k")) and (exact := ours.get("search.flat-knn:250k")):
        yield Headline("search-hnsw-share", "times the exact query's CPU time", scan / exact, at_most=0.2)


def _shard_headlines(rows: Sequence[Row]) -> Iterator[Headline]:
    for name, (one, three, _) in costs_by_query(_values(rows, STARLING.name)).items():
        if one:
            title = f"times one node's CPU time on three shards, {name}"
            yield Headline(f"sharded-search:{name}", title, three / one, at_most=2.0)


def _instruction_headlines(rows: Sequence[Row]) -> Iterator[Headline]:
    for row in rows:
        if matches(row.id, "instructions:aof:*:executed"):
            yield from _against_redis(row, 1.15)
    if costs := _costs(rows, ":executed").values():
        title = f"times the instructions, geometric mean of {len(costs)} rows"
        yield Headline("instructions-mean", title, geometric_mean(costs))


def _against_redis(row: Row, at_most: float) -> Iterator[Headline]:
    if (ours := row.value(STARLING.name)) and (redis := row.value("Redis")):
        yield Headline(row.id, f"times Redis's, {row.id}", ours / redis, at_most=at_most)


def _highest(name: str, title: str, values: dict[str, float], at_most: float | None) -> Iterator[Headline]:
    if values:
        row = max(values, key=values.__getitem__)
        yield Headline(name, title, values[row], at_most=at_most, row=row)


def _deployed_headlines(rows: Sequence[Row]) -> Iterator[Headline]:
    left_out = re.compile(f"{RELAYED}|{CLUSTER_PORT}|{SLOW_DISK}")
    direct = {row: each for row, each in _ratios(rows).items() if not left_out.search(row)}
    if rates := {row: each for row, each in direct.items() if row.endswith(":rate")}:
        title = f"rate as deployed, geometric mean of {len(rates)} rows"
        yield Headline("deployed-mean", title, geometric_mean(rates.values()), 1.0)
        worst = min(rates, key=rates.__getitem__)
        yield Headline("deployed-worst", "rate, worst", rates[worst], 0.8, row=worst)
    if costs := {row: 1 / each for row, each in direct.items() if row.endswith(":primary-cpu")}:
        title = f"times the primary's CPU time, geometric mean of {len(costs)} rows"
        yield Headline("primary-cpu-mean", title, geometric_mean(costs.values()), at_most=1.0)
        yield from _highest("primary-cpu-worst", "times the primary's CPU time, worst", costs, 1.2)
    for row in (AOF_SIZE, STANDALONE_AOF_SIZE):
        if row in direct:
            yield Headline(row, f"times the size, {row}", 1 / direct[row], at_most=1.4)
    for pattern in (*(f"deployed:{mode.name}:*:rate" for mode in MODES), "deployed:*:p99", "deployed:*:cpu"):
        if some := [each for row, each in direct.items() if matches(row, pattern)]:
            yield Headline(pattern, f"ratio, geometric mean of {pattern}", geometric_mean(some))
    ours = _values(rows, STARLING.name)
    pairs = [(row, row.replace(RELAYED, "")) for row in ours if RELAYED in row]
    if shares := [ours[relayed] / ours[row] for relayed, row in pairs if row in rates]:
        yield Headline(
            "deployed-relayed", "rate at a replica's port / at the primary's", geometric_mean(shares)
        )


def _durable_headlines(rows: Sequence[Row]) -> Iterator[Headline]:
    """Yields the figures of the default durability."""
    ratios = _ratios(rows)
    for row, ratio in ratios.items():
        if matches(row, f"*{SLOW_DISK}:*:rate"):
            yield Headline(row, row, ratio, _SLOW_DISK_TARGETS[row.split(":")[3]])
    for row, share in _values(rows, STARLING.name).items():
        if row.endswith(":read-share"):
            yield Headline(row, row, share, 0.5 if SLOW_DISK in row else None)
    if rates := {row: each for row, each in ratios.items() if re.fullmatch(_DURABLE_APPLICATION, row)}:
        worst = min(rates, key=rates.__getitem__)
        yield Headline("durable-worst", "durable applications, worst", rates[worst], 0.9, row=worst)
    if concurrent := [each for row, each in rates.items() if ":1:" not in row]:
        title = f"durable applications, 8 and 50 clients, mean of {len(concurrent)} rows"
        yield Headline("durable-mean", title, geometric_mean(concurrent), 1.5)


def command_mean(ratios: Mapping[str, float]) -> float:
    """Returns the geometric mean in which each command counts once, however many rows it has."""
    commands: dict[str, list[float]] = {}
    for row, ratio in ratios.items():
        commands.setdefault(row.removeprefix(f"{DURABLE}:").partition(":")[0], []).append(ratio)
    return geometric_mean(map(geometric_mean, commands.values()))


def _default_headlines(common: dict[str, float], durable: dict[str, float]) -> Iterator[Headline]:
    for mode, target in ((DURABLE, 1.25), (NO_DISK, 1.4)):
        rows = {row: ratio for row, ratio in common.items() if matches(row, f"common:{mode}")}
        for name, is_script, at_least in (("commands", False, target), ("scripts", True, 1.1)):
            if ratios := [ratio for row, ratio in rows.items() if (":script:" in row) == is_script]:
                title = f"speed of {len(ratios)} common {name}, {mode}"
                yield Headline(f"common-{mode}-{name}-mean", title, geometric_mean(ratios), at_least)
    if durable:
        title = f"speed with the defaults, geometric mean of the commands in {len(durable)} rows"
        yield Headline("durable-commands-mean", title, command_mean(durable), 1.1)


def _command_headlines(ratios: dict[str, float]) -> Iterator[Headline]:
    if commands := {row.partition(":")[0] for row in ratios}:
        title = f"speed, geometric mean of {len(commands)} commands in {len(ratios)} rows"
        yield Headline("commands-mean", title, command_mean(ratios), 1.25)
    if others := [row for row in ratios if row not in _ADMIN_TARGETS]:
        worst = min(others, key=ratios.__getitem__)
        yield Headline("commands-worst", "speed, slowest data command", ratios[worst], 0.5, row=worst)
    for row, target in _ADMIN_TARGETS.items():
        if row in ratios:
            yield Headline(row, f"speed, {row.upper().replace('-', ' ')}", ratios[row], target)


def _production_headlines(ratios: dict[str, float]) -> Iterator[Headline]:
    # The costs of the settings add up, so a mean of single settings would flatter a node that has them all.
    prefix, single = ALL_SETTINGS.row_id(""), {}
    for row, ratio in ratios.items():
        if row.startswith(prefix):
            yield Headline(row, f"speed with all production settings, {row.removeprefix(prefix)}", ratio, 0.9)
        else:
            single[row] = ratio
    if speed := single.get(_CONNECTION):
        yield Headline(_CONNECTION, "times the CPU time of a connection for one GET", 1 / speed, at_most=1.1)
    if single:
        title = f"speed with one setting, geometric mean of {len(single)} rows"
        yield Headline("production-mean", title, geometric_mean(single.values()), 1.05)
    if ratios:
        worst = min(ratios, key=ratios.__getitem__)
        yield Headline("production-worst", "speed in production, worst", ratios[worst], 0.6, row=worst)


def columns(servers: Sequence[str]) -> Cells:
    """Returns the headings of the lines that cells() returns."""
    return ("", *servers, "ratio")


def cells(row: Row, servers: Sequence[str]) -> Cells:
    """Returns each server's result, and Starling's ratio to the better peer."""
    ratio = row.ratio()
    return (row.id, *(figure(row.value(name), row.unit) for name in servers), f"{ratio:.2f}" if ratio else "")


def _tables(results: Results, servers: Sequence[str]) -> dict[str, list[Cells]]:
    """Returns the summary's tables by title. The first line of each holds its headings."""
    tables = {"Summary": [_TARGET_COLUMNS, *(each.cells() for each in headlines(results))]}
    for name, title in (("commands", "Slowest commands"), ("shapes", "Largest shapes")):
        rows = sorted((row for row in results.get(name, ()) if row.ratio()), key=lambda row: row.ratio() or 0)
        if len(rows) > _WORST:
            tables[title] = [columns(servers), *(cells(row, servers) for row in rows[:_WORST])]
    return tables


def _remarks(results: Results) -> Iterator[str]:
    """Names the rows that the summary leaves out."""
    rows = [row for section in results.values() for row in section if not row.ratio()]
    for row in rows:
        if row.value(STARLING.name) is None:
            reason = row.errors.get(STARLING.name, "its data could not be loaded")
            yield f"Not counted, because Starling failed: {row.id} ({reason})."
    modules = {"JSON": "RedisJSON", "Search": "RediSearch", **dict.fromkeys(TYPES, "their module")}
    for name, module in modules.items():
        if (section := results.get(name.lower())) and not _ratios(section):
            yield f"To compare the {name} rows, set {MODULES_VARIABLE} to a redis-server that loads {module}."
            rows = [row for row in rows if row not in section]
    rows = [row for row in rows if row not in results.get("sharded-search", ())]
    if alone := [row for row in _values(rows, STARLING.name) if not row.endswith(ERROR)]:
        yield f"Not counted, because no peer ran them: {', '.join(alone)}."


def summary(results: Results, servers: Sequence[str]) -> Iterator[str]:
    """Yields the lines that end a run in the terminal. The headline figures come last."""
    for title, (headings, *lines) in reversed(_tables(results, servers).items()):
        yield f"\n{line((title, *headings[1:]))}"
        yield from map(line, lines)
    yield from _remarks(results)
