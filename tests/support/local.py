"""An in-process Starling without sockets, for testing commands with a clock that the test controls."""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator
from typing import cast

from starling.cluster.core.admin_commands import AddSlots
from starling.cluster.core.core import Core, Settings
from starling.cluster.engine.engine import Engine
from starling.cluster.replication.backlog import Backlog
from starling.cluster.server.context import Context
from starling.cluster.server.host import BusLink, Host, SocketState, Usage
from starling.cluster.server.memory_accounting import Allocated
from starling.cluster.server.server import Server
from starling.cluster.session.session import Session
from starling.cluster.spec.options import ServerOptions
from starling.cluster.store.clock import Clock
from starling.cluster.store.keyspace import Keyspace
from starling.protocol.keyslot import SLOTS
from starling.protocol.resp.reader import RequestReader
from starling.protocol.resp.types import LATER, NO_REPLY, Reply
from starling.protocol.resp.writer import encode
from starling.protocol.spread import NONE_SPREAD
from tests.support.durability import options_like_redis
from tests.support.oracle import to_argv
from tests.support.shadow import Shadow, ShadowedReplication
from tests.support.stream import NoLinks

NOW_MS = 1_700_000_000_000
PORT = 7000
NOTHING = Allocated(0, 0)


class TappedReplication(ShadowedReplication):
    """A replication backend for tests that records in `fed` each command that would be sent to replicas."""

    def __init__(self, options: ServerOptions, rng: random.Random) -> None:
        super().__init__(options, rng, NoLinks())
        self.backlog = Backlog(0, 1)
        self.fed: list[list[bytes]] = []
        self._reader = RequestReader()

    def feeds_anyone(self) -> bool:
        return True

    def send(self, data: bytes, database: int) -> None:
        self._reader.feed(bytes(data))
        while (argv := self._reader.next()) is not None:
            self.fed.append(argv)


class TappedContext(Context):
    """A command context for tests that records each key change that a command reports.

    `events` lists them as (key, keyspace event name, number of changes).
    """

    def __init__(self, server: Server, session: Session) -> None:
        super().__init__(server, session)
        self.events: list[tuple[bytes, bytes, int]] = []

    def changed(self, key: bytes, event: bytes, count: int = 1, database: Keyspace | None = None) -> None:
        self.events.append((key, event, count))
        super().changed(key, event, count, database)

    def metadata_changed(self, key: bytes, event: bytes, count: int = 1) -> None:
        self.events.append((key, event, count))
        super().metadata_changed(key, event, count)


class _ForgetfulChanges:
    """The `LocalChanges` of a node that writes no files."""

    is_lasting = False

    def has(self, key):
        return False

    def values(self):
        return {}

    def when_stored(self, done):
        done("")

    def users_changed(self, *_args):
        pass

    directives_changed = drop_replaced = users_changed


class QuietHost:
    """A minimal stub of `Host`, the interface through which commands reach the server process. It collects
    log messages in `lines`.
    """

    local_changes = _ForgetfulChanges()
    run_id = "0" * 40
    clock_offset_ms = 0
    pid = 1
    executable = "starling"
    config_path = ""
    os_name = "Nowhere"

    def __init__(self, clock: Clock) -> None:
        self.lines: list[tuple[str, str]] = []
        self._clock = clock
        self.measure: Callable[[], Allocated] = lambda: NOTHING

    def when_config_saved(self, done) -> None:
        done("")

    def log(self, level: str, text: str) -> None:
        self.lines.append((level, text))

    def usage(self) -> Usage:
        return Usage(1 << 20, 1 << 30, 0.0, 0.0, 0.0, 0.0, 0, 0)

    def socket_state(self, _session: Session) -> SocketState:
        return SocketState()

    def bus_link_count(self) -> int:
        return 0

    def bus_links(self) -> list[BusLink]:
        return []

    def reset_statistics(self) -> None:
        """Does nothing, because the stub keeps no statistics."""

    def allocated(self, *, force: bool = False) -> Allocated:
        return self.measure()

    def has_free_memory(self, size_bytes: int) -> bool:
        return True

    def release_memory(self) -> None:
        self.lines.append(("debug", "released memory"))

    def in_background(self, job: Iterator[object]) -> None:
        """Runs a background job (an iterator of small steps) to completion immediately."""
        for _ in job:
            pass

    def soon(self, call: Callable[[], None]) -> None:
        raise AssertionError("there is no event loop here")

    def unix_us_at(self, _stopwatch_ns: int) -> int:
        return self.unix_us()

    def unix_us(self) -> int:
        return self._clock.now_ms * 1000

    def option_changed(self, name: str) -> None:
        self.lines.append(("debug", f"changed {name}"))

    def all_flushed(self, *, from_stream: bool) -> None:
        self.lines.append(("debug", "flushed by the stream" if from_stream else "flushed"))

    def read_users(self) -> str:
        raise FileNotFoundError(2, "No such file or directory")

    def save_users(self) -> None:
        raise PermissionError(13, "Permission denied")

    def secret(self, size_bytes: int) -> bytes:
        return bytes(range(size_bytes % 256))

    def info_fields(self, section: str) -> dict[str, str | int]:
        return {}


class Local:
    """An in-process node with one client. In cluster mode, the node owns every slot."""

    def __init__(
        self, *, cluster: bool = False, unsharded: bool = False, protocol: int = 2, now_ms: int = NOW_MS
    ) -> None:
        self.clock = Clock(now_ms)
        self.options = options_like_redis()
        self.options.cluster_unsharded = unsharded
        self.replication = TappedReplication(self.options, random.Random(2))
        self.host = QuietHost(self.clock)
        self.server = Server(
            self.options,
            self.clock,
            random.Random(1),
            [Keyspace(self.clock, index) for index in range(1 if cluster else self.options.databases)],
            self.replication,
            owner_of_every_slot(now_ms) if cluster or unsharded else None,
            cast(Host, self.host),
            now_ms,
        )
        if unsharded:
            self.server.core.management.assume_spread(NONE_SPREAD)
            self.server.set_spread(NONE_SPREAD)
        self.engine = Engine(self.server)
        self.shadow = Shadow(self.server)
        self.session = self.connect(protocol)

    def connect(self, protocol: int = 2) -> Session:
        """Opens another client session, which discards push messages and the replies to commands that
        blocked.
        """
        session = self.engine.open("127.0.0.1:1", f"127.0.0.1:{PORT}", lambda _: None, lambda: None)
        session.protocol = protocol
        session.context = TappedContext(self.server, session)
        return session

    @property
    def now_ms(self) -> int:
        """The node's current Unix time in milliseconds."""
        return self.clock.now_ms

    @now_ms.setter
    def now_ms(self, now_ms: int) -> None:
        self.clock.now_ms = now_ms

    @property
    def written(self) -> list[list[bytes]]:
        """The commands propagated to replicas so far."""
        return self.replication.fed

    @property
    def events(self) -> list[tuple[bytes, bytes, int]]:
        """The key changes made by the default client so far, as (key, keyspace event name, number of
        changes).
        """
        return cast(TappedContext, self.session.context).events

    def call(self, *argv: bytes | str | int, session: Session | None = None) -> Reply:
        """Runs a command and returns its reply. An error is returned as an ErrorReply, not raised.

        The result is LATER if the command blocks, and NO_REPLY if it sends no reply.
        """
        request = to_argv(argv)
        reply = self.engine.serve(session or self.session, request)
        self.shadow.served(request)
        return reply

    def raw(self, *argv: bytes | str | int, session: Session | None = None) -> bytes:
        """Runs a command and returns its reply encoded as RESP."""
        context = (session or self.session).context
        context.encodes_replies = True
        try:
            reply = self.call(*argv, session=session)
        finally:
            context.encodes_replies = False
        assert reply is not LATER
        out = bytearray()
        if reply is not NO_REPLY:
            encode(reply, (session or self.session).protocol, out)
        return bytes(out)


def owner_of_every_slot(now_ms: int) -> Core:
    core = Core(Settings(), random.Random(3), now_ms, host="127.0.0.1", port=PORT, bus_port=PORT + 10000)
    core.execute(now_ms, AddSlots(tuple(range(SLOTS))))
    step_ms = 100
    while not core.is_ok:
        now_ms += step_ms
        core.tick(now_ms)
    core.take_effects()
    return core
