"""An in-memory fake cluster that answers the commands of the admin tools and logs every request."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

from starling.tools.lib.client.connection import Address, Arg, Client, ServerError, UnreachableError, show
from starling.tools.lib.nodes.slots import ranges
from starling.tools.lib.nodes.topology import Cluster

HOST = "127.0.0.1"


@dataclass
class FakeNode:
    """The state of one fake node: its slots, its keys, and the nodes that it knows."""

    port: int
    slots: set[int] = field(default_factory=set)
    keys: dict[int, dict[bytes, bytes]] = field(default_factory=dict)
    other_databases: dict[int, dict[int, dict[bytes, bytes]]] = field(default_factory=dict)
    migrating: dict[int, str] = field(default_factory=dict)
    importing: dict[int, str] = field(default_factory=dict)
    primary_id: str | None = None
    epoch: int = 0
    known: set[int] = field(default_factory=set)
    is_down: bool = False
    state: str = "ok"
    secret: str = ""
    write_acks: int = 0
    functions: str = ""
    flags: set[str] = field(default_factory=set)
    events: list[dict[str, Any]] = field(default_factory=list)
    rumors: list[dict[str, Any]] = field(default_factory=list)

    @property
    def id(self) -> str:
        return f"{self.port:040d}"

    def database(self, index: int) -> dict[int, dict[bytes, bytes]]:
        return self.other_databases.setdefault(index, {}) if index else self.keys


class FakeCluster:
    """An in-memory fake cluster, whose `nodes` are indexed by port.

    `fail_once` maps (port, request prefix) to an error that the next matching request gets. `idle_s` holds
    each key's OBJECT IDLETIME. `before` is a hook that is called with the port and text of each request.
    """

    def __init__(self, *ports: int) -> None:
        self.nodes = {port: FakeNode(port, known=set(ports)) for port in ports}
        self.log: list[tuple[int, str]] = []
        self.fail_once: dict[tuple[int, str], str] = {}
        self.idle_s: dict[bytes, int] = {}
        self.before: Callable[[int, str], None] = lambda port, line: None
        self.selected: dict[int, int] = {}

    def client(self, address: Address) -> Client:
        return FakeClient(self, address)

    def add_empty(self, *ports: int) -> None:
        """Adds nodes that know no others."""
        self.nodes |= {port: FakeNode(port, known={port}) for port in ports}

    def fail_over(self, port: int, *, keeps_marks: bool) -> None:
        """Kills a primary and promotes its replica.

        With `keeps_marks`, the promoted replica inherits the slots' MIGRATING and IMPORTING states, as in
        Valkey. Without it they are lost, as in Redis.
        """
        old = self.nodes[port]
        new = next(node for node in self.nodes.values() if node.primary_id == old.id)
        new.slots, new.keys, new.primary_id = old.slots, old.keys, None
        new.epoch = max(node.epoch for node in self.nodes.values()) + 1
        old.slots, old.keys, old.is_down, old.flags = set(), {}, True, {"fail"}
        if keeps_marks:
            new.migrating, new.importing = old.migrating, old.importing
            for node in self.nodes.values():
                for marks in (node.migrating, node.importing):
                    marks.update({slot: new.id for slot, other in marks.items() if other == old.id})

    def serving(self, slot: int, key: bytes) -> dict[bytes, bytes] | None:
        """Follows redirects for `key` as a cluster client would, and returns the slot's keys and values on
        the node that serves it. Returns None if no node would serve it.
        """
        owners = [node for node in self.nodes.values() if slot in node.slots]
        if not owners:
            return None
        node = max(owners, key=lambda node: node.epoch)
        if slot in node.migrating and key not in node.keys.get(slot, {}):
            node = self.nodes[int(node.migrating[slot])]
            if node.is_down or slot not in node.importing:
                return None
        return node.keys.setdefault(slot, {})

    def cluster(self, port: int, **options: Any) -> Cluster:
        return FakeTopology(self, (HOST, port), **options)

    def add_event(self, port: int, time_ms: int, event: str, **details: Any) -> None:
        """Appends an entry to a node's CLUSTER EVENTS log."""
        events = self.nodes[port].events
        events.append({"id": len(events) + 1, "time": time_ms, "epoch": 7, "event": event, **details})

    def sent(self, prefix: str) -> list[int]:
        """Returns, in order, the ports that received a request with this prefix."""
        return [port for port, line in self.log if line.startswith(prefix)]

    def keys(self, port: int) -> set[bytes]:
        return {key for of_slot in self.nodes[port].keys.values() for key in of_slot}


class FakeTopology(Cluster):
    """A topology.Cluster that reads the fake nodes instead of connecting to real ones."""

    def __init__(self, fake: FakeCluster, entry: Address, **options: Any) -> None:
        self.fake = fake
        super().__init__(entry, **options)

    def client(self, of: Any) -> Client:
        return self.fake.client(of if isinstance(of, tuple) else of.address)


class FakeClient(Client):
    """A Client whose commands are answered by the fake nodes."""

    def __init__(self, fake: FakeCluster, address: Address) -> None:
        super().__init__(address)
        self._fake = fake

    def pipeline(self, requests: Sequence[Sequence[Arg]], *, timeout_s: float | None = None) -> list[Any]:
        return [self._one([_text(arg) for arg in args]) for args in requests]

    def _one(self, args: list[str]) -> Any:
        port, line = self.address[1], " ".join(args)
        if args[-1] in ("-", "MIGRATE"):  # These requests only check that a command is allowed.
            return self._error("ERR syntax error")
        if args[0] == "MIGRATE" and "COPY" in args:
            return self._error(f"ERR Target instance replied with error: MOVED 0 {HOST}:{port}")
        self._fake.log.append((port, line))
        self._fake.before(port, line)
        node = self._fake.nodes.get(port)
        if node is None or node.is_down:
            raise UnreachableError(f"cannot talk to {show(self.address)}: Connection refused")
        # The dashboard polls from threads, and unlike list(items()), copy() is atomic.
        for (at, start), text in self._fake.fail_once.copy().items():
            if at == port and line.startswith(start):
                del self._fake.fail_once[(at, start)]
                return ServerError(self.address, text)
        name = "_".join(args[:2] if args[0] in ("CLUSTER", "INFO") else args[:1]).lower().replace("-", "_")
        answer: Callable[[FakeNode, list[str]], Any] | None = getattr(self, f"_{name}", None)
        if answer is None:
            return self._error(f"ERR unknown subcommand '{args[1]}'")
        return answer(node, args[2:] if args[0] in ("CLUSTER", "INFO") else args[1:])

    def _error(self, text: str) -> ServerError:
        return ServerError(self.address, text)

    def _cluster_nodes(self, node: FakeNode, args: list[str]) -> bytes:
        lines = [self._line(node, self._fake.nodes[port]) for port in sorted(node.known)]
        return "\n".join(lines).encode()

    def _line(self, queried: FakeNode, listed: FakeNode) -> str:
        flags = ["myself"] if queried is listed else []
        flags += ["slave" if listed.primary_id else "master", *listed.flags]
        spans = [f"{first}-{last}" if first != last else str(first) for first, last in ranges(listed.slots)]
        if queried is listed:
            spans += [f"[{slot}->-{other}]" for slot, other in listed.migrating.items()]
            spans += [f"[{slot}-<-{other}]" for slot, other in listed.importing.items()]
        endpoint = f"{HOST}:{listed.port}@{listed.port + 10000}"
        primary_id = listed.primary_id or "-"
        head = f"{listed.id} {endpoint} {','.join(flags)} {primary_id} 0 0 {listed.epoch} connected"
        return " ".join([head, *spans])

    def _cluster_info(self, node: FakeNode, args: list[str]) -> bytes:
        fields = {
            "cluster_state": node.state,
            "cluster_slots_assigned": len(node.slots),
            "cluster_known_nodes": len(node.known),
        }
        return "".join(f"{name}:{value}\r\n" for name, value in fields.items()).encode()

    def _cluster_events(self, node: FakeNode, args: list[str]) -> list[Any]:
        return _after(int(args[1]), node.events)

    def _cluster_rumors(self, node: FakeNode, args: list[str]) -> list[Any]:
        return _after(int(args[0]), node.rumors)

    def _client(self, node: FakeNode, args: list[str]) -> bytes:
        """Answers CLIENT as if no other client were connected."""
        return b"" if args[0] == "LIST" else b"OK"

    def _config(self, node: FakeNode, args: list[str]) -> Any:
        if args[0] == "GET":
            values = {"cluster-secret": node.secret, "cluster-write-acks": str(node.write_acks)}
            return [text.encode() for pair in values.items() if args[1] in ("*", pair[0]) for text in pair]
        if args[0] == "SET":
            node.secret = args[2]
        return b"OK"

    def _function(self, node: FakeNode, args: list[str]) -> Any:
        """Answers FUNCTION. The fake dump is just the name of the node's one Lua library."""
        if args[0] == "RESTORE":
            node.functions = args[1]
            return b"OK"
        if args[0] == "LIST":
            own = [[b"library_name", b"mine", b"engine", b"PYTHON"]]
            return own + [[b"library_name", node.functions.encode(), b"engine", b"LUA"]] * bool(
                node.functions
            )
        return node.functions.encode()

    def _cluster_myid(self, node: FakeNode, args: list[str]) -> bytes:
        return node.id.encode()

    def _select(self, node: FakeNode, args: list[str]) -> bytes:
        self._fake.selected[node.port] = int(args[0])
        return b"OK"

    def _selected(self, node: FakeNode) -> dict[int, dict[bytes, bytes]]:
        return node.database(self._fake.selected.get(node.port, 0))

    def _get(self, node: FakeNode, args: list[str]) -> bytes | None:
        key = args[0].encode()
        return next((of_slot[key] for of_slot in self._selected(node).values() if key in of_slot), None)

    def _type(self, node: FakeNode, args: list[str]) -> bytes:
        return b"none" if self._get(node, args) is None else b"string"

    def _pttl(self, node: FakeNode, args: list[str]) -> int:
        return -1

    def _cluster_countkeysinslot(self, node: FakeNode, args: list[str]) -> int:
        return len(self._selected(node).get(int(args[0]), {}))

    def _cluster_getkeysinslot(self, node: FakeNode, args: list[str]) -> list[bytes]:
        return sorted(self._selected(node).get(int(args[0]), {}))[: int(args[1])]

    def _cluster_setslot(self, node: FakeNode, args: list[str]) -> Any:
        if not args[0].isdigit():
            return self._error("ERR Invalid or out of range slot")
        slot, what, other = int(args[0]), args[1], args[-1]
        if node.primary_id:
            return self._error("ERR Please use SETSLOT only with masters.")
        if what == "IMPORTING":
            node.importing[slot] = other
        elif what == "MIGRATING":
            before = node.migrating.get(slot, other)
            if before != other and not self._fake.nodes[int(before)].is_down:
                return self._error(f"ERR Hash slot {slot} is already migrating to {before}")
            node.migrating[slot] = other
        elif what == "STABLE":
            node.importing.pop(slot, None)
            node.migrating.pop(slot, None)
        else:
            return self._set_owner(node, slot, other)
        return b"OK"

    def _set_owner(self, node: FakeNode, slot: int, owner_id: str) -> Any:
        if slot in node.slots and owner_id != node.id and node.keys.get(slot):
            return self._error(
                f"ERR Can't assign hashslot {slot} to a different node while I still hold keys for it"
            )
        if owner_id == node.id:
            node.slots.add(slot)
            if node.importing.pop(slot, None):
                self._cluster_bumpepoch(node, [])
        else:
            if slot in node.slots:
                for database in node.other_databases.values():
                    database.pop(slot, None)
            node.slots.discard(slot)
            node.migrating.pop(slot, None)
        return b"OK"

    def _cluster_bumpepoch(self, node: FakeNode, args: list[str]) -> bytes:
        node.epoch = max(other.epoch for other in self._fake.nodes.values()) + 1
        return b"BUMPED"

    def _cluster_addslotsrange(self, node: FakeNode, args: list[str]) -> bytes:
        node.slots |= set(range(int(args[0]), int(args[1]) + 1))
        return b"OK"

    def _cluster_set_config_epoch(self, node: FakeNode, args: list[str]) -> bytes:
        node.epoch = int(args[0])
        return b"OK"

    def _cluster_meet(self, node: FakeNode, args: list[str]) -> bytes:
        known = node.known | self._fake.nodes[int(args[1])].known
        for port in known:
            self._fake.nodes[port].known = set(known)
        return b"OK"

    def _cluster_replicate(self, node: FakeNode, args: list[str]) -> bytes:
        node.primary_id = args[0]
        return b"OK"

    def _cluster_forget(self, node: FakeNode, args: list[str]) -> Any:
        if int(args[0]) not in node.known:
            return self._error(f"ERR Unknown node {args[0]}")
        if node.primary_id == args[0]:
            return self._error("ERR Can't forget my master!")
        node.known.discard(int(args[0]))
        return b"OK"

    def _cluster_reset(self, node: FakeNode, args: list[str]) -> bytes:
        node.known, node.slots = {node.port}, set()
        return b"OK"

    def _cluster_failover(self, node: FakeNode, args: list[str]) -> Any:
        if node.primary_id is None:
            return self._error("ERR You should send CLUSTER FAILOVER to a replica")
        old = self._fake.nodes[int(node.primary_id)]
        node.slots, old.slots = old.slots, set()
        node.primary_id, old.primary_id = None, node.id
        return b"OK"

    def _info(self, node: FakeNode, args: list[str]) -> bytes:
        keys = sum(len(of_slot) for of_slot in node.keys.values())
        fields = {
            "run_id": node.port,
            "process_id": 1,
            "used_memory": 1024 * 1024 * node.port,
            "instantaneous_ops_per_sec": 1000 * node.port,
            "master_replid": node.primary_id or node.id,
            "master_repl_offset": 5000,
            "slave_repl_offset": 2000,
            "db0": f"keys={keys},expires=0,avg_ttl=0",
        }
        return "".join(f"{name}:{value}\r\n" for name, value in fields.items()).encode()

    _info_server = _info

    def _info_replication(self, node: FakeNode, args: list[str]) -> bytes:
        replicas = [other.port for other in self._fake.nodes.values() if other.primary_id == node.id]
        lines = [f"slave{at}:ip={HOST},port={port},state=online" for at, port in enumerate(replicas)]
        return "\r\n".join(["master_link_status:up", f"master_replid:{node.id}", *lines, ""]).encode()

    def _info_memory(self, node: FakeNode, args: list[str]) -> bytes:
        return b"used_memory_dataset:%d\r\n" % (100 * self._dbsize(node, []))

    def _memory(self, node: FakeNode, args: list[str]) -> int:
        return 100

    def _object(self, node: FakeNode, args: list[str]) -> int | None:
        return self._fake.idle_s.get(args[1].encode())

    def _info_keyspace(self, node: FakeNode, args: list[str]) -> bytes:
        sizes = {index: sum(map(len, node.database(index).values())) for index in (0, *node.other_databases)}
        return b"".join(b"db%d:keys=%d,expires=0\r\n" % pair for pair in sizes.items() if pair[1])

    def _dbsize(self, node: FakeNode, args: list[str]) -> int:
        return sum(len(of_slot) for of_slot in node.keys.values())

    def _migrate(self, node: FakeNode, args: list[str]) -> Any:
        target = self._fake.nodes[int(args[1])]
        keys = [key.encode() for key in args[args.index("KEYS") + 1 :]]
        if target.is_down:
            return self._error("IOERR error or timeout writing to target instance")
        reply: Any = b"OK"
        for slot, of_slot in self._selected(node).items():
            for key in [key for key in keys if key in of_slot]:
                there = target.database(int(args[3])).setdefault(slot, {})
                if key in there and "REPLACE" not in args:
                    reply = self._error(
                        "ERR Target instance replied with error: BUSYKEY Target key name already exists."
                    )
                else:
                    there[key] = of_slot.pop(key)
        return reply

    def _asking(self, node: FakeNode, args: list[str]) -> bytes:
        return b"OK"

    def _del(self, node: FakeNode, args: list[str]) -> int:
        return sum(of_slot.pop(args[0].encode(), None) is not None for of_slot in node.keys.values())


def _after(last_id: int, rows: list[dict[str, Any]]) -> list[Any]:
    """Returns the CLUSTER EVENTS or CLUSTER RUMORS entries whose id is above `last_id`, as a node would reply
    them.
    """
    return [
        [arg.encode() if isinstance(arg, str) else arg for pair in row.items() for arg in pair]
        for row in rows
        if row["id"] > last_id
    ]


def _text(arg: Arg) -> str:
    return arg.decode() if isinstance(arg, bytes) else str(arg)


def three_primaries() -> FakeCluster:
    """Returns three primaries with a third of the slots each, and a few keys in slots 0 to 2."""
    fake = FakeCluster(1, 2, 3)
    for port, (first, last) in zip((1, 2, 3), ((0, 5460), (5461, 10922), (10923, 16383)), strict=True):
        fake.nodes[port].slots = set(range(first, last + 1))
        fake.nodes[port].epoch = port
    fake.nodes[1].keys = {slot: {b"%d:%d" % (slot, number): b"v" for number in range(5)} for slot in range(3)}
    return fake


class CountingProgress:
    """A stand-in for the slot migration's progress bar, which only counts the moved keys and slots."""

    def __init__(self) -> None:
        self.keys = self.slots = self.size = self.expected = 0

    def expect(self, size: int) -> None:
        self.expected += size

    def add(self, *, keys: int = 0, slots: int = 0, size: int | None = None) -> None:
        self.size += size or 0
        self.keys += keys
        self.slots += slots


def with_replicas() -> FakeCluster:
    """Returns three primaries, plus nodes 4 and 5 as replicas of nodes 1 and 2."""
    fake = three_primaries()
    for port, primary in ((4, 1), (5, 2)):
        fake.nodes[port] = FakeNode(port, primary_id=fake.nodes[primary].id)
    for node in fake.nodes.values():
        node.known = set(fake.nodes)
    return fake
