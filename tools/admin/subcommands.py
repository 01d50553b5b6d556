"""The admin subcommands of `starling`, which work with any Redis Cluster.

This module only parses arguments and prints results; the other modules of the package do the work.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing, suppress
from functools import cache, partial
from typing import Annotated

import typer
from rich.table import Table

from starling.tools.admin import losses
from starling.tools.admin.ensure import ensure_cluster
from starling.tools.admin.hot_output import json_text, print_report
from starling.tools.admin.verbatim import CallCommand
from starling.tools.lib.autopilot.growth import spread_option
from starling.tools.lib.autopilot.manual_changes import AutopilotInfo, require_no_founders
from starling.tools.lib.client.access import with_access
from starling.tools.lib.client.connection import (
    Access,
    Client,
    Clients,
    ServerError,
    UnreachableError,
    parse_address,
    show,
)
from starling.tools.lib.client.waiting import when_loaded
from starling.tools.lib.console.advice import complete_message
from starling.tools.lib.console.arguments import EntryNode, Yes, confirm, confirm_loss
from starling.tools.lib.console.interrupts import if_unfinished
from starling.tools.lib.console.output import out, print_data, print_error, say
from starling.tools.lib.console.progress import RepairProgress
from starling.tools.lib.console.units import counted, parse_bytes
from starling.tools.lib.errors import AdminError, WaitTimeoutError
from starling.tools.lib.health.advice import slow_failover
from starling.tools.lib.health.check import Health
from starling.tools.lib.health.check import check as check_cluster
from starling.tools.lib.health.findings import Severity, worst
from starling.tools.lib.health.joining_drift import differences
from starling.tools.lib.health.output import check_lines
from starling.tools.lib.health.reading import read_findings
from starling.tools.lib.members import membership
from starling.tools.lib.members.form import form, require_empty, resolve
from starling.tools.lib.migration import lost_shards, plan
from starling.tools.lib.migration.conflicts import ConflictError, OnConflict
from starling.tools.lib.migration.fix import fix as fix_cluster
from starling.tools.lib.migration.move import Method
from starling.tools.lib.migration.resharding import (
    Measure,
    MoveOptions,
    pinned_slots,
    plan_rebalance,
    run_moves,
    wait_for_agreement,
)
from starling.tools.lib.migration.transfer import BATCH_KEYS
from starling.tools.lib.monitoring.events import TIMEOUT_S, EventReader, stream_events
from starling.tools.lib.monitoring.hot import find_hot_spots
from starling.tools.lib.monitoring.sharding import find_nodes, read_report
from starling.tools.lib.monitoring.timeline import EventFormatter, describe_event
from starling.tools.lib.nodes.keyspace import database_sizes
from starling.tools.lib.nodes.migrations import cancel_failing, cluster_migrations
from starling.tools.lib.nodes.slots import SLOT_COUNT, show_ranges
from starling.tools.lib.nodes.standalone import member_address
from starling.tools.lib.nodes.topology import Cluster, Member, read_view
lazy from starling.tools.admin.data_check.run import check_data

app = typer.Typer()

MoveMethod = Annotated[
    Method,
    typer.Option(help="Move slots atomically or key by key. `auto` moves them atomically if both nodes can."),
]
MaxBandwidth = Annotated[
    str,
    typer.Option(metavar="BYTES", help="Bytes per second, such as 10mb. 0 means no limit."),
]
SlotsAtOnce = Annotated[
    int | None,
    typer.Option(
        min=1,
        help="How many slots move together. By default, up to 512 MB atomically or 32 slots key by key.",
    ),
]
DryRun = Annotated[bool, typer.Option("--dry-run", help="Show the plan and change nothing.")]

_MEET_TIMEOUT_S = 30.0
"""How long `starling create` waits for CLUSTER MEET. It allows for a second handshake: a node drops the first
after cluster-node-timeout, usually 15 s.
"""
_WEIGHT_MAX = 1_000_000
_SECONDS_MAX = 3600


def _connect(where: str, access: Access, timeout_s: float = 5.0, *, allows_errors: bool = False) -> Cluster:
    """Reads the cluster's topology. Progress goes to stderr, because programs may read stdout."""
    return Cluster(
        parse_address(where), access, timeout_s=timeout_s, report=print_error, allows_errors=allows_errors
    )


def _require_healthy(cluster: Cluster) -> None:
    """Prints the findings and raises AdminError if the slots fail their check, because slots cannot be moved
    safely then.
    """
    health = _check(cluster)
    if not health.is_healthy:
        say(*health.lines())
        raise AdminError("the cluster check failed; `starling fix` may help. Nothing was changed")


def _check(cluster: Cluster) -> Health:
    return check_cluster(cluster, cluster_migrations(cluster))


@app.command()
@with_access
def check(
    where: EntryNode,
    data: Annotated[
        bool, typer.Option("--data", help="Compare each replica's data with its primary's.")
    ] = False,
    repair: Annotated[
        bool,
        typer.Option("--repair", help="Like --data, and resync the replicas that differ, after asking."),
    ] = False,
    timeout: Annotated[
        int,
        typer.Option(
            min=1,
            max=_SECONDS_MAX,
            metavar="SECONDS",
            help="How long --data waits for a node that is silent, syncing or failing over.",
        ),
    ] = 30,
    yes: Yes = False,
    *,
    access: Access,
) -> None:
    """List the findings about a Starling, Redis or Valkey cluster, each with its remedy.

    Exits with code 1 if a finding is critical or an error: for example, if the nodes disagree on the slots, a
    slot is open or not covered, a primary needs an operator, or a replica cannot sync. As in redis-cli, open
    slots and members that do not answer are labeled [WARNING], although they are errors.

    With --data, it checks the data instead of the slots, also of a primary without cluster mode. Clients can
    keep writing. It names the keys that differ, and exits with code 1 if a replica differs or could not be
    compared.
    """
    if data or repair:
        confirm_repair = partial(confirm_loss, yes=yes) if repair else None
        raise typer.Exit(0 if check_data(parse_address(where), access, timeout, confirm_repair) else 1)
    access = access.to_any_release()
    with closing(Client(parse_address(where), access)) as client:
        with suppress(ServerError):  # This waits while the node loads its data. A BUSY one is a finding.
            read_view(client, print_error)
        report, findings = read_findings(client, access, allows_redis=True)
    say(*check_lines(report, findings))
    raise typer.Exit(int(worst(findings) >= Severity.ERROR))


@app.command()
@with_access
def info(where: EntryNode, *, access: Access) -> None:
    """Show the number of keys, slots and replicas of each primary."""
    with closing(_connect(where, access)) as cluster:
        table = Table("primary", "id", "keys", "slots", "replicas")
        total, spares = 0, AutopilotInfo(cluster).spares()
        primaries = [member for member in cluster.primaries if member not in spares]
        for member in sorted(primaries, key=lambda one: one.address):
            keys = sum(database_sizes(cluster.client(member)).values())
            total += keys
            replicas = len(cluster.replicas_of(member))
            table.add_row(
                show(member.address), member.id[:8], str(keys), str(len(member.slots)), str(replicas)
            )
    out.print(table)
    say(
        f"{total} keys in {len(primaries)} primaries"
        + (f"; {counted(len(spares), 'spare')}" if spares else "")
    )


@app.command()
@with_access
def events(
    where: EntryNode,
    follow: Annotated[
        bool, typer.Option("--follow", "-f", help="Keep printing new events until Ctrl-C.")
    ] = False,
    as_json: Annotated[bool, typer.Option("--json", help="Print one JSON object per event.")] = False,
    *,
    access: Access,
) -> None:
    """Show cluster events: failures, elections and slot moves (Starling nodes only)."""
    formatter = EventFormatter()
    with closing(_connect(where, access, TIMEOUT_S)) as cluster, suppress(KeyboardInterrupt):
        reader = EventReader(cluster)
        for event in stream_events(reader, follow=follow):
            text = describe_event(event, reader.names)
            say(*([event.as_json(text)] if as_json else formatter.lines(event, text)))


@app.command()
@with_access
def create(
    nodes: Annotated[
        list[str],
        typer.Argument(metavar="HOST:PORT...", help="The empty nodes to form the cluster from."),
    ],
    replicas: Annotated[int, typer.Option(min=0, help="Number of replicas per primary.")] = 0,
    secret: Annotated[
        bool,
        typer.Option(
            "--secret", help="Protect the cluster bus with a new random cluster-secret (Starling nodes only)."
        ),
    ] = False,
    ensure: Annotated[
        bool,
        typer.Option(
            "--ensure",
            help="Wait for the nodes to start, finish an interrupted create, and leave an existing cluster "
            "as it is. Implies --yes.",
        ),
    ] = False,
    yes: Yes = False,
    *,
    access: Access,
) -> None:
    """Create a cluster from empty nodes.

    Replicas are placed on a different host than their primary where possible.
    """
    if ensure:
        if secret:
            raise AdminError("--ensure and --secret are mutually exclusive: set cluster-secret on the nodes")
        ensure_cluster([parse_address(node) for node in nodes], replicas, access, say)
        return
    # Resolve the names first, so that a host with two names counts as one host.
    assignments = plan.assign_roles([resolve(parse_address(node)) for node in nodes], replicas)
    clients = {one.address: Client(one.address, access) for one in assignments}
    require_no_founders(clients.values())
    for client in clients.values():
        require_empty(client, print_error)
    _show_roles(assignments)
    say(*differences(clients.values()))
    confirm("Form this cluster?", yes)
    if secret:
        cluster_secret = membership.new_secret()
        for client in clients.values():
            membership.set_secret(client, cluster_secret, say)
        say("All nodes have a new cluster-secret")
    with if_unfinished(f"To finish: `starling create --ensure --replicas {replicas} {' '.join(nodes)}`"):
        form(assignments, clients, meet_timeout_s=_MEET_TIMEOUT_S, report=say)
    say(*(slow_failover(clients[assignments[0].address]) if replicas else ()))
    for client in clients.values():
        client.close()
    say(f"[OK] {len(assignments)} nodes, cluster_state:ok")


def _show_roles(assignments: Sequence[plan.Assignment]) -> None:
    for one in assignments:
        role = f"replica of {show(one.primary)}" if one.primary else f"primary of slots {one.slots}"
        say(f"{show(one.address)} {role}")
        if one.primary and one.primary[0] == one.address[0]:
            say(f"[WARNING] {show(one.address)} is on the same host as its primary")


def _slot_count(text: str) -> int:
    if not (text.isdecimal() and len(text) <= 5 and 1 <= int(text) <= SLOT_COUNT):
        raise typer.BadParameter(
            f"a count of slots from 1 to {SLOT_COUNT} is expected, such as 100, not '{text}'. The lowest "
            "slots of the sources are moved"
        )
    return int(text)


@app.command()
@with_access
def reshard(
    where: EntryNode,
    to: Annotated[
        str, typer.Option("--to", help="The primary that receives the slots, as a node id or HOST:PORT.")
    ],
    slots: Annotated[
        int, typer.Option("--slots", metavar="COUNT", parser=_slot_count, help="Number of slots to move.")
    ],
    source: Annotated[
        str, typer.Option("--from", help="Comma-separated source primaries (node id or HOST:PORT), or `all`.")
    ] = "all",
    yes: Yes = False,
    pipeline: Annotated[
        int, typer.Option(min=1, help="Number of keys per MIGRATE command, when slots move key by key.")
    ] = BATCH_KEYS,
    method: MoveMethod = Method.AUTO,
    max_bandwidth: MaxBandwidth = "0",
    slots_at_once: SlotsAtOnce = None,
    dry_run: DryRun = False,
    *,
    access: Access,
) -> None:
    """Move slots and their keys to a primary while clients keep running."""
    options = MoveOptions(method, parse_bytes(max_bandwidth), slots_at_once, pipeline, dry_run)
    with closing(_connect(where, access)) as cluster:
        pinned = pinned_slots(cluster)
        if not dry_run:
            AutopilotInfo(cluster, say).allow_slot_moves()
        _require_healthy(cluster)
        target = _primary(cluster, to)
        sources = _sources(cluster, source, target)
        moves = plan.take({member.id: member.slots - pinned for member in sources}, target.id, slots)
        run_moves(cluster, moves, options, partial(confirm, yes=yes))


def _primary(cluster: Cluster, name: str) -> Member:
    member = cluster.find(name)
    if not member.is_primary:
        raise AdminError(f"{member.title} is a replica; slots belong to primaries")
    return member


def _sources(cluster: Cluster, names: str, target: Member) -> list[Member]:
    if names == "all":
        return [member for member in cluster.primaries if member.slots and member.id != target.id]
    sources = {member.id: member for member in (_primary(cluster, name) for name in names.split(","))}
    if target.id in sources:
        raise AdminError(f"{target.title} cannot give slots to itself")
    return list(sources.values())


@app.command()
@with_access
def rebalance(
    where: EntryNode,
    weight: Annotated[
        list[str] | None,
        typer.Option(
            metavar="NODE=WEIGHT",
            help="Relative share of a primary, named by node id or HOST:PORT. The default weight is 1, "
            "and 0 drains the primary. May be repeated.",
        ),
    ] = None,
    use_empty: Annotated[bool, typer.Option(help="Also give slots to primaries that own none.")] = False,
    threshold: Annotated[
        float,
        typer.Option(
            min=0, help="Do nothing unless the imbalance exceeds this percentage of an average share."
        ),
    ] = 2.0,
    by: Annotated[Measure, typer.Option(help="What to spread over the primaries.")] = Measure.SLOTS,
    seconds: Annotated[float, typer.Option(help="How long `--by load` measures the load.")] = 5.0,
    yes: Yes = False,
    method: MoveMethod = Method.AUTO,
    max_bandwidth: MaxBandwidth = "0",
    slots_at_once: SlotsAtOnce = None,
    dry_run: DryRun = False,
    *,
    access: Access,
) -> None:
    """Move slots until each primary has its share of the slots, keys, memory or load."""
    options = MoveOptions(method, parse_bytes(max_bandwidth), slots_at_once, BATCH_KEYS, dry_run)
    with closing(_connect(where, access)) as cluster:
        pinned = pinned_slots(cluster)
        autopilot = AutopilotInfo(cluster, say)
        if not dry_run:
            autopilot.allow_slot_moves()
        _require_healthy(cluster)
        given = _weights(cluster, weight or [])
        weights = {one.id: 1.0 for one in cluster.primaries if one.slots or use_empty} | given
        accounted_for = weights.keys() | {spare.id for spare in autopilot.spares()}
        if empty := [show(one.address) for one in cluster.primaries if one.id not in accounted_for]:
            say(f"[WARNING] Primaries without slots get none unless you pass --use-empty: {', '.join(empty)}")
        moves = plan_rebalance(cluster, weights, by, threshold, _duration(seconds), pinned)
        if moves:
            run_moves(cluster, moves, options, partial(confirm, yes=yes))
        else:
            unless = " without --use-empty" if empty else ""
            what = "the imbalance is" if by is Measure.SLOTS else "what moving whole slots can even out is"
            say(f"[OK] Nothing to do{unless}: {what} within {threshold:g} percent")


def _duration(seconds: float) -> float:
    if not 0 < seconds <= _SECONDS_MAX:  # This also rejects NaN.
        raise AdminError(f"--seconds must be above 0 and at most {_SECONDS_MAX}")
    return seconds


def _weights(cluster: Cluster, specs: list[str]) -> dict[str, float]:
    found: dict[str, float] = {}
    for text in specs:
        name, _, number = text.rpartition("=")
        try:
            found[_primary(cluster, name).id] = float(number)
        except ValueError as error:
            raise AdminError(f"'{text}' is not NODE=WEIGHT") from error
    if not all(0 <= number <= _WEIGHT_MAX for number in found.values()):  # This also rejects NaN.
        raise AdminError(f"a weight must be a number from 0 to {_WEIGHT_MAX}")
    return found


@app.command()
@with_access
def hot(
    where: EntryNode,
    seconds: Annotated[float, typer.Option(help="How long to measure the load.")] = 3.0,
    count: Annotated[int, typer.Option(min=1, max=16384, help="Number of rows in each list.")] = 10,
    scan: Annotated[
        int, typer.Option(min=0, help="How many keys of each primary to search for the largest ones.")
    ] = 100_000,
    as_json: Annotated[bool, typer.Option("--json", help="Print one JSON object.")] = False,
    *,
    access: Access,
) -> None:
    """Show the hottest slots, and the hottest and largest keys of a cluster or a standalone node.

    It samples requests with short bursts of MONITOR, works with any eviction policy, and changes no setting.
    """
    with closing(Client(parse_address(where), access)) as entry:
        address = member_address(entry, access)
    cluster = Cluster(address, access, report=print_error, allows_standalone=True)
    with closing(cluster):
        report = find_hot_spots(cluster, _duration(seconds), count, scan)
    if as_json:
        print_data(json_text(report))
    else:
        print_report(report, has_slots=not cluster.is_standalone)


@app.command("check-sharding")
@with_access
def check_sharding(
    where: EntryNode,
    spread: Annotated[
        str | None,
        typer.Option(
            metavar="DATABASES",
            help="Exit with code 1 only if `starling scale` would refuse to spread these databases.",
        ),
    ] = None,
    reset: Annotated[bool, typer.Option("--reset", help="Clear the list after printing it.")] = False,
    as_json: Annotated[bool, typer.Option("--json", help="Print one JSON object.")] = False,
    *,
    access: Access,
) -> None:
    """List the requests in whole databases that shards would refuse, and the databases that can be spread.

    Each kind has an example, a client, a count and a remedy. The exit code is 1 if one address would refuse
    a request with all databases spread, or if the list is incomplete.
    """
    wanted = spread_option(spread)
    with closing(Clients(access)) as clients:
        nodes, gaps = find_nodes(clients, parse_address(where), access)
        report = read_report(nodes)
        report.gaps += gaps
        for line in [report.json_text()] if as_json else [*report.lines(), *report.verdicts()]:
            print_data(line)
        for node in nodes:
            if reset and show(node.address) in report.recorded_ms:
                node.call("SHARDLOG", "RESET")
    if report.gaps or (report.refused if wanted is None else report.objections(wanted)):
        raise typer.Exit(1)


@app.command()
@with_access
def fix(
    where: EntryNode,
    with_unreachable_primaries: Annotated[
        bool,
        typer.Option(
            "--with-unreachable-primaries",
            help="Also reassign the slots of the primaries that are unreachable at the start, after asking. "
            "The cluster loses their keys. This is refused if a node of such a shard answers and has keys.",
        ),
    ] = False,
    on_conflict: Annotated[
        OnConflict,
        typer.Option(
            help="For a key that differs between the slot's owner and the importing node: keep both copies "
            "and exit with code 1, or keep one and delete the other, after asking."
        ),
    ] = OnConflict.KEEP_BOTH,
    yes: Yes = False,
    *,
    access: Access,
) -> None:
    """Finish or undo interrupted slot migrations, and assign slots that have no owner."""
    with closing(_connect(where, access)) as cluster:
        AutopilotInfo(cluster, say).warn_if_working()
        report = cache(say)  # The repair looks for lost shards again.
        lost = lost_shards.find_lost(cluster, report) if with_unreachable_primaries else set()
        if lost:
            losses = lost_shards.describe_loss(cluster, lost)
            advice = [complete_message(f"{lost_shards.restore_advice(cluster)}.")] if losses else []
            confirm_loss([*losses, *advice], "Give up these keys?", yes)
        confirm_loss(lost_shards.describe_returned(cluster), "Merge these keys into the cluster?", yes)
        for each in cancel_failing(cluster):
            say(f"slots {show_ranges(each.slots)}: cancelled an atomic migration that kept failing")
        try:
            _repair(cluster, lost, OnConflict.KEEP_BOTH, report)  # Only a repair finds the keys that differ.
        except ConflictError as conflicts:
            if on_conflict is OnConflict.KEEP_BOTH:
                raise
            confirm_loss([conflicts.describe_loss(on_conflict)], "Delete these copies?", yes)
            _repair(cluster, lost, on_conflict, report)
        cluster.reload()
        wait_for_agreement(cluster)
        health = _check(cluster)
    say(*health.lines())
    if not health.is_healthy:
        raise typer.Exit(1)


def _repair(cluster: Cluster, lost: set[str], on_conflict: OnConflict, report: lost_shards.Report) -> None:
    health = check_cluster(cluster)
    with RepairProgress(out, len(health.uncovered | health.open_slots.keys())) as shown:
        fix_cluster(cluster, shown, report, may_give_up=lost, on_conflict=on_conflict)


@app.command("add-node")
@with_access
def add_node(
    node: Annotated[str, typer.Argument(metavar="NEW-HOST:PORT", help="The empty node to add.")],
    where: EntryNode,
    replica: Annotated[
        bool,
        typer.Option("--replica", help="Add the node as a replica of the primary with the fewest replicas."),
    ] = False,
    primary_id: Annotated[
        str | None, typer.Option(help="Add the node as a replica of this primary (node id or HOST:PORT).")
    ] = None,
    *,
    access: Access,
) -> None:
    """Add an empty node to a cluster, as a primary without slots or as a replica."""
    with closing(_connect(where, access)) as cluster:
        primary, autopilot = None, AutopilotInfo(cluster, say)
        if replica or primary_id is not None:
            autopilot.require_paused("Add the node as a spare and use `starling scale --replicas`")
        if primary_id is not None:
            primary = _primary(cluster, primary_id)
        elif replica:
            primary = membership.primary_with_fewest_replicas(cluster)
        node_id = membership.add_node(cluster, parse_address(node), primary, say)
        say(*differences([*map(cluster.client, cluster.members), cluster.client(parse_address(node))]))
    role = (
        f"replica of {primary.title}" if primary else "spare" if autopilot.is_on else "primary without slots"
    )
    say(f"[OK] {node} {node_id} joined as a {role}")


@app.command("del-node")
@with_access
def del_node(
    where: EntryNode,
    node: Annotated[
        str,
        typer.Argument(metavar="NODE", help="The node to remove, as a node id or HOST:PORT."),
    ],
    yes: Yes = False,
    *,
    access: Access,
) -> None:
    """Remove a node that owns no slots from the cluster, and reset it.

    It asks first if that gives up a replica's data while its primary does not serve.
    """
    with closing(_connect(where, access)) as cluster:
        member = cluster.find(node, with_absent=True)
        AutopilotInfo(cluster, say).require_paused(
            f"Use `starling drain {where} {node}` and then stop the node"
        )
        membership.require_removable(cluster, member)
        if lost := losses.of_removal(cluster, member):
            confirm_loss(lost, f"Remove {member.title}?", yes)
            cluster.load()  # It may have been promoted while the question was open.
            member = cluster.find(member.id, with_absent=True)
        membership.del_node(cluster, member, say)
    say(f"[OK] {member.title} was removed from the cluster")


@app.command()
@with_access
def failover(
    where: Annotated[str, typer.Argument(metavar="HOST:PORT", help="The replica to promote.")],
    force: Annotated[
        bool,
        typer.Option(
            "--force", help="Do not coordinate with the primary, which may be down (FAILOVER FORCE)."
        ),
    ] = False,
    takeover: Annotated[
        bool, typer.Option("--takeover", help="Skip the election as well (FAILOVER TAKEOVER).")
    ] = False,
    yes: Yes = False,
    *,
    access: Access,
) -> None:
    """Promote a replica to primary, and wait until the failover is complete.

    Without --force or --takeover, it first waits until the replica has built its search indexes.
    --takeover can lose acknowledged writes, and so can --force without cluster-write-acks. Then it asks
    first.
    """
    if force and takeover:
        raise AdminError("--force and --takeover are mutually exclusive")
    option = "FORCE" if force else "TAKEOVER" if takeover else ""
    with closing(Client(parse_address(where), access)) as client:
        lost = losses.of_failover(client, option, lambda one: Client(one.address, access), print_error)
        confirm_loss(lost, f"Go on with the data of {show(client.address)}?", yes)
        took_s = membership.failover(client, option, report=print_error)
    say(f"[OK] {where} is now a primary, after {took_s:.1f} s")


@app.command(cls=CallCommand)
@with_access
def call(
    where: EntryNode,
    command: Annotated[
        list[str],
        typer.Argument(metavar="COMMAND...", help="The command and its arguments."),
    ],
    only_primaries: Annotated[bool, typer.Option("--only-primaries", help="Run on primaries only.")] = False,
    only_replicas: Annotated[bool, typer.Option("--only-replicas", help="Run on replicas only.")] = False,
    *,
    access: Access,
) -> None:
    """Run a command on every node.

    Exits with code 1 if a node returns an error or is unreachable. The command is sent as typed. Put `--`
    before it if one of its arguments is also a flag of this subcommand.
    """
    with closing(_connect(where, access.to_any_release(), allows_errors=True)) as cluster:
        failed = bool(cluster.lost)
        for member in sorted(cluster.members, key=lambda one: one.address):
            if (only_primaries and not member.is_primary) or (only_replicas and member.is_primary):
                continue
            try:
                reply = when_loaded(partial(cluster.client(member).call, *command), print_error)
                text = "\n".join(_reply_lines(reply))
            except (ServerError, UnreachableError, WaitTimeoutError) as error:
                failed, text = True, f"(error) {getattr(error, 'reply', error)}"
            print_data(f"{show(member.address)}: {text}")
    for reason in cluster.lost.values():
        say(f"(error) not sent: {reason}")
    if failed:
        raise typer.Exit(1)


def _reply_lines(reply: object) -> list[str]:
    if isinstance(reply, list):
        return [line for item in reply for line in _reply_lines(item)]
    if isinstance(reply, bytes):
        return [reply.decode(errors="backslashreplace")]
    return ["(nil)" if reply is None else str(reply)]
