"""One node of a test cluster, with methods to kill, pause and restart it."""

from __future__ import annotations

import math
import shutil
import signal
import socket
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import count
from pathlib import Path
from threading import Thread

import psutil

from starling.protocol.keyslot import key_slot
from starling.tools.lib.client.connection import Access, Address, Client, ServerError
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.console.interrupts import signals_deferred
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.local.fork_server import Process
from starling.tools.lib.local.plain_ports import PlainPorts
from starling.tools.lib.local.ports import free_port
from starling.tools.lib.local.processes import NodeDir, start, wait_until_serving
from starling.tools.testing.event_log import EventLog
from starling.tools.testing.health import closed_slots, fetch_view, unserved

TIMEOUT_S = 30.0
"""The default timeout for all waits, including a node's reply on a busy machine."""
_CLUSTER_FILES = [f"nodes.conf{each}" for each in ("", ".recent", ".shared", ".own", ".key", ".access")]
_RELEASE_TIMEOUT_S = 2.0
"""How long a killed node's threads and children may keep its port open."""
_WATCH_TIMEOUT_S = 1.0
"""The reply timeout of the thread that polls nodes for a failover. It is short so that a paused node does not
delay polling the others.
"""


class MisuseError(AdminError, ValueError):
    """A test cluster's method was called with invalid arguments or in the wrong state, such as pausing a dead
    node. Nothing was changed.
    """


@dataclass(eq=False)
class Loss:
    """Times the failover of a primary that was killed, paused or cut off.

    `key` hashes to one of its slots. The failover is complete when another node accepts a write to that key.
    """

    key: str
    had_replicas: bool
    at_s: float = field(default_factory=time.monotonic)
    took_s: float = 0.0
    """The seconds from the primary's failure until another node served its slots, or 0 while none does."""
    is_over: bool = False
    """Whether the cluster's wait_failover() has already returned for this failover, so that later calls skip
    it.
    """

    def end(self) -> None:
        """Records the duration of the failover, now that another node serves the failed primary's slots."""
        self.took_s = self.took_s or time.monotonic() - self.at_s


class Node:
    """One node of a test cluster, running as a process on this machine.

    Clients connect to 127.0.0.1 at `port`. Other nodes connect to `address`, the node's own loopback IP
    address, where a proxy can inject network faults.
    """

    host = HOST
    """The IP address that clients connect to."""

    def __init__(
        self,
        folder: Path,
        address: str,
        port: int,
        command: Sequence[str],
        directives: Callable[[str, int], Mapping[str, str]],
        access: Access,
        journal: EventLog,
        on_killed: Callable[[int], None] = lambda _port: None,
        on_resumed: Callable[[Node], None] = lambda _node: None,
    ) -> None:
        self.address = address
        self.loss: Loss | None = None
        self.settings: dict[str, str] = {}
        """Config directives for this node only. They take effect at its next start."""
        self.plain_ports = PlainPorts()
        self._on_killed = on_killed
        self._on_resumed = on_resumed
        self._dir = NodeDir(folder, port)
        self.original_port = port
        self._command = command
        self._directives = directives
        self._access = access
        self._event_log = journal
        self._process: Process | None = None
        self.admin = Client((address, port), access, timeout_s=TIMEOUT_S)

    def __repr__(self) -> str:
        return f"<Node {self.port}>"

    def __str__(self) -> str:
        """Returns the port, which is how errors and events name a node."""
        return str(self.port)

    @property
    def port(self) -> int:
        """The port that clients connect to."""
        return self._dir.port

    @property
    def pid(self) -> int:
        """The id of the node's latest process, or 0 before its first start."""
        return process.pid if (process := self._latest()) else 0

    @property
    def standalone_port(self) -> int:
        """The port on which the cluster looks like one server. 0 without `unsharded` or `one_address`."""
        return self.plain_ports.standalone

    @property
    def sentinel_port(self) -> int:
        """The port on which the node answers as a Sentinel. 0 without `unsharded`."""
        return self.plain_ports.sentinel

    @property
    def is_running(self) -> bool:
        """Whether the process is alive and not paused."""
        return self._is_alive() and not self.is_paused

    @property
    def is_paused(self) -> bool:
        """Whether the process is stopped, by pause() or by anyone else's SIGSTOP."""
        try:
            return self._is_alive() and psutil.Process(self.pid).status() == psutil.STATUS_STOPPED
        except psutil.Error:
            return False

    def _latest(self) -> Process | None:
        """Returns the node's latest process, which may have exited."""
        return self._process

    def _is_alive(self) -> bool:
        return (process := self._latest()) is not None and process.poll() is None

    def _is_port_open(self, port: int) -> bool:
        """Whether any process listens on this port of the node's host."""
        try:
            socket.create_connection((self.host, port), timeout=0.1).close()
        except OSError as error:
            return isinstance(error, TimeoutError)  # The backlog of a paused process fills up.
        return True

    def _require_alive(self) -> None:
        if not self._is_alive():
            raise MisuseError(f"{self} is dead: call restart() first")

    @property
    def has_original_port(self) -> bool:
        """Whether the node still has the port that it was created with."""
        return self.port == self.original_port

    def kill(self) -> None:
        """Kills the process with SIGKILL, like a crash. Does nothing if it is already dead."""
        if self._is_alive():
            self.record_loss()
            self._event_log.note(f"kill {self.port}")
            self.end()
            self._on_killed(self.port)

    def pause(self) -> None:
        """Stops the process with SIGSTOP, like a hung machine: connections stay open but get no replies.

        Raises ValueError if the node is dead.
        """
        self._require_alive()
        if self.is_running:
            self.record_loss()
            self._event_log.note(f"pause {self.port}")
            self._send(signal.SIGSTOP)
            wait_until(f"{self} to stop", lambda: "it still runs" if self.is_running else "", TIMEOUT_S)

    def resume(self) -> None:
        """Resumes a paused process with SIGCONT. If it was failed over meanwhile, it may briefly still act as
        a primary.

        Raises ValueError if the node is dead.
        """
        self._require_alive()
        if self.is_paused:
            self._event_log.note(f"resume {self.port}")
            self._send(signal.SIGCONT)
            self._on_resumed(self)

    def restart(self, *, new_port: bool = False) -> None:
        """Kills the node if it is alive, starts it from its files, and waits until it replies.

        It gets a free port if `new_port` is set, and its original port otherwise. Raises AdminError if it
        does not start.
        """
        self.kill()
        port = free_port() if new_port else self.original_port
        # Another server's reply would pass for this node's, and hide that the node could not start.
        wait_until(
            f"port {port} to be free",
            lambda: "another process listens on it" if self._is_port_open(port) else "",
            _RELEASE_TIMEOUT_S,
        )
        self._event_log.note(f"start {self.port}" + (f", now at port {port}" if port != self.port else ""))
        self._dir = NodeDir(self._dir.folder, port)
        self.admin = Client((self.address, port), self._access, timeout_s=TIMEOUT_S)
        self.start()
        try:
            self.wait_until_serving()
        except AdminError as error:
            if not isinstance(error.__cause__, ServerError):  # Otherwise the test has changed the password.
                raise

    def start(self) -> None:
        """Starts the process without waiting for it to accept connections."""
        ports = self.plain_ports.directives(tls=self._access.tls is not None)
        directives = {**ports, **self._directives(self.address, self.port), **self.settings}
        with signals_deferred():  # After Ctrl-C, end() must know the process.
            self._process = start(self._dir, directives, self._command)
        self._event_log.add_node_log(self._dir.log)

    def wait_until_serving(self) -> None:
        """Waits until the node replies. Raises AdminError, with the end of its log, if it does not start."""
        wait_until_serving(
            self.admin,
            self._dir,
            lambda: not self._is_alive(),
            advice="(tests log in as the default user, with the option `password`)",
        )

    def end(self) -> None:
        """Kills the process during cleanup. Unlike kill(), it adds nothing to the test's event log and
        expects no failover.
        """
        if process := self._send(signal.SIGKILL):
            process.wait()
        self.admin.close()

    def clear(self) -> None:
        """Deletes a dead node's data and nodes.conf. The log is kept."""
        self.loss = None
        self.delete_data()
        for name in _CLUSTER_FILES:
            (self._dir.folder / name).unlink(missing_ok=True)

    def delete_data(self) -> None:
        """Deletes all of a dead node's files except nodes.conf, the shared state and the log."""
        for path in self._dir.folder.glob("*"):
            if path.is_dir():
                shutil.rmtree(path)
            elif path != self._dir.log and path.name not in _CLUSTER_FILES:
                path.unlink()

    def record_loss(self) -> None:
        """Starts timing this node's failover, if it is a running primary with slots.

        It is called just before the node is killed or paused, or when it is cut off by a partition.
        """
        if self.is_running:
            with suppress(AdminError):
                members, me, _ = fetch_view(self.admin)
                if me.slots:
                    replicas = [one for one in members.values() if one.primary_id == me.id]
                    self.loss = Loss(key_in(closed_slots(me) or me.slots), had_replicas=bool(replicas))
                    others = [one.address for one in members.values() if one is not me]
                    Thread(target=self._watch, args=(self.loss, others), daemon=True).start()

    def _watch(self, loss: Loss, others: Sequence[Address]) -> None:
        """Runs in a background thread: polls the other nodes until one serves this failed primary's slots,
        and records the time in `loss`.
        """
        clients = [Client(address, self._access, timeout_s=_WATCH_TIMEOUT_S) for address in others]
        with suppress(AdminError):
            wait_until(
                "a failover", lambda: unserved(clients, loss.key) if self.loss is loss else "", math.inf
            )
            loss.end()
        for client in clients:
            client.close()

    def _send(self, number: signal.Signals) -> Process | None:
        """Signals the node's latest process, and returns it."""
        if process := self._latest():
            process.send_signal(number)
        return process


def key_in(slots: frozenset[int]) -> str:
    """Returns a key for test writes that hashes to one of these slots and is unlikely to be in use."""
    keys = (f"starling:probe:{number}" for number in count())
    return next(key for key in keys if key_slot(key.encode()) in slots)
