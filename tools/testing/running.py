"""Inspection and fault injection for a cluster whose nodes are processes on this machine."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import asdict, astuple, dataclass, field, replace
from functools import partial
from pathlib import Path
from statistics import mode
from typing import TYPE_CHECKING, Any

from starling.protocol.spread import HOME_SLOT, Spread
from starling.tools.lib.client.connection import Access, ServerError, UnreachableError, show
from starling.tools.lib.client.waiting import wait_until, when_loaded
from starling.tools.lib.console.progress import SilentProgress
from starling.tools.lib.errors import AdminError
from starling.tools.lib.migration.fix import fix
from starling.tools.lib.migration.move import Method, move_slots
from starling.tools.lib.migration.plan import Move, balance
from starling.tools.lib.monitoring.events import read_observations
from starling.tools.lib.monitoring.timeline import Observation
from starling.tools.lib.nodes import topology
from starling.tools.lib.nodes.migrations import cancel_failing, cluster_migrations
from starling.tools.lib.nodes.replicas import in_sync_replicas, shortage
from starling.tools.lib.nodes.slot_usage import key_counts
from starling.tools.lib.nodes.slots import show_ranges
from starling.tools.lib.nodes.spread import spread_of
from starling.tools.lib.nodes.topology import own_view, view
from starling.tools.testing.autopilot import Autopilot
from starling.tools.testing.clients import AppClients
from starling.tools.testing.event_log import EventLog
from starling.tools.testing.health import (
    NodeView,
    closed_slots,
    fetch_view,
    health_problems,
    refusal,
    unserved,
    write,
)
from starling.tools.testing.network import Network, own_address
from starling.tools.testing.node import TIMEOUT_S, MisuseError, Node, key_in
from starling.tools.testing.url import url_of
from starling.tools.testing.writes import Writes

if TYPE_CHECKING:
    from redis.cluster import RedisCluster


@dataclass(frozen=True)
class Faults:
    """The network faults in effect: each node's side of a partition, the added delay, and the fraction of
    packets dropped.

    The fields are passed in this order to the proxy's Links.set_faults().
    """

    sides: Mapping[str, int] = field(default_factory=dict)
    delay_s: float = 0.0
    loss: float = 0.0

    def connects(self, one: Node, other: Node) -> bool:
        """Whether no partition separates these nodes."""
        return self.sides.get(one.address) == self.sides.get(other.address)


class RunningCluster:
    """The base class for inspecting a cluster of local processes and injecting faults into it.

    The cluster is either started for a test or was already running. Methods that wait raise AdminError on
    timeout.
    """

    def __init__(self, access: Access, ca_file: Path | None = None) -> None:
        """`ca_file` is the certificate of the CA that signed the nodes' certificates, if they use TLS."""
        self.nodes: list[Node] = []
        self.event_log = EventLog()
        self.network: Network | None = None
        self.faults = Faults()
        """The network faults currently in effect."""
        self._access = access
        self._ca_file = ca_file
        self._clients = AppClients()
        self._cut_off: set[Node] = set()
        """The nodes that a partition separates from the majority of the voters."""
        self.autopilot = Autopilot(self._reachable, access, self.event_log.note)
        """Inspects and steers a cluster that manages itself."""

    @property
    def access(self) -> Access:
        """The credentials and TLS settings for connecting to the nodes, with any shared `requirepass`."""
        shared = next(iter(self._access.other_passwords()), "")
        return replace(self._access, login=(shared,)) if shared else self._access

    @property
    def spread(self) -> Spread:
        """The databases that are spread over the shards: `1 in cluster.spread`, or `str(cluster.spread)`."""
        return when_loaded(partial(spread_of, self._running()[0].admin))

    def entry(self) -> Node:
        """Returns a node that is running and is not cut off by a partition."""
        return self._reachable()[0]

    @property
    def url(self) -> str:
        """The redis:// URL of a reachable node, or rediss:// with TLS, for redis-py and other clients.

        If there are standalone ports, it is a replica's, which outlives the primary.
        """
        return self.url_of(self._client_entry())

    def url_of(self, node: Node) -> str:
        """Returns the URL of a node: of its standalone port, if it has one."""
        return url_of((node.host, node.standalone_port or node.port), self.access.login, self._ca_file)

    def _client_entry(self) -> Node:
        nodes = self._reachable()
        for node in nodes:
            with suppress(AdminError):
                if node.standalone_port and not own_view(node.admin).is_primary:
                    return node
        return nodes[0]

    @property
    def sentinels(self) -> list[tuple[str, int]]:
        """The host and Sentinel port of each node that has one."""
        return [(node.host, node.sentinel_port) for node in self.nodes if node.sentinel_port]

    def client(self, node: Node | None = None, /, **options: Any) -> RedisCluster | Any:
        """Returns a redis-py RedisCluster, or a plain Redis for a standalone port. It connects to `node`,
        or else to `url`. `options` are passed to from_url().
        """
        node = node or self._client_entry()
        create = self._clients.plain if node.standalone_port else self._clients.cluster
        return create(self.url_of(node), **options)

    def cluster_client(self, node: Node | None = None, /, **options: Any) -> RedisCluster:
        """Like client(), but always returns a RedisCluster."""
        return self._clients.cluster(self._cluster_url(node or self.entry()), **options)

    def _cluster_url(self, node: Node) -> str:
        return url_of((node.host, node.port), self.access.login, self._ca_file)

    def _running(self) -> list[Node]:
        if running := [node for node in self.nodes if node.is_running]:
            return running
        raise AdminError("no node of this cluster is running")

    def _reachable(self) -> list[Node]:
        if found := [node for node in self._running() if node not in self._cut_off]:
            return found
        raise AdminError(
            f"only nodes that are cut off from most primaries are running; {self._unavailable()}"
        )

    def _unavailable(self) -> str:
        """Lists the dead, paused and cut-off nodes, for error messages."""
        states = {
            "dead": [node for node in self.nodes if not (node.is_running or node.is_paused)],
            "paused": [node for node in self.nodes if node.is_paused],
            "cut off": [node for node in self.nodes if node.is_running and node in self._cut_off],
        }
        return "; ".join(f"{state}: {_ports(nodes)}" for state, nodes in states.items() if nodes)

    def _wait(self, what: str, missing: Callable[[], str], timeout_s: float = TIMEOUT_S) -> None:
        """Polls the `missing` callback until it returns "". On timeout, raises AdminError with its last
        result and a list of the dead, paused and cut-off nodes.
        """

        def explain() -> str:
            reason = missing()
            return "; ".join(filter(None, (reason, self._unavailable()))) if reason else ""

        wait_until(what, explain, timeout_s)

    def _primaries(self) -> list[Node]:
        """Returns the running primaries, with or without slots, but not a self-managing cluster's spares."""
        found = [node for node in self._running() if node.admin.call("ROLE")[0] == b"master"]
        spares = self.autopilot.spares()
        return [node for node in found if node not in spares]

    def primary_of(self, key: str | bytes, db: int = 0) -> Node:
        """Returns the primary that currently serves this key of database `db`."""
        slot = self.spread.slot(db, key.encode() if isinstance(key, str) else key)
        if found := [node for node, slots in self._served() if slot in slots]:
            return found[0]
        raise AdminError(f"no running node serves slot {slot}, that of the key {key!r}")

    def primary(self) -> Node:
        """Returns the primary of a cluster with one shard. Raises ValueError if several nodes serve slots."""
        if len(self.primaries()) > 1:
            raise MisuseError("this cluster has several primaries: use primary_of(key) or primaries()")
        return self.primary_of("")

    def primaries(self) -> list[Node]:
        """Returns the running primaries that serve slots, in the order of `nodes`."""
        serving = {node for node, _ in self._served()}
        return [node for node in self.nodes if node in serving]

    def replicas_of(self, key: str | bytes, db: int = 0) -> list[Node]:
        """Returns the running replicas of the primary that currently serves this key."""
        primary_id = own_view(self.primary_of(key, db).admin).id
        return [node for node in self._running() if own_view(node.admin).primary_id == primary_id]

    def shard_of(self, node: Node) -> list[Node]:
        """Returns the primary and all replicas of the shard that `node` belongs to, according to its CLUSTER
        NODES. Dead nodes are included.
        """
        members = when_loaded(lambda: view(node.admin))
        primary_id = members[0].primary_id or members[0].id
        ports = {member.address[1] for member in members if primary_id in (member.id, member.primary_id)}
        return [other for other in self.nodes if other.port in ports]

    def _served(self) -> list[tuple[Node, frozenset[int]]]:
        """Returns each running primary with the slots that it serves.

        A primary that was failed over may not know it yet and still claim its old slots. So if two primaries
        claim a slot, it is counted for the one with the higher config epoch.
        """
        claims = [(own_view(node.admin), node) for node in self._running()]
        taken: set[int] = set()
        found = []
        for me, node in sorted(claims, key=lambda claim: claim[0].epoch, reverse=True):
            if me.is_primary and (slots := me.slots - taken):
                found.append((node, slots))
                taken |= slots
        return found

    def move_slots(self, count: int, source: Node, target: Node, method: str = "auto") -> None:
        """Moves `count` slots from one primary to another under live traffic, those with the most keys first.

        `method` is "atomic", "keys" (key by key, so that clients get ASK redirects) or "auto" (atomic if the
        servers can). Raises ValueError if the arguments are invalid, or if the target has too few replicas to
        accept writes.
        """
        how = _method(method)
        if not (spread := self.spread):
            raise MisuseError("cannot move slots: the primary of an unsharded cluster keeps them all")
        if source is target:
            raise MisuseError(f"cannot move slots from {source} to itself")
        slots = self._require_primary(source) - ({HOME_SLOT} if spread.has_whole else set())
        self._require_primary(target)
        if not 0 < count <= len(slots):
            raise MisuseError(f"cannot move {count} slots: {source} has {len(slots)}")
        self._require_replicas(target)
        self.event_log.note(f"move {count} slots from {source.port} to {target.port}")
        with self._topology() as cluster:
            source_member, receiver = (cluster.find(show(node.admin.address)) for node in (source, target))
            keys = key_counts(source.admin, source_member.slots)
            fullest = sorted(slots, key=lambda slot: (-keys[slot], slot))[:count]
            moves = [Move(slot, source_member.id, receiver.id) for slot in fullest]
            move_slots(cluster, moves, SilentProgress(), method=how)

    def wait_ok(self, timeout_s: float = TIMEOUT_S) -> None:
        """Waits until all slots are served, the nodes agree on their owners, and the replicas are in sync.

        Nodes that are dead, paused or cut off from the majority of the primaries are ignored.
        """
        self._wait("the cluster to become healthy", self._health_problems, timeout_s)

    def wait_agreed(self) -> None:
        """Waits until all slots are served and the nodes agree on their owners.

        Unlike wait_ok(), it does not require that every primary has enough replicas to accept writes.
        """
        self._wait("the nodes to agree", partial(self._health_problems, with_writes=False), TIMEOUT_S)

    def _health_problems(self, *, with_writes: bool = True) -> str:
        try:
            return health_problems(self._views()) or (self._write_rejection() if with_writes else "")
        except UnreachableError as error:
            return str(error)

    def _write_rejection(self) -> str:
        """Tries a write on every primary. Returns why one rejected it, or "" if all accept writes.

        When writes need replica acks (cluster-write-acks), a newly promoted primary rejects them until a
        replica has synced with it.
        """
        for node, slots in self._served():
            try:
                if closed := slots & closed_slots(view(node.admin)[0]):
                    write(node.admin, key_in(closed))
            except ServerError as error:
                return refusal(node.admin, error)
        return ""

    def _views(self) -> list[NodeView]:
        return [fetch_view(node.admin) for node in self._reachable()]

    def wait_failover(self, timeout_s: float = TIMEOUT_S) -> float:
        """Waits for the failover of every primary that was killed, paused or cut off since the last call.

        Returns the duration of the slowest failover in seconds. Each is timed from the fault, so calling this
        method late does not change the result. Raises ValueError if a failed primary had no replica.
        """
        losses = [(node, node.loss) for node in self.pending_failovers() if node.loss]
        if unreplicated := [node for node, loss in losses if not loss.had_replicas]:
            raise MisuseError(f"cannot fail over {unreplicated[0]}: it had no replica")

        def missing() -> str:
            for node, loss in losses:
                if not loss.took_s:
                    if reason := self._unserved(node, loss.key):
                        return reason
                    loss.end()
            return ""

        self._wait("a failover", missing, timeout_s)
        for _, loss in losses:
            loss.is_over = True
        return max(loss.took_s for _, loss in losses)

    def pending_failovers(self) -> list[Node]:
        """Returns the primaries that were killed, paused or cut off, and whose failover has not been waited
        for yet.

        Raises AdminError if there are none.
        """
        if found := [node for node in self.nodes if node.loss and not node.loss.is_over]:
            return found
        raise AdminError(
            "there is no failover to wait for: no primary was killed, paused or cut off since the last one"
        )

    def replaced(self) -> list[Node]:
        """Returns the primaries that were killed, paused or cut off since the last heal(), and whose slots
        another node now serves.
        """
        return [node for node in self.nodes if node.loss and not self._unserved(node, node.loss.key)]

    def wait_replicas(self, count: int, primary: Node) -> None:
        """Waits until a primary has exactly `count` replicas in sync."""
        self._require(primary)

        def missing() -> str:
            found = in_sync_replicas(primary.admin)
            return "" if len(found) == count else f"{primary} has {len(found)} ({', '.join(map(str, found))})"

        self._wait(f"{count} replicas", missing)

    def _unserved(self, lost: Node, key: str) -> str:
        """Returns "" if another node has taken over from the failed primary `lost`, and otherwise the reason
        why not.

        The check tries to write `key`, which hashes to one of that primary's slots, on each other node.
        """
        reason = unserved((node.admin for node in self._reachable() if node is not lost), key)
        return f"slots of {lost}: {reason}" if reason else ""

    def partition(self, *sides: Sequence[Node]) -> None:
        """Partitions the network so that only nodes on the same side reach each other. Clients reach all
        nodes.

        Nodes that are not listed join the last side, or form the second side if only one is given.
        Connections across the partition stall, and continue after heal(). Raises ValueError if a side is
        empty or a node is listed twice.
        """
        self._require_sides(sides)
        self.event_log.note(f"partition {' | '.join(str([node.port for node in side]) for side in sides)}")
        last = max(len(sides) - 1, 1)
        chosen = {node: number for number, side in enumerate(sides) for node in side}
        sides_of = {node: chosen.get(node, last) for node in self.nodes}
        primaries = [node for node, _ in self._served()]
        voters = self.voters() or primaries
        self._set_faults(sides={node.address: side for node, side in sides_of.items()})
        majority = mode(sides_of[node] for node in voters or self.nodes)
        self._cut_off = {node for node, side in sides_of.items() if side != majority}
        for node in self._cut_off.intersection(primaries):
            node.record_loss()

    def voters(self) -> list[Node]:
        """Returns the running nodes that vote while there are fewer than three shards, and otherwise none."""
        ids = self.autopilot.status().voters
        return [node for node in self._running() if ids and own_view(node.admin).id in ids]

    def _require_sides(self, sides: Sequence[Sequence[Node]]) -> None:
        if not sides or any(isinstance(side, Node) or not side for side in sides):
            raise MisuseError("each side of a partition is a list of nodes: partition([a], [b, c])")
        named = [node for side in sides for node in side]
        self._require(*named)
        if twice := [node for node in self.nodes if named.count(node) > 1]:
            raise MisuseError(f"{twice[0]} is listed twice, but can be on only one side of a partition")
        if len(sides) == 1 and len(named) == len(self.nodes):
            raise MisuseError("all nodes are on the same side of this partition")

    def _require(self, *nodes: Node) -> None:
        """Raises MisuseError unless all these nodes belong to this cluster."""
        if unknown := [node for node in nodes if node not in self.nodes]:
            raise MisuseError(f"{unknown[0]} is not a node of this cluster: {_ports(self.nodes)}")

    def _require_primary(self, node: Node) -> frozenset[int]:
        """Returns the node's slots. Raises MisuseError unless it is a running primary of this cluster."""
        self._require(node)
        if not node.is_running:
            raise MisuseError(f"{node} is not running")
        if not (me := own_view(node.admin)).is_primary:
            raise MisuseError(f"{node} is a replica, not a primary")
        return me.slots

    def _require_replicas(self, receiver: Node) -> None:
        """Raises MisuseError if the primary `receiver` has too few replicas to be given slots.

        Each write needs acks from `cluster-write-acks` replicas. With fewer replicas, the primary would
        reject all writes to its new slots.
        """
        members, me, _ = when_loaded(lambda: fetch_view(receiver.admin))
        replicas = [one for one in members.values() if one.primary_id == me.id and "fail" not in one.flags]
        if reason := shortage(receiver.admin, len(replicas)):
            raise MisuseError(f"cannot give slots to {receiver}: {reason}")

    def delay(self, delay_ms: float) -> None:
        """Delays all traffic between nodes by `delay_ms`. Raises ValueError if the delay is negative."""
        if not 0 <= delay_ms < math.inf:
            raise MisuseError(f"invalid delay {delay_ms} ms: it must be finite and at least 0")
        self.event_log.note(f"delay {delay_ms} ms")
        self._set_faults(delay_s=delay_ms / 1000)

    def drop(self, part: float) -> None:
        """Drops the fraction `part` (0 to 1) of the traffic between nodes. Raises ValueError for other
        values.

        On TCP connections, dropped data arrives 0.2 s late instead, as if it were retransmitted.
        """
        if not 0 <= part <= 1:
            raise MisuseError(f"{part} is not a fraction from 0 to 1: 0.05 drops 5%")
        self.event_log.note(f"drop {part:.0%}")
        self._set_faults(loss=part)

    def _set_faults(self, **faults: Any) -> None:
        if self.network is None:
            raise AdminError(
                "network faults work only in a cluster that was started for this run, and "
                f"require a loopback address for each node, starting at {own_address(0)}"
            )
        self.faults = replace(self.faults, **faults)
        self.network.call("set_faults", *astuple(self.faults))

    def events(self) -> str:
        """Returns a timeline of the injected faults and the cluster's failures, elections and slot moves
        since the test began.

        The events come from Starling's CLUSTER EVENTS command, or from the nodes' logs if the server lacks
        it.
        """
        reports: list[Observation] = []
        names: dict[str, str] = {}
        for node in self.nodes:
            if node.is_running:
                with suppress(AdminError):
                    # Take the ids from every node's view, because a dead node cannot be asked for its id.
                    for member in view(node.admin):
                        names.setdefault(member.id, str(member.address[1]))
                    names[node.admin.text("CLUSTER", "MYID")] = str(node.port)
                    reports += read_observations(node.admin, 0)
        return self.event_log.format_events(reports, names) if reports else self.event_log.text()

    def writes(self, interval_s: float = 0.0) -> Writes:
        """Returns a context manager that writes to every shard, and on exit checks for lost writes.

        Each client writes once per `interval_s`, or as fast as it can if that is 0. It uses database 0, and
        so only the home shard if that is whole.
        """
        # A cluster client finds the keys of a whole database only if they hash to the home shard.
        shards = [slots for _, slots in self._served()] if 0 in self.spread else [frozenset({HOME_SLOT})]
        return Writes(partial(self.cluster_client, socket_timeout=1.0), shards, self.wait_ok, interval_s)

    def heal(self) -> None:
        """Undoes all faults and waits until the cluster is healthy.

        Paused nodes are resumed, dead nodes are restarted, all nodes get their original ports back, and
        interrupted slot migrations are completed. A self-managing cluster finishes the steps that it can
        take.
        """
        self.undo_faults()
        if self.autopilot.is_on:
            self.autopilot.wait_idle()
        self.wait_ok()
        self._wait_for_migrations()
        if self.has_open_slots():
            with self._topology() as cluster:
                fix(cluster, SilentProgress(), lambda _: None)
            self.wait_ok()
        for node in self.nodes:
            node.loss = None

    def _wait_for_migrations(self) -> None:
        """Waits for the atomic migrations that an interrupted tool has left running."""
        with self._topology() as cluster:
            if not cluster_migrations(cluster):
                return

            def running() -> str:
                cluster.reload()
                cancel_failing(cluster)
                return ", ".join(show_ranges(each.slots) for each in cluster_migrations(cluster))

            self._wait("slot migrations to end", running)
        self.wait_ok()

    def has_open_slots(self) -> bool:
        """Returns whether any reachable node is migrating or importing a slot."""
        return any(each.me.migrating or each.me.importing for each in when_loaded(self._views))

    def undo_faults(self) -> None:
        """Ends the network faults, resumes paused nodes, and restarts dead nodes on their original ports.

        Unlike heal(), it neither waits for the cluster to become healthy nor completes interrupted slot
        migrations.
        """
        if self.faults != Faults():
            self._set_faults(**asdict(Faults()))
            self._cut_off.clear()
        for node in self.nodes:
            if node.is_paused:
                node.resume()
        for node in self.nodes:
            if not (node.is_running and node.has_original_port):
                node.restart()

    def rebalance(self, leaving: Node | None = None, method: str = "auto") -> None:
        """Spreads the slots evenly over the primaries under live traffic. The primary `leaving`, if given, is
        drained. `method` is as for move_slots().

        Raises ValueError if a primary that would receive slots has too few replicas to accept writes.
        """
        how = _method(method)
        if not (views := {node: own_view(node.admin) for node in self._primaries()}):
            raise AdminError(f"no primary is running; {self._unavailable()}")
        owned = {me.id: me.slots for me in views.values()}
        sizes = [len(slots) for slots in owned.values()]
        if leaving or max(sizes) - min(sizes) > 1:
            moves = balance(owned, {me.id: float(node is not leaving) for node, me in views.items()})
            receivers = {move.target_id for move in moves}
            for node, me in views.items():
                if me.id in receivers:
                    self._require_replicas(node)
            self.event_log.note(f"move {len(moves)} slots to rebalance the cluster")
            with self._topology() as cluster:
                move_slots(cluster, moves, SilentProgress(), method=how)

    def close(self) -> None:
        """Closes this object's connections to the nodes. The nodes keep running."""
        for node in self.nodes:
            node.admin.close()

    def _topology(self) -> closing[topology.Cluster]:
        return closing(topology.Cluster(self.entry().admin.address, self.access))


def _ports(nodes: Iterable[Node]) -> str:
    return ", ".join(str(node.port) for node in nodes)


def _method(name: str) -> Method:
    if name not in list(Method):
        raise MisuseError(f"method must be one of {', '.join(Method)}, not {name!r}")
    return Method(name)
