"""The `starling sim` subcommands."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import asdict, replace
from functools import partial
from pathlib import Path
from statistics import mean
from typing import Annotated, NoReturn

import typer
from rich.console import Console
from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeElapsedColumn
from rich.table import Table

from starling.protocol.gossip.autopilot_state import StepKind
from starling.tools.lib.console.drawing import require_matplotlib
from starling.tools.lib.console.output import out, print_error, say
from starling.tools.lib.nodes.write_acks import AUTO
from starling.tools.sim.autopilot.invariants import TRANSITIONS
from starling.tools.sim.autopilot.run import DURATION_MS as AUTOPILOT_DURATION_MS
from starling.tools.sim.autopilot.run import try_autopilot
from starling.tools.sim.cores.fault_search import SeedFailure, try_seed
from starling.tools.sim.cores.goals import GoalResult, goals_at, measure_goals, sizes
from starling.tools.sim.cores.measure import PAUSED_SHARE, Case, Outcome
from starling.tools.sim.cores.plot import save as save_plot
from starling.tools.sim.cores.runs import MEASURES, invalid_reason, measured, percentiles
from starling.tools.sim.cores.scenario import play
from starling.tools.sim.cores.script_args import (
    DELAY_MS_MAX,
    NODE_TIMEOUT_MS_MAX,
    NODE_TIMEOUT_MS_MIN,
    NODES_MAX,
    PRIMARIES_MAX,
    SEED_MAX,
    ScriptError,
)
from starling.tools.sim.growth.run import DURATION_MS as GROWTH_DURATION_MS
from starling.tools.sim.growth.run import try_growth
from starling.tools.sim.history.kinds import (
    ARCHIVE,
    AUTOPILOT_GROUPS,
    BY_HAND,
    GROWTH_KINDS,
    NAMES,
    SEARCH,
    SELF_MANAGING,
    select,
)
from starling.tools.sim.history.migrations import STEPS as MIGRATION_STEPS
from starling.tools.sim.history.outcome import Outcome as HistoryOutcome
from starling.tools.sim.history.run import DURATION_MS, try_history
from starling.tools.sim.nodes.power_cuts import POLICIES, try_power_cuts
from starling.tools.sim.pairs.plan import KINDS as PAIR_KINDS
from starling.tools.sim.pairs.run import Pair, try_pair
from starling.tools.sim.parallel import run_jobs
from starling.tools.sim.verdicts.changes import KINDS as VERDICT_KINDS
from starling.tools.sim.verdicts.run import try_verdicts

app = typer.Typer()


_HISTORY_KINDS = [name for name in NAMES if name not in SELF_MANAGING]
_AUTOPILOT_KINDS = [name for name in NAMES if name not in BY_HAND]
_ONLY = "Use only these operations and faults (comma-separated): {}."
_SEEDS_MAX = 1_000_000
_DURATION_MS_MAX = 86_400_000


def _png(path: Path | None) -> Path | None:
    """Checks that the --plot path is a .png file in an existing directory, so that a long run does not end in
    a failed write.
    """
    if path is not None and path.suffix.lower() != ".png":
        raise typer.BadParameter(f"{path} must end in .png")
    if path is not None and not path.parent.is_dir():
        raise typer.BadParameter(f"directory {path.parent} does not exist")
    return path


Nodes = Annotated[int, typer.Option(help="Number of nodes.", min=2, max=NODES_MAX)]
Primaries = Annotated[
    int, typer.Option(help="Number of primaries; 0 means half of the nodes.", min=0, max=PRIMARIES_MAX)
]
Fanout = Annotated[int, typer.Option(help="The nodes' cluster-gossip-fanout.", min=1, max=100)]
Seed = Annotated[int, typer.Option(help="First random seed.", min=0, max=SEED_MAX)]
Seeds = Annotated[int, typer.Option(help="Number of consecutive seeds to run.", min=1, max=_SEEDS_MAX)]
Workers = Annotated[int, typer.Option(help="Number of worker processes; 0 means one per CPU.", min=0)]
Loss = Annotated[float, typer.Option(help="Fraction of datagrams to drop.", min=0, max=1)]
Latency = Annotated[
    float, typer.Option(help="One-way network latency in milliseconds.", min=0, max=DELAY_MS_MAX)
]
Jitter = Annotated[
    float, typer.Option(help="Maximum random extra latency in milliseconds.", min=0, max=DELAY_MS_MAX)
]
Timeout = Annotated[
    int,
    typer.Option(
        help="The nodes' cluster-node-timeout in milliseconds.",
        min=NODE_TIMEOUT_MS_MIN,
        max=NODE_TIMEOUT_MS_MAX,
    ),
]
Duration = Annotated[
    int,
    typer.Option(
        help="Simulated milliseconds for the idle, redis-idle and pauses scenarios; 0 uses their default.",
        min=0,
        max=_DURATION_MS_MAX,
    ),
]
Json = Annotated[bool, typer.Option("--json", help="Print JSON instead of text.")]

Without = Annotated[
    list[str] | None,
    typer.Option(help="Exclude these operations and faults; takes the same names as --only."),
]
FaultDuration = Annotated[
    int, typer.Option(help="The simulated time for which operations and faults go on.", min=1, max=600_000)
]
Timeline = Annotated[
    bool,
    typer.Option(
        "--timeline",
        help="Print a timeline of faults, tool commands, node logs and the operations on the first "
        "offending key, for each failing seed or when running a single seed.",
    ),
]
Acks = Annotated[
    str,
    typer.Option(
        metavar="auto|N",
        help="The nodes' cluster-write-acks. With auto, they also keep the default AOF settings; with a "
        "number, each seed picks those.",
    ),
]
Search = Annotated[bool, typer.Option("--search", help="Add clients that change indexes and search.")]
Archive = Annotated[
    bool,
    typer.Option("--archive", help="Add an archiver with its own faults, and restore each of its points."),
]
Brief = Annotated[bool, typer.Option("--brief", help="Print one line for each failing seed.")]


def progress[Item](items: Iterable[Item], total: int, what: str) -> Iterator[Item]:
    """Yields the items while showing a progress bar on stderr."""
    columns = (TextColumn("{task.description}"), BarColumn(), MofNCompleteColumn(), TimeElapsedColumn())
    with Progress(*columns, console=Console(stderr=True), transient=True) as bar:
        yield from bar.track(items, total, description=what)


@app.callback(invoke_without_command=True)
def sim(
    context: typer.Context,
    nodes: Nodes = 100,
    primaries: Primaries = 0,
    fanout: Fanout = 3,
    seed: Seed = 1,
    seeds: Seeds = 1,
    loss: Loss = 0.0,
    latency_ms: Latency = 1.0,
    jitter_ms: Jitter = 0.0,
    node_timeout: Timeout = 1000,
    duration_ms: Duration = 0,
    paused: Annotated[
        float,
        typer.Option(help="Fraction of nodes paused at a time in the pauses scenario.", min=1e-4, max=0.2),
    ] = PAUSED_SHARE,
    fast_failover: Annotated[
        bool, typer.Option("--fast-failover", help="Turn on the nodes' cluster-fast-failover.")
    ] = False,
    scenario: Annotated[
        str, typer.Option(help=f"A script file, or a measurement: {', '.join(MEASURES)}.")
    ] = "crash",
    as_json: Json = False,
    plot: Annotated[
        Path | None, typer.Option(help="Plot the results to this PNG file.", dir_okay=False, callback=_png)
    ] = None,
) -> None:
    """Run the deterministic cluster simulator.

    Without a subcommand, run one gossip measurement and print the median and 99th percentile over the seeds,
    or run a scenario script.
    """
    if context.invoked_subcommand is not None:
        _reject_options(context, f"has no effect here; put options after '{context.invoked_subcommand}'")
        return
    if Path(scenario).is_file():
        _reject_options(
            context, "has no effect on a script, which sets its own parameters", "scenario", "as_json"
        )
        _run_script(Path(scenario), as_json)
        return
    case = Case(nodes, primaries, fanout, seed, loss, latency_ms, jitter_ms, node_timeout, duration_ms)
    case = replace(case, fast_failover=fast_failover, paused_share=paused)
    if scenario not in MEASURES:
        raise typer.BadParameter(f"no such scenario: {scenario}", param_hint="--scenario")
    if fast_failover and scenario.startswith("redis-"):
        raise typer.BadParameter("has no effect on the model of Redis", param_hint="--fast-failover")
    if reason := invalid_reason(scenario, case):
        raise typer.BadParameter(reason, param_hint="--nodes")
    if plot is not None:
        require_matplotlib()
    cases = [replace(case, seed=seed + number) for number in range(seeds)]
    outcomes = list(progress(measured(scenario, cases), seeds, scenario))
    if plot is not None:
        save_plot(plot, f"{scenario}, {nodes} nodes", outcomes)
    if as_json:
        typer.echo(json.dumps([_outcome_json(outcome) for outcome in outcomes]))
    else:
        _show(scenario, case, outcomes)


def _reject_options(context: typer.Context, reason: str, *allowed: str) -> None:
    """Rejects any option on the command line except those in `allowed`, so that none is silently ignored."""
    for parameter in context.command.params:
        source = context.get_parameter_source(parameter.name or "")
        if source is not None and source.name == "COMMANDLINE" and parameter.name not in allowed:
            raise typer.BadParameter(reason, param_hint=parameter.opts[0])


def _reject_unknown(names: list[str] | None, known: Collection[str], option: str) -> None:
    for name in names or ():
        if name not in known:
            raise typer.BadParameter(f"'{name}' is not one of {', '.join(sorted(known))}", param_hint=option)


@app.command()
def faults(
    seeds: Seeds = 2000,
    seed: Seed = 1,
    workers: Workers = 0,
    as_json: Json = False,
) -> None:
    """Search for cluster invariant violations under random faults.

    Each seed simulates a cluster of 5 to 12 nodes. A failure is printed as a short script that --scenario can
    replay. Exits with 1 if any seed fails.
    """
    jobs = range(seed, seed + seeds)
    results = progress(run_jobs(try_seed, jobs, workers=workers), seeds, "faults")
    found = [broken for broken in results if broken is not None]
    if as_json:
        _exit_with_json(found, seeds=seeds)
    for broken in found:
        _show_broken(broken)
    say(f"{seeds} seeds, {len(found)} violated an invariant")
    raise typer.Exit(1 if found else 0)


@app.command()
def history(
    seeds: Seeds = 100,
    seed: Seed = 1,
    acks: Acks = AUTO,
    workers: Workers = 0,
    only: Annotated[list[str] | None, typer.Option(help=_ONLY.format(", ".join(_HISTORY_KINDS)))] = None,
    without: Without = None,
    shards: Annotated[
        int | None, typer.Option(help="Number of shards; by default, each seed picks one.", min=1, max=5)
    ] = None,
    search: Search = False,
    archive: Archive = False,
    duration_ms: FaultDuration = DURATION_MS,
    timeline: Timeline = False,
    brief: Brief = False,
    as_json: Json = False,
) -> None:
    """Search for lost writes and linearizability violations.

    Each seed simulates whole nodes and clients while admin operations and faults run concurrently. Exits with
    1 if any seed fails.
    """
    only = only or ["resharding" if archive else "all"]
    kinds = select(_kinds(only, _HISTORY_KINDS, "--only"), _kinds(without, _HISTORY_KINDS, "--without"))
    kinds |= {kind for kind, is_added in ((SEARCH, search), (ARCHIVE, archive)) if is_added}
    number = _number_of(acks, 1000)
    work = partial(
        try_history, acks=number, kinds=kinds, shards=shards, duration_ms=duration_ms, with_timeline=timeline
    )
    found, broken = _search("history", work, range(seed, seed + seeds), workers, timeline, brief, as_json)
    lost = sum(len(outcome.appends.lost) for outcome in found)
    if as_json:
        _exit_with_json(broken, seeds=seeds, acks=AUTO if number is None else number, lost=lost)
    operations = sum(outcome.operations for outcome in found)
    acknowledged = sum(outcome.appends.acknowledged for outcome in found)
    say(f"{seeds} seeds with cluster-write-acks {acks}: {operations} operations")
    if struck := Counter(step for outcome in found for step in outcome.struck_steps):
        counts = ", ".join(f"{step} {struck[step]}" for step in MIGRATION_STEPS)
        say(f"Faults and failovers aimed at steps of atomic migrations: {counts}")
    _show_hits("Faults aimed at events", sum((Counter(each.hits) for each in found), Counter[str]()))
    if checked := sum(outcome.checked_liveness for outcome in found):
        say(f"Primaries that had to be replaced while they stayed down: {checked}")
    say(f"{acknowledged} acknowledged appends; {lost} lost; {len(broken)} seeds failed")
    raise typer.Exit(1 if broken else 0)


@app.command()
def autopilot(
    seeds: Seeds = 100,
    seed: Seed = 1,
    acks: Acks = AUTO,
    workers: Workers = 0,
    only: Annotated[list[str] | None, typer.Option(help=_ONLY.format(", ".join(_AUTOPILOT_KINDS)))] = None,
    without: Without = None,
    unsharded: Annotated[
        bool, typer.Option("--unsharded", help="Simulate unsharded clusters of three and five voters.")
    ] = False,
    one_address: Annotated[
        bool, typer.Option("--one-address", help="Add plain clients that pipeline through standalone-port.")
    ] = False,
    search: Search = False,
    archive: Archive = False,
    duration_ms: FaultDuration = AUTOPILOT_DURATION_MS,
    timeline: Timeline = False,
    brief: Brief = False,
    as_json: Json = False,
) -> None:
    """Search for violated invariants in self-managing clusters.

    Each seed simulates whole nodes that found a cluster, and keep its shape through operations and faults
    while clients use it. Exits with 1 if any seed fails.
    """
    kinds = select(
        _kinds(only, _AUTOPILOT_KINDS, "--only"),
        _kinds(without, _AUTOPILOT_KINDS, "--without"),
        AUTOPILOT_GROUPS,
    )
    kinds |= {kind for kind, is_added in ((SEARCH, search), (ARCHIVE, archive)) if is_added}
    if search and unsharded:
        raise typer.BadParameter("needs a sharded cluster", param_hint="--search")
    if (number := _number_of(acks, 2)) == 0 and (search or one_address):
        raise typer.BadParameter("--search and --one-address need write acks", param_hint="--acks")
    work = partial(
        try_autopilot,
        acks=number,
        unsharded=unsharded,
        one_address=one_address,
        kinds=kinds,
        duration_ms=duration_ms,
        with_timeline=timeline,
    )
    found, broken = _search("autopilot", work, range(seed, seed + seeds), workers, timeline, brief, as_json)
    steps = sum((Counter(outcome.steps) for outcome in found), Counter[str]())
    hits = sum((Counter(outcome.hits) for outcome in found), Counter[str]())
    if as_json:
        _exit_with_json(broken, seeds=seeds, steps=steps, hits=hits)
    _show_coverage(steps, hits)
    operations = sum(outcome.operations for outcome in found)
    say(f"{seeds} seeds, {operations} checked client operations; {len(broken)} seeds failed")
    raise typer.Exit(1 if broken else 0)


@app.command()
def growth(
    seeds: Seeds = 100,
    seed: Seed = 1,
    workers: Workers = 0,
    only: Annotated[list[str] | None, typer.Option(help=_ONLY.format(", ".join(GROWTH_KINDS)))] = None,
    duration_ms: FaultDuration = GROWTH_DURATION_MS,
    timeline: Timeline = False,
    brief: Brief = False,
    as_json: Json = False,
) -> None:
    """Search for lost keys in clusters that grow and shrink.

    Each seed founds one shard, spreads some databases over more shards during faults, and may go back. Every
    point of its archive is restored. Exits with 1 if any seed fails.
    """
    kinds = frozenset(_kinds(only, GROWTH_KINDS, "--only") or GROWTH_KINDS)
    work = partial(try_growth, kinds=kinds, duration_ms=duration_ms, with_timeline=timeline)
    found, broken = _search("growth", work, range(seed, seed + seeds), workers, timeline, brief, as_json)
    hits = sum((Counter(outcome.hits) for outcome in found), Counter[str]())
    if as_json:
        _exit_with_json(broken, seeds=seeds, hits=hits)
    _show_hits("Aimed faults", hits)
    operations = sum(outcome.operations for outcome in found)
    say(f"{seeds} seeds, {operations} checked client operations; {len(broken)} seeds failed")
    raise typer.Exit(1 if broken else 0)


@app.command()
def pairs(
    seeds: Seeds = 100,
    seed: Seed = 1,
    workers: Workers = 0,
    only: Annotated[
        list[str] | None,
        typer.Option(help=f"Use only these kinds of sickness (comma-separated): {', '.join(PAIR_KINDS)}."),
    ] = None,
    timeline: Timeline = False,
    brief: Brief = False,
    as_json: Json = False,
) -> None:
    """Check that cluster-sick-failover does no harm.

    Each seed makes one, some or all nodes sick, once with the directive and once without. It fails if data is
    lost or wrong, or if the directive adds more than a node timeout without service. Exits with 1 if any seed
    fails.
    """
    kinds = tuple(_kinds(only, PAIR_KINDS, "--only")) or PAIR_KINDS
    work = partial(try_pair, kinds=kinds, with_timeline=timeline)
    found, broken = _search("pairs", work, range(seed, seed + seeds), workers, timeline, brief, as_json)
    hits = sum((Counter(pair.on.hits) for pair in found), Counter[str]())
    if as_json:
        _exit_with_json(broken, seeds=seeds, hits=hits)
    _show_hits("Runs with the directive that had", hits)
    _show_service(found)
    acknowledged = sum(pair.on.appends.acknowledged for pair in found)
    say(f"{seeds} pairs, {acknowledged} checked writes; {len(broken)} seeds failed")
    raise typer.Exit(1 if broken else 0)


@app.command()
def verdicts(
    seeds: Seeds = 200,
    seed: Seed = 1,
    workers: Workers = 0,
    only: Annotated[list[str] | None, typer.Option(help=_ONLY.format(", ".join(VERDICT_KINDS)))] = None,
    timeline: Timeline = False,
    brief: Brief = False,
    as_json: Json = False,
) -> None:
    """Check the answers of `status --check` and `status --can-stop`.

    Each seed leaves random faults in place. It fails if a slot stays unwritable although no operator is said
    to be needed, or if a permitted stop loses a write or a slot. Exits with 1 if any seed fails.
    """
    kinds = tuple(_kinds(only, VERDICT_KINDS, "--only")) or VERDICT_KINDS
    work = partial(try_verdicts, kinds=kinds, with_timeline=timeline)
    found, broken = _search("verdicts", work, range(seed, seed + seeds), workers, timeline, brief, as_json)
    hits = sum((Counter(outcome.hits) for outcome in found), Counter[str]())
    if as_json:
        _exit_with_json(broken, seeds=seeds, hits=hits)
    for name, count in sorted(hits.items()):
        say(f"{count:>7} {name}")
    say(f"{seeds} seeds; {len(broken)} failed")
    raise typer.Exit(1 if broken else 0)


def _exit_with_json(broken: Sequence[HistoryOutcome | Pair | SeedFailure], **totals: object) -> NoReturn:
    details = [asdict(each) | ({"reason": each.reason} if isinstance(each, Pair) else {}) for each in broken]
    typer.echo(json.dumps(totals | {"broken": details}))
    raise typer.Exit(1 if broken else 0)


def _show_service(found: list[Pair]) -> None:
    table = Table("", "pairs", "mean, on", "mean, off", "most added", title="node timeouts without service")
    for kind in PAIR_KINDS:
        rows = [
            [
                max(times.values(), default=0) / pair.plan.timeout_ms
                for times in (pair.on.unserved_ms, pair.off.unserved_ms, pair.extra_ms)
            ]
            for pair in found
            if pair.plan.kind == kind
        ]
        if rows:
            on, off, extra = zip(*rows, strict=True)
            table.add_row(kind, *map(format_figure, (len(rows), mean(on), mean(off), max(extra))))
    out.print(table)


def _show_coverage(steps: Counter[str], hits: Counter[str]) -> None:
    table = Table(
        "step", "count", *TRANSITIONS, title="steps, and faults of the coordinator at each transition"
    )
    others = hits.copy()
    for kind in StepKind:
        counts = [steps[kind.name], *(others.pop(f"{kind.name} {each}", 0) for each in TRANSITIONS)]
        table.add_row(kind.name, *map(str, counts))
    out.print(table)
    _show_hits("Other faults", others)


def _show_hits(title: str, hits: Counter[str]) -> None:
    groups: dict[str, list[str]] = {title: [], "Search": [], "Growth": [], "Archive": []}
    for name, count in sorted(hits.items()):
        short = name.removeprefix("archive: ").removeprefix("growth: ")
        prefix = title if short == name else name.partition(":")[0].title()
        label = "Search" if name.startswith("queries") else prefix
        groups[label].append(f"{short} {count}")
    say(*(f"{label}: {', '.join(counts)}" for label, counts in groups.items() if counts))


def _search[Found: HistoryOutcome | Pair](
    name: str,
    work: Callable[[int], Found],
    seeds: range,
    workers: int,
    timeline: bool,
    brief: bool,
    as_json: bool,
) -> tuple[list[Found], list[Found]]:
    """Runs the seeds and, except for JSON, prints the failures. Returns all outcomes, and the failed ones."""
    results, found = run_jobs(work, seeds, workers=workers), []
    for outcome in results if brief and not as_json else progress(results, len(seeds), name):
        found.append(outcome)
        if outcome.is_broken and brief and not as_json:
            typer.echo(f"seed {outcome.seed}: {outcome.reason}")
    found.sort(key=lambda outcome: outcome.seed)
    broken = [outcome for outcome in found if outcome.is_broken]
    if not (brief or as_json):
        for outcome in found if timeline and len(seeds) == 1 else broken:
            _show_outcome(outcome)
    return found, broken


def _number_of(acks: str, most: int) -> int | None:
    if acks != AUTO and not (acks.isdecimal() and int(acks) <= most):
        raise typer.BadParameter(f"must be auto, or a number from 0 to {most}", param_hint="--acks")
    return None if acks == AUTO else int(acks)


def _kinds(values: list[str] | None, known: Collection[str], option: str) -> list[str]:
    names = [name for text in values or () for name in text.split(",")]
    _reject_unknown(names, known, option)
    return names


def _show_outcome(outcome: HistoryOutcome | Pair, variant: str = "") -> None:
    if isinstance(outcome, Pair):
        _show_outcome(outcome.on, ", on")
        _show_outcome(outcome.off, ", off")
        typer.echo(f"{outcome.plan}\n{outcome.reason}")
        return
    out.rule(f"seed {outcome.seed}{variant}")
    say(outcome.reason)
    if outcome.timeline:
        typer.echo("\n".join(outcome.timeline))
        return
    for line in outcome.trouble:
        say(line)
    for key, operations in outcome.wrong.items():
        say(f"---- {key}")
        for line in operations:
            say(line)


def _show_broken(broken: SeedFailure) -> None:
    out.rule(f"seed {broken.seed}")
    for line in (broken.reason, "", *broken.script, "----", *broken.log[-40:]):
        say(line)


@app.command()
def power_cuts(
    seeds: Seeds = 500,
    seed: Seed = 1,
    workers: Workers = 0,
    appendfsync: Annotated[
        list[str] | None, typer.Option(help="Test only this policy: always or everysec. Repeatable.")
    ] = None,
    as_json: Json = False,
) -> None:
    """Check AOF durability under simulated power cuts.

    Each seed cuts the power several times under write load, and checks that no more is lost than the
    appendfsync policy allows. Exits with 1 if any seed fails.
    """
    _reject_unknown(appendfsync, POLICIES, "--appendfsync")
    jobs = [(number, policy) for policy in appendfsync or POLICIES for number in range(seed, seed + seeds)]
    found = list(progress(run_jobs(try_power_cuts, jobs, workers=workers), len(jobs), "power cuts"))
    broken = sorted((each for each in found if each.broken), key=lambda each: (each.policy, each.seed))
    if as_json:
        typer.echo(json.dumps([asdict(outcome) for outcome in found]))
    else:
        for outcome in broken:
            say(f"{outcome.policy}, seed {outcome.seed}: {outcome.broken}")
        for policy in appendfsync or POLICIES:
            of_policy = [outcome for outcome in found if outcome.policy == policy]
            acknowledged = sum(each.acknowledged for each in of_policy)
            lost = sum(each.lost for each in of_policy)
            failed = sum(bool(each.broken) for each in of_policy)
            say(
                f"{policy}: {len(of_policy)} seeds, {acknowledged} writes acknowledged, {lost} lost; "
                f"{failed} seeds failed"
            )
    raise typer.Exit(1 if broken else 0)


def _run_script(path: Path, as_json: bool) -> None:
    """Runs a simulator script file, printing its output on stdout and its failures on stderr."""
    try:
        result = play(path)
    except ScriptError as error:
        print_error(str(error))
        raise typer.Exit(2) from error
    if as_json:
        as_dict = {"printed": result.printed, "as_expected": not result.failures, "trouble": result.failures}
        typer.echo(json.dumps(as_dict))
    else:
        for line in result.printed:
            say(line)
    for line in result.failures:
        print_error(line)
    if result.failures:
        raise typer.Exit(1)


@app.command()
def figures(
    nodes: Annotated[
        list[int] | None,
        typer.Option(help="Measure only this cluster size. Repeatable.", min=2, max=NODES_MAX),
    ] = None,
    seeds: Annotated[
        int, typer.Option(help="Number of seeds; 0 uses each cluster size's default.", min=0, max=_SEEDS_MAX)
    ] = 0,
    seed: Seed = 1,
    fanout: Fanout = 3,
    measure: Annotated[
        list[str] | None, typer.Option(help="Run only this measurement, such as crash. Repeatable.")
    ] = None,
    workers: Workers = 0,
    plots: Annotated[
        Path | None,
        typer.Option(
            help="Write a PNG plot of each measurement to this directory.", exists=True, file_okay=False
        ),
    ] = None,
    as_json: Json = False,
) -> None:
    """Measure gossip performance and compare it with its goals.

    A full run, with all cluster sizes and their default seeds, takes hours.
    """
    found: list[GoalResult] = []
    chosen_sizes = nodes or sizes()
    _reject_unknown(measure, {goal.measure for size in chosen_sizes for goal in goals_at(size)}, "--measure")
    if plots is not None:
        require_matplotlib()
    bar = Progress(
        TextColumn("{task.description}"), TimeElapsedColumn(), console=Console(stderr=True), transient=True
    )
    with bar:
        task = bar.add_task("measures")
        for size in chosen_sizes:
            case = Case(nodes=size, fanout=fanout, seed=seed)
            done = 0
            for item in measure_goals(case, seeds, measure or (), workers or None):
                if isinstance(item, GoalResult):
                    found.append(item)
                    done = 0
                else:
                    done += 1
                    bar.update(task, description=f"{size} nodes, {item[0]}: {done} runs done")
    if plots is not None:
        for result in found:
            name = result.goal.measure
            save_plot(plots / f"gossip-{name}-{result.nodes}.png", name, result.outcomes)
    if as_json:
        typer.echo(json.dumps([_result_json(result) for result in found]))
    else:
        _show_results(found)


def _result_json(result: GoalResult) -> dict[str, object]:
    return {
        "title": result.goal.json_title, "nodes": result.nodes, "seeds": len(result.outcomes),
        "p50": result.median, "p99": result.worst, "goal": result.goal.limits.get(result.nodes),
        "reached": result.is_reached,
    }  # fmt: skip


def _show_results(found: list[GoalResult]) -> None:
    table = Table("nodes", "", "seeds", "p50", "p99", "goal", "")
    for result in found:
        limit = result.goal.limits.get(result.nodes)
        mark = {True: "reached", False: "missed", None: ""}[result.is_reached]
        table.add_row(
            str(result.nodes), result.goal.title, str(len(result.outcomes)), format_figure(result.median),
            format_figure(result.worst), "" if limit is None else format_figure(limit), mark,
        )  # fmt: skip
    out.print(table)


def _outcome_json(outcome: Outcome) -> dict[str, object]:
    return {
        "seed": outcome.case.seed,
        "nodes": outcome.case.nodes,
        **outcome.figures,
        "bytes_by_kind": outcome.bytes_by_kind,
        "messages_by_kind": outcome.messages_by_kind,
        "times_ms": outcome.times_ms,
    }


def _show(scenario: str, case: Case, outcomes: list[Outcome]) -> None:
    table = Table("", "p50", "p99", title=f"{scenario}: {case.nodes} nodes, {len(outcomes)} seeds")
    median, worst = percentiles(outcomes, 0.5), percentiles(outcomes)
    for name in worst:
        table.add_row(name, format_figure(median[name]), format_figure(worst[name]))
    out.print(table)
    kinds = Table(
        "sent", "messages per node", "bytes per node", title=f"by message type, seed {outcomes[0].case.seed}"
    )
    first = outcomes[0]
    for kind in sorted(first.bytes_by_kind, key=lambda kind: -first.bytes_by_kind[kind]):
        kinds.add_row(
            kind,
            format_figure(first.messages_by_kind[kind] / case.nodes),
            format_figure(first.bytes_by_kind[kind] / case.nodes),
        )
    out.print(kinds)


def format_figure(value: float | None) -> str:
    """Formats a measured value for a table. None, which means that the measurement timed out, is shown as
    "never".
    """
    if value is None:
        return "never"
    return f"{value:,.0f}" if abs(value) >= 100 or value == int(value) else f"{value:,.2f}"
