"""`starling chaos`."""

from __future__ import annotations

import json
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from importlib.util import find_spec
from itertools import count
from pathlib import Path
from random import Random, SystemRandom
from typing import Annotated, Any

import typer

from starling.tools.admin.access import login_of, with_access
from starling.tools.admin.client import Access, AdminError, parse_address
from starling.tools.admin.replicas import in_sync_replicas
from starling.tools.chaos.page import read_page
from starling.tools.chaos.random_faults import careful_rounds, random_rounds
from starling.tools.chaos.run import Report, Run
from starling.tools.chaos.scenario import Step, read_scenario, rounds_of
from starling.tools.output import say
from starling.tools.testing.cluster import Cluster
from starling.tools.testing.options import Options
from starling.tools.testing.running import RunningCluster

app = typer.Typer()

_RANDOM_MINUTES = 10.0
_SHOWN_MAX = 10

Where = Annotated[
    str | None,
    typer.Argument(metavar="[HOST:PORT]", help="Any node of a cluster on this machine; else one is started."),
]


@app.command()
@with_access
def chaos(
    where: Where = None,
    is_random: Annotated[bool, typer.Option("--random", help="Make random faults.")] = False,
    scenario: Annotated[Path | None, typer.Option(help="Play the faults in this file.")] = None,
    minutes: Annotated[
        float | None,
        typer.Option(min=0, help="Go on for so long: 10 when not given, and a scenario is played once."),
    ] = None,
    seed: Annotated[
        int | None, typer.Option(help="Of random faults: the same one gives the same in the same order.")
    ] = None,
    primaries: Annotated[int, typer.Option(min=3)] = 3,
    replicas: Annotated[int, typer.Option(min=1, help="Of each primary.")] = 2,
    write_acks: Annotated[
        int, typer.Option(min=0, help="cluster-write-acks of Starling's nodes; 0 is Redis's way.")
    ] = 1,
    node_timeout_ms: Annotated[int, typer.Option(min=1, help="cluster-node-timeout.")] = 1000,
    server: Annotated[
        str, typer.Option(help="Run this in place of Starling's nodes, such as redis-server.")
    ] = "",
    as_json: Annotated[bool, typer.Option("--json", help="Print the report as JSON, and only that.")] = False,
    *,
    access: Access,
) -> None:
    """Makes faults in a cluster while clients write, and checks that nothing is lost.

    Exit code 1 if a write was lost, duplicated or resurrected, or if the cluster did not heal.
    """
    if find_spec("redis") is None:
        raise AdminError("redis-py is missing: pip install 'PATH-TO-STARLING[testing]'")
    if scenario and seed is not None:
        raise AdminError("--seed is for random faults, and --scenario says which to make")
    if (scenario and is_random) or (where and not scenario and not is_random):
        raise AdminError("say which faults to make: either --scenario FILE or --random")
    if not where and access != Access(login_of(None, None)):
        raise AdminError("--user, --password and --tls are for a cluster that runs already: give its address")
    options = _options(
        primaries=primaries,
        replicas=replicas,
        node_timeout_ms=node_timeout_ms,
        write_acks=write_acks,
        server=server,
    )
    found = _find(where, access, options, is_random=is_random) if where else None
    tell: Callable[[str], None] = (lambda _: None) if as_json else say
    if scenario:
        rounds = _repeated(scenario, once=minutes is None)
    else:
        seed = SystemRandom().randrange(1_000_000) if seed is None else seed
        minutes = _RANDOM_MINUTES if minutes is None else minutes
        size = primaries * (replicas + 1)
        drawn = careful_rounds(Random(seed)) if found else random_rounds(Random(seed), size)
        rounds = (read_scenario(lines) for lines in drawn)
        tell(f"random faults of --seed {seed}")
    if minutes is not None:
        rounds = _until(rounds, 60 * minutes)
    folder = Path(tempfile.mkdtemp(prefix="starling-chaos-"))
    cluster = found or Cluster(folder, options)
    report, is_stopped = _play(folder, cluster, rounds, tell, is_lenient=scenario is None)
    _conclude(report, folder, seed, as_json=as_json, is_stopped=is_stopped)


def _conclude(report: Report, folder: Path, seed: int | None, *, as_json: bool, is_stopped: bool) -> None:
    kept = "" if report.is_good else str(folder)
    if not kept:
        shutil.rmtree(folder)
    if as_json:
        sys.stdout.write(json.dumps({"seed": seed, **report.as_json(), "logs": kept}) + "\n")
    else:
        _show(report, kept)
    if is_stopped or kept:
        raise typer.Exit(130 if is_stopped else 1)


def _options(**given: Any) -> Options:
    try:
        return Options(**given)
    except ValueError as error:
        name, _, reason = str(error).partition(" ")
        raise AdminError(f"--{name.replace('_', '-')} {reason}") from error


def _find(where: str, access: Access, options: Options, *, is_random: bool) -> RunningCluster:
    """The cluster at an address. Raises AdminError where it can't be harmed as was asked."""
    # The other verbs need not wait for psutil.
    from starling.tools.testing.existing import find_cluster

    if options != Options():
        raise AdminError(f"{where} runs already: options that say how to start a cluster are not for it")
    cluster = find_cluster(parse_address(where), access)
    with closing(cluster):
        cluster.wait_ok()
        if is_random and (
            alone := [node for node in cluster.primaries() if not in_sync_replicas(node.admin)]
        ):
            raise AdminError(f"{alone[0]} has no replica: random faults would cost it its data")
    return cluster


@contextmanager
def _borrowed(cluster: RunningCluster, run: Run, tell: Callable[[str], None]) -> Iterator[None]:
    """However a run ends, the nodes of somebody else's cluster run again, without the keys of our clients."""
    tell("Keys that are only in memory are lost where a primary starts again before it has been replaced.")
    with closing(cluster):
        try:
            yield
        finally:
            tell("Healing the cluster. Ctrl-C now leaves its dead nodes dead, and our clients' keys in it.")
            cluster.heal()
            run.clear()


def _repeated(path: Path, *, once: bool) -> Iterator[Sequence[Step]]:
    try:
        is_page = path.suffix == ".md"
        steps = read_page(path).steps if is_page else read_scenario(path.read_text().splitlines())
        rounds = rounds_of(steps)
    except AdminError as error:
        raise AdminError(f"{path}: {error}") from error
    return (steps for _ in (range(1) if once else count()) for steps in rounds)


def _until(rounds: Iterator[Sequence[Step]], seconds: float) -> Iterator[Sequence[Step]]:
    """Those that begin within this time, and at least one."""
    end_s = time.monotonic() + seconds
    for steps in rounds:
        yield steps
        if time.monotonic() > end_s:
            return


def _play(
    folder: Path,
    cluster: RunningCluster,
    rounds: Iterator[Sequence[Step]],
    tell: Callable[[str], None],
    *,
    is_lenient: bool,
) -> tuple[Report, bool]:
    """The report, and whether Ctrl-C has ended it early."""
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    run = Run(cluster, tell, is_lenient=is_lenient)
    is_stopped = False
    try:
        with cluster if isinstance(cluster, Cluster) else _borrowed(cluster, run, tell):
            run.play(rounds)
    except KeyboardInterrupt:
        is_stopped = True
    except (AdminError, OSError) as error:
        run.report.failure = str(error)
    if not run.report.is_good:
        (folder / "journal.txt").write_text(cluster.journal.text(sys.maxsize) + "\n")
    if run.histories:
        texts = ["\n".join(lines) for lines in run.histories.values()]
        (folder / "histories.txt").write_text("\n\n".join(texts) + "\n")
    return run.report, is_stopped


def _show(report: Report, kept: str) -> None:
    checked = f", {report.unchecked:,} of them not checked" if report.unchecked else ""
    say(f"writes acknowledged: {report.acknowledged:,}{checked}")
    say(f"writes lost:         {len(report.lost)}")
    for one in report.lost[:_SHOWN_MAX]:
        say(f"  {one}")
    others = {
        "writes duplicated:  ": report.duplicated,
        "writes resurrected: ": report.resurrected,
        "keys unreachable:   ": report.unreachable,
    }
    for title, found in others.items():
        say(f"{title} {len(found)}")
        for one in found[:_SHOWN_MAX]:
            say(f"  {one}")
    if report.slots_moved:
        say(f"slots resharded:     {report.slots_moved}, {report.slots_moved_during_faults} during faults")
    say(f"longest gap:         {report.longest_gap_s:.2f} s without a write to one of the shards")
    took = sorted(one.took_s for one in report.failovers)
    times = f", after {took[0]:.2f} to {took[-1]:.2f} s" if took else ""
    say(f"failovers:           {len(took)}{times}")
    if report.failure:
        say(f"failed:              {report.failure}")
    if kept:
        say(f"what happened is in {kept}/journal.txt, with what the nodes have logged")
