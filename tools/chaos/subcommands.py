"""The `starling chaos` subcommand."""

from __future__ import annotations

import json
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import replace
from itertools import count
from pathlib import Path
from random import Random, SystemRandom
from typing import Annotated, Any

import typer

from starling.tools.chaos.random_faults import (
    conservative_rounds,
    for_lone_primaries,
    managed_rounds,
    random_rounds,
)
from starling.tools.chaos.run import Report, Run
from starling.tools.faults.durability import default_durability
from starling.tools.faults.page import read_page
from starling.tools.faults.scenario import Step, read_scenario, read_scenario_file, rounds_of
from starling.tools.lib.client.access import login_of, with_access
from starling.tools.lib.client.connection import Access, info, key_count, parse_address
from starling.tools.lib.console.arguments import Yes, confirm_loss
from starling.tools.lib.console.output import say
from starling.tools.lib.console.units import counted
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.options import REPLICAS_MIN
from starling.tools.lib.nodes.replicas import in_sync_replicas
from starling.tools.lib.nodes.write_acks import AUTO
from starling.tools.testing.cluster import Cluster
from starling.tools.testing.network import NETWORK_FAULTS, NO_NETWORK_FAULTS, has_own_addresses
from starling.tools.testing.options import Options
from starling.tools.testing.running import RunningCluster
lazy from starling.tools.testing.existing import find_cluster

app = typer.Typer()

_RANDOM_MINUTES = 10.0
_SHOWN_MAX = 10

Where = Annotated[
    str | None,
    typer.Argument(
        metavar="[HOST:PORT]",
        help="Any node of a running cluster on this machine. If omitted, a temporary cluster is started.",
    ),
]
IsRandom = Annotated[
    bool, typer.Option("--random", help="Inject random faults (the default for a temporary cluster).")
]
ScenarioFile = Annotated[
    Path | None, typer.Option(help="Run the steps in this scenario file or Markdown page.")
]
Minutes = Annotated[
    float | None,
    typer.Option(
        min=0, help="Duration in minutes. By default, random faults run for 10 and a scenario runs once."
    ),
]
Seed = Annotated[
    int | None, typer.Option(help="Seed for random faults. The same seed repeats the same faults.")
]
WriteAcks = Annotated[
    str,
    typer.Option(
        metavar="auto|N",
        help="The nodes' cluster-write-acks. With auto, they also keep the default AOF settings. With a "
        "number, they have no AOF; 0 replicates asynchronously, like Redis.",
    ),
]
NodeTimeout = Annotated[int, typer.Option(min=1, help="The nodes' cluster-node-timeout in milliseconds.")]
Primaries = Annotated[int, typer.Option(min=1, help="Number of primaries in the temporary cluster.")]
Server = Annotated[str, typer.Option(help="Server program to run instead of Starling, such as redis-server.")]

Managed = Annotated[
    bool,
    typer.Option("--managed", help="Start a self-managing cluster, with spares for one more shard."),
]
Unsharded = Annotated[bool, typer.Option("--unsharded", help="Start a cluster of one shard, with a spare.")]


def _check_flags(
    where: object, scenario: object, seed: int | None, access: Access, *, is_random: bool
) -> None:
    if scenario and seed is not None:
        raise AdminError("--seed is for random faults and cannot be combined with --scenario")
    if (scenario and is_random) or (where and not scenario and not is_random):
        raise AdminError("choose the faults with either --scenario FILE or --random")
    if not where and access != Access(login_of(None, None)):
        raise AdminError("--user, --password and --tls require the address of a running cluster")


@app.command()
@with_access
def chaos(
    where: Where = None,
    is_random: IsRandom = False,
    scenario: ScenarioFile = None,
    minutes: Minutes = None,
    seed: Seed = None,
    primaries: Primaries = 3,
    replicas: Annotated[int, typer.Option(min=0, help="Number of replicas per primary.")] = 2,
    write_acks: WriteAcks = AUTO,
    node_timeout_ms: NodeTimeout = 1000,
    server: Server = "",
    managed: Managed = False,
    unsharded: Unsharded = False,
    as_json: Annotated[bool, typer.Option("--json", help="Print only the final report, as JSON.")] = False,
    yes: Yes = False,
    *,
    access: Access,
) -> None:
    """Inject faults into a cluster while clients write, and check that no write is lost.

    Exits with 1 if a write was lost, duplicated or resurrected, or if the cluster did not heal.
    """
    _check_flags(where, scenario, seed, access, is_random=is_random)
    is_single = unsharded or primaries == 1
    options = _options(
        primaries=primaries,
        replicas=replicas,
        node_timeout_ms=node_timeout_ms,
        write_acks=int(write_acks) if write_acks.isdecimal() else write_acks,
        server=server,
        **(_managed_options(replicas, node_timeout_ms, unsharded=is_single) if managed or unsharded else {}),
    )
    if where and options != Options(write_acks="auto"):
        raise AdminError(f"{where} is already running, so options for starting a cluster do not apply")
    if write_acks == AUTO and not server:
        options = replace(options, directives={**options.directives, **default_durability()})
    found = _find(where, access, is_random=is_random) if where else None
    if not (scenario or (options.can_elect and replicas)):
        raise AdminError(
            "random faults need 3 primaries with replicas: give a smaller cluster --managed or a --scenario"
        )
    log: Callable[[str], None] = (lambda _: None) if as_json else say
    if scenario:
        rounds = _repeated(scenario, once=minutes is None)
    else:
        seed = SystemRandom().randrange(1_000_000) if seed is None else seed
        minutes = _RANDOM_MINUTES if minutes is None else minutes
        rounds = (read_scenario(lines) for lines in _random_rounds(Random(seed), found, options, log))
        log(f"random faults with --seed {seed}")
    if minutes is not None:
        rounds = _until(rounds, 60 * minutes)
    if found:
        confirm_loss(_keys_at_risk(found), "Inject faults into this cluster?", yes)
    folder = Path(tempfile.mkdtemp(prefix="starling-chaos-"))
    cluster = found or Cluster(folder, options)
    report, is_stopped = _play(folder, cluster, rounds, log, is_lenient=scenario is None)
    _conclude(report, folder, seed, as_json=as_json, is_stopped=is_stopped)


def _managed_options(replicas: int, node_timeout_ms: int, *, unsharded: bool) -> dict[str, Any]:
    if unsharded and replicas < REPLICAS_MIN:
        raise AdminError(
            f"--unsharded needs at least {REPLICAS_MIN} replicas, or no majority survives a fault"
        )
    # Some faults last longer than this delay, so that nodes are also replaced and return after their removal.
    directives = {"cluster-replace-after-ms": 3 * node_timeout_ms}
    return {"spares": 1 if unsharded else replicas + 1, "unsharded": unsharded, "directives": directives}


def _random_rounds(
    random: Random, found: RunningCluster | None, options: Options, log: Callable[[str], None]
) -> Iterator[list[str]]:
    if found:
        return conservative_rounds(random, moves_slots=len(found.primaries()) > 1)
    size = options.shards * (options.replicas + 1) + options.spares
    drawn = managed_rounds(random, options.shards) if options.managed else random_rounds(random, size)
    if options.write_acks == AUTO:
        drawn = map(for_lone_primaries, drawn)
    if has_own_addresses(size):
        return drawn
    log(NO_NETWORK_FAULTS)
    return ([line for line in lines if line.split()[0] not in NETWORK_FAULTS] for lines in drawn)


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


def _options(**values: Any) -> Options:
    try:
        return Options(**values)
    except ValueError as error:
        name, _, reason = str(error).partition(" ")
        raise AdminError(f"--{name.replace('_', '-')} {reason}") from error


def _find(where: str, access: Access, *, is_random: bool) -> RunningCluster:
    """Attaches to the running cluster at `where`.

    Raises AdminError if random faults could destroy the data of a primary that has no replica.
    """
    cluster = find_cluster(parse_address(where), access)
    with closing(cluster):
        cluster.wait_ok()
        if is_random and (
            unreplicated := [node for node in cluster.primaries() if not in_sync_replicas(node.admin)]
        ):
            raise AdminError(f"{unreplicated[0]} has no replica: random faults would destroy its data")
    return cluster


def _keys_at_risk(cluster: RunningCluster) -> list[str]:
    with closing(cluster):
        keys = sum(key_count(info(node.admin)) for node in cluster.primaries())
    risk = "Killing its nodes loses those that are neither saved nor on a replica that takes over."
    return [f"The cluster has {counted(keys, 'key')}. {risk}"] if keys else []


@contextmanager
def _restored_afterwards(cluster: RunningCluster, run: Run, log: Callable[[str], None]) -> Iterator[None]:
    """Undoes the faults in a user's cluster and deletes the test keys, however the run ends."""
    with closing(cluster):
        try:
            yield
        finally:
            log("Healing the cluster. Ctrl-C now would leave killed nodes down and test keys in place.")
            cluster.heal()
            run.clear()


def _repeated(path: Path, *, once: bool) -> Iterator[Sequence[Step]]:
    try:
        is_page = path.suffix.lower() == ".md"
        steps = read_page(path).steps if is_page else read_scenario_file(path)
        rounds = rounds_of(steps)
    except AdminError as error:
        raise AdminError(f"{path}: {error}") from error
    return (steps for _ in (range(1) if once else count()) for steps in rounds)


def _until(rounds: Iterator[Sequence[Step]], seconds: float) -> Iterator[Sequence[Step]]:
    """Passes on `rounds` (lists of scenario steps) until `seconds` have passed, and always at least one."""
    end_s = time.monotonic() + seconds
    for steps in rounds:
        yield steps
        if time.monotonic() > end_s:
            return


def _play(
    folder: Path,
    cluster: RunningCluster,
    rounds: Iterator[Sequence[Step]],
    log: Callable[[str], None],
    *,
    is_lenient: bool,
) -> tuple[Report, bool]:
    """Runs the chaos test. Returns its report, and whether Ctrl-C stopped it early.

    After a failure, the event log and the operations on the inconsistent keys are written to `folder`.
    """
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    run = Run(cluster, log, is_lenient=is_lenient)
    is_stopped = False
    try:
        with cluster if isinstance(cluster, Cluster) else _restored_afterwards(cluster, run, log):
            run.play(rounds)
    except KeyboardInterrupt:
        is_stopped = True
    except (AdminError, OSError) as error:
        run.report.failure = str(error)
    if not run.report.is_good:
        (folder / "journal.txt").write_text(cluster.event_log.text(sys.maxsize) + "\n")
    if run.histories:
        texts = ["\n".join(lines) for lines in run.histories.values()]
        (folder / "histories.txt").write_text("\n\n".join(texts) + "\n")
    return run.report, is_stopped


def _show(report: Report, kept: str) -> None:
    checked = f", {report.unchecked:,} of them not checked" if report.unchecked else ""
    say(f"writes acknowledged: {report.acknowledged:,}{checked}")
    anomalies = {
        "writes lost:        ": report.lost,
        "writes duplicated:  ": report.duplicated,
        "writes resurrected: ": report.resurrected,
        "keys unreachable:   ": report.unreachable,
    }
    for title, found in anomalies.items():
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
        say(f"faults and node logs: {kept}/journal.txt")
