"""A test harness that executes commands from several clients in-process, without sockets.

It uses the real `Engine` (the command dispatcher). Calls to the surrounding process, such as logging, saving
and shutdown, go to a stub that records them.
"""

from __future__ import annotations

import random
from collections.abc import Callable

from starling.cluster.core.core import Core
from starling.cluster.engine.engine import Engine
from starling.cluster.server.host import Migration, Usage
from starling.cluster.server.memory_accounting import Allocated
from starling.cluster.server.server import Server
from starling.cluster.session.session import Session
from starling.cluster.spec.options import ServerOptions
from starling.cluster.store.clock import Clock
from starling.cluster.store.keyspace import Keyspace
from starling.protocol.resp.types import LATER, NO_REPLY, OK, Reply
from starling.protocol.resp.writer import encode
from starling.protocol.spread import NONE_SPREAD
from tests.support.durability import options_like_redis
from tests.support.late_replies import LateReplies
from tests.support.local import NOW_MS, QuietHost
from tests.support.oracle import to_argv
from tests.support.shadow import Shadow, ShadowedReplication
from tests.support.stream import NoLinks, take_stream

DATABASES = 4
"""The number of databases in a test server. It is small because each allocates a dict for every slot."""


class RecordingHost(QuietHost):
    """A stub of `Host`, the interface through which commands log, save or shut down the server process.

    It records the calls that it gets. Set `refuses` to an error message to make saves, shutdowns and
    configuration changes fail.
    """

    run_id = "f" * 40
    pid = 4242
    executable = "/usr/bin/starling"
    os_name = "Linux"

    def __init__(self, clock: Clock) -> None:
        super().__init__(clock)
        self.logged: list[str] = []
        self.changed: list[str] = []
        self.shutdowns: list[tuple[bool | None, bool, bool, bool]] = []
        self.refuses = ""
        self.rss_bytes = 10 << 20

    def log(self, level: str, text: str) -> None:
        self.logged.append(f"{level}: {text}")

    def usage(self) -> Usage:
        return Usage(self.rss_bytes, 8 << 30, 1.0, 2.0, 0.0, 0.0, 0, 0)

    def allocated(self, *, force: bool = False) -> Allocated:
        return Allocated(0, self.rss_bytes)

    def release_memory(self) -> None:
        self.changed.append("memory")

    def stall(self, duration_us: int) -> None:
        self._clock.now_ms += duration_us // 1000

    def unix_us_at(self, _stopwatch_ns: int) -> int:
        return self.unix_us()

    def unix_us(self) -> int:
        return self._clock.now_ms * 1000 + 7

    def shutdown(self, *, save: bool | None, now: bool, force: bool, failover: bool) -> str | None:
        self.shutdowns.append((save, now, force, failover))
        return self.refuses or None

    @property
    def is_shutting_down(self) -> bool:
        return False

    def on_shutdown_aborted(self, call: Callable[[], None]) -> None:
        raise AssertionError("no shutdown waits here")

    def abort_shutdown(self) -> bool:
        return False

    def save(self) -> str | None:
        return self.refuses or None

    def save_in_background(self, *, may_wait: bool) -> str:
        return f"ERR {self.refuses}" if self.refuses else "Background saving started"

    def all_flushed(self, *, from_stream: bool) -> None:
        self.changed.append("stream flushed" if from_stream else "flushed")

    def rewrite_append_only_file(self) -> str:
        return f"ERR {self.refuses}" if self.refuses else "Background append only file rewriting started"

    def load_append_only_file(self) -> str | None:
        return self.refuses or None

    def reload(self, *, saves: bool, flushes: bool) -> str | None:
        return self.refuses or None

    def setslot_done(self, _session: Session, _slots: tuple[int, ...], _wait_ms: int | None) -> Reply:
        return OK

    def migrate(self, session: Session, request: Migration) -> None:
        raise AssertionError("no transfer is expected here")

    def replicate_from(self, primary: tuple[str, int] | None) -> None:
        raise AssertionError("no change of role is expected here")

    def begin_failover(self, target: tuple[str, int] | None, *, timeout_ms: int, forces: bool) -> None:
        self.changed.append(f"failover {target} {timeout_ms} {forces}")

    def abort_failover(self) -> None:
        self.changed.append("failover aborted")

    def handle_sync_command(self, session: Session, kind: str, argv: list[bytes]) -> Reply:
        raise AssertionError("no replica is expected here")

    def option_changed(self, name: str) -> None:
        if self.refuses:
            raise OSError(self.refuses)
        self.changed.append(name)

    def rewrite_config(self, *, include_defaults: bool = False) -> str | None:
        return self.refuses or None

    def crash(self, exit_code: int) -> None:
        self.changed.append(f"crashed with {exit_code}")

    def restart(self, delay_ms: int, *, gracefully: bool) -> bool:
        self.changed.append(f"restarted after {delay_ms} ms{' gracefully' if gracefully else ''}")
        return not self.refuses

    def close_bus_links(self, host: str, bus_port: int, *, to: bool, from_: bool) -> None:
        self.changed.append(f"closed links {'to ' if to else ''}{'from ' if from_ else ''}{host}:{bus_port}")

    def info_fields(self, section: str) -> dict[str, str | int]:
        return (
            {"rdb_last_save_time": 1234, "rdb_last_bgsave_status": "ok"} if section == "persistence" else {}
        )


class Stopwatch:
    """A fake timer that advances by `step_usec` on every read, so that a test can choose how long each
    command appears to take.
    """

    def __init__(self) -> None:
        self.step_usec = 0
        self._usec = 0

    def __call__(self) -> int:
        self._usec += self.step_usec
        return self._usec * 1000


class Client:
    """An in-process client. Its push messages, and the replies to commands that blocked, are collected in
    `got`.
    """

    def __init__(self, harness: EngineHarness) -> None:
        self.engine = harness.engine
        self._shadow = harness.shadow
        self.got: list[Reply] = []
        self.closed = False
        self.session = self.engine.open("127.0.0.1:5000", "127.0.0.1:6379", self.got.append, self._close)
        self.session.connection = LateReplies(self.got)

    def _close(self) -> None:
        self.closed = True
        self.engine.close(self.session)

    def call(self, *argv: bytes | str | int) -> Reply:
        """Runs a command and returns its reply, LATER if the command blocks, or NO_REPLY if it sends no
        reply.
        """
        request = to_argv(argv)
        reply = self.engine.serve(self.session, request)
        self._shadow.served(request)
        return reply

    def raw(self, *argv: bytes | str | int) -> bytes:
        """Runs a command and returns the RESP bytes that the client would receive, including pending
        pushes.
        """
        self.got.append(self.call(*argv))
        return self.take_pending()

    def take_pending(self) -> bytes:
        """Returns the pending replies and pushes as RESP, and clears them."""
        out = bytearray()
        for value in self.got:
            if value is not NO_REPLY and value is not LATER:
                encode(value, self.session.protocol, out)
        self.got.clear()
        return bytes(out)


class EngineHarness:
    """An in-process server for tests: the real command dispatcher and databases, with a fake clock and no
    sockets. `client` is a client that is already connected.
    """

    def __init__(self, options: ServerOptions | None = None, core: Core | None = None) -> None:
        self.options = options or options_like_redis()
        self.stopwatch = Stopwatch()
        self.clock = Clock(NOW_MS, self.stopwatch)
        self.replication = ShadowedReplication(self.options, random.Random(1), NoLinks())
        self.host = RecordingHost(self.clock)
        is_sharded = core and not self.options.cluster_unsharded
        self.server = Server(
            self.options,
            self.clock,
            random.Random(1),
            [Keyspace(self.clock, index) for index in range(1 if is_sharded else DATABASES)],
            self.replication,
            core,
            self.host,
            NOW_MS,
        )
        if core and not is_sharded:
            core.management.assume_spread(NONE_SPREAD)
            self.server.set_spread(NONE_SPREAD)
        self.engine = Engine(self.server)
        self.shadow = Shadow(self.server)
        self.client = Client(self)

    def call(self, *argv: bytes | str | int) -> Reply:
        return self.client.call(*argv)

    def feeds(self) -> bytes:
        """Returns the bytes written to the replication stream since the last call.

        The first call creates the replication backlog, so earlier writes are not included.
        """
        self.replication.create_backlog()
        return take_stream(self.replication)
