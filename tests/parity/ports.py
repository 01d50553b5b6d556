"""One way to drive a port of real or simulated servers with raw bytes, and to hold those servers up."""

import os
import signal
import socket
import ssl
import time
from contextlib import ExitStack, contextmanager, suppress

from starling.protocol.resp.primitives import encode_command
from starling.protocol.resp.reader import ReplyReader
from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.endpoints import Connection
from tests.support.connecting import HOST, PlainStream, TlsStream
from tests.support.oracle import to_argv
from tests.support.waiting import until

_TIMEOUT_S = 20


class _Client:
    """`wait(count)` returns once `replies` has that many, or the server has closed the connection."""

    def ask(self, *requests):
        self.write(b"".join(encode_command(to_argv(each.split())) for each in requests))
        return self.take(len(requests))

    def take(self, count):
        self.wait(count)
        replies, self.replies = self.replies, []
        return replies


class RealClient(_Client):
    def __init__(self, sock, tls):
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.address, self.close = sock.getsockname(), sock.close
        self.replies, self._reader = [], ReplyReader()
        self._stream = TlsStream(sock, tls) if tls else PlainStream(sock)
        self.write = self._stream.send

    def half_close(self):
        with suppress(OSError):  # The server may have closed first.
            self._stream.send(b"", half_close=True)

    def wait(self, count):
        with suppress(ConnectionResetError, ssl.SSLZeroReturnError):
            while len(self.replies) < count and (data := self._stream.receive()):
                self._reader.feed(data)
                self.replies += self._reader.replies()


class SimulatedClient(_Client, Connection):
    @property
    def address(self):
        return self.link.local_address

    def write(self, data):
        self.link.write(data)

    def wait(self, count):
        self.cluster.until(lambda: len(self.replies) >= count or self.is_closed, _TIMEOUT_S * 1000)


class RealPort(ExitStack):
    """`admins` has a connection to each of `primaries`, and stalled() stops the process `pid`."""

    long_script = "for _ = 1, 2e6 do end"

    def __init__(self, port, primaries, pid, tls=None):
        super().__init__()
        self._port, self._pid, self._tls = port, pid, tls
        self.other, self.admins = self.connect(), [self.connect(each) for each in primaries]

    def connect(self, port=0):
        # Without a bind, a connection to another node can have the same address in CLIENT LIST.
        sock = self.enter_context(socket.create_connection((HOST, port or self._port), _TIMEOUT_S, (HOST, 0)))
        return RealClient(sock, self._tls)

    def idle(self, duration_ms):
        """Varies the order of events. No result may depend on it, so a real delay can be shorter."""
        time.sleep(min(duration_ms, 3) / 1000)

    def until(self, what, holds):
        until(what, holds, _TIMEOUT_S)

    @contextmanager
    def stalled(self):
        os.kill(self._pid, signal.SIGSTOP)
        try:
            yield
        finally:
            os.kill(self._pid, signal.SIGCONT)


class SimulatedPort:
    """Like RealPort. Time is cheap here, so a script or a stall lasts two seconds."""

    long_script = "local began = os.clock() repeat for _ = 1, 200 do end until os.clock() - began > 2"

    def __init__(self, cluster, host, port, primaries, stalling):
        self._cluster, self._address, self._stalling = cluster, (host, port), stalling
        self.other, self.admins = self.connect(), [SimulatedClient(cluster, each, PORT) for each in primaries]
        self.idle = cluster.run

    def connect(self):
        return SimulatedClient(self._cluster, *self._address)

    def until(self, what, holds):
        for _ in range(_TIMEOUT_S * 5):
            self.idle(200)
            if holds():
                return
        raise TimeoutError(what)

    @contextmanager
    def stalled(self):
        self._stalling.world.pause()
        yield
        self.idle(2000)
        self._stalling.world.resume()
