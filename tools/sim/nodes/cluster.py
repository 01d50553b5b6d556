"""A cluster of complete servers on simulated machines, and a RESP client for sending commands to them."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping
from contextlib import closing
from functools import cached_property

from starling.cluster.core.core import Core
from starling.cluster.node.server import ServerNode
from starling.cluster.node.world import Endpoint, Link
from starling.cluster.spec.options import ServerOptions
from starling.protocol.resp.primitives import encode_command
from starling.protocol.resp.reader import ReplyReader
from starling.protocol.resp.types import ErrorReply, Reply
from starling.tools.sim.clock import Simulation
from starling.tools.sim.nodes.network import Network, SimEndpoint
from starling.tools.sim.nodes.world import SimDisk, SimWorld

PORT = 7000
_CLIENT_HOST = "10.9.9.9"
_CALL_TIMEOUT_MS = 30_000
_VOLATILE = {"save": "", "appendonly": "no", "appendfsync": "everysec", "cluster-write-acks": "0"}


class NoReplyError(Exception):
    """A command got no usable reply: the connection closed, the reply timed out, or it was an error."""


class SimHost:
    """A simulated machine with a disk and at most one running node.

    `settings` holds config directives for this machine only. They override the cluster-wide ones from the
    node's next start. The disk begins with `files`.
    """

    def __init__(
        self,
        cluster: SimCluster,
        host: str,
        settings: dict[str, str] | None = None,
        files: Mapping[str, bytes] | None = None,
    ) -> None:
        self.host = host
        self.settings = settings or {}
        self.disk = SimDisk()
        if files:  # A copy must not get its original's file times by chance.
            self.disk.contents.clock.now_ns = cluster.simulation.now_us
            self.disk.contents.update(files)
        self.world: SimWorld
        self.node: ServerNode
        self._cluster = cluster
        # A copy may share its original's IP address, but must not draw the same random numbers.
        self._runs = 1000 * len(cluster.hosts) if files else 0
        self.start()

    def start(self) -> None:
        """Starts a new node process, which loads the files on this simulated machine's disk."""
        self.world = self._new_world()
        self.node = self._cluster.new_node(self)
        self.node.start()
        self.world.on_log = lambda line: self._cluster.on_log(self, line)

    def _new_world(self) -> SimWorld:
        self._runs += 1
        return SimWorld(self._cluster.simulation, self._cluster.network, self.host, self.disk, self._runs)

    @property
    def core(self) -> Core:
        """The cluster state machine of the node that runs, or last ran, on this machine."""
        assert self.node.core is not None
        return self.node.core

    @property
    def node_id(self) -> str:
        return self.core.me.node_id

    @property
    def shard_id(self) -> str:
        return self.core.members.shard_id(self.core.me)

    @property
    def port(self) -> int:
        return int(self.settings.get("port", PORT))

    @property
    def address(self) -> tuple[str, int]:
        return self.host, self.port

    def copy_directory(self) -> dict[str, bytes]:
        """Returns all files as of this instant, without extended attributes. The node may be running."""
        return dict(self.disk.contents)

    def restore_directory(self, files: Mapping[str, bytes]) -> None:
        """Replaces all files of a stopped node."""
        assert not self.world.alive
        self.disk.contents = files

    def crash(self) -> None:
        """Kills the node, like kill -9."""
        self.world.kill()

    def call(self, *args: str | bytes) -> Reply:
        """Sends one command on a new connection and returns the reply."""
        with closing(self._cluster.client(*self.address)) as client:
            return client.call(*args)

    def call_ok(self, *args: str) -> None:
        if (reply := self.call(*args)) != b"OK":
            raise NoReplyError(f"{' '.join(args)}: {reply!r}")


class SimClient(SimEndpoint):
    """A client connection to a simulated node."""

    def __init__(self, simulation: Simulation) -> None:
        self._simulation = simulation
        self._reader = ReplyReader()
        self._replies: deque[Reply] = deque()

    def call(self, *args: str | bytes) -> Reply:
        """Sends a command and runs the simulation until the reply arrives.

        Raises NoReplyError if the connection closes or the reply times out.
        """
        self.send(*args)
        try:
            return self.reply()
        except NoReplyError:
            raise NoReplyError(str(args[0])) from None

    def send(self, *args: str | bytes) -> None:
        """Sends a command without waiting for its reply. Raises NoReplyError if the connection fails."""
        run_until = self._simulation.run_until
        if (
            not run_until(lambda: self._link is not None or self._ended, _CALL_TIMEOUT_MS)
            or self._link is None
        ):
            raise NoReplyError("not connected")
        self._link.write(encode_command([arg.encode() if isinstance(arg, str) else arg for arg in args]))

    def reply(self) -> Reply:
        """Runs the simulation until the next reply or message arrives. Raises NoReplyError."""
        self._simulation.run_until(lambda: bool(self._replies) or self._ended, _CALL_TIMEOUT_MS)
        if not self._replies:
            raise NoReplyError("no reply")
        return self._replies.popleft()

    def received(self, data: bytes) -> None:
        self._reader.feed(data)
        self._replies.extend(self._reader.replies())


class _Sender(SimEndpoint):
    """A fire-and-forget client: sends one command once connected, and disconnects when the reply arrives."""

    def __init__(self, args: list[bytes]) -> None:
        self._args = args

    def connected(self, link: Link) -> None:
        super().connected(link)
        link.write(encode_command(self._args))

    def received(self, _data: bytes) -> None:
        self.close()


class SimCluster:
    """A cluster of complete servers on simulated machines with the addresses 10.0.0.1, 10.0.0.2, ..."""

    def __init__(self, seed: int, count: int, *, real_defaults: bool = False, **settings: str) -> None:
        """`settings` are config directives for every node, written with underscores instead of hyphens.

        Without `real_defaults`, the nodes have data files and write acks only if `settings` ask for them.
        """
        self.simulation = Simulation(seed)
        self.network = Network(self.simulation)
        self.on_log: Callable[[SimHost, str], None] = lambda _host, _line: None
        """Called with each line that a started node logs, in the middle of that node's work."""
        self._settings = settings
        self._durability = {} if real_defaults else _VOLATILE
        self._client_world = SimWorld(self.simulation, self.network, _CLIENT_HOST, SimDisk(), 0)
        self.hosts = [SimHost(self, f"10.0.0.{number}") for number in range(1, count + 1)]

    def add_host(self) -> SimHost:
        """Starts another node, which has not joined the cluster yet."""
        return self.start_copy({})

    def start_copy(self, files: Mapping[str, bytes], host: str = "", **settings: str) -> SimHost:
        """Starts a node on the result of copy_directory(), by default at a new IP address.

        At the `host` of a running node, `settings` must have another `port`.
        """
        self.hosts.append(SimHost(self, host or f"10.0.0.{len(self.hosts) + 1}", settings, files))
        return self.hosts[-1]

    def new_node(self, host: SimHost) -> ServerNode:
        return ServerNode(host.world, self.options(**host.settings))

    def options(self, **overrides: str) -> ServerOptions:
        """Builds a node's configuration from the defaults, the cluster's settings and `overrides`."""
        options = ServerOptions()
        defaults = {"port": str(PORT), "cluster-enabled": "yes", "protected-mode": "no", **self._durability}
        for name, value in (
            defaults | {key.replace("_", "-"): arg for key, arg in (self._settings | overrides).items()}
        ).items():
            options.set(name, [value])
        return options

    def client(self, host: str, port: int = PORT) -> SimClient:
        """Opens a client connection to the simulated node at the IP address `host`."""
        client = SimClient(self.simulation)
        self._client_world.connect(host, port, client)
        return client

    @cached_property
    def write_acks(self) -> int:
        """The nodes' cluster-write-acks, which is negative for `auto`."""
        return self.options().cluster_write_acks

    @property
    def required_replicas(self) -> int:
        """The number of in-sync replicas without which a primary refuses writes."""
        return max(self.write_acks, 0)

    @property
    def acknowledges_alone(self) -> bool:
        """Whether a primary can be the only in-sync copy of acknowledged writes, as with `auto`."""
        return self.write_acks < 0

    def connect(self, host: str, endpoint: Endpoint) -> None:
        """Opens a connection to the node at the IP address `host`. `endpoint` gets its connected(),
        received() and closed() callbacks.
        """
        self._client_world.connect(host, PORT, endpoint)

    def send(self, host: str, *args: str) -> None:
        """Sends a command without waiting for its reply."""
        self.connect(host, _Sender([arg.encode() for arg in args]))

    def until(self, condition: Callable[[], bool], timeout_ms: int) -> None:
        """Runs the simulation until the condition holds. Raises TimeoutError after `timeout_ms` of simulated
        time.
        """
        if not self.simulation.run_until(condition, timeout_ms):
            raise TimeoutError(f"seed {self.simulation.seed}")

    def form(self, primaries: int) -> None:
        """Joins all nodes, splits the slots among the first `primaries`, and makes the rest their
        replicas.
        """
        first = self.hosts[0]
        for other in self.hosts[1:]:
            first.call_ok("CLUSTER", "MEET", other.host, str(PORT))
        self.until(lambda: all(map(self._knows_all, self.hosts)), 60_000)
        share = 16384 // primaries
        for index, host in enumerate(self.hosts[:primaries]):
            last = 16383 if index == primaries - 1 else (index + 1) * share - 1
            host.call_ok("CLUSTER", "ADDSLOTSRANGE", str(index * share), str(last))
        for index, host in enumerate(self.hosts[primaries:]):
            host.call_ok("CLUSTER", "REPLICATE", self.hosts[index % primaries].node_id)
        self.until(lambda: all(self.is_ok(host) for host in self.hosts) and self.agree(), 60_000)

    def agree(self) -> bool:
        """Returns whether all running nodes have the same view of the cluster."""
        cores = [host.node.core for host in self.alive()]
        return len({core.members.view_hash for core in cores if core is not None}) == 1

    def set(self, key: str, value: str) -> None:
        """Runs SET, following MOVED redirects. Raises NoReplyError on any other error."""
        self.ask("SET", key, value)

    def get(self, key: str) -> Reply:
        """Runs GET, following MOVED redirects."""
        return self.ask("GET", key)

    def ask(self, *args: str) -> Reply:
        """Runs a command, following MOVED redirects. Raises NoReplyError on any other error."""
        host = self.alive()[0]
        for _ in range(8):
            reply = host.call(*args)
            if not isinstance(reply, ErrorReply):
                return reply
            if not reply.startswith(b"MOVED"):
                break
            target = reply.split()[2].decode()
            host = next(it for it in (*self.alive(), *self.hosts) if f"{it.host}:{it.port}" == target)
        raise NoReplyError(repr(reply))

    def alive(self) -> list[SimHost]:
        """Returns the simulated machines whose node process is alive."""
        return [host for host in self.hosts if host.world.alive]

    @staticmethod
    def is_ok(host: SimHost) -> bool:
        """Returns whether the node on this simulated machine reports cluster_state:ok."""
        return host.node.core is not None and host.node.core.is_ok

    def _knows_all(self, host: SimHost) -> bool:
        return sum(not peer.handshake for peer in host.core.peers.values()) == len(self.hosts)
