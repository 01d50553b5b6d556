"""Three nodes that share state through a variable, without a cluster bus, replication, sockets or data.

The commands, the configuration files and all of cluster/node/shared/ are the real ones. Only the agreement is
replaced: it applies each change to `content`, and passes that to the running nodes.
"""

from functools import partial
from types import SimpleNamespace

import pytest

from starling.cluster.core.data.shared_content import EMPTY, Header
from starling.cluster.core.data.shared_io import EditShared, SharedAnswered, SharedChanged
from starling.cluster.core.state.member_keys import MemberKeys
from starling.cluster.engine.engine import Engine
from starling.cluster.node.access.saving import ConfigSaver
from starling.cluster.node.access.stored_changes import StoredChanges
from starling.cluster.node.config.acl_file import load_users
from starling.cluster.node.config.sources import Configuration
from starling.cluster.node.engine_host import NodeEngineHost, ProcessInfo
from starling.cluster.node.persistence.directory.aof_folder import AofFolder
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.shared.directives import preset_directives
from starling.cluster.node.shared.join_passwords import JoinPasswords, password_hashes
from starling.cluster.node.shared.manager import SharedManager
from starling.cluster.node.shared.precedence import Precedence
from starling.cluster.replication.replication import Replication
from starling.cluster.server.server import Server
from starling.cluster.spec.client_origin import ClientOrigin
from starling.cluster.store.clock import Clock
from starling.cluster.store.keyspace import Keyspace
from starling.protocol.gossip.capabilities import ALL_CAPABILITIES
from starling.protocol.resp.types import LATER
from starling.tools.sim.nodes.cluster import SimCluster
from tests.cluster.node.shared.cluster import OWN_PORT, Sharing
from tests.cluster.node.shared.configured import Configured, Operator
from tests.support.late_replies import LateReplies
from tests.support.oracle import to_argv
from tests.support.stream import NoLinks

_TICK_MS = 250
_NODE_TIMEOUT_MS = 1000
_SHARED_FILE, _ID_FILE = "nodes.conf.shared", "nodes.conf"


class _Peer:
    capabilities = ALL_CAPABILITIES

    def __init__(self, node_id, world):
        self.node_id, self._world, self.seen_ms = node_id, world, world.now_ms()

    @property
    def failed(self):
        return self._world.now_ms() > self.seen_ms + _NODE_TIMEOUT_MS


class _Core:
    """What the shared state's code reads of a Core. It also serves as its own `members`."""

    def __init__(self, group, host):
        files = host.disk.contents
        node_id = files.setdefault(_ID_FILE, host.world.random.randbytes(20).hex().encode()).decode()
        content = EMPTY.with_changes(files[_SHARED_FILE]) if _SHARED_FILE in files else EMPTY
        self._group, self._host, self.me, self.members = group, host, _Peer(node_id, host.world), self
        self.shared = SimpleNamespace(
            content=content,
            in_force=content,
            is_current=False,
            why_unavailable="",
            store=SimpleNamespace(staged=EMPTY),
            unstored=SimpleNamespace(entries={}, names=[], next_serial=lambda _key, unix_ms: unix_ms),
        )
        self.primary_ids, self.member_keys = (node_id,), MemberKeys(outbox=None)
        self.management = SimpleNamespace(is_managed=True)
        self.local_copy = SimpleNamespace(is_comparing_data=False)

    @property
    def others(self):
        return [each.core.me for each in self._group.hosts if each is not self._host]

    @property
    def peers(self):
        return {each.node_id: each for each in self.others}

    def execute(self, _now_ms, command):
        if isinstance(command, EditShared):
            self._host.world.later(1000, "agreement", partial(self._group.commit, self._host.node, command))


class _Node:
    """Builds the components in the same order as ServerNode."""

    def __init__(self, world, core, options, process):
        self.world, self.core, self.options = world, core, options
        self.log = log = Log(world.log, world.unix_ms, world.pid)
        self.data_set = SimpleNamespace(is_loaded=False)
        self.config_changes = SimpleNamespace(apply=lambda _name: None)
        folder, hashes = AofFolder(world.files, log, options), password_hashes(options)
        own_options = options.snapshot()
        precedence = Precedence(world, log, options, core.shared.content, process.sources)
        preset_directives(options, core.shared.content, precedence, folder, log)
        self.engine_host = host = NodeEngineHost(world, log, options, None, process, self)
        clock, replication = Clock(world.unix_ms()), Replication(options, world.random, NoLinks())
        self.server = server = Server(
            options, clock, world.random, [Keyspace(clock, 0)], replication, None, host, clock.now_ms
        )
        acl_text = load_users(server.users, world.files, options)
        self.engine = Engine(server)
        server.core = core
        own = Configuration(own_options, acl_text)
        self.stored_changes = StoredChanges(world, log, server, own, process.sources, lambda: True)
        self.config_saver = ConfigSaver(world.files, server, self.stored_changes, process.sources, acl_text)
        self.passwords = JoinPasswords(server, core, precedence, hashes)
        files = SimpleNamespace(data_set=self.data_set, aof=SimpleNamespace(folder=folder))
        server.sharing = self.shared = SharedManager(
            world, log, server, core, self.engine, files, self.config_changes, precedence
        )
        self.cluster = SimpleNamespace(shared=self.shared)
        self.shared.start(acl_text)
        self.stored_changes.start()

    def start(self):
        self.data_set.is_loaded = True
        self.shared.data_loaded()
        self._tick()

    def _tick(self):
        self.core.me.seen_ms = self.world.now_ms()
        self.shared.tick()
        self.stored_changes.tick()
        assert not self.server.statistics.unexpected_errors, self.world.lines
        self.world.later(_TICK_MS * 1000, "tick", self._tick)

    def receive(self, content):
        shared = self.core.shared
        if content.version != shared.content.version:
            shared.content = shared.in_force = content
            self.world.disk.contents[_SHARED_FILE] = content.encoded
        shared.is_current = True
        self.shared.execute(SharedChanged())


class _Client:
    def __init__(self, group, host, port):
        self._group, self._engine, self._replies = group, host.node.engine, []
        self._session = self._engine.open(
            "127.0.0.1:1", f"127.0.0.1:{port}", self._replies.append, lambda: None
        )
        self._session.origin = ClientOrigin(is_standalone=port != OWN_PORT)
        self._session.connection, self.link = LateReplies(self._replies), self

    def close(self):
        self._engine.close(self._session)

    def send(self, *args):
        if (reply := self._engine.serve(self._session, to_argv(args))) is not LATER:
            self._replies.append(reply)

    def call(self, *args):
        self.send(*args)
        self._group.run(1)  # Background threads make progress during a round trip.
        self._group.until(lambda: self._replies, 1000)
        return self._replies.pop(0)

    def pipeline(self, *commands):
        return [self.call(*each) for each in commands]


class DetachedSharing(Sharing):
    """Takes the place of `Sharing`. Of the simulator, it uses only the clock and the disks."""

    def __init__(self, **settings):
        self.content, self.hosts, self.changed = EMPTY, [], {}
        SimCluster.__init__(self, 1, 3, **settings)
        self.primary, *self.replicas = self.hosts
        self._owner, self.replica = self.primary, self.replicas[0]
        self.run(_TICK_MS)

    def load(self, _host):
        return self.options(), ProcessInfo()

    def new_node(self, host):
        host.world.later(1000, "catch-up", lambda: host.node.receive(self.content))
        return _Node(host.world, _Core(self, host), *self.load(host))

    def commit(self, author, request):
        if is_admitted := self.content.admits(request.edits):
            self.content = self.content.with_edits(Header(version=self.content.version + 1), request.edits)
            for host in self.alive():
                host.node.receive(self.content)
        # As in a cluster, the answer follows the members' saves.
        answer = SharedAnswered(request.request_id, "", is_conflict=not is_admitted)
        author.world.later(5000, "answer", partial(author.shared.execute, answer))

    def open_client(self, host, port):
        return _Client(self, host if port == OWN_PORT else self._owner, port)

    def client(self, address, _port=None):
        return self.direct(next(host for host in self.hosts if host.host == address))

    def owner(self):
        return self._owner

    def promote(self, host):
        self._owner = host

    def fail_over(self):
        self._owner.crash()
        self.run(2 * _NODE_TIMEOUT_MS)
        self.rejoin(self._owner)

    def rejoin(self, host):
        if host is self._owner:
            self.promote(self.alive()[0])
        host.start()
        self.run(_TICK_MS)


class Detached(Operator, DetachedSharing):
    """Takes the place of `Configured`."""

    def shut_down(self, host):
        host.node.cluster.shared.stop()

    def admits(self, host):
        host.start()
        known = set(host.node.passwords.known())
        host.crash()  # It is no member, so it must not get the shared state.
        accepted = [each.node.passwords.valid() for each in self.alive()]
        return any(not each or known.intersection(each) for each in accepted)


also_on_a_cluster = pytest.mark.parametrize(
    "configured", [Detached, pytest.param(Configured, marks=pytest.mark.slow)]
)
"""Repeats a test on a simulated cluster in every full run, to check how ServerNode connects the parts."""
