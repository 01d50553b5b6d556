"""A shadow replica and AOF for each in-process node, so that every test also checks what was propagated.

Both streams are only recorded while the test runs. At teardown they are applied to new nodes, whose data must
equal the original's. A test opts out with `@pytest.mark.no_shadow("why")`.
"""

from __future__ import annotations

import copy
import random
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial

from starling.cluster.engine.engine import Engine
from starling.cluster.replication.replication import Replication
from starling.cluster.server.server import Server
from starling.cluster.store.clock import Clock
from starling.cluster.store.keyspace import Keyspace
from starling.protocol.aof import Annotation, AofReader
from starling.protocol.resp.primitives import encode_command
from tests.propagation.contents import contents, difference
from tests.support.stream import NoLinks

NODES_MAX = 8
"""A fuzzer creates thousands of nodes in one test, so all but the latest are compared and released early."""

DIVERGING = (b"POPULATE", b"REPLICATE", b"SET-SKIP-CHECKSUM-VALIDATION")
"""The DEBUG subcommands that, like redis.set_repl(), make a node differ from its copies on purpose."""

_shadows: deque[Shadow] | None = None
_differences: list[str] = []
"""They are reported only at teardown, because a fuzzer may catch an AssertionError and try again."""


@contextmanager
def shadowing() -> Iterator[None]:
    """Shadows the nodes that are created inside the block, and compares them at its end."""
    global _shadows
    _shadows = shadows = deque()
    _differences.clear()
    try:
        yield
    finally:
        _shadows = None
    for shadow in shadows:
        shadow.compare()
    assert not _differences, "\n".join(_differences[:3])


class ShadowedReplication(Replication):
    """Also feeds the shadow replica, which needs no backlog and so leaves the ID and the offset alone."""

    shadow: Shadow | None = None

    def feeds_anyone(self) -> bool:
        return self.primary is None and (self.shadow is not None or self.backlog is not None)

    def feed(self, data: bytes, database: int = 0) -> None:
        if self.shadow is not None:
            self.shadow.replicate(data, database)
        self.send(data, database)

    def send(self, data: bytes, database: int) -> None:
        if self.backlog is not None:
            super().feed(data, database)


class Shadow:
    """The streams of one node. Outside shadowing() it records nothing and leaves the node as it is."""

    def __init__(self, server: Server) -> None:
        self._server = server
        self._replicated, self._appended = bytearray(), bytearray()
        self._streams = {"replica": self._replicated, "AOF": self._appended}
        self._database = 0
        self._renamed = server.options.rename_command
        if _shadows is not None:
            server.replication.shadow = self
            server.aof_buffer.is_open = True
            # The engine passes a primary's commands only to the AOF, and those of an AOF to neither copy.
            engine = server.runner
            engine.apply = partial(self._bypass, engine.apply, ["replica"])
            engine.replay = partial(self._bypass, engine.replay, ["replica", "AOF"])
            _shadows.append(self)
            if len(_shadows) > NODES_MAX:
                _shadows.popleft().compare()

    def _bypass(self, run: Callable[[list[bytes]], None], copies: list[str], argv: list[bytes]) -> None:
        for name in copies:
            self._streams.pop(name, None)
        run(argv)

    def replicate(self, data: bytes, database: int) -> None:
        if database != self._database:
            self._database = database
            self._replicated += encode_command([b"SELECT", b"%d" % database])
        self._replicated += data

    def served(self, argv: list[bytes]) -> None:
        is_debug = argv[0].upper() == b"DEBUG"
        if any(b"set_repl" in arg or (is_debug and arg.upper() in DIVERGING) for arg in argv[1:4]):
            self._streams.clear()
        self._flush()

    def _flush(self) -> None:
        """Empties the AOF buffer, as a node does before it replies."""
        if self._server.replication.shadow is self:
            self._appended += self._server.aof_buffer.pending
            self._server.aof_buffer.pending.clear()

    def compare(self) -> None:
        self._flush()
        server, now_ms = self._server, self._server.clock.now_ms
        ours = contents(server, now_ms)
        if server.replication.primary is not None:
            self._streams.pop("replica", None)
        for name, stream in self._streams.items():
            theirs = contents(self._rebuilt(stream, is_aof=name == "AOF"), now_ms) if stream else {}
            if ours != theirs:
                _differences.append(f"The shadow {name} differs in {difference(ours, theirs)}")

    def _rebuilt(self, stream: bytearray, *, is_aof: bool) -> Server:
        original = self._server
        clock, options, rng = Clock(original.clock.now_ms), copy.copy(original.options), random.Random(7)
        options.rename_command = self._renamed
        host = type(original.host)(clock)
        warnings: list[str] = []
        host.log = lambda _level, text: warnings.append(text)
        databases = [Keyspace(clock, each.index) for each in original.databases]
        server = Server(options, clock, rng, databases, Replication(options, rng, NoLinks()), None, host)
        engine = Engine(server)
        server.replication.primary = None if is_aof else ("primary", 0)
        server.loading = is_aof
        reader = AofReader(0)
        reader.feed(bytes(stream))
        for record in iter(reader.next, None):
            if not isinstance(record, Annotation) and record[0] != b"REPLCONF":
                (engine.replay if is_aof else engine.apply)(record)
        if server.statistics.unexpected_errors:
            _differences.extend(warnings)
        return server
