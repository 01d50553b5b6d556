"""What the source's and the target's side of a running migration have in common."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable
from functools import partial
from typing import NamedTuple, Protocol

from starling.cluster.core.admin_commands import AdminCommand, CommandRefused
from starling.cluster.core.core import Core
from starling.cluster.core.data.migration_commands import AbortMigration
from starling.cluster.engine.engine import Engine
from starling.cluster.node.clients.connections import ClientConnection
from starling.cluster.node.migration.atomic.handshake import PeerConnection
from starling.cluster.node.runtime.errors import error_text
from starling.cluster.node.runtime.hooks import RequestHooks
from starling.cluster.node.world import Timer, World
from starling.cluster.server.migration.tasks import MigrationTask, TaskState
from starling.cluster.server.server import Server
from starling.cluster.session.session import Kind

CANCELED = "Canceled by an operator"
"""The reason for an abort that makes a task `canceled` instead of `failed`, on both nodes."""
TRANSIENT = "TRYAGAIN "
"""The prefix of a refusal that will pass, as when an earlier move of the slots is still being trimmed."""
CLOSE_WAIT_MS = 5000
"""How long a node that has sent the reason for a failure waits for the peer to take it. Closing a socket with
unread input resets the connection, and the peer would then lose the reason.
"""
KEEPALIVE_MS = 300
"""Several keepalives fit into the shortest `repl-timeout`."""


class JobListener(Protocol):
    def job_started(self, job: Job) -> None:
        """Called when both nodes have agreed on the migration, just before the cluster core records it."""

    def job_ended(self, job: Job) -> None:
        """Called once, when the job's task has reached its final state."""

    def tasks(self) -> list[MigrationTask]:
        """Returns the migrations that clients see."""


class JobContext(NamedTuple):
    """The collaborators that exports and imports both use."""

    world: World
    server: Server
    core: Core
    engine: Engine
    hooks: RequestHooks
    listener: JobListener


class Job(ABC):
    """One side of a running migration. Network events only record what has arrived. The work is done by
    _step(), which runs between requests and never during a script.

    `is_verified` is False while only an unproven request says that this migration should exist.
    """

    def __init__(self, context: JobContext, task: MigrationTask, *, is_verified: bool) -> None:
        self.task = task
        self.is_verified = is_verified
        self._world = context.world
        self._server = context.server
        self._options = context.server.options
        self._core = context.core
        self._engine = context.engine
        self._hooks = context.hooks
        self._listener = context.listener
        self._caller: ClientConnection | None = None
        """The connection whose REQUEST or OFFER gets its reply once the migration has started or failed."""
        self._call: PeerConnection | None = None
        """The connection on which this node's own REQUEST or OFFER waits for its reply."""
        self._timer: Timer | None = None
        self._due_ms = 0
        self._heard_ms = self._world.now_ms()
        self._is_stopped = False

    @abstractmethod
    def _step(self) -> None:
        """Does whatever can be done now."""

    @abstractmethod
    def _release(self, reason: str) -> None:
        """Frees the job's resources. A non-empty `reason` is sent to the peer as the cause of the failure."""

    def wake(self, delay_ms: int = 0) -> None:
        """Schedules the next step."""
        due_ms = self._world.now_ms() + delay_ms
        if self._is_stopped or (self._timer is not None and self._due_ms <= due_ms):
            return
        if self._timer is not None:
            self._timer.cancel()
        self._due_ms = due_ms
        self._timer = self._world.call_at(due_ms, partial(self._engine.when_idle, self._run))

    def _run(self) -> None:
        self._timer = None
        if self._is_stopped:
            return
        self._server.clock.refresh()
        self._hooks.before_requests()
        try:
            if not self._is_stopped:
                self._step()
        except CommandRefused as refusal:
            self.abort(str(refusal).removeprefix("ERR "))
        except Exception as error:
            self.abort(f"Internal error: {error_text(error)}")
            self._world.report_error("a slot migration", error)
        self._hooks.after_requests()

    def tick(self) -> None:
        """Detects a dead or silent peer, and runs a step for the timeouts. Called by the cron."""
        peer = self._core.members.get(self.task.peer_id)
        if peer is None or peer.fail_holds():
            self.abort(f"Node {self.task.peer_id} has failed or left the cluster")
        elif self._world.now_ms() - self._heard_ms > self._options.repl_timeout * 1000:
            self.abort(f"Timed out waiting for node {self.task.peer_id}")
        self.wake()

    def abort(self, reason: str) -> bool:
        """Gives up, or returns False if it is too late and the core must decide. Safe during a request."""
        if not self.task.is_running:
            return False
        try:
            self._execute(AbortMigration(self.task.id, reason))
        except CommandRefused:
            return False
        self.finish(reason)
        return True

    def finish(self, error: str) -> None:
        """Records the outcome. `error` is "" if the slots have moved."""
        if not self.task.is_running:
            return
        self.task.error = error
        failure = TaskState.CANCELED if error.endswith(CANCELED) else TaskState.FAILED
        self._enter(failure if error else TaskState.COMPLETED)
        try:
            self.stop(error)
        finally:
            self._listener.job_ended(self)

    def stop(self, reason: str) -> None:
        """Stops all I/O, without deciding the outcome."""
        if self._is_stopped:
            return
        self._is_stopped = True
        if self._timer is not None:
            self._timer.cancel()
        self._release(reason)
        self._answer_caller(reason)
        if self._call is not None:
            self._call.close()

    def _execute(self, command: AdminCommand) -> None:
        self._core.execute(self._world.now_ms(), command)

    def _enter(self, state: TaskState) -> None:
        self.task.enter(state, self._world.unix_ms(), self._world.now_ms())

    def _dial(
        self,
        request: list[bytes],
        on_reply: Callable[[str], None],
        on_data: Callable[[bytes], None] | None = None,
        on_lost: Callable[[str], object] | None = None,
    ) -> PeerConnection:
        peer = self._core.members.get(self.task.peer_id)
        if peer is None:
            raise CommandRefused(f"ERR Unknown node {self.task.peer_id}")
        return PeerConnection(self._world, self._server, peer, request, on_reply, on_data, on_lost)

    def _keep_waiting(self, caller: ClientConnection) -> None:
        self._caller, caller.session.kind = caller, Kind.MIGRATION

    def _answer_caller(self, error: str) -> None:
        caller, self._caller = self._caller, None
        if caller is not None:
            if caller.session.kind is Kind.MIGRATION:
                caller.session.kind = Kind.NORMAL
            caller.write(f"-{error}\r\n".encode() if error else b"+OK\r\n")
