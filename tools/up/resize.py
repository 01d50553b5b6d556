"""Changes the number of primaries or replicas of a running `starling up` cluster, without losing keys.

Each stage compares the cluster with the wanted size and makes up the difference, so a resize that was
interrupted at any point is finished by running it again.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from dataclasses import replace
from functools import partial

from starling.protocol.spread import Spread
from starling.tools.lib.autopilot.control import Control
from starling.tools.lib.autopilot.growth import check_spread
from starling.tools.lib.client.connection import Client, ServerError, show
from starling.tools.lib.client.waiting import wait_until, when_loaded
from starling.tools.lib.console.progress import SilentProgress
from starling.tools.lib.errors import AdminError
from starling.tools.lib.health.autopilot_status import read_status
from starling.tools.lib.health.check import check
from starling.tools.lib.local.cluster import HOST, LocalCluster
from starling.tools.lib.local.managed import autopilot_status
from starling.tools.lib.members.form import wait_until_healthy
from starling.tools.lib.members.membership import del_node
from starling.tools.lib.migration.fix import fix
from starling.tools.lib.migration.move import Method
from starling.tools.lib.migration.plan import balance
from starling.tools.lib.migration.resharding import MoveOptions, run_moves
from starling.tools.lib.migration.transfer import BATCH_KEYS
from starling.tools.lib.nodes.keyspace import database_sizes
from starling.tools.lib.nodes.migrations import cluster_migrations, common_dialect
from starling.tools.lib.nodes.replicas import shortage
from starling.tools.lib.nodes.retry import retry
from starling.tools.lib.nodes.topology import Cluster, Member, own_view, view
from starling.tools.up.new_nodes import join_nodes, unused_ports
from starling.tools.up.resize_state import ResizeState, delete_resize_state, read_resize_state

_TIMEOUT_S = 60.0
_DATA_TIMEOUT_S = 3600.0
"""The timeout for waits that grow with the data: a full sync or a slot migration."""


def is_resize_wanted(local: LocalCluster, primaries: int | None, replicas: int | None) -> bool:
    """Whether the numbers that were given ask for a change to a running cluster.

    The numbers of the last `up` ask for none, so that repeating a command keeps the nodes that were added or
    removed by hand. A self-managing cluster does get the nodes that its shape lacks.
    """
    if primaries is None and replicas is None:
        return False
    if read_resize_state(local.folder) is not None:
        return True
    sizes = {(local.layout.primaries, local.layout.replicas)}
    if (status := autopilot_status(local.entry)) is not None and status.shape.shards:
        if _usable_nodes(local) < status.shape.size:
            return True
        sizes.add((status.shape.shards, status.shape.replicas))
    return any(primaries not in (None, shards) or replicas not in (None, each) for shards, each in sizes)


def _usable_nodes(local: LocalCluster) -> int:
    """Counts the members that answer and are not drained. One that has just died is not flagged FAIL yet."""
    leaving = {one.id for one in read_status(local.entry, with_members=True).members if one.leaving}
    with closing(Cluster(local.entry.address, local.access, timeout_s=_TIMEOUT_S)) as cluster:
        answering = {one.id for one in cluster.members}
    # A node that has just been restarted may still be flagged FAIL.
    return len((answering | {own_view(client).id for client in local.clients.values()}) - leaving)


def _current_size(local: LocalCluster) -> tuple[int, int]:
    """Returns the numbers of shards and replicas. They include those that were added by hand, which a resize
    of only the other number must not remove.
    """
    status = autopilot_status(local.entry)
    if status is not None and status.shape.shards:
        return status.shape.shards, status.shape.replicas
    members = when_loaded(partial(view, local.entry))
    replicas = [sum(one.primary_id == owner.id for one in members) for owner in members if owner.slots]
    return len(replicas) or local.layout.primaries, max(local.layout.replicas, min(replicas, default=0))


class Resize:
    """One resize. A number that is None stays as it is, and so do the spread databases."""

    def __init__(
        self,
        local: LocalCluster,
        primaries: int | None,
        replicas: int | None,
        report: Callable[[str], None],
        spread: Spread | None = None,
    ) -> None:
        self._local = local
        self._spread = spread
        self._report = report
        before = read_resize_state(local.folder) or ResizeState(*_current_size(local))
        primaries = before.primaries if primaries is None else primaries
        replicas = before.replicas if replicas is None else replicas
        self._state = replace(
            before,
            primaries=primaries,
            replicas=replicas,
            moves_slots=before.moves_slots or primaries != before.primaries,
            removes_nodes=before.removes_nodes or primaries < before.primaries or replicas < before.replicas,
        )

    def run(self) -> None:
        """Resizes the cluster, and saves its new size. Raises AdminError."""
        local, state = self._local, self._state
        with closing(self._topology()) as cluster:
            if shortage(cluster.client(cluster.entry), state.replicas):
                raise AdminError(
                    f"--replicas {state.replicas} is too few for cluster-write-acks or "
                    "min-replicas-to-write: the primaries would reject writes"
                )
        if (status := autopilot_status(local.entry)) is None:
            self._resize_by_admin_commands()
        elif status.paused:
            where = show(local.entry.address)
            raise AdminError(f"the cluster's autopilot is paused: run `starling resume {where}` first")
        else:
            self._resize_by_autopilot()
        local.save_layout()
        delete_resize_state(local.folder)

    def _begin(self) -> None:
        """Records the resize, now that nothing can refuse it any more."""
        local, state = self._local, self._state
        self._report(f"resizing the cluster to {' '.join(state.flags)}")
        state.save(local.folder)
        local.set_size(state.primaries, state.replicas)

    def _require_possible(self) -> None:
        local, state = self._local, self._state
        with closing(self._topology()) as cluster:
            self._require_all_answer(cluster)
            shards = sum(bool(one.slots) for one in cluster.primaries)
        state.moves_slots |= shards != state.primaries
        state.removes_nodes |= shards > state.primaries
        outside = [address for address in local.members.outside if address[1] not in state.leaving]
        if state.removes_nodes and outside:
            raise AdminError(
                f"cannot shrink the cluster, because {show(outside[0])} has no directory in {local.folder}: "
                "use `starling rebalance` and `starling del-node`"
            )

    def _require_all_answer(self, cluster: Cluster) -> None:
        """Raises AdminError if a member is down. A surplus replica may then have its shard's last copy."""
        state = self._state
        for member in cluster.absent.values():
            is_in_transit = "handshake" in member.flags or _port(member) in (*state.joining, *state.leaving)
            if member.slots or not is_in_transit:
                raise AdminError(f"cannot resize the cluster while {member.title} does not answer")

    def _topology(self) -> Cluster:
        """Reads the topology from a slot owner, which no removal can reset."""
        local = self._local
        owners = (client for client in local.clients.values() if own_view(client).slots)
        entry = next(owners, local.entry)
        return Cluster(entry.address, local.access, timeout_s=_TIMEOUT_S, report=self._report)

    def _resize_by_autopilot(self) -> None:
        """Sets the shape and provides the nodes. The nodes that a smaller shape frees remain as spares."""
        local, state = self._local, self._state
        control = Control(local.entry.address, local.access, timeout_s=_DATA_TIMEOUT_S, report=self._report)
        with closing(control):
            if self._spread and state.primaries > 1:
                check_spread(control, local.access, show(local.entry.address), self._spread, is_forced=True)
            control.scale(shards=state.primaries, replicas=state.replicas, spread=self._spread)
            self._begin()
            local.update_shape_directives()
            self._finish_joins()
            self._add_nodes(state.size - _usable_nodes(local))
            control.wait_stable(local.require_running)

    def _resize_by_admin_commands(self) -> None:
        self._require_possible()
        self._begin()
        self._finish_removals()
        self._finish_joins()
        with closing(self._topology()) as cluster:
            self._finish_migrations(cluster)
            kept = self._kept_shards(cluster)
            lacking = sum(max(0, self._state.replicas - len(cluster.replicas_of(one))) for one in kept)
            lacking += (self._state.primaries - len(kept)) * (self._state.replicas + 1)
            self._add_nodes(lacking - len(_unused(cluster, kept)))
            cluster.load()
            self._require_all_answer(cluster)
            kept = self._kept_shards(cluster)
            self._attach_replicas(cluster, kept)
            self._wait_until_healthy()
            if self._state.moves_slots:
                self._move_slots(cluster, {one.id for one in kept})
                self._wait_until_healthy()
        if self._state.removes_nodes:
            self._remove_surplus()

    def _wait_until_healthy(self) -> None:
        wait_until_healthy(self._local.clients, timeout_s=_DATA_TIMEOUT_S, report=self._report)

    def _add_nodes(self, count: int) -> None:
        self._state.joining = unused_ports(self._local, count)
        self._state.save(self._local.folder)
        self._finish_joins()

    def _finish_joins(self) -> None:
        if self._state.joining:
            join_nodes(self._local, self._state.joining, self._report)
            self._state.joining = []
            self._state.save(self._local.folder)

    def _finish_migrations(self, cluster: Cluster) -> None:
        """Waits for the atomic migration of an interrupted resize, or completes a key-by-key one."""

        def running() -> str:
            return "slots are still moving" if cluster_migrations(cluster) else ""

        wait_until("an earlier slot migration", running, _DATA_TIMEOUT_S, self._report)
        self._wait_until_healthy()
        cluster.load()
        if check(cluster).open_slots:
            fix(cluster, SilentProgress(), self._report)
            cluster.load()

    def _kept_shards(self, cluster: Cluster) -> list[Member]:
        """Returns the primaries of the wanted shards, as far as there are any.

        Those with slots come first, then those with replicas. Among equals the lowest ports win, so that
        shrinking removes the nodes that growing added.
        """

        def rank(primary: Member) -> tuple[bool, bool, int]:
            replicas = cluster.replicas_of(primary)
            return not primary.slots, not (primary.slots or replicas), min(map(_port, [primary, *replicas]))

        return sorted(cluster.primaries, key=rank)[: self._state.primaries]

    def _attach_replicas(self, cluster: Cluster, kept: Sequence[Member]) -> None:
        unused = _unused(cluster, kept)
        for rank in range(self._state.replicas):
            for primary in kept:
                if len(cluster.replicas_of(primary)) <= rank:
                    replica = unused.pop(0)
                    replicate = partial(cluster.client(replica).call, "CLUSTER", "REPLICATE", primary.id)
                    when_loaded(replicate, self._report)
                    replica.primary_id = primary.id

    def _move_slots(self, cluster: Cluster, kept_ids: set[str]) -> None:
        cluster.load()
        owned = {one.id: one.slots for one in cluster.primaries if one.slots or one.id in kept_ids}
        if not kept_ids <= owned.keys():
            raise AdminError("a primary has failed or was failed over during the resize")
        _copy_functions(cluster, [cluster.find(node_id) for node_id, slots in owned.items() if not slots])
        sizes = [len(slots) for slots in owned.values()]
        if len(owned) > len(kept_ids) or max(sizes) - min(sizes) > 1:
            moves = balance(owned, {node_id: float(node_id in kept_ids) for node_id in owned})
            options = MoveOptions(Method.AUTO, 0, None, BATCH_KEYS, is_dry_run=False)
            run_moves(cluster, moves, options, lambda _: None)

    def _remove_surplus(self) -> None:
        """Removes the nodes outside the shards, and each shard's surplus replicas with the highest ports."""
        with closing(self._topology()) as cluster:
            self._require_all_answer(cluster)
            needed = set()
            for primary in (one for one in cluster.primaries if one.slots):
                replicas = sorted(cluster.replicas_of(primary), key=_port)[: self._state.replicas]
                needed |= {one.id for one in (primary, *replicas)}
            # Replicas go first, or del_node() would attach them to another primary.
            for member in sorted(cluster.members, key=lambda one: one.is_primary):
                if member.id not in needed:
                    cluster.load()
                    self._require_all_answer(cluster)
                    self._state.leaving = [_port(member)]
                    self._state.save(self._local.folder)
                    del_node(cluster, cluster.find(member.id), self._report)
                    self._finish_removals()
        self._wait_until_healthy()

    def _finish_removals(self) -> None:
        """Stops the leaving nodes, deletes their files, and makes sure that all others forget them."""
        local, state = self._local, self._state
        for port in state.leaving:
            client = local.clients.get((HOST, port))
            if client is not None and _is_in_use(client):
                continue  # It was promoted after an interrupted resize, or del_node() has refused it.
            local.discard(port)
            with closing(self._topology()) as cluster:
                for node_id, members in cluster.views.items():
                    for member in members:
                        if member.address == (HOST, port):
                            with suppress(ServerError):  # It may have forgotten the node meanwhile.
                                cluster.client(cluster.find(node_id)).call("CLUSTER", "FORGET", member.id)
            self._report(f"removed the node at port {port}")
        state.leaving = []
        state.save(local.folder)


def _copy_functions(cluster: Cluster, new: Sequence[Member]) -> None:
    """Gives new primaries the function libraries if their slots will move key by key, as they do if
    rename-command has disabled atomic migration. An atomic migration copies them by itself.
    """
    owners = [cluster.client(one) for one in cluster.primaries if one.slots]
    for target in map(cluster.client, new):
        if source := next((owner for owner in owners if not common_dialect(owner, target)), None):
            restore = partial(target.call, "FUNCTION", "RESTORE", source.call("FUNCTION", "DUMP"), "REPLACE")
            retry(cluster, restore, lambda: 0)


def _is_in_use(client: Client) -> bool:
    """Whether a node is a primary with slots or keys, or is importing a slot."""
    me = own_view(client)
    return me.is_primary and bool(me.slots or me.importing or database_sizes(client))


def _port(member: Member) -> int:
    return member.address[1]


def _unused(cluster: Cluster, kept: Sequence[Member]) -> list[Member]:
    """Returns the other primaries that have neither slots nor replicas, by port."""
    others = [one for one in cluster.primaries if one not in kept]
    return sorted((one for one in others if not one.slots and not cluster.replicas_of(one)), key=_port)
