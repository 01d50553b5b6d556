"""The admin verbs of `starling`, for any Redis Cluster: arguments in, text out; the work is in this folder's
rooms.
"""

from __future__ import annotations

import sys
from contextlib import closing, suppress
from functools import partial
from typing import Annotated

import typer
from rich.table import Table

from starling.tools.admin import membership, move, plan
from starling.tools.admin.access import with_access
from starling.tools.admin.check import check as check_cluster
from starling.tools.admin.client import (
    Access,
    AdminError,
    Client,
    ServerError,
    UnreachableError,
    parse_address,
    show,
)
from starling.tools.admin.conflicts import OnConflict
from starling.tools.admin.events import TIMEOUT_S, EventReader, stream_events
from starling.tools.admin.fix import fix as fix_cluster
from starling.tools.admin.form import form, require_empty, resolve
from starling.tools.admin.keyspace import database_sizes
from starling.tools.admin.progress import progress
from starling.tools.admin.replicas import missing, shortage
from starling.tools.admin.slots import show_ranges
from starling.tools.admin.timeline import EventFormatter, describe_event
from starling.tools.admin.topology import Cluster, Member
from starling.tools.admin.transfer import BATCH_KEYS
from starling.tools.admin.waiting import WaitTimeoutError, wait_until
from starling.tools.output import out, say

app = typer.Typer()

Where = Annotated[
    str, typer.Argument(metavar="HOST:PORT", help="Any node of the cluster.", show_default=False)
]
Yes = Annotated[bool, typer.Option("--yes", "-y", help="Do not ask.")]

_SYNC_TIMEOUT_S = 60.0
"""How long a primary that gets slots may wait for replicas that were just added."""

_MEET_TIMEOUT_S = 30.0
"""Time for a second try: a node gives up the first after its cluster-node-timeout, usually 15 s."""
_AGREE_TIMEOUT_S = 5.0
_WEIGHT_MAX = 1_000_000


def _confirm(question: str, yes: bool) -> None:
    """Raises AdminError when the answer is no or nobody can be asked."""
    if yes:
        return
    if not sys.stdin.isatty():
        raise AdminError("nobody to ask: this is not a terminal; give --yes to go on")
    if not typer.confirm(question):
        raise AdminError("nothing was changed")


def _sound(cluster: Cluster) -> None:
    """Raises AdminError when slots cannot be moved safely."""
    health = check_cluster(cluster)
    if not health.is_healthy:
        for line in health.lines():
            say(line)
        raise AdminError("the cluster is not sound; `starling fix` may help. Nothing was changed")


@app.command()
@with_access
def check(where: Where, *, access: Access) -> None:
    """Says whether all nodes agree, all slots are covered and none is open; exit code 1 if not."""
    cluster = Cluster(parse_address(where), access)
    _list_members(cluster)
    health = check_cluster(cluster)
    for line in health.lines():
        say(line)
    if not health.is_healthy:
        raise typer.Exit(1)


def _list_members(cluster: Cluster) -> None:
    for member in sorted(cluster.members, key=lambda one: (not one.is_primary, one.address)):
        if member.is_primary:
            slots = f"{len(member.slots)} slots {show_ranges(member.slots)}"
            say(f"primary {member.id} {show(member.address)} {slots}")
        else:
            say(f"replica {member.id} {show(member.address)} of {member.primary_id}")


@app.command()
@with_access
def info(where: Where, *, access: Access) -> None:
    """Shows keys, slots and replicas of each primary."""
    cluster = Cluster(parse_address(where), access)
    table = Table("primary", "id", "keys", "slots", "replicas")
    total = 0
    for member in sorted(cluster.primaries, key=lambda one: one.address):
        keys = sum(database_sizes(cluster.client(member)).values())
        total += keys
        followers = len(cluster.replicas_of(member))
        table.add_row(show(member.address), member.id[:8], str(keys), str(len(member.slots)), str(followers))
    out.print(table)
    say(f"{total} keys in {len(cluster.primaries)} primaries")


@app.command()
@with_access
def events(
    where: Where,
    follow: Annotated[
        bool, typer.Option("--follow", "-f", help="Go on with what happens, until Ctrl-C.")
    ] = False,
    as_json: Annotated[bool, typer.Option("--json", help="An object a line, for machines.")] = False,
    *,
    access: Access,
) -> None:
    """Tells what has happened to the cluster: failures, elections, slots that moved (Starling's only)."""
    reader = EventReader(Cluster(parse_address(where), access, timeout_s=TIMEOUT_S))
    page = EventFormatter()
    try:
        for event in stream_events(reader, follow=follow):
            text = describe_event(event, reader.names)
            for line in [event.as_json(text)] if as_json else page.lines(event, text):
                say(line)
    except KeyboardInterrupt:
        return


@app.command()
@with_access
def create(
    nodes: Annotated[list[str], typer.Argument(metavar="HOST:PORT...", show_default=False)],
    replicas: Annotated[int, typer.Option(min=0, help="Replicas of each primary.")] = 0,
    secret: Annotated[
        bool,
        typer.Option("--secret", help="Give the nodes a secret: they hear nobody else (Starling's only)."),
    ] = False,
    yes: Yes = False,
    *,
    access: Access,
) -> None:
    """Makes a cluster of empty nodes; a replica goes to another host than its primary where it can."""
    # By their numbers, one host under two names is one host.
    assignments = plan.seat([resolve(parse_address(node)) for node in nodes], replicas)
    clients = {one.address: Client(one.address, access) for one in assignments}
    for client in clients.values():
        require_empty(client)
    for one in assignments:
        role = f"replica of {show(one.primary)}" if one.primary else f"primary of slots {one.slots}"
        say(f"{show(one.address)} {role}")
        if one.primary and one.primary[0] == one.address[0]:
            say(f"[WARNING] {show(one.address)} is on the same host as its primary")
    _confirm("Form this cluster?", yes)
    if secret:
        word = membership.new_secret()
        for client in clients.values():
            membership.set_secret(client, word, say)
        say("All nodes have a new cluster-secret")
    form(assignments, clients, meet_timeout_s=_MEET_TIMEOUT_S, report=say)
    say(f"[OK] {len(assignments)} nodes, cluster_state:ok")


@app.command()
@with_access
def reshard(
    where: Where,
    to: Annotated[str, typer.Option("--to", help="The primary that gets the slots: id or HOST:PORT.")],
    slots: Annotated[int, typer.Option("--slots", min=1, max=16384, help="How many.")],
    source: Annotated[str, typer.Option("--from", help="Primaries that give, by comma; or all.")] = "all",
    yes: Yes = False,
    pipeline: Annotated[int, typer.Option(min=1, help="Keys in one MIGRATE.")] = BATCH_KEYS,
    *,
    access: Access,
) -> None:
    """Moves slots with their keys while clients go on."""
    with closing(Cluster(parse_address(where), access)) as cluster:
        _sound(cluster)
        target = _primary(cluster, to)
        givers = _givers(cluster, source, target)
        moves = plan.take({member.id: member.slots for member in givers}, target.id, slots)
        _move(cluster, moves, yes, pipeline)


def _primary(cluster: Cluster, name: str) -> Member:
    member = cluster.find(name)
    if not member.is_primary:
        raise AdminError(f"{member.title} is a replica; slots belong to primaries")
    return member


def _givers(cluster: Cluster, names: str, target: Member) -> list[Member]:
    if names == "all":
        return [member for member in cluster.primaries if member.slots and member.id != target.id]
    givers = {member.id: member for member in (_primary(cluster, name) for name in names.split(","))}
    if target.id in givers:
        raise AdminError(f"{target.title} cannot give slots to itself")
    return list(givers.values())


def _move(cluster: Cluster, moves: list[plan.Move], yes: bool, batch: int) -> None:
    by_id = {member.id: member for member in cluster.members}
    ways = sorted({(one.source_id, one.target_id) for one in moves})
    for source_id, target_id in ways:
        going = [one.slot for one in moves if (one.source_id, one.target_id) == (source_id, target_id)]
        giver, taker = by_id[source_id], by_id[target_id]
        say(f"{len(going)} slots from {giver.title} to {taker.title}: {show_ranges(going)}")
    takers = [by_id[target_id] for target_id in {one.target_id for one in moves}]
    for taker in takers:
        if reason := shortage(cluster.client(taker), len(cluster.replicas_of(taker))):
            raise AdminError(f"cannot give slots to {taker.title}: {reason}")
    _confirm(f"Move {len(moves)} slots?", yes)
    for taker in takers:
        wait_until(f"the replicas of {taker.title}", partial(missing, cluster.client(taker)), _SYNC_TIMEOUT_S)
    keys = move.count_keys(cluster, moves)
    with progress(out, keys=keys, slots=len(moves)) as shown:
        move.move_slots(cluster, moves, shown, batch)
    _require_owned(cluster, {one.slot for one in moves})
    say(f"[OK] {len(moves)} slots moved")


def _require_owned(cluster: Cluster, slots: set[int]) -> None:
    """On Redis, a target that fails right after SETSLOT NODE leaves a successor that never heard of it."""

    def unowned() -> str:
        cluster.reload()
        left = slots.difference(*(member.slots for member in (*cluster.primaries, *cluster.absent.values())))
        return f"nobody owns {show_ranges(left)}; run `starling fix {show(cluster.entry)}`" if left else ""

    wait_until("the moved slots to have an owner", unowned, _AGREE_TIMEOUT_S)


@app.command()
@with_access
def rebalance(
    where: Where,
    weight: Annotated[
        list[str] | None, typer.Option(help="ID-or-HOST:PORT=WEIGHT; 1 when not given.")
    ] = None,
    use_empty: Annotated[bool, typer.Option(help="Give slots to primaries without any, too.")] = False,
    threshold: Annotated[float, typer.Option(min=0, help="Do nothing below so many percent off.")] = 2.0,
    yes: Yes = False,
    *,
    access: Access,
) -> None:
    """Moves slots until each primary owns its part."""
    with closing(Cluster(parse_address(where), access)) as cluster:
        _sound(cluster)
        taking = [member for member in cluster.primaries if member.slots or use_empty]
        owned = {member.id: member.slots for member in taking}
        weights = dict.fromkeys(owned, 1.0) | _weights(cluster, weight or [])
        moves = plan.balance(owned, weights)
        drains = any(not weights[move.source_id] for move in moves)
        if not drains and 100 * len(moves) <= threshold * sum(map(len, owned.values())) / len(owned):
            say(f"[OK] Nothing to do: no primary is more than {threshold:g} percent off")
            return
        _move(cluster, moves, yes, BATCH_KEYS)


def _weights(cluster: Cluster, given: list[str]) -> dict[str, float]:
    found: dict[str, float] = {}
    for text in given:
        name, _, number = text.rpartition("=")
        try:
            found[_primary(cluster, name).id] = float(number)
        except ValueError as error:
            raise AdminError(f"'{text}' is not ID=WEIGHT") from error
    if not all(0 <= number <= _WEIGHT_MAX for number in found.values()):  # nan is neither
        raise AdminError(f"a weight is a number from 0 to {_WEIGHT_MAX}")
    return found


@app.command()
@with_access
def fix(
    where: Where,
    with_unreachable_primaries: Annotated[
        bool,
        typer.Option(
            "--with-unreachable-primaries",
            help="Also give away the slots of primaries that are down: their keys are lost.",
        ),
    ] = False,
    on_conflict: Annotated[
        OnConflict,
        typer.Option(
            help="For a key that differs between the slot's owner and the importing node: keep both copies "
            "and exit with code 1, or keep one and delete the other."
        ),
    ] = OnConflict.KEEP_BOTH,
    *,
    access: Access,
) -> None:
    """Finishes or undoes interrupted moves, and finds owners for slots that have none."""
    with closing(Cluster(parse_address(where), access)) as cluster:
        health = check_cluster(cluster)
        shown = progress(out, keys=0, slots=len(health.uncovered | health.open_slots.keys()))
        fix_cluster(
            cluster,
            shown,
            say,
            with_unreachable_primaries=with_unreachable_primaries,
            on_conflict=on_conflict,
        )
        with suppress(WaitTimeoutError):
            wait_until("all nodes to agree", partial(_disagreement, cluster), _AGREE_TIMEOUT_S)
    for line in check_cluster(cluster).lines():
        say(line)
    if not check_cluster(cluster).is_healthy:
        raise typer.Exit(1)


def _disagreement(cluster: Cluster) -> str:
    """Replicas learn of new owners by gossip, a moment after the primaries."""
    cluster.reload()
    return "" if check_cluster(cluster).agreed else "their slot maps differ"


@app.command("add-node")
@with_access
def add_node(
    node: Annotated[str, typer.Argument(metavar="NEW-HOST:PORT", show_default=False)],
    where: Where,
    replica: Annotated[bool, typer.Option("--replica", help="As a replica.")] = False,
    primary_id: Annotated[
        str | None, typer.Option(help="Whose replica; else of the primary with fewest.")
    ] = None,
    *,
    access: Access,
) -> None:
    """Brings an empty node into a cluster, as a primary without slots or as a replica."""
    cluster = Cluster(parse_address(where), access)
    primary = None
    if primary_id is not None:
        primary = _primary(cluster, primary_id)
    elif replica:
        primary = membership.primary_with_fewest_replicas(cluster)
    node_id = membership.add_node(cluster, parse_address(node), primary, say)
    role = f"replica of {primary.title}" if primary else "primary without slots"
    say(f"[OK] {node} {node_id} joined as a {role}")


@app.command("del-node")
@with_access
def del_node(
    where: Where,
    node: Annotated[str, typer.Argument(metavar="NODE", help="Its id or HOST:PORT.", show_default=False)],
    *,
    access: Access,
) -> None:
    """Takes a node without slots out of the cluster and resets it."""
    cluster = Cluster(parse_address(where), access)
    member = cluster.find(node, with_absent=True)
    membership.del_node(cluster, member, say)
    say(f"[OK] {member.title} is out of the cluster")


@app.command()
@with_access
def failover(
    where: Annotated[str, typer.Argument(metavar="HOST:PORT", help="The replica.", show_default=False)],
    force: Annotated[bool, typer.Option("--force", help="Without the primary's agreement.")] = False,
    takeover: Annotated[bool, typer.Option("--takeover", help="Without the cluster's agreement.")] = False,
    *,
    access: Access,
) -> None:
    """Makes a replica the primary of its shard and waits until it is."""
    if force and takeover:
        raise AdminError("--force and --takeover exclude each other")
    client = Client(parse_address(where), access)
    took_s = membership.failover(client, "FORCE" if force else "TAKEOVER" if takeover else "")
    say(f"[OK] {where} is a primary now, after {took_s:.1f} s")


@app.command(context_settings={"ignore_unknown_options": True})
@with_access
def call(
    where: Where,
    words: Annotated[list[str], typer.Argument(metavar="COMMAND...", show_default=False)],
    only_primaries: Annotated[bool, typer.Option("--only-primaries", help="Not on replicas.")] = False,
    only_replicas: Annotated[bool, typer.Option("--only-replicas", help="Not on primaries.")] = False,
    *,
    access: Access,
) -> None:
    """Runs a command on every node; exit code 1 if one refuses it or can't be reached."""
    cluster = Cluster(parse_address(where), access)
    failed = bool(cluster.lost)
    for member in sorted(cluster.members, key=lambda one: one.address):
        if (only_primaries and not member.is_primary) or (only_replicas and member.is_primary):
            continue
        try:
            text = "\n".join(_reply_lines(cluster.client(member).call(*words)))
        except (ServerError, UnreachableError) as error:
            failed, text = True, f"(error) {getattr(error, 'reply', error)}"
        say(f"{show(member.address)}: {text}")
    for reason in cluster.lost.values():
        say(f"(error) not asked: {reason}")
    if failed:
        raise typer.Exit(1)


def _reply_lines(reply: object) -> list[str]:
    if isinstance(reply, list):
        return [line for item in reply for line in _reply_lines(item)]
    if isinstance(reply, bytes):
        return [reply.decode(errors="backslashreplace")]
    return ["(nil)" if reply is None else str(reply)]
