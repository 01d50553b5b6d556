"""Changes the number of primaries or replicas of a running `starling up` cluster, without losing keys.

Each stage compares the cluster with the wanted size and makes up the difference, so a resize that was
interrupted at any point is finished by running it again.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from dataclasses import replace
from functools import partial

from starling.tools.admin.autopilot.control import Control
from starling.tools.admin.autopilot.status import AutopilotStatus, UnsupportedError, read_status
from starling.tools.admin.check import check
from starling.tools.admin.client import AdminError, ServerError, show
from starling.tools.admin.fix import fix
from starling.tools.admin.form import own_view, view, wait_until_healthy, wait_until_met
from starling.tools.admin.membership import del_node
from starling.tools.admin.migrations import cluster_migrations
from starling.tools.admin.move import Method
from starling.tools.admin.plan import balance
from starling.tools.admin.progress import SilentProgress
from starling.tools.admin.replicas import shortage
from starling.tools.admin.resharding import MoveOptions, run_moves
from starling.tools.admin.topology import Cluster, Member
from starling.tools.admin.transfer import BATCH_KEYS
from starling.tools.admin.waiting import wait_until, when_loaded
from starling.tools.up.local import HOST, LocalCluster
from starling.tools.up.new_nodes import copy_config, unused_ports
from starling.tools.up.node_dir import NodeDir
from starling.tools.up.ports import BUS_OFFSET, require_free
from starling.tools.up.resize_state import ResizeState, delete_resize_state, read_resize_state

_TIMEOUT_S = 60.0
_DATA_TIMEOUT_S = 3600.0
"""The timeout for waits that grow with the data: a full sync or a slot migration."""


def autopilot_status(local: LocalCluster) -> AutopilotStatus | None:
    """Returns the status of a running cluster that manages itself, and None for any other."""
    try:
        status = read_status(local.client(local.node_dirs[0]), with_members=True)
    except UnsupportedError:
        return None
    return status if status.is_managed else None


def is_resize_wanted(local: LocalCluster, primaries: int | None, replicas: int | None) -> bool:
    """Whether the numbers that were given ask for a change to a running cluster.

    The numbers of the last `up` ask for none, so that repeating a command keeps the nodes that were added or
    removed by hand. A self-managing cluster does get the nodes that its shape lacks.
    """
    if primaries is None and replicas is None:
        return False
    if read_resize_state(local.folder) is not None:
        return True
    status = autopilot_status(local)
    if status is not None and _usable_nodes(status) < status.shape.size:
        return True
    sizes = {_current_size(local), (local.layout.primaries, local.layout.replicas)}
    return any(primaries not in (None, shards) or replicas not in (None, each) for shards, each in sizes)


def _usable_nodes(status: AutopilotStatus) -> int:
    return sum(one.health != "fail" and not one.leaving for one in status.members)


def _current_size(local: LocalCluster) -> tuple[int, int]:
    status = autopilot_status(local)
    if status is not None and status.shape.shards:
        return status.shape.shards, status.shape.replicas
    return local.layout.primaries, local.layout.replicas


class Resize:
    """One resize. A number that is None stays as it is."""

    def __init__(
        self, local: LocalCluster, primaries: int | None, replicas: int | None, report: Callable[[str], None]
    ) -> None:
        self._local = local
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
        self._finish_removals()
        self._require_possible()
        self._report(f"resizing the cluster to {state.flags}")
        try:
            local.set_size(state.primaries, state.replicas)
            if autopilot_status(local) is None:
                self._resize_by_admin_commands()
            else:
                self._resize_by_autopilot()
        except BaseException:
            if read_resize_state(local.folder) is not None:
                self._report("The resize is unfinished. To finish it, run the same command again")
            raise
        local.save_layout()
        delete_resize_state(local.folder)

    def _require_possible(self) -> None:
        local, state = self._local, self._state
        status = autopilot_status(local)
        if status is not None and status.paused:
            where = f"{HOST}:{local.node_dirs[0].port}"
            raise AdminError(f"the cluster's autopilot is paused: run `starling resume {where}` first")
        with closing(self._topology()) as cluster:
            absent = [one for one in cluster.absent.values() if one.address[1] not in state.joining]
            if absent and status is None:
                raise AdminError(f"cannot resize the cluster while {absent[0].title} does not answer")
            if reason := shortage(cluster.client(cluster.entry), state.replicas):
                raise AdminError(f"a primary cannot have --replicas {state.replicas}: {reason}")
            shards = sum(bool(one.slots) for one in cluster.primaries)
        state.moves_slots |= shards != state.primaries
        state.removes_nodes |= shards > state.primaries
        outside = [address for address in local.members.outside if address[1] not in state.leaving]
        if state.removes_nodes and outside and status is None:
            raise AdminError(
                f"cannot shrink the cluster, because {show(outside[0])} has no directory in {local.folder}: "
                "use `starling rebalance` and `starling del-node`"
            )

    def _topology(self) -> Cluster:
        """Reads the topology from a slot owner, which no removal can reset."""
        local = self._local
        owners = (client for client in local.clients.values() if own_view(client).slots)
        entry = next(owners, local.client(local.node_dirs[0]))
        return Cluster(entry.address, local.access, timeout_s=_TIMEOUT_S, report=self._report)

    def _resize_by_autopilot(self) -> None:
        """Provides the nodes and sets the shape. The nodes that a smaller shape frees remain as spares."""
        local, state = self._local, self._state
        self._add_nodes(0)
        status = read_status(local.client(local.node_dirs[0]), with_members=True)
        self._add_nodes(state.size - _usable_nodes(status))
        entry = (HOST, local.node_dirs[0].port)
        with closing(Control(entry, local.access, timeout_s=_DATA_TIMEOUT_S, report=self._report)) as control:
            control.scale(shards=state.primaries, replicas=state.replicas)
            control.wait_stable()

    def _resize_by_admin_commands(self) -> None:
        self._add_nodes(0)
        with closing(self._topology()) as cluster:
            self._finish_migrations(cluster)
            kept = self._kept_shards(cluster)
            lacking = sum(max(0, self._state.replicas - len(cluster.replicas_of(one))) for one in kept)
            lacking += (self._state.primaries - len(kept)) * (self._state.replicas + 1)
            self._add_nodes(lacking - len(_unused(cluster, kept)))
            cluster.load()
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
        """Starts `count` new nodes, and those of an interrupted resize, and makes them members."""
        local, state = self._local, self._state
        taken = {*(node_dir.port for node_dir in local.node_dirs), *state.joining}
        state.joining += unused_ports(local.folder, local.layout.port, count, taken)
        state.save(local.folder)
        new = [NodeDir(local.folder / str(port), port) for port in state.joining]
        for node_dir in new:
            if not node_dir.config.exists():
                copy_config(local, node_dir)
            local.add(node_dir)
        stopped = [node_dir for node_dir in new if node_dir.pid() is None]
        for node_dir in stopped:
            require_free(node_dir.port)
            local.start(node_dir)
        for node_dir in stopped:
            local.wait_until_serving(node_dir)
        if new:
            ids = {own_view(client).id: address for address, client in local.clients.items()}
            meet = partial(self._meet, {node_id: port for node_id, (_, port) in ids.items()})
            what, bus_port = "all nodes to know the new ones", new[0].port + BUS_OFFSET
            wait_until_met(what, meet, _TIMEOUT_S, self._report, bus_port)
        state.joining = []
        state.save(local.folder)

    def _meet(self, ports: dict[str, int]) -> str:
        """Has an old member meet the new nodes. Returns which node does not know all others yet, or ""."""
        local, joining = self._local, self._state.joining
        old = next(client for (_, port), client in local.clients.items() if port not in joining)
        listed = {member.address[1] for member in view(old)}
        old.call_all([("CLUSTER", "MEET", HOST, port) for port in joining if port not in listed])
        for client in local.clients.values():
            known = {member.id for member in view(client) if "handshake" not in member.flags}
            if unknown := ports.keys() - known:
                return f"{show(client.address)} does not know {HOST}:{ports[min(unknown)]}"
        return ""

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
            raise AdminError("a primary has failed over")
        sizes = [len(slots) for slots in owned.values()]
        if len(owned) > len(kept_ids) or max(sizes) - min(sizes) > 1:
            moves = balance(owned, {node_id: float(node_id in kept_ids) for node_id in owned})
            run_moves(cluster, moves, MoveOptions(Method.AUTO, 0, None, BATCH_KEYS, False), lambda _: None)

    def _remove_surplus(self) -> None:
        """Removes the nodes outside the shards, and each shard's surplus replicas with the highest ports."""
        with closing(self._topology()) as cluster:
            needed = set()
            for primary in (one for one in cluster.primaries if one.slots):
                replicas = sorted(cluster.replicas_of(primary), key=_port)[: self._state.replicas]
                needed |= {one.id for one in (primary, *replicas)}
            # Replicas go first, or del_node() would attach them to another primary.
            for member in sorted(cluster.members, key=lambda one: one.is_primary):
                if member.id not in needed:
                    self._state.leaving = [_port(member)]
                    self._state.save(self._local.folder)
                    cluster.load()
                    del_node(cluster, cluster.find(member.id), self._report)
                    self._finish_removals()
        self._wait_until_healthy()

    def _finish_removals(self) -> None:
        """Stops the leaving nodes, deletes their files, and makes sure that all others forget them."""
        local, state = self._local, self._state
        for port in state.leaving:
            client = local.clients.get((HOST, port))
            if client is not None and own_view(client).slots:
                continue  # It was promoted after an interrupted resize.
            local.discard(port)
            with closing(self._topology()) as cluster:
                for node_id, members in cluster.views.items():
                    for member in members:
                        if member.address == (HOST, port):
                            with suppress(ServerError):  # It may have forgotten the node meanwhile.
                                cluster.client(cluster.find(node_id)).call("CLUSTER", "FORGET", member.id)
            self._report(f"removed the node at port {port}")
        state.leaving = []


def _port(member: Member) -> int:
    return member.address[1]


def _unused(cluster: Cluster, kept: Sequence[Member]) -> list[Member]:
    """Returns the other primaries that have neither slots nor replicas, by port."""
    others = [one for one in cluster.primaries if one not in kept]
    return sorted((one for one in others if not one.slots and not cluster.replicas_of(one)), key=_port)
