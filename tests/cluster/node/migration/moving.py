"""A simulated cluster for tests of atomic slot migration."""

from __future__ import annotations

from tests.cluster.node.endpoints import Connection
from tests.cluster.node.migrating import Migrating
from tests.support.managed import id_of

TAG = "{06S}"
"""Keys with this tag are in slot 0, which the first primary owns."""
OTHER_SLOT = "{b}stays"
"""A key of the first primary that is in no migrated slot."""
BANDWIDTH = "cluster-slot-migration-max-bandwidth"


def fields(reply):
    return {name.decode(): value for name, value in zip(reply[::2], reply[1::2], strict=True)}


class Moving(Migrating):
    """Three shards, between the first two of which slots 0 to 10 are moved."""

    def __init__(self, acks=0, *, replicas=0, **settings):
        super().__init__(
            acks, replicas=replicas, repl_diskless_sync_delay="0", enable_debug_command="yes", **settings
        )

    def client(self, host):
        return Connection(self.cluster, host)

    def fill(self, count, size=10):
        pairs = (arg for number in range(count) for arg in (f"{TAG}{number}", b"v" * size))
        assert self.client(self.source).pipeline(["MSET", *pairs]) == [b"OK"]

    def configure(self, host, name, value):
        assert host.call("CONFIG", "SET", name, str(value)) == b"OK"

    def start(self):
        self.id = self.target.call("CLUSTER", "MIGRATION", "IMPORT", "0", "10")
        assert len(self.id) == 40, self.id

    def start_slowly(self):
        """Starts a migration of 100 keys, and returns when some of them are on the target."""
        self.fill(100, 1000)
        self.configure(self.source, BANDWIDTH, 10_000)
        self.start()
        self.until(lambda: self.stored(self.target) >= 5)

    def speed_up(self):
        self.configure(self.source, BANDWIDTH, 0)

    def status(self, host):
        return fields(host.call("CLUSTER", "MIGRATION", "STATUS", "ID", self.id)[0])

    def end(self):
        """Waits until the migration has ended and been cleaned up everywhere. Returns the target's status."""
        nodes = [host.node for host in self.cluster.alive()]
        self.until(
            lambda: (
                not any(
                    node.core.slot_map.migrations
                    or any(each.is_running for each in node.cluster.migrations.tasks())
                    for node in nodes
                )
            ),
            120_000,
        )
        self.until(self.cluster.agree)
        found = self.target.call("CLUSTER", "MIGRATION", "STATUS", "ALL") if self.target.world.alive else []
        return fields(found[0]) if found else None

    def complete(self):
        status = self.end()
        assert (status["state"], status["last_error"]) == (b"completed", b""), status
        assert self.owners() == {id_of(self.target)}
        assert self.stored(self.source) == 0

    def move(self):
        self.start()
        self.complete()

    def fail(self, state=b"failed"):
        """Waits for a failure that leaves the slots where they were. Returns the target's error."""
        status = self.end()
        assert status["state"] == state
        assert self.owners() == {id_of(self.source)}
        assert self.stored(self.target) == 0
        return status["last_error"].decode()

    def hold(self):
        """Runs a migration up to the hand-over, and suspends the target there."""
        self.start()
        self.until(lambda: self.source.node.core.slot_map.held_slots)
        self.target.world.pause()

    @staticmethod
    def stored(host):
        """Counts the keys in slot 0, including hidden ones."""
        return host.node.server.databases[0].slot_count(0)

    @staticmethod
    def digests(host):
        """Returns the content and the TTL of each key in slot 0, as digests."""
        keys = sorted(host.call("CLUSTER", "GETKEYSINSLOT", "0", "100000"))
        return dict(zip(keys, host.call("DEBUG", "DIGEST-VALUE", *keys), strict=True)) if keys else {}
