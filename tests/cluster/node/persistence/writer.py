"""A simulated node with an AOF, and a client whose writes show any loss, gap or repeat."""

import random

from tests.cluster.node.single import SingleNode


class Writer:
    """A node whose client has pushed the numbers from 1 to `count` onto a list."""

    def __init__(self, **settings):
        self.single = SingleNode(appendonly="yes", **settings)
        self.raw, self.disk = self.single.connect(), self.single.disk
        self.rewriter = self.single.node.persistence.aof_rewriter
        self.count = 0
        self.write()

    def write(self):
        reply = self.raw.send(b"RPUSH l %d\r\n" % (self.count + 1), wait_ms=5)
        assert reply == b":%d\r\n" % (self.count + 1) or not self.single.world.alive
        self.count += bool(reply)

    def write_until(self, holds):
        while not holds():
            assert self.count < 2000
            self.write()

    def is_idle(self):
        return not (self.rewriter.is_running or self.rewriter.is_scheduled)

    def restarted_count(self, power_cut_seed=None):
        self.single.world.kill()
        self.disk.fault = self.disk.changes_left = None
        if power_cut_seed is not None:
            self.disk.cut_power(random.Random(power_cut_seed))
        self.single.start()
        numbers = [int(each) for each in self.single.connect().send(b"LRANGE l 0 -1\r\n").split()[2::2]]
        assert numbers == list(range(1, len(numbers) + 1))
        return len(numbers)
