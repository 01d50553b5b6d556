"""A simulated cluster whose first two primaries each have a meter and a mover that the test drives."""

from starling.cluster.core.data.autopilot_io import MoveEnded
from starling.cluster.node.autopilot.mover import Mover
from starling.cluster.node.autopilot.usage import UsageMeter
from starling.protocol.gossip.autopilot_state import Step, StepKind
from starling.protocol.keyslot import key_slot
from tests.cluster.node.migration.moving import Moving
from tests.support.managed import id_of


def meter_of(node):
    return UsageMeter(
        node.world, node.server, node.core, node.persistence.rdb, node.cluster.migrations, node.background
    )


class RecordingCore:
    """Stands between a mover and the core, and collects the outcomes."""

    def __init__(self, core):
        self.members = core.members
        self.ended = []

    def execute(self, _now_ms, command):
        assert isinstance(command, MoveEnded)
        self.ended.append(command)


class Balancing(Moving):
    def __init__(self, balance="slots", **settings):
        super().__init__(cluster_balance=balance, cluster_settle_ms="200", **settings)
        self.meter, self.target_meter = meter_of(self.source.node), meter_of(self.target.node)
        node = self.source.node
        self.core = RecordingCore(node.core)
        self.mover = Mover(
            node.world, node.server, self.core, node.cluster.migrations, node.background, self.meter
        )
        self._tick()

    def _tick(self):
        for each in (self.meter, self.target_meter, self.mover):
            each.tick()
        self.source.world.call_at(self.source.world.now_ms() + 100, self._tick)

    def put(self, slot, *sizes):
        """Stores strings of these sizes in a slot of the source."""
        tag = next(tag for tag in range(1 << 20) if key_slot(b"%d" % tag) == slot)
        pairs = (arg for index, size in enumerate(sizes) for arg in (f"{{{tag}}}{index}", b"v" * size))
        assert self.client(self.source).pipeline(["MSET", *pairs]) == [b"OK"]

    def begin(self, move):
        self.mover.start(Step(StepKind.MOVE, id_of(self.source), id_of(self.target), "", move, 7))

    def outcome(self):
        """Waits for the step to end, and returns its error."""
        self.until(lambda: self.core.ended)
        self.end_migrations()
        [ended] = self.core.ended
        self.core.ended.clear()
        assert ended.number == 7
        return ended.error

    def end_migrations(self):
        self.until(lambda: not any(host.node.core.slot_map.migrations for host in (self.source, self.target)))
        self.run(300)

    def source_ranges(self):
        return list(self.source.node.core.queries.slot_ranges(id_of(self.source)))
