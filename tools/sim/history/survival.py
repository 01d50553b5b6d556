"""Decides which faults a cluster can be expected to survive.

No system survives the loss of every copy of a write, or the loss of a majority of its voters for good.

About 80% of the runs with the defaults, and 40% of the others, keep `appendfsync always` and their files, and
may crash any nodes at once. In the rest, no node is killed while it is the only in-sync copy, nor a primary
while an in-sync replica is gone without a successor.
"""

from __future__ import annotations

from collections.abc import Collection

from starling.tools.sim.history.machines import Machine
from starling.tools.sim.history.redundancy import is_in_sync, is_redundant, is_reliable, is_replaceable
from starling.tools.sim.history.state import RunState


def may_disturb(state: RunState) -> bool:
    """Returns whether a fault may start now. After a voter has lost its disk, none may until it has been
    replaced, because a second loss could leave no majority.
    """
    if state.is_over or state.is_protected:
        return False
    lost_voters = (state.lost.keys() & each.core.voters.ids for each in _clustered(state))
    return "wipe-overlap" in state.kinds or not any(lost_voters)


def may_crash(state: RunState, machine: Machine) -> bool:
    """Returns whether the node may lose the data that it has only in memory."""
    driver = machine.node.cluster.driver if machine.node.cluster else None
    if not (machine.has_joined or machine.is_self_managing) and driver and driver.save_error:
        return False  # The crash would undo a CLUSTER RESET, and bring back a forgotten node.
    if not machine.is_up or state.any_crash:
        return machine.is_up
    return _may_restart(state, machine) and (_holds_nothing(state, machine) or is_redundant(state, machine))


def _may_restart(state: RunState, machine: Machine) -> bool:
    """Returns False for a primary that would wait for a lost in-sync replica after a crash.

    Without `appendfsync always`, it cannot know that its own files are complete. So it waits until that
    replica is back or another node has taken over its hostname or address.
    """
    core = machine.core
    holders = {*core.local_copy.last_in_sync, *(core.agreed_in_sync or ()), *(core.proposed_in_sync or ())}
    lost = (state.lost[each] for each in holders if each in state.lost and each in core.peers)
    return not any(
        old.is_retired or not (state.setup.has_hostnames or old.host == host) for old, host in lost
    )


def may_move(state: RunState, machine: Machine) -> bool:
    """Returns whether a node may change its address. Without hostnames, the others must be able to find one
    member where it has always been.
    """
    others = (each for each in _clustered(state) if each is not machine)
    return state.setup.has_hostnames or machine.is_self_managing or not state.moved.issuperset(others)


def may_lose(state: RunState, machines: Collection[Machine]) -> bool:
    """Returns whether these nodes may all lose their disks now."""
    if not all(each.is_up for each in machines) or not _keeps_a_seed(state, machines):
        return False
    clustered = _clustered(state)
    if not all(each.is_member for each in clustered):
        if any(_is_only_copy(state, each) for each in machines):
            return False
        # The founding may become final at any moment, so only one loss at a time is certain to be survivable.
        is_first = not any(state.lost.keys() & each.core.members.ids for each in clustered)
        return is_first and len(machines) == 1 and state.setup.shape.replicas > 0 and _is_calm(state)
    needed = [each for each in machines if not _holds_nothing(state, each)]
    if not all(is_replaceable(state, each) and _has_successor(state, each, machines) for each in needed):
        return False
    views = {each.core.voters.ids for each in clustered}
    if state.setup.shape.members_vote:
        voters = sum(each in needed or any(each.node_id in view for view in views) for each in machines)
    else:
        # A primary without slots may be just about to get its first.
        voters = sum(not each.core.me.is_replica for each in needed)
    return not voters or (_is_calm(state) and all(2 * voters < len(view) for view in views))


def _is_only_copy(state: RunState, machine: Machine) -> bool:
    """After a failover during the founding, the former primary may not have synced when that ends."""
    is_synced = any(each.core.local_copy.data.state.is_complete for each in state.replicas_of(machine))
    return machine.is_member and bool(machine.core.me.owned) and not is_synced


def _clustered(state: RunState) -> list[Machine]:
    staying = (each for each in state.machines() if each not in state.leaving)
    return [each for each in staying if each.has_joined and each.node_id not in state.lost]


def _holds_nothing(state: RunState, machine: Machine) -> bool:
    core = machine.core
    if not any(each.is_member for each in state.machines()):
        return True
    has_shard = core.me.is_replica or core.me.owned or core.slot_map.own_migrations or core.importing
    return not has_shard and not state.replicas_of(machine)


def _has_successor(state: RunState, machine: Machine, lost: Collection[Machine]) -> bool:
    primary = state.by_id(machine.core.me.primary_id) or machine
    if primary not in lost:
        return True
    in_sync = primary.core.agreed_in_sync if state.cluster.write_acks and primary.core.me.owned else None
    return any(
        each not in lost and is_in_sync(each, primary) and (in_sync is None or each.node_id in in_sync)
        for each in state.running()
    )


def _keeps_a_seed(state: RunState, lost: Collection[Machine]) -> bool:
    """Returns whether a seed keeps its disk. Otherwise the seeds would be free to found another cluster."""
    founders = [each for each in _clustered(state) if each.is_self_managing]
    return not founders or any(each in founders and each not in lost for each in state.seeds())


def _is_calm(state: RunState) -> bool:
    """Returns whether all voters run and reach each other, and no failover is under way."""
    network = state.cluster.network
    if "wipe-overlap" in state.kinds:
        return True
    is_paused = any(each.world.is_paused for each in state.running())
    if state.partitions.cuts or is_paused or network.sides or network.blocked or network.conditions.loss:
        return False
    views = {each.core.voters.ids for each in _clustered(state) if each.is_up}
    voters = [state.by_id(node_id) for view in views for node_id in view]
    return len(views) <= 1 and all(
        each is not None
        and is_reliable(state, each)
        and (each.core.voters.include_replicas or not each.core.me.is_replica)
        and not (
            each.core.voters.failing_ids
            or each.core.local_copy.is_comparing_data
            or each.core.is_failing_over
        )
        for each in voters
    )
