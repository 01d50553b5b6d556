"""A primary and its replica, for checking what a custom command propagates."""

from __future__ import annotations

from starling.cluster.spec.command import COMMANDS
from starling.cluster.store.values.stream import Stream
from starling.extending import OK, Hash, command
from starling.protocol.resp.reader import Limits, RequestReader
from tests.support.engine_harness import NOW_MS, EngineHarness

LATER_MS = NOW_MS + 60_000


class Pair:
    """A primary and its replica. The primary has a custom command named CUSTOM, whose handler is the test's
    `body(ctx)` function. Both start with one key of each type: s, h, l, set, z and x.
    """

    def __init__(self, body, flags="WRITE", size=3):
        def handler(ctx, _key):
            body(ctx)
            return OK

        self.replica = EngineHarness()
        command("CUSTOM", "key", group="generic", since="1.0.0", flags=flags, keys="RW UPDATE")(handler)
        try:
            self.primary = EngineHarness()
        finally:
            del COMMANDS[b"custom"]
        self.call = self.primary.call
        self.primary.feeds()
        self.call("SET", "s", "old")
        self.call("APPEND", "s", "er")
        for number in range(size):
            self.call("HSET", "h", number, number)
            self.call("RPUSH", "l", number)
            self.call("SADD", "set", number)
            self.call("ZADD", "z", number, number)
            self.call("XADD", "x", f"{number + 1}-0", "f", number)
        self.call("PEXPIREAT", "l", LATER_MS)
        self.replicate()

    def replicate(self):
        """Applies the primary's replication stream to the replica, asserts that both hold the same data, and
        returns the stream's commands.
        """
        reader = RequestReader(Limits())
        reader.authenticated = True
        reader.feed(self.primary.feeds())
        commands = list(iter(reader.next, None))
        for argv in commands:
            self.replica.engine.apply(argv)
        assert self.replica.host.logged == []
        assert content(self.replica) == content(self.primary)
        return commands


def content(harness):
    return {
        (database.index, key): (database.peek(key).expire_ms, elements(database.peek(key).value))
        for database in harness.server.databases
        for key in database.keys()  # noqa: SIM118
    }


def elements(value):
    if isinstance(value, Stream):
        return value.range_reply(0, 1 << 127), value.last_id
    return sorted(value.items()) if isinstance(value, Hash) else list(value)
