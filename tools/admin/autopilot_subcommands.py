"""The arguments, output and exit codes of `starling status`, `scale`, `drain`, `pause` and `resume`."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from functools import partial
from typing import Annotated

import typer

from starling.protocol.error_texts import (
    is_too_few_nodes,
)
from starling.protocol.gossip.autopilot_state import VOTERS_MIN
from starling.protocol.spread import Spread
from starling.tools.lib.autopilot.can_stop import await_answer, read_answer
from starling.tools.lib.autopilot.control import Control
from starling.tools.lib.autopilot.growth import check_spread, replicas_for_one_shard, spread_option
from starling.tools.lib.autopilot.overview import (
    describe_shape,
    describe_spread,
    overview_lines,
    read_overview,
)
from starling.tools.lib.client.access import with_access
from starling.tools.lib.client.connection import Access, Address, Client, parse_address, show
from starling.tools.lib.console.arguments import EntryNode
from starling.tools.lib.console.interrupts import if_unfinished
from starling.tools.lib.console.output import print_data, print_error, say
from starling.tools.lib.errors import AdminError, WaitTimeoutError
from starling.tools.lib.health.autopilot import undo_drain, withdrawals
from starling.tools.lib.health.autopilot_status import NODE_TIMEOUT_S, AutopilotStatus, read_status
from starling.tools.lib.health.waiting import Faults

app = typer.Typer()

NEEDS_OPERATOR = 3
"""The exit code of `status --check` and `--can-stop`. An unreachable node gives 1, and a usage error 2."""
_LAST_READ_S = 1.0

Timeout = Annotated[
    float | None,
    typer.Option(
        metavar="SECONDS",
        help="Exit with code 1 after this long. Until then, also wait for a node that has not started. By "
        "default, a wait lasts as long as the cluster answers.",
    ),
]
AsJson = Annotated[
    bool, typer.Option("--json", help="Print the status as one JSON object, and progress to stderr.")
]
Replicas = Annotated[
    int | None,
    typer.Option(help="Number of replicas per shard. Without it, a return to one shard raises 1 to 2."),
]
Databases = Annotated[
    str | None,
    typer.Option(
        metavar="DATABASES",
        help="The databases to divide among the shards: `all`, or numbers such as `1,2`. The others stay "
        "whole on one shard. Required to grow from one shard, and fixed while there are several.",
    ),
]
Force = Annotated[
    bool,
    typer.Option(
        "--force",
        help="Spread the databases even if shards would refuse requests of the last 24 hours, or if a "
        "node's list of them cannot be read.",
    ),
]


@contextmanager
def _session(
    where: str, access: Access, timeout_s: float | None, as_json: bool, *, may_be_starting: bool
) -> Iterator[Control]:
    if timeout_s is not None and not timeout_s > 0:  # This also rejects NaN.
        raise AdminError("--timeout must be above 0")
    control = Control(
        parse_address(where),
        access,
        timeout_s=timeout_s,
        report=print_error if as_json else say,
        expects_node=timeout_s is None and not may_be_starting,
        diagnose=partial(_first_problem, access),
    )
    with closing(control):
        try:
            yield control
        except (KeyboardInterrupt, WaitTimeoutError) as error:
            if isinstance(error, KeyboardInterrupt):
                print_error(
                    "starling: interrupted. The cluster carries on with any change that it has accepted"
                )
            if control.status.is_managed and not hasattr(error, "__notes__"):
                for line in _ways_back(access, control.client.address):
                    error.add_note(line)
            raise


def _ways_back(access: Access, address: Address) -> list[str]:
    with suppress(AdminError), closing(Client(address, access, timeout_s=_LAST_READ_S)) as client:
        return [each.line for each in withdrawals(read_status(client, with_members=True), show(address))]
    return []


@contextmanager
def _control(where: str, access: Access, timeout_s: float | None, as_json: bool) -> Iterator[Control]:
    """Opens a session, and prints the JSON status at its end if that is wanted."""
    with _session(where, access, timeout_s, as_json, may_be_starting=False) as control:
        yield control
        if as_json:
            _print_status(_final_status(control, access), as_json=True)


def _first_problem(access: Access, address: Address) -> str:
    with suppress(AdminError), closing(Client(address, access, timeout_s=NODE_TIMEOUT_S)) as client:
        found = read_overview(client, access, with_sizes=False)
        for problem in found.problems:
            return f"needs an operator: {problem.text}; `starling status {show(address)}` says what to do"
        if lines := [each.line for each in withdrawals(found, show(address))]:
            return ". ".join([found.summary, *lines])
    return ""


def _final_status(control: Control, access: Access) -> AutopilotStatus:
    """The command has succeeded by now, even if its node has just stopped."""
    try:
        return read_overview(control.client, access)
    except AdminError:
        return control.status


def _await_stable(control: Control, access: Access) -> AutopilotStatus:
    """The status to print must be stable too, because the coordinator may learn of a restart only now."""
    faults, final = Faults(access), control.status

    def objection(client: Client) -> str:
        nonlocal final
        if fault := faults.first(client):
            return fault
        final = _final_status(control, access)
        return "" if final.is_stable else final.summary

    control.wait_stable(fault=objection)
    return final


def _print_status(found: AutopilotStatus, *, as_json: bool) -> None:
    for line in [json.dumps(found.as_json())] if as_json else overview_lines(found):
        (print_data if as_json else say)(line)


@app.command()
@with_access
def status(
    where: EntryNode,
    wait: Annotated[
        bool,
        typer.Option(
            "--wait", help="First wait until the cluster is stable, and has no critical finding or error."
        ),
    ] = False,
    check: Annotated[
        bool, typer.Option("--check", help="Exit with code 3 if the cluster needs an operator.")
    ] = False,
    can_stop: Annotated[
        str | None,
        typer.Option(
            metavar="NODE",
            help="Say only whether a clean stop of this node (HOST:PORT or id), even for good, would lose no "
            "data and leave every slot writable. If not, exit with code 3. With --wait, wait for a yes.",
        ),
    ] = None,
    timeout: Timeout = None,
    as_json: AsJson = False,
    *,
    access: Access,
) -> None:
    """Show a cluster's members, what its autopilot is doing, and any problem that needs an operator.

    Without --wait, --check and --can-stop, the exit code is 0 whenever the node answers.
    """
    if check and (wait or can_stop is not None):
        raise AdminError(f"{'--wait' if wait else '--can-stop'} and --check are mutually exclusive")
    if timeout is not None and not wait:
        raise AdminError("--timeout requires --wait")
    if not wait or can_stop is not None:  # A plain --wait fails at once on a refused node.
        access = access.to_any_release()
    if can_stop is not None:
        with _session(where, access, timeout, as_json, may_be_starting=True) as control:
            if wait:
                answer = await_answer(control, access, can_stop)
            else:
                answer = read_answer(control.client, access, can_stop)
        for line in [json.dumps(answer.as_json())] if as_json else answer.lines():
            (print_data if as_json else say)(line)
        raise typer.Exit(0 if answer.is_yes else NEEDS_OPERATOR)
    if not wait:
        with closing(Client(parse_address(where), access)) as client:
            found = read_overview(client, access)
        _print_status(found, as_json=as_json)
        raise typer.Exit(NEEDS_OPERATOR if check and found.problems else 0)
    with _session(where, access, timeout, as_json, may_be_starting=True) as control:
        _print_status(_await_stable(control, access), as_json=as_json)


@app.command()
@with_access
def scale(
    where: EntryNode,
    shards: Annotated[
        int | None,
        typer.Option(help="Number of shards. With 1, all databases become whole."),
    ] = None,
    replicas: Replicas = None,
    spread: Databases = None,
    force: Force = False,
    nodes: Annotated[
        int | None,
        typer.Option(help="Drain the nodes whose cluster-ordinal is this or higher. 0 drains none."),
    ] = None,
    wait: Annotated[bool, typer.Option("--wait", help="Wait until the cluster has the new shape.")] = False,
    wait_drained: Annotated[
        bool, typer.Option("--wait-drained", help="Wait only until the drained nodes can be stopped.")
    ] = False,
    timeout: Timeout = None,
    as_json: AsJson = False,
    *,
    access: Access,
) -> None:
    """Change the number of shards or replicas of a self-managing cluster.

    The cluster does the work by itself, and waits if it has too few nodes. Exits with code 1 if it refuses
    the shape, or if shards would refuse recent requests in a database to spread.
    """
    wanted = spread_option(spread)
    given = {"shards": shards, "replicas": replicas, "nodes": nodes}
    if wanted is None and all(value is None for value in given.values()):
        raise AdminError("pass --shards, --replicas or --nodes; `starling status` shows the current shape")
    if wait and wait_drained:
        raise AdminError("--wait and --wait-drained are mutually exclusive")
    with _control(where, access, timeout, as_json) as control:
        if wanted and shards != 1:
            check_spread(control, access, where, wanted, is_forced=force)
        if shards == 1 and replicas is None:
            given["replicas"] = replicas_for_one_shard(control, nodes)
        _set_shape(control, given, wanted)
        control.report(f"The wanted shape is {describe_shape(control.status.shape)}")
        if wanted:
            control.report(describe_spread(str(wanted)).capitalize())
        if (shards, replicas) != (None, None) and control.status.shape.size < VOTERS_MIN:
            control.report(
                f"[WARNING] With fewer than {VOTERS_MIN} members, no replica replaces a lost primary"
            )
        with if_unfinished(_undo_scale(control, where, given)):
            if wait:
                control.wait_stable()
            elif wait_drained:
                control.wait_drained()
        shape = control.status.shape
        if any(value not in (None, getattr(shape, name)) for name, value in given.items()):
            raise AdminError(f"somebody has changed the shape meanwhile, to {describe_shape(shape)}")
        if wait or wait_drained:
            done = "The cluster has this shape and is stable" if wait else "No drained node is in a shard"
            control.report(f"[OK] {done}")
        else:
            control.report(_what_next(control, where))


def _set_shape(control: Control, given: dict[str, int | None], spread: Spread | None) -> None:
    try:
        control.scale(**given, spread=spread)
    except AdminError as error:
        if given["nodes"] is None and is_too_few_nodes(str(error), control.status.shape.nodes):
            raise AdminError(f"{error}. An earlier --nodes set that limit, and --nodes 0 lifts it") from error
        raise


def _undo_scale(control: Control, where: str, given: dict[str, int | None]) -> str:
    before = control.before or control.status
    old = {name: getattr(before.shape, name) for name in given}
    flags = " ".join(f"--{name} {value}" for name, value in old.items() if given[name] not in (None, value))
    if given["shards"] == 1 < before.shape.shards:
        flags += f" --spread {before.spread}"
    return flags and f"To return to the previous shape: `starling scale {where} {flags}`"


def _what_next(control: Control, where: str) -> str:
    reaction = control.first_reaction()
    return (
        f"[OK] Accepted{f' ({reaction})' if reaction else ''}. `starling status {where}` shows the progress"
    )


@app.command()
@with_access
def drain(
    where: EntryNode,
    node: Annotated[
        str,
        typer.Argument(metavar="NODE", help="The node, as a node id, HOST:PORT or announced hostname."),
    ],
    undo: Annotated[bool, typer.Option("--undo", help="Let the cluster use the node again.")] = False,
    no_wait: Annotated[bool, typer.Option("--no-wait", help="Do not wait until the node is empty.")] = False,
    timeout: Timeout = None,
    as_json: AsJson = False,
    *,
    access: Access,
) -> None:
    """Take a node of a self-managing cluster out of its shard, so that it can be stopped for good.

    A spare takes its place first. The cluster removes a drained node once it has stopped.
    """
    with _control(where, access, timeout, as_json) as control:
        member = control.read_members().find(node)
        title = f"{member.name} ({member.id[:8]})"
        if undo:
            control.undrain(member.id)
            control.report(_undrained(control, access, member.id, title))
            return
        way_back = undo_drain(control.status, where, member).line
        with if_unfinished(way_back):
            control.drain(member.id)
            control.report(f"Draining {title}")
            if no_wait:
                control.report(f"{_what_next(control, where)}. {way_back}")
                return
            control.wait_drained(member.id)
        control.report(f"[OK] {title} is drained. The cluster removes it once it has stopped")


def _undrained(control: Control, access: Access, node_id: str, title: str) -> str:
    limit = control.status.shape.nodes
    member = read_overview(control.client, access, with_sizes=False).member(node_id) if limit else None
    if member is not None and member.ordinal is not None and member.ordinal >= limit:
        raise AdminError(f"{title} stays drained, because its ordinal is not below `scale --nodes {limit}`")
    return f"[OK] The cluster may use {title} again"


@app.command()
@with_access
def pause(where: EntryNode, timeout: Timeout = None, as_json: AsJson = False, *, access: Access) -> None:
    """Stop a self-managing cluster from repairing, reshaping and balancing itself. Failover still works.

    It waits for the current step to end.
    """
    with _control(where, access, timeout, as_json) as control:
        with if_unfinished(f"To end the pause: `starling resume {where}`"):
            control.pause()
            control.wait_idle()
        control.report("[OK] The autopilot is paused. Failed nodes are not replaced until `starling resume`")


@app.command()
@with_access
def resume(where: EntryNode, timeout: Timeout = None, as_json: AsJson = False, *, access: Access) -> None:
    """Let a paused self-managing cluster continue."""
    with _control(where, access, timeout, as_json) as control:
        control.resume()
        control.report("[OK] The autopilot is running")
