"""Drives the cluster core, the I/O-free gossip and failover state machine. The driver feeds it messages and
timer ticks, and executes its effects (requests to send, save or change role) in order.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from typing import Protocol

from starling.cluster.core.admin_commands import SaveConfig
from starling.cluster.core.core import Core
from starling.cluster.core.data.autopilot_io import DeleteData
from starling.cluster.core.data.count import Count
from starling.cluster.core.data.shared_io import SaveShared, SharedSaved
from starling.cluster.core.effects import (
    Address,
    ClusterEvent,
    DataDiscarded,
    Deliver,
    Effect,
    Persist,
    Resolve,
    ResolveSeed,
    RoleChanged,
    Send,
    ServingChanged,
    SetDataAside,
    SlotsChanged,
    Trace,
)
from starling.cluster.core.server_reports import (
    ConfigSaved,
    ConfigSaveFailed,
    ConnectionRefused,
    HostnameResolved,
    ReplicationStatus,
    SeedResolved,
    ServerReport,
)
from starling.cluster.node.bus.bus import Bus
from starling.cluster.node.core.state_files import FailureLog, StateFiles
from starling.cluster.node.runtime.errors import run_guarded
from starling.cluster.node.world import Timer, World
from starling.protocol.gossip.identity import IdStatus
from starling.protocol.gossip.messages import (
    Ack,
    IndirectAck,
    Message,
    Probe,
    ProbeRequest,
)

RETRY_MS = 100
"""The delay before retrying after a failure in a cluster timer or a role change."""

DEFERRED_MESSAGES_MAX = 16384
"""While a slow command blocks the event loop, most incoming bus messages are queued until it ends. Once this
many are queued, further UDP messages are dropped.
"""

_MESSAGES_WHILE_BUSY = (Probe, Ack, ProbeRequest, IndirectAck, IdStatus)
"""The types of bus messages that are answered even while a slow command blocks the event loop: failure
detection probes, their acks, and checks of our id. All others, such as votes, wait until the command ends.
"""
_EFFECTS_THAT_DELETE_FILES = (DataDiscarded, DeleteData, SetDataAside)
"""These block until nodes.conf says that the node has left its shard, or it could return there empty."""
_EFFECTS_WHILE_BUSY = (Send, Persist, Trace, ClusterEvent)
"""The actions of the gossip state machine that may run in the middle of a slow command: sending, saving
nodes.conf and logging. They touch neither the data nor the clients.
"""


def _without_repeats(effects: list[Effect]) -> Iterator[Effect]:
    """Leaves out each ServingChanged that would find nothing new. Every SETSLOT of a pipeline queues one, but
    the first already sees the core's state after the whole pipeline.
    """
    is_applied = False
    for effect in effects:
        if type(effect) is ServingChanged:
            if is_applied:
                continue
            is_applied = True
        elif not isinstance(effect, _EFFECTS_WHILE_BUSY):
            is_applied &= type(effect) is SlotsChanged and not effect.dropped
        yield effect


class CoreHost(FailureLog, Protocol):
    """The callbacks that apply the core's decisions, such as role changes and lost slots, to the node."""

    def replication_status(self) -> ReplicationStatus: ...

    def role_changed(self, primary: tuple[str, int] | None) -> None: ...

    def slots_dropped(self, slots: tuple[int, ...], migrating: tuple[int, ...]) -> None: ...

    def save_failed(self) -> None: ...

    def published(self, delivery: Deliver) -> None: ...

    def cluster_event(self, epoch: int, event: ClusterEvent) -> None: ...

    def apply(self, effect: Effect) -> None:
        """Executes an effect for which the driver has no handler."""


class CoreDriver:
    """Does the I/O for `Core`, the gossip and failover state machine: feeds it bus messages and timer ticks,
    sends its messages and writes nodes.conf. A single timer is kept at its next deadline.
    """

    def __init__(
        self, world: World, core: Core, bus: Bus, host: CoreHost, config_file: str, settled_inputs: Count
    ) -> None:
        self._world = world
        self._core = core
        self._bus = bus
        self._host = host
        self._files = StateFiles(world, core, bus, host, config_file, self._saved)
        bus.identify(core.me.node_id)
        self._timer: Timer | None = None
        self._due_ms: int | None = None
        self._resumes_ms = 0
        self._role: RoleChanged | None = None
        self._settling = False
        self._settled_inputs = settled_inputs
        """The value of `Core.inputs` after the last settle(), or -1 while work is deferred."""
        self._stopped = False
        self._is_busy = self._has_deferred = self._is_loading = False
        self._deferred_messages: list[tuple[Address, Message]] = []
        self._deferred_effects: list[Effect] = []
        self._handlers: dict[type[Effect], Callable[..., None]] = {
            Send: self._files.send,
            Persist: self._files.persist,
            RoleChanged: self._role_changed,
            SlotsChanged: self._slots_changed,
            Resolve: self._resolve,
            ResolveSeed: self._resolve_seed,
            Trace: self._trace,
            ClusterEvent: self._event,
            SaveShared: self._files.save_shared,
            Deliver: host.published,
        }

    @property
    def is_durable(self) -> bool:
        """Whether every durable change so far is on disk."""
        has_no_effects = self._core.is_settled and not self._settling
        return self._core.outbox.is_durable or (has_no_effects and self._files.writer.is_durable)

    @property
    def save_error(self) -> str:
        """Why nodes.conf cannot be written, or ""."""
        return self._files.error

    @property
    def save_pending_ms(self) -> int:
        """How long the save of nodes.conf in progress has taken, without the time of slow commands."""
        return self._files.writer.pending_ms

    def when_saved(self, action: Callable[[], None]) -> None:
        """Calls `action` once the durable changes so far are on disk, or `save_error` is set."""
        self.settle()
        self._files.when_saved(action)

    def wait_until_saved(self, timeout_ms: int | None = None) -> None:
        """Blocks the event loop until nodes.conf is up to date, or a save fails or takes too long."""
        self.settle()
        self._files.wait(timeout_ms)

    @property
    def awaits_data_layout(self) -> bool:
        """Whether this node's own role, slots or proof are still being saved. Votes do not matter here."""
        return not (self._files.is_data_layout_saved or self._files.error)

    def _saved(self, report: ConfigSaved | ConfigSaveFailed | SharedSaved) -> None:
        self.settle()  # A Persist that is still queued is not covered by this save.
        if isinstance(report, ConfigSaveFailed):
            self._host.save_failed()  # The core must know first that this node is sick.
            self._report(report)
        elif isinstance(report, SharedSaved) or (
            self._files.writer.is_durable and not self._core.outbox.is_durable
        ):
            self._report(report)

    def wait_for_data(self) -> None:
        """Stops the timers and postpones role changes until data_loaded() is called, at startup.

        A replica's full sync would otherwise cancel the load, and the node would never finish starting. The
        node also ignores the bus meanwhile, so its probes would find every member dead.
        """
        self._is_loading = True

    def data_loaded(self) -> None:
        self._is_loading = False
        self._has_deferred = bool(self._deferred_effects)
        self.tick()

    def receive(self, source: Address, message: Message) -> None:
        """Passes a bus message to the gossip and failover state machine. While a slow command is running,
        messages other than failure detection probes and acks are queued until it ends.
        """
        if not self._is_busy:
            self.catch_up()
        elif not isinstance(message, _MESSAGES_WHILE_BUSY):
            if source.by_link or len(self._deferred_messages) < DEFERRED_MESSAGES_MAX:
                self._deferred_messages.append((source, message))
            return
        self._feed(source, message)
        self.settle()

    def _feed(self, source: Address, message: Message) -> None:
        if not self._stopped:
            try:
                self._core.receive(self._world.now_ms(), source, message)
            except Exception as error:
                self._input_failed("a cluster bus message", error)

    def run_while_busy(self, poll_bus: Callable[[], None]) -> None:
        """Answers and sends failure detection probes in the middle of a slow command, so that the node is not
        failed over. All other cluster work is deferred; see keepalive.py. The `poll_bus` callback must pass
        incoming messages to receive() and send queued ones.
        """
        if self._settling or self._stopped or self._is_loading:
            return
        if not self._has_deferred:
            self._has_deferred, self._settled_inputs.value = True, -1
            self._world.call_at(self._world.now_ms(), self.catch_up)
        self._is_busy = True
        try:
            poll_bus()
            if self._due_ms is not None and self._due_ms <= self._world.now_ms():
                self.tick()
                poll_bus()
        finally:
            self._is_busy = False

    def catch_up(self) -> None:
        """Processes the bus messages and cluster actions that were deferred during a slow command. Must run
        before the next request, because the node may have lost slots in the meantime.
        """
        if self._has_deferred:
            self.settle()

    def _run_deferred(self) -> None:
        self._has_deferred = False
        messages, self._deferred_messages = self._deferred_messages, []
        effects, self._deferred_effects = self._deferred_effects, []
        for source, message in messages:
            self._feed(source, message)
        for effect in effects:
            self._execute(effect)

    def tick(self) -> None:
        """Runs the core's due timers, and carries out the resulting effects."""
        now_ms = self._world.now_ms()
        self._core.outbox.note_save_time(max(self._files.writer.last_ms, self._files.writer.pending_ms))
        try:
            self._core.tick(now_ms, self._host.replication_status())
        except Exception as error:
            # The work that failed is still due, so retrying at the core's next deadline would be a busy loop.
            self._resumes_ms = now_ms + RETRY_MS
            self._input_failed("the cluster timer", error)
        self.settle()

    def _input_failed(self, where: str, error: Exception) -> None:
        """Logs an exception from the gossip and failover state machine, and forces a save of nodes.conf.

        An election vote must be saved before it is sent, or the node could vote twice after a crash. The
        state machine requests that save only at the end of handling a message or timer. An exception can skip
        the request and leave the vote queued for sending.
        """
        self._world.report_error(where, error)
        if not run_guarded(
            self._world, where, lambda: self._core.execute(self._world.now_ms(), SaveConfig())
        ):
            self._host.fatal("Fatal: can't update cluster config file.")

    def settle(self) -> None:
        """Carries out all actions that the gossip and failover state machine has queued, such as sending
        messages and writing nodes.conf, and sets the timer to its next deadline.

        Call this after anything that may have given the state machine input, such as a CLUSTER command. One
        action can queue further ones, so this loops until none are left.
        """
        if self._settling or self._stopped or (self._core.is_settled and not self._has_deferred):
            return
        self._settling = True
        try:
            if self._has_deferred and not self._is_busy:
                self._run_deferred()
            while effects := self._core.take_effects():
                self._bus.identify(self._core.me.node_id)  # A reset changes the id.
                for effect in _without_repeats(effects):
                    self._execute(effect)
        finally:
            self._settling = False
        self._set_timer()
        self._settled_inputs.value = -1 if self._has_deferred else self._core.inputs.value

    def stop(self) -> None:
        """Stops all gossip and failover activity at shutdown: no further message is handled or sent."""
        self._stopped = True
        self._files.writer.stop()
        if self._timer is not None:
            self._timer.cancel()

    def _execute(self, effect: Effect) -> None:
        if (self._is_busy or self._is_loading) and not isinstance(effect, _EFFECTS_WHILE_BUSY):
            self._deferred_effects.append(effect)
        elif not self._stopped:  # A failed Persist stops the node, and a Send after it must not go out.
            try:
                if isinstance(effect, _EFFECTS_THAT_DELETE_FILES) and self.awaits_data_layout:
                    self._files.writer.wait()
                if not self._stopped:
                    self._handlers.get(type(effect), self._host.apply)(effect)
            except Exception as error:
                # The core emits each effect only once, so the rest of the batch must still run.
                self._world.report_error(f"a cluster effect ({type(effect).__name__})", error)

    def _set_timer(self) -> None:
        due_ms = None if self._stopped or self._is_loading else self._core.deadline_ms()
        self._wake_at(None if due_ms is None else max(due_ms, self._resumes_ms))

    def _wake_at(self, due_ms: int | None) -> None:
        if due_ms == self._due_ms:
            return
        if self._timer is not None:
            self._timer.cancel()
        self._due_ms = due_ms
        self._timer = None if due_ms is None else self._world.call_at(due_ms, self._on_timer)

    def _on_timer(self) -> None:
        self._due_ms = None
        self._timer = None
        if not run_guarded(self._world, "the cluster timer", self.tick) and not self._stopped:
            self._wake_at(self._world.now_ms() + RETRY_MS)

    def _role_changed(self, effect: RoleChanged) -> None:
        self._role = effect
        self._apply_role(effect)

    def _apply_role(self, effect: RoleChanged) -> None:
        """Promotes or demotes this node. A failure is retried here until it succeeds or a newer role change
        replaces it, because the failover state machine requests each change only once.
        """
        if effect is not self._role or self._stopped:
            return
        primary = None if effect.host is None or effect.port is None else (effect.host, effect.port)
        if not run_guarded(self._world, "a role change", partial(self._host.role_changed, primary)):
            self._world.call_at(self._world.now_ms() + RETRY_MS, partial(self._apply_role, effect))

    def _slots_changed(self, effect: SlotsChanged) -> None:
        if effect.dropped:
            self._host.slots_dropped(effect.dropped, effect.migrating)

    def _resolve(self, effect: Resolve) -> None:
        self._world.resolve(effect.name, lambda hosts: self._report(HostnameResolved(effect.node_id, hosts)))

    def _resolve_seed(self, effect: ResolveSeed) -> None:
        self._world.resolve(effect.name, lambda hosts: self._report(SeedResolved(effect.name, hosts)))

    def refused(self, to: Address) -> None:
        self._report(ConnectionRefused(to.host, to.port))

    def _report(self, report: ServerReport | SharedSaved) -> None:
        if not self._stopped:
            self._core.execute(self._world.now_ms(), report)
            self.settle()

    def _trace(self, effect: Trace) -> None:
        self._host.log(effect.level, effect.text)

    def _event(self, effect: ClusterEvent) -> None:
        self._trace(effect)
        self._host.cluster_event(self._core.current_epoch, effect)
