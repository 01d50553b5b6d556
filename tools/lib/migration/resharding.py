"""What `starling reshard` and `rebalance` share: showing a plan, carrying it out and checking the result."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from enum import StrEnum
from functools import partial
from typing import NamedTuple

import typer

from starling.protocol.spread import HOME_SLOT
from starling.tools.lib.client.connection import show
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.console.interrupts import stop_requests
from starling.tools.lib.console.output import out, print_error, say
from starling.tools.lib.console.progress import ShownProgress
from starling.tools.lib.console.units import show_bytes
from starling.tools.lib.errors import AdminError, WaitTimeoutError
from starling.tools.lib.health.check import check
from starling.tools.lib.health.output import tagged_lines
from starling.tools.lib.health.slots import migration_finding
from starling.tools.lib.migration.move import Method, MoveStoppedError, Pace, estimate_volumes, move_slots
from starling.tools.lib.migration.plan import Move, balance, balance_by_cost
from starling.tools.lib.migration.rehearsal import rehearse, require_memory
from starling.tools.lib.monitoring.hot import slot_loads
from starling.tools.lib.nodes.migrations import cluster_migrations, common_dialect
from starling.tools.lib.nodes.replicas import missing, shortage
from starling.tools.lib.nodes.slot_usage import Volume, key_counts, memory_bytes, total
from starling.tools.lib.nodes.slots import ALL_SLOTS, show_ranges
from starling.tools.lib.nodes.spread import spread_of
from starling.tools.lib.nodes.topology import Cluster, Member

_SYNC_TIMEOUT_S = 60.0
"""How long to wait for a primary's newly added replicas to sync, before slots are moved to that primary."""
_AGREE_TIMEOUT_S = 5.0
_INTERRUPTED = 130


class Measure(StrEnum):
    """What `starling rebalance` spreads over the primaries."""

    SLOTS = "slots"
    KEYS = "keys"
    MEMORY = "memory"
    LOAD = "load"


class MoveOptions(NamedTuple):
    method: Method
    max_bandwidth: int
    slots_at_once: int | None
    batch: int
    is_dry_run: bool


def pinned_slots(cluster: Cluster) -> frozenset[int]:
    """Returns the slots that must not move. Raises AdminError if that is all of them."""
    if not (spread := spread_of(cluster.client(cluster.members[0]))):
        raise AdminError(
            "this cluster spreads no database, so its one shard must keep all slots. To spread some, run "
            f"`starling scale {show(cluster.entry)} --shards COUNT --spread DATABASES`"
        )
    return frozenset([HOME_SLOT] * spread.has_whole)


def plan_rebalance(
    cluster: Cluster,
    weights: Mapping[str, float],
    by: Measure,
    threshold: float,
    duration_s: float,
    pinned: frozenset[int] = frozenset(),
) -> list[Move]:
    """Plans the moves that give the primaries in `weights` their shares. Returns none if they would shift no
    more than `threshold` percent of an average share, unless they drain a primary.
    """
    # Any running migration would change the shares that the plan starts from.
    _require_no_migration(cluster, ALL_SLOTS)
    owned = {member.id: member.slots for member in cluster.primaries if member.id in weights}
    if homes := [cluster.find(each) for each, slots in owned.items() if slots & pinned and not weights[each]]:
        raise AdminError(
            f"{homes[0].title} must keep slot {HOME_SLOT} with the whole databases, so it needs a weight"
        )
    costs = _costs(cluster, by, duration_s)
    if by is Measure.SLOTS:
        moves = balance({node_id: slots - pinned for node_id, slots in owned.items()}, weights)
    else:
        moves = balance_by_cost(owned, weights, costs, pinned)
    if by is not Measure.SLOTS and any(costs.values()):
        _show_shares(cluster, by, costs, moves)
    drains = any(not weights[move.source_id] for move in moves)
    shifted = sum(costs.get(move.slot, 0) for move in moves)
    return moves if drains or 100 * shifted > threshold * sum(costs.values()) / len(owned) else []


def _costs(cluster: Cluster, by: Measure, duration_s: float) -> Mapping[int, float]:
    if by is Measure.SLOTS:
        return {slot: 1 for member in cluster.primaries for slot in member.slots}
    if by is Measure.LOAD:
        return slot_loads(cluster, duration_s)
    measure = key_counts if by is Measure.KEYS else memory_bytes
    found: dict[int, int] = {}
    for member in cluster.primaries:
        found |= measure(cluster.client(member), member.slots)
    return found


def _show_shares(cluster: Cluster, by: Measure, costs: Mapping[int, float], moves: Sequence[Move]) -> None:
    before = {one.id: sum(costs.get(slot, 0) for slot in one.slots) for one in cluster.primaries}
    after, whole = dict(before), sum(costs.values())
    for move in moves:
        after[move.source_id] -= costs.get(move.slot, 0)
        after[move.target_id] += costs.get(move.slot, 0)
    for one in sorted(cluster.primaries, key=lambda member: member.address):
        old, new = before[one.id] / whole, abs(after[one.id]) / whole
        sizes = f" ({show_bytes(before[one.id])} now, {show_bytes(after[one.id])} then)"
        say(
            f"{one.title} has {old:.1%} of the {by}, and would have {new:.1%}{sizes * (by is Measure.MEMORY)}"
        )


def _require_no_migration(cluster: Cluster, slots: frozenset[int]) -> None:
    if running := [each for each in cluster_migrations(cluster) if each.slots & slots]:
        for each in running:
            say(tagged_lines(migration_finding(cluster, each))[0])
        raise AdminError("slots are already migrating; try again when they have moved. Nothing was changed")


def run_moves(
    cluster: Cluster, moves: Sequence[Move], options: MoveOptions, confirm: Callable[[str], None]
) -> None:
    """Shows the plan and, unless this is a dry run, moves the slots once `confirm` has returned."""
    _require_no_migration(cluster, frozenset(move.slot for move in moves))
    volumes = estimate_volumes(cluster, moves)
    by_keys = _show_plan(cluster, moves, volumes, options.method)
    targets = [cluster.find(target_id) for target_id in sorted({move.target_id for move in moves})]
    for target in targets:
        if reason := shortage(cluster.client(target), len(cluster.replicas_of(target))):
            raise AdminError(f"cannot give slots to {target.title}: {reason}")
        routes = [(source, slots) for source, to, slots in by_keys if to.id == target.id]
        if size := sum(volumes[slot].size for _, slots in routes for slot in slots):
            require_memory(cluster, target, size)
        for source, slots in routes:
            rehearse(cluster, source, target, {slot: volumes[slot] for slot in slots})
    if options.is_dry_run:
        say(f"[OK] Dry run: {len(moves)} slots would move. Nothing was changed")
        return
    confirm(f"Move {len(moves)} slots?")
    for target in targets:
        wait_until(
            f"the replicas of {target.title}", partial(missing, cluster.client(target)), _SYNC_TIMEOUT_S
        )
    keys, size = total(volumes.values())
    try:
        with (
            stop_requests() as should_stop,
            ShownProgress(out, keys=keys, slots=len(moves), size=size) as shown,
        ):
            pace = Pace(volumes, options.max_bandwidth, options.slots_at_once, should_stop)
            move_slots(cluster, moves, shown, options.batch, method=options.method, pace=pace, report=say)
    except MoveStoppedError as error:
        print_error(f"starling: {error}")
        raise typer.Exit(_INTERRUPTED) from error
    except KeyboardInterrupt:
        print_error(f"starling: aborted. Run `starling check {show(cluster.entry)}` to see what is left.")
        raise
    _require_owned(cluster, frozenset(move.slot for move in moves))
    say(f"[OK] {len(moves)} slots moved")


def _show_plan(
    cluster: Cluster, moves: Sequence[Move], volumes: Mapping[int, Volume], method: Method
) -> list[tuple[Member, Member, list[int]]]:
    """Prints what moves between each pair of primaries, and returns the source, target and slots of the
    key-by-key moves. Raises AdminError if `method` is impossible.
    """
    by_keys = []
    routes: dict[tuple[str, str], list[int]] = {}
    for move in moves:
        routes.setdefault((move.source_id, move.target_id), []).append(move.slot)
    for (source_id, target_id), slots in sorted(routes.items()):
        source, target = cluster.find(source_id), cluster.find(target_id)
        is_atomic = method is not Method.KEYS and common_dialect(*map(cluster.client, (source, target)))
        if method is Method.ATOMIC and not is_atomic:
            raise AdminError(
                f"{source.title} and {target.title} cannot migrate slots atomically: both must be recent "
                "Starling nodes, Redis 8.4 or newer, or Valkey 9 or newer. Nothing was changed"
            )
        keys, size = total([volumes[slot] for slot in slots])
        say(f"{len(slots)} slots from {source.title} to {target.title}: {show_ranges(slots)}")
        say(f"  {keys} keys, about {show_bytes(size)}, {'atomically' if is_atomic else 'key by key'}")
        if not is_atomic:
            by_keys.append((source, target, slots))
    return by_keys


def _require_owned(cluster: Cluster, slots: frozenset[int]) -> None:
    """Waits until every moved slot has an owner, and raises AdminError on timeout.

    On Redis, if the receiving primary fails right after SETSLOT NODE, the replica that replaces it may never
    learn of the slots. The replicas then get a moment to learn the owners, so that a `check` right after the
    move passes.
    """

    def unowned() -> str:
        cluster.reload()
        left = slots.difference(*(member.slots for member in (*cluster.primaries, *cluster.absent.values())))
        return f"no node owns {show_ranges(left)}; run `starling fix {show(cluster.entry)}`" if left else ""

    wait_until("the moved slots to have an owner", unowned, _AGREE_TIMEOUT_S)
    wait_for_agreement(cluster)


def wait_for_agreement(cluster: Cluster) -> None:
    """Waits briefly until all nodes agree on the slot owners. Replicas learn them a moment later than
    primaries, by gossip.
    """

    def disagreement() -> str:
        if check(cluster).agreed:
            return ""
        cluster.reload()
        return "their slot maps differ"

    with suppress(WaitTimeoutError):
        wait_until("all nodes to agree", disagreement, _AGREE_TIMEOUT_S)
