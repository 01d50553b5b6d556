"""Keeps a node in the cluster while a slow command blocks its event loop.

Python can take many times as long as Redis for the same command, so a command that Redis finishes well within
the node timeout could get a healthy primary failed over. To prevent that, a CPU timer interrupts the command
and runs the failure detector: the node answers probes and sends its own, whose acks let it keep serving its
slots.

The command stays atomic, because no client, cron job or replication stream runs. Other bus messages, and all
changes to data or clients, are deferred until it ends (CoreDriver.run_while_busy). To other nodes this looks
like a network that delays some messages, which the protocol must tolerate anyway.

No bus connection is accepted meanwhile. Where UDP is blocked, pings use the existing TCP links.
"""

from __future__ import annotations

from types import FrameType

from starling.cluster.node.bus.links import IncomingLink, OutgoingLink
from starling.cluster.node.core.driver import CoreDriver
from starling.cluster.node.lifecycle.stuck_scripts import script_timeout_ms
from starling.cluster.node.os.busy_timer import BusyTimer
from starling.cluster.node.os.world import OsWorld
from starling.cluster.node.persistence.start.data_set import DataSet
from starling.cluster.node.runtime.log import Log
from starling.cluster.server.server import Server

BUSY_MIN_MS = 30
"""A slow command is interrupted to answer failure detection probes only after it has run this long. A command
that ends sooner cannot delay the answers enough for other nodes to suspect a failure.
"""

LIMIT_NODE_TIMEOUTS = 20
LIMIT_MIN_MS = 60_000
"""A node stops answering probes once it has been busy for longer than both this time and LIMIT_NODE_TIMEOUTS
node timeouts. It is probably in an endless loop, and should be failed over.
"""

FSYNC_GRACE_MS = 1000
"""A command that waits for an fsync, such as SAVE, answers probes for this long plus half a node timeout.
Redis can take that much longer to fail over a silent primary, so no disk causes a failover only here.
"""

_NOT_INTERRUPTIBLE = (
    # These modules use the cluster core or the bus, which are not reentrant.
    "starling.cluster.core.",
    "starling.cluster.node.bus.",
    "starling.cluster.node.core.driver",
    "starling.cluster.node.monitoring.",
    "starling.cluster.commands.cluster.",
    "starling.cluster.engine.write_acks",
    # A node that is saving in order to exit should not delay its own failover.
    "starling.cluster.node.lifecycle.shutdown",
)
"""A slow command is not interrupted to answer failure detection probes while any of these modules is on the
call stack.
"""

_NODE_LAYER = "starling.cluster.node."
_INTERRUPTIBLE_IN_NODE_LAYER = (
    "starling.cluster.node.core.keepalive",
    "starling.cluster.node.persistence.",
    "starling.cluster.node.os.files",
    "starling.cluster.node.os.file_calls",
    "starling.cluster.node.replication.primary_connection",
)
"""The modules under starling.cluster.node whose code may be interrupted to answer failure detection probes.
The rest of that package shares sockets, timers and the log with the cluster bus, so interrupting it is
unsafe.

The listed modules call compiled code for slow work: saving, loading and applying replicated commands.
Compiled code has no stack frames, so that work appears to run in the calling module. Where that is compiled
too, only handle_signals() can be interrupted.
"""

_CALLED_BY_SOCKET_CODE = frozenset(
    ("ssl", "socket", "contextlib", "enum", "typing", "abc", "asyncio", "selectors")
)
"""The standard library modules that the socket code calls. Their frames count as part of their caller.
Otherwise a link could be flushed again in the middle of its own TLS write, and lose its position.
"""


class KeepAlive:
    """A callback that a CPU timer signal invokes in the middle of a slow command. It answers and sends
    failure detection probes, so that the node is not failed over.
    """

    def __init__(
        self, world: OsWorld, log: Log, server: Server, driver: CoreDriver, data_set: DataSet
    ) -> None:
        self._world = world
        self._log = log
        self._server = server
        self._driver = driver
        self._data_set = data_set
        self._has_given_up = False

    def start(self) -> None:
        timer = BusyTimer(self._world.loop, self)

        def on_wait(waited_ms: int) -> bool:
            timer.fire()
            return waited_ms < self._server.options.cluster_node_timeout // 2 + FSYNC_GRACE_MS

        self._world.file_calls.while_syncing(on_wait)
        timer.start()

    def __call__(self, busy_ms: int, frame: FrameType) -> None:
        if busy_ms < BUSY_MIN_MS or not self._data_set.is_loaded or not is_interruptible(frame):
            return
        times = self._server.clock.save()
        try:
            if self._is_within_limit(busy_ms):
                self._server.scripting.calls.freeze()
                self._driver.run_while_busy(self._poll_bus)
        except Exception as error:
            self._world.report_error("the failure detector during a slow command", error)
        finally:
            # Restore the cached time: no key may expire in the middle of a command.
            self._server.clock.restore(times)

    def _is_within_limit(self, busy_ms: int) -> bool:
        options, scripting = self._server.options, self._server.scripting
        limit_ms = max(LIMIT_MIN_MS, LIMIT_NODE_TIMEOUTS * options.cluster_node_timeout)
        if options.cluster_sick_failover and scripting.running is not None:
            limit_ms = min(limit_ms, script_timeout_ms(options))  # A Python function may never yield.
        had_given_up, self._has_given_up = self._has_given_up, busy_ms > limit_ms
        if self._has_given_up and not had_given_up:
            self._log(
                "warning", f"The event loop has been blocked for {busy_ms} ms. No longer answering probes."
            )
        return not self._has_given_up

    def _poll_bus(self) -> None:
        self._world.poll_datagrams()
        # Read TCP links only if probes depend on them. They also carry Pub/Sub traffic, which is better left
        # in the socket.
        if self._server.core is not None and self._server.core.outbox.by_link:
            self._world.poll_links((IncomingLink, OutgoingLink))


def _package_of(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__")).partition(".")[0]


def is_interruptible(frame: FrameType) -> bool:
    """Whether a signal handler that interrupted the call stack at `frame` may safely process cluster bus
    messages. It may not if the interrupted code is itself using the cluster state or sockets.
    """
    while frame.f_back is not None and _package_of(frame) in _CALLED_BY_SOCKET_CODE:
        frame = frame.f_back
    innermost = frame.f_globals.get("__name__", "")
    if innermost.startswith(_NODE_LAYER) and not innermost.startswith(_INTERRUPTIBLE_IN_NODE_LAYER):
        return False
    caller: FrameType | None = frame
    while caller is not None:
        if caller.f_globals.get("__name__", "").startswith(_NOT_INTERRUPTIBLE):
            return False
        caller = caller.f_back
    return True
