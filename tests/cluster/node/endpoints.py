"""The test's end of a connection to or from a simulated node."""

from starling.protocol.resp.primitives import encode_command
from starling.protocol.resp.reader import ReplyReader
from starling.tools.sim.nodes.cluster import PORT
from starling.tools.sim.nodes.world import SimDisk, SimWorld
from tests.support.oracle import to_argv


def encoded(*requests):
    """Encodes requests whose arguments are separated by spaces."""
    return b"".join(encode_command(each.encode().split()) for each in requests)


class RawClient:
    """A connection that sends raw bytes and records the bytes it receives."""

    def __init__(self, simulation):
        self.link, self.data, self.is_closed = None, b"", False
        self._simulation = simulation

    def connected(self, link):
        self.link = link

    def received(self, data):
        self.data += data

    def closed(self, _reason):
        self.is_closed = True

    def half_close(self):
        """Ends the input of the server, as `nc -N` does, and goes on reading."""
        self.link.end()

    def close(self):
        self.link.close()

    def reset(self):
        self.link.reset()

    def send(self, data, wait_ms=50):
        """Sends data, advances simulated time, and returns the bytes received since the last call."""
        self.link.write(data)
        return self.take(wait_ms)

    def take(self, wait_ms=50):
        """Advances simulated time and returns the bytes received since the last call."""
        self._simulation.run_for(wait_ms)
        data, self.data = self.data, b""
        return data


class Raw(RawClient):
    """A connection to a member of a cluster, which sends requests in one write and returns raw replies."""

    def __init__(self, cluster, host):
        super().__init__(cluster.simulation)
        cluster.connect(host.host, self)
        cluster.simulation.run_for(20)

    def send(self, *requests, wait_ms=20):
        assert not self.is_closed
        return super().send(encoded(*requests), wait_ms)


class Connection(RawClient):
    """A client that collects parsed replies and pushes, and can send without waiting for them."""

    def __init__(self, cluster, host, port=PORT, source=None):
        super().__init__(cluster.simulation)
        self.cluster, self.replies, self._reader = cluster, [], ReplyReader()
        (source or cluster._client_world).connect(host.host, port, self)
        cluster.until(lambda: self.link is not None, 1000)

    def received(self, data):
        self._reader.feed(data)
        self.replies += self._reader.replies()

    def send(self, *args):
        self.send_all(args)
        return self

    def send_all(self, *commands):
        self.link.write(b"".join(encode_command(to_argv(each)) for each in commands))

    def reply(self):
        """Removes and returns the next reply, or returns None if the connection closes."""
        self.cluster.until(lambda: self.replies or self.is_closed, 60_000)
        return self.replies.pop(0) if self.replies else None

    def call(self, *args):
        return self.send(*args).reply()

    def pipeline(self, *commands, timeout_ms=30_000):
        """Sends the commands and returns their replies, which also stay in `replies`."""
        before = len(self.replies)
        self.send_all(*commands)
        self.cluster.until(lambda: len(self.replies) >= before + len(commands), timeout_ms)
        return self.replies[before:]


class FakeServer(RawClient):
    """Listens beside a SingleNode, and answers each read with the next of `answers` while there is one."""

    def __init__(self, single, host, port=6379, answers=()):
        super().__init__(single.simulation)
        self.connections, self._answers = 0, iter(answers)
        SimWorld(single.simulation, single.network, host, SimDisk(), 0).listen("*", port, self._accept)

    def _accept(self):
        self.connections += 1
        return self

    def received(self, data):
        super().received(data)
        if answer := next(self._answers, None):
            self.link.write(answer)
