"""Graceful shutdown: optionally fails over to a replica, waits for replicas to catch up or for the
primary to get its last acks, saves the data, delivers the last replies and stops the node.
"""

from __future__ import annotations

__lazy_modules__ = ["starling.cluster.core.failover.handover.manual"]

from collections.abc import Callable
from contextlib import suppress
from typing import Protocol

from starling.cluster.core.failover.handover.manual import TIMEOUT_MS
from starling.cluster.engine.write_acks import WriteAcks
from starling.cluster.node.clients.registry import Clients
from starling.cluster.node.lifecycle.handover import FOREVER_MS, Handover, HandoverHost
from starling.cluster.node.lifecycle.last_replies import BRIEF_MS, bytes_at_risk
from starling.cluster.node.persistence.parts import Persistence
from starling.cluster.node.replication.replicas import ReplicaLinks
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS, error_text
from starling.cluster.node.runtime.service import Service
from starling.cluster.node.world import Timer
from starling.cluster.replication.primary import WAIT_BGSAVE
from starling.cluster.spec.options import ServerOptions

_POLL_MS = 10
_PUBLISH_MS = 1000
"""How long to wait for other nodes to take published messages. Some of them may have stopped too."""
_STALLED_MS = 1000
"""A primary has paused all writes, so it waits no longer for replies that make no progress."""
_OVERDUE_MS = 2000
"""If a failover to a replica before shutdown is this far past its deadline, the shutdown continues without
it. That happens only if one of the failover's timer callbacks raised.
"""


class ShutdownHost(HandoverHost, Protocol):
    """The attributes and methods of the server node (ServerNode) that a graceful shutdown needs."""

    options: ServerOptions
    service: Service
    clients: Clients
    write_acks: WriteAcks
    persistence: Persistence
    replicas: ReplicaLinks

    @property
    def is_stopped(self) -> bool: ...

    def close_data_files(self, *, has_snapshot: bool) -> None: ...

    def stop(self, exit_code: int, drain_ms: int) -> None: ...


class Shutdown:
    """Shuts down gracefully on SHUTDOWN, SIGTERM or SIGINT. A repeated request starts no second shutdown."""

    def __init__(self, node: ShutdownHost) -> None:
        self._node = node
        self._handover = Handover(node)
        self._is_waiting = False
        self._timer: Timer | None = None
        self._deadline_ms = self._timeout_ms = self._at_risk_bytes = self._progress_ms = 0
        self._save: bool | None = None
        self._force = self._awaits_script = False
        self._abort_callbacks: list[Callable[[], None]] = []

    @property
    def is_waiting(self) -> bool:
        """Whether a shutdown is waiting for replicas, the primary, clients or a script."""
        return self._is_waiting

    @property
    def left_ms(self) -> int:
        """The time left for replicas to catch up."""
        return max(0, self._deadline_ms - self._node.world.now_ms())

    def begin(self, *, save: bool | None, now: bool, force: bool, failover: bool = False) -> str | None:
        """Stops the node, at once or after the replicas have caught up. Returns an error message on failure.

        If `save` is None, the data is saved only if save points are configured. `now` skips waiting for
        replicas. `force` exits even if the data cannot be saved. With `failover`, a cluster primary first
        hands its role to a replica.
        """
        node = self._node
        if self.is_waiting and save is False and node.server.scripting.is_suspended:
            self._save = False  # The script may never end.
            self._stop_awaiting_script()
        if self.is_waiting or node.is_stopped:
            return None
        self._save, self._force = save, force
        node.log("warning", "User requested shutdown...")
        node.service.stopping()
        self._timeout_ms = 0 if now else node.options.shutdown_timeout * 1000
        self._deadline_ms = node.world.now_ms() + self._timeout_ms
        if failover and node.core is not None and node.core.slot_map.can_be_failed_over():
            # The handover gets the full manual failover timeout, even if shutdown-timeout is shorter.
            deadline_ms = max(self._deadline_ms, node.world.now_ms() + TIMEOUT_MS)
            self._is_waiting = True
            self._timer = node.world.call_at(deadline_ms + _OVERDUE_MS, self._give_up_handover)
            self._handover.begin(deadline_ms, self._wait_for_replicas)
            return None
        return self._wait_for_replicas()

    def _give_up_handover(self) -> None:
        if not self._node.is_stopped:
            self._wait_for_replicas()

    def _wait_for_replicas(self) -> str | None:
        node = self._node
        if self._timer is not None:
            self._timer.cancel()
        if not self._must_wait():
            return self._finish()
        self._pause_for(
            "replicas" if self._lagging() else "the primary" if self._leave_primary() else "clients"
        )
        if self._lagging():
            node.replication.ask_for_acks()
        self._poll_replicas()
        return None

    def _leave_primary(self) -> bool:
        """Returns whether the primary still needs our acks. Without them, a write such as a pop would stay
        applied although its client gets an error. Acks that miss their timeout help nobody.
        """
        node = self._node
        wait_ms = min(self._timeout_ms // 2, node.options.cluster_write_acks_timeout_ms)
        return node.write_acks.is_on and node.replicas.leave(wait_ms)

    def _must_wait(self) -> bool:
        if self._leave_primary():
            return True
        node, left_ms = self._node, self.left_ms
        is_publishing = node.core is not None and node.core.publication_bytes()
        if left_ms and (self._lagging() or (is_publishing and self._timeout_ms - left_ms < _PUBLISH_MS)):
            return True
        at_risk, now_ms = bytes_at_risk(node.clients), node.world.now_ms()
        if at_risk != self._at_risk_bytes or not self._is_waiting:
            self._at_risk_bytes, self._progress_ms = at_risk, now_ms
        if node.replication.primary is None and now_ms - self._progress_ms >= _STALLED_MS:
            return False
        # Clients get only half of the time before the final save, which a service manager may cut short.
        return at_risk > 0 and 2 * left_ms > self._timeout_ms

    def _pause_for(self, what: str) -> None:
        self._is_waiting = True
        everything = self._node.write_acks.is_on and self._node.replication.primary is None
        self._node.server.pause("shutdown", FOREVER_MS, everything=everything)
        self._node.log("notice", f"Waiting for {what} before shutting down.")

    def _stop_awaiting_script(self) -> None:
        if self._awaits_script:
            self._awaits_script = False
            self._wait_for_replicas()

    def on_abort(self, call: Callable[[], None]) -> None:
        """Registers a callback that runs if the pending shutdown is aborted or fails."""
        self._abort_callbacks.append(call)

    def abort(self) -> bool:
        """Implements SHUTDOWN ABORT. Returns whether a shutdown was pending."""
        if not self._is_waiting:
            return False
        if self._timer is not None:
            self._timer.cancel()
        self._cancel()
        self._node.log("notice", "Shutdown manually aborted.")
        return True

    def _cancel(self) -> None:
        self._is_waiting = self._awaits_script = False
        self._handover.cancel()
        self._node.replicas.stay()
        calls, self._abort_callbacks = self._abort_callbacks, []
        for call in calls:
            call()
        self._node.server.unpause("shutdown")
        self._node.engine.retry_postponed()

    def _lagging(self) -> list[str]:
        replication = self._node.replication
        if replication.primary is not None:
            return []
        return [
            f"Lagging replica {replica.address} reported offset {replication.offset - replica.ack_offset} "
            f"behind master, lag={replica.lag_s(self._node.world.now_ms())}, state={replica.state}."
            for replica in self._node.server.primary_side.replicas
            if replica.ack_offset < replication.offset
            # No full sync can begin during a script.
            and not (replica.state == WAIT_BGSAVE and self._node.server.scripting.is_suspended)
        ]

    def _poll_replicas(self) -> None:
        if self._must_wait():
            self._timer = self._node.world.call_at(self._node.world.now_ms() + _POLL_MS, self._poll_replicas)
        else:
            self._finish()

    def _finish(self) -> str | None:
        node = self._node
        if self._wants_save and node.server.scripting.is_suspended:
            # The script began during the hand-over, and a snapshot would have half of it.
            self._awaits_script = True
            self._pause_for("a script")
            node.engine.when_idle(self._stop_awaiting_script)
            return None
        drain_ms = min(self._timeout_ms, max(self.left_ms, BRIEF_MS))
        try:
            self._log_lag()
            node.persistence.rdb.stop()
            failure = self._finish_files()
        except Exception as error:
            # Writes are paused by now: the node must either exit or resume.
            node.world.report_error("shutdown", error)
            failure = None if self._force else error_text(error)
        if failure is not None:
            node.log("warning", "Errors trying to shut down the server. Check the logs for more information.")
            self._cancel()
            return failure
        node.close_data_files(has_snapshot=self._wants_save)
        node.stop(0, drain_ms)
        return None

    def _finish_files(self) -> str | None:
        rewriter, folder = self._node.persistence.aof_rewriter, self._node.persistence.aof.folder
        with suppress(*RESOURCE_ERRORS):
            if folder.is_gone:  # It may have been created again since the last attempt.
                folder.take_over()
        if folder.is_gone:  # Whoever deletes the whole directory first does not want the data.
            self._node.log("warning", f"{self._node.options.dir} is gone. Exiting without saving the data.")
            return rewriter.stop(force=True)
        # A full sync or lost files begin a new AOF. A node that refused to exit meanwhile would ignore its
        # SIGTERM, although a snapshot keeps its data just as well.
        is_renewed = self._node.replication.primary is not None or folder.is_lost
        if is_renewed and rewriter.blocks_shutdown and (self._wants_save or self._save is False):
            return self._save_data() or rewriter.stop(force=True)
        return rewriter.stop(force=self._force) or self._save_data()

    def _log_lag(self) -> None:
        lagging = self._lagging()
        for line in lagging:
            self._node.log("notice", line)
        replication = self._node.replication
        count = len(self._node.server.primary_side.replicas)
        if count and replication.primary is None:
            self._node.log(
                "notice", f"{count - len(lagging)} of {count} replicas are in sync when shutting down."
            )

    @property
    def _wants_save(self) -> bool:
        return bool(self._node.options.save) if self._save is None else self._save

    def _save_data(self) -> str | None:
        node = self._node
        # A partly loaded or dropped dataset must not overwrite the complete file.
        if not self._wants_save or node.server.loading or node.replication.data.state.is_discarded:
            return None
        node.log("notice", "Saving the final RDB snapshot before exiting.")
        node.service.saving()
        failure = node.persistence.rdb.write()
        if failure is None:
            return None
        # The AOF makes the snapshot unnecessary, unless SHUTDOWN SAVE has asked for one.
        if self._force or (self._save is None and node.persistence.aof_rewriter.has_acknowledged_writes):
            node.log("warning", "Error trying to save the DB. Exit anyway.")
            return None
        node.log("warning", "Error trying to save the DB, can't exit.")
        node.service.save_failed()
        return failure
