"""What can be done to a cluster whose nodes are processes of this machine, and what is to be seen of it."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import asdict, astuple, dataclass, field, replace
from functools import partial
from pathlib import Path
from statistics import mode
from typing import TYPE_CHECKING, Any
from urllib.parse import quote

from rich.console import Console

from starling.protocol.keyslot import key_slot
from starling.tools.admin import topology
from starling.tools.admin.client import Access, AdminError, ServerError, UnreachableError, show
from starling.tools.admin.events import read_observations
from starling.tools.admin.fix import fix
from starling.tools.admin.form import view
from starling.tools.admin.move import move_slots
from starling.tools.admin.plan import Move, balance
from starling.tools.admin.progress import LineProgress
from starling.tools.admin.replicas import in_sync_replicas, shortage
from starling.tools.admin.timeline import Observation
from starling.tools.admin.waiting import wait_until
from starling.tools.testing.event_log import Journal
from starling.tools.testing.health import Opinion, ailment, ask, closed_slots, refusal, unserved, write
from starling.tools.testing.network import Network, own_address
from starling.tools.testing.node import TIMEOUT_S, MisuseError, Node, key_in
from starling.tools.testing.writes import Writes

if TYPE_CHECKING:
    from redis.cluster import RedisCluster


@dataclass(frozen=True)
class Faults:
    """What Links.harm() is told."""

    sides: Mapping[str, int] = field(default_factory=dict)
    delay_s: float = 0.0
    loss: float = 0.0


class RunningCluster:
    """What it waits for in vain raises AdminError."""

    def __init__(self, access: Access, authority: Path | None = None) -> None:
        """`authority` is the file of who signs the certificates of nodes that speak TLS."""
        self.nodes: list[Node] = []
        self.journal = Journal()
        self.network: Network | None = None
        self.faults = Faults()
        """What the network does to the nodes now."""
        self._access = access
        self._authority = authority
        self._cut_off: set[Node] = set()
        """Where the majority of the primaries is not."""

    @property
    def access(self) -> Access:
        """How tools log in to the nodes."""
        return self._access

    def entry(self) -> Node:
        """A node that runs and is not cut off."""
        return self._reachable()[0]

    @property
    def url(self) -> str:
        """For redis-py and others: redis://HOST:PORT of a node that can be reached, or rediss:// with TLS."""
        *user, password = self._access.login or ("",)
        login = f"{quote(''.join(user), safe='')}:{quote(password, safe='')}@" if password else ""
        node = self._reachable()[0]
        place = f"{login}{node.host}:{node.port}"
        if self._authority is None:
            return f"redis://{place}"
        return f"rediss://{place}?ssl_ca_certs={quote(str(self._authority))}"

    def client(self, **options: Any) -> RedisCluster:
        """redis-py's, with these options of its own."""
        from redis.cluster import RedisCluster

        client: RedisCluster = RedisCluster.from_url(self.url, **options)
        return client

    def _running(self) -> list[Node]:
        if running := [node for node in self.nodes if node.is_running]:
            return running
        raise AdminError("no node of this cluster is running")

    def _reachable(self) -> list[Node]:
        if found := [node for node in self._running() if node not in self._cut_off]:
            return found
        raise AdminError(f"only nodes that are cut off from most primaries are running; {self._absent()}")

    def _absent(self) -> str:
        """Who is missing, and why."""
        states = {
            "dead": [node for node in self.nodes if not (node.is_running or node.is_paused)],
            "paused": [node for node in self.nodes if node.is_paused],
            "cut off": [node for node in self.nodes if node.is_running and node in self._cut_off],
        }
        return "; ".join(f"{state}: {_ports(nodes)}" for state, nodes in states.items() if nodes)

    def _wait(self, what: str, missing: Callable[[], str], timeout_s: float = TIMEOUT_S) -> None:
        """As wait_until(), and the error says who is missing besides."""

        def told() -> str:
            reason = missing()
            return "; ".join(filter(None, (reason, self._absent()))) if reason else ""

        wait_until(what, told, timeout_s)

    def _primaries(self) -> list[Node]:
        return [node for node in self._running() if node.admin.call("ROLE")[0] == b"master"]

    def primary_of(self, key: str | bytes) -> Node:
        """The node that serves this key now."""
        slot = key_slot(key.encode() if isinstance(key, str) else key)
        if found := [node for node, slots in self._served() if slot in slots]:
            return found[0]
        raise AdminError(f"no running node serves slot {slot}, that of the key {key!r}")

    def primaries(self) -> list[Node]:
        """Those that run and serve slots, in the order of `nodes`."""
        serving = {node for node, _ in self._served()}
        return [node for node in self.nodes if node in serving]

    def replicas_of(self, key: str | bytes) -> list[Node]:
        """The replicas that run of the node that serves this key now."""
        primary_id = ask(self.primary_of(key).admin).me.id
        return [node for node in self._running() if ask(node.admin).me.primary_id == primary_id]

    def shard_of(self, node: Node) -> list[Node]:
        """The primary and the replicas of a node's shard, running or not, as that node knows them."""
        members = view(node.admin)
        primary_id = members[0].primary_id or members[0].id
        ports = {member.address[1] for member in members if primary_id in (member.id, member.primary_id)}
        return [other for other in self.nodes if other.port in ports]

    def _served(self) -> list[tuple[Node, set[int]]]:
        """The primaries that run with their slots. Who has been replaced may not know it yet."""
        claims = [(ask(node.admin).me, node) for node in self._running()]
        taken: set[int] = set()
        found = []
        for me, node in sorted(claims, key=lambda claim: claim[0].epoch, reverse=True):
            if me.is_primary and (slots := me.slots - taken):
                found.append((node, slots))
                taken |= slots
        return found

    def move_slots(self, count: int, source: Node, target: Node) -> None:
        """Moves so many slots from one primary to another while clients go on, those with most keys first.
        Raises ValueError when these can't be moved so, or the target lacks the replicas that it needs to take
        writes."""
        if source is target:
            raise MisuseError(f"cannot move slots from {source} to itself")
        slots = self._require_primary(source)
        self._require_primary(target)
        if not 0 < count <= len(slots):
            raise MisuseError(f"cannot move {count} slots: {source} has {len(slots)}")
        self._require_replicas(target)
        self.journal.note(f"move {count} slots from {source.port} to {target.port}")
        with self._topology() as cluster:
            giver, taker = (cluster.find(show(node.admin.address)) for node in (source, target))
            requests = [("CLUSTER", "COUNTKEYSINSLOT", slot) for slot in giver.slots]
            keys = dict(zip(giver.slots, source.admin.call_all(requests), strict=True))
            fullest = sorted(giver.slots, key=lambda slot: (-keys[slot], slot))[:count]
            move_slots(cluster, [Move(slot, giver.id, taker.id) for slot in fullest], _silent())

    def wait_ok(self, timeout_s: float = TIMEOUT_S) -> None:
        """Waits until the nodes serve all slots, agree about it, and replicas are in step. Dead and paused
        nodes may be missing, and those that a partition keeps from the majority of the primaries.
        """
        self._wait("the cluster to be well", self._ailment, timeout_s)

    def wait_agreed(self) -> None:
        """As wait_ok(), but a primary may still lack the replicas that it needs to take writes."""
        self._wait("the nodes to agree", partial(self._ailment, with_writes=False), TIMEOUT_S)

    def _ailment(self, *, with_writes: bool = True) -> str:
        try:
            return ailment(self._opinions()) or (self._refusal() if with_writes else "")
        except UnreachableError as error:
            return str(error)

    def _refusal(self) -> str:
        """With write_acks, a new primary takes no writes before it has a replica that is in step."""
        for node, slots in self._served():
            try:
                if closed := slots & closed_slots(view(node.admin)[0]):
                    write(node.admin, key_in(closed))
            except ServerError as error:
                return refusal(node.admin, error)
        return ""

    def _opinions(self) -> list[Opinion]:
        return [ask(node.admin) for node in self._reachable()]

    def wait_failover(self, timeout_s: float = TIMEOUT_S) -> float:
        """Waits until others serve what was served by the primaries that were lost since the last call:
        killed, paused or cut off. Returns how many seconds nobody did, for the slowest of them: what the test
        did meanwhile does not count. Raises ValueError when there is no replica that could take over."""
        losses = [(node, node.loss) for node in self.pending_failovers() if node.loss]
        if alone := [node for node, loss in losses if not loss.had_replicas]:
            raise MisuseError(f"nobody can take over from {alone[0]}: it had no replica")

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
        """The primaries for whose slots wait_failover() would wait. Raises AdminError when there is none."""
        if found := [node for node in self.nodes if node.loss and not node.loss.is_over]:
            return found
        raise AdminError(
            "there is no failover to wait for: no primary was killed, paused or cut off since the last one"
        )

    def replaced(self) -> list[Node]:
        """The primaries that were lost since the last heal(), and whose slots others serve now."""
        return [node for node in self.nodes if node.loss and not self._unserved(node, node.loss.key)]

    def wait_replicas(self, count: int, primary: Node) -> None:
        """Waits until a primary has so many replicas that are in step with it."""
        self._require(primary)

        def missing() -> str:
            found = in_sync_replicas(primary.admin)
            return "" if len(found) == count else f"{primary} has {len(found)} ({', '.join(map(str, found))})"

        self._wait(f"{count} replicas", missing)

    def _unserved(self, lost: Node, key: str) -> str:
        """Why no other node takes writes to this key, which nobody has; "" when one does."""
        reason = unserved((node.admin for node in self._reachable() if node is not lost), key)
        return f"what {lost} served: {reason}" if reason else ""

    def partition(self, *sides: Sequence[Node]) -> None:
        """From now on only nodes of the same side reach each other; clients reach all. Nodes that are not
        named are on the last side, or opposite a single one. Links that are cut stand still, and go on after
        heal(). Raises ValueError when a side has no node, or a node has two."""
        self._require_sides(sides)
        self.journal.note(f"partition {' | '.join(str([node.port for node in side]) for side in sides)}")
        last = max(len(sides) - 1, 1)
        chosen = {node: number for number, side in enumerate(sides) for node in side}
        sides_of = {node: chosen.get(node, last) for node in self.nodes}
        primaries = [node for node, _ in self._served()]
        self._harm(sides={node.address: side for node, side in sides_of.items()})
        majority = mode(sides_of[node] for node in primaries or self.nodes)
        self._cut_off = {node for node, side in sides_of.items() if side != majority}
        for node in self._cut_off.intersection(primaries):
            node.note_loss()

    def _require_sides(self, sides: Sequence[Sequence[Node]]) -> None:
        if not sides or any(isinstance(side, Node) or not side for side in sides):
            raise MisuseError("each side of a partition is a list of nodes: partition([a], [b, c])")
        named = [node for side in sides for node in side]
        self._require(*named)
        if twice := [node for node in self.nodes if named.count(node) > 1]:
            raise MisuseError(f"{twice[0]} can be on one side of a partition only, and is named twice")
        if len(sides) == 1 and len(named) == len(self.nodes):
            raise MisuseError("all nodes are on the same side of this partition")

    def _require(self, *nodes: Node) -> None:
        """Raises MisuseError unless they belong to this cluster."""
        if strangers := [node for node in nodes if node not in self.nodes]:
            raise MisuseError(f"{strangers[0]} is no node of this cluster: {_ports(self.nodes)}")

    def _require_primary(self, node: Node) -> set[int]:
        """Its slots. Raises MisuseError unless it is a primary of this cluster that runs."""
        self._require(node)
        if not node.is_running:
            raise MisuseError(f"{node} is not running")
        if not (me := ask(node.admin).me).is_primary:
            raise MisuseError(f"{node} is a replica, and this is for primaries")
        return me.slots

    def _require_replicas(self, taker: Node) -> None:
        """Raises MisuseError when this primary has fewer than it needs to take writes: with slots it would
        keep clients waiting until it gets them."""
        members, me, _ = ask(taker.admin)
        replicas = [one for one in members.values() if one.primary_id == me.id and "fail" not in one.flags]
        if reason := shortage(taker.admin, len(replicas)):
            raise MisuseError(f"cannot give slots to {taker}: {reason}")

    def delay(self, delay_ms: float) -> None:
        """From now on all that nodes send to each other arrives so much later. Raises ValueError for less
        than 0."""
        if not 0 <= delay_ms < math.inf:
            raise MisuseError(f"a delay can't be {delay_ms} ms: 0 and more are possible")
        self.journal.note(f"delay {delay_ms} ms")
        self._harm(delay_s=delay_ms / 1000)

    def drop(self, part: float) -> None:
        """From now on this part (0 to 1) of what nodes send to each other is lost. On connections it arrives
        0.2 s later, since TCP sends it again. Raises ValueError for other parts."""
        if not 0 <= part <= 1:
            raise MisuseError(f"{part} is no part from 0 to 1: 0.05 drops 5%")
        self.journal.note(f"drop {part:.0%}")
        self._harm(loss=part)

    def _harm(self, **faults: Any) -> None:
        if self.network is None:
            raise AdminError(
                "the network can be harmed only in a cluster that was started for this, where "
                f"the nodes need addresses of their own, {own_address(0)} and following"
            )
        self.faults = replace(self.faults, **faults)
        self.network.call("harm", *astuple(self.faults))

    def events(self) -> str:
        """What was done to the cluster since the test began, and what its nodes tell of it: by CLUSTER EVENTS
        or, where the server has no such command, in their logs."""
        told: list[Observation] = []
        names: dict[str, str] = {}
        for node in self.nodes:
            if node.is_running:
                with suppress(AdminError):
                    # All that it knows: a dead one can't be asked who it was.
                    for member in view(node.admin):
                        names.setdefault(member.id, str(member.address[1]))
                    names[node.admin.text("CLUSTER", "MYID")] = str(node.port)
                    told += read_observations(node.admin, 0)
        return self.journal.story(told, names) if told else self.journal.text()

    def writes(self, interval_s: float = 0.0) -> Writes:
        """A context manager: clients write as long as it lasts, and it then tells what was lost. Each writes
        as often as it can, or once an interval."""
        shards = [slots for _, slots in self._served()]
        return Writes(partial(self.client, socket_timeout=1.0), shards, self.wait_ok, interval_s)

    def heal(self) -> None:
        """Undoes what was done to the cluster, and waits until it is well: paused nodes go on, dead ones are
        started, all have their first ports, and moves of slots that were interrupted are finished.
        """
        self.undo_faults()
        self.wait_ok()
        if self.has_open_slots():
            with self._topology() as cluster:
                fix(cluster, _silent(), lambda _: None)
            self.wait_ok()
        for node in self.nodes:
            node.loss = None

    def has_open_slots(self) -> bool:
        """Whether a node that can be reached migrates or imports a slot."""
        return any(opinion.me.migrating or opinion.me.importing for opinion in self._opinions())

    def undo_faults(self) -> None:
        """The first part of heal(): restores the network and the nodes. It neither waits nor runs fix."""
        if self.faults != Faults():
            self._harm(**asdict(Faults()))
            self._cut_off.clear()
        for node in self.nodes:
            if node.is_paused:
                node.resume()
        for node in self.nodes:
            if not (node.is_running and node.is_at_home):
                node.restart()

    def rebalance(self, leaving: Node | None = None) -> None:
        """Spreads the slots evenly over the primaries, while clients go on; `leaving` gets none. Raises
        ValueError when one that is to get some lacks the replicas that it needs to take writes."""
        if not (views := {node: ask(node.admin).me for node in self._primaries()}):
            raise AdminError(f"no primary is running; {self._absent()}")
        owned = {me.id: me.slots for me in views.values()}
        sizes = [len(slots) for slots in owned.values()]
        if leaving or max(sizes) - min(sizes) > 1:
            moves = balance(owned, {me.id: float(node is not leaving) for node, me in views.items()})
            takers = {move.target_id for move in moves}
            for node, me in views.items():
                if me.id in takers:
                    self._require_replicas(node)
            self.journal.note(f"move {len(moves)} slots, so that all primaries have as many")
            with self._topology() as cluster:
                move_slots(cluster, moves, _silent())

    def close(self) -> None:
        """Drops the connections to the nodes, which go on."""
        for node in self.nodes:
            node.admin.close()

    @contextmanager
    def _topology(self) -> Iterator[topology.Cluster]:
        cluster = topology.Cluster(self._reachable()[0].admin.address, self._access)
        try:
            yield cluster
        finally:
            cluster.close()


def _ports(nodes: Iterable[Node]) -> str:
    return ", ".join(str(node.port) for node in nodes)


def _silent() -> LineProgress:
    return LineProgress(Console(quiet=True), keys=0, slots=0)
