"""An in-process node for the tests of queries that wait."""

from starling.cluster.commands.querying.slices import FIRST_SLICE_NS
from tests.support.engine_harness import Client, EngineHarness


def run(node, *lines):
    """Returns the reply to the last line."""
    return [node.call(*line.split()) for line in lines][-1]


class SlowNode:
    """A node on which every step takes a whole slice, and whose index is yet to be built."""

    def __init__(self):
        self.other = EngineHarness()
        self.client, self.server, self.jobs = Client(self.other), self.other.server, []
        self.server.host.in_foreground = self.jobs.append
        self.server.search._is_working = True  # Keeps the background job from starting.
        run(self.other, *(f"HSET k{n} n {n}" for n in range(600)), "FT.CREATE i SCHEMA n NUMERIC")
        self.other.stopwatch.step_usec = FIRST_SLICE_NS // 1000 + 1

    def finish(self):
        for _ in self.jobs.pop():
            pass
        assert not self.server.waiters
        return self.client.take_pending()
