"""Drives the cluster core, the I/O-free gossip and failover state machine. The driver feeds it messages and
timer ticks, and executes its effects (requests to send, save or change role) in order.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Protocol, get_args

from starling.cluster.core.admin_commands import SaveConfig
from starling.cluster.core.autopilot.io import AutopilotEffect
from starling.cluster.core.core import Core
from starling.cluster.core.effects import (
    Address,
    ClusterEvent,
    DataDiscarded,
    Deliver,
    Effect,
    InSyncChanged,
    MigrationEnded,
    MigrationsChanged,
    PauseWrites,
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
    ConnectionRefused,
    HostnameResolved,
    ReplicationStatus,
    SeedResolved,
    ServerReport,
)
from starling.cluster.core.shared.io import SaveShared, SharedEffect, SharedSaved
from starling.cluster.node.bus.bus import Bus
from starling.cluster.node.core.nodes_conf import SHARED_SUFFIX
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS, error_text, is_shortage, run_guarded
from starling.cluster.node.world import Timer, World
from starling.protocol.gossip.messages import (
    Ack,
    DiskCheckRequest,
    IndirectAck,
    Message,
    PausedOffset,
    Probe,
    ProbeRequest,
    TakeOverRequest,
)

SYNC_DELAY_MS = 1000
"""The delay before nodes.conf is fsynced after a change that need not be durable at once. Resharding changes
the file hundreds of times, and an fsync is slow.
"""

RETRY_MS = 100
"""The delay before retrying after a failure in a cluster timer, a role change or a write of nodes.conf."""

HELD_MESSAGES_MAX = 4096
"""While nodes.conf cannot be written, outgoing bus messages are held back, up to this many. Beyond it the
oldest are dropped, as on a congested network.
"""

DEFERRED_MESSAGES_MAX = 16384
"""While a slow command blocks the event loop, most incoming bus messages are queued until it ends. Once this
many are queued, further UDP messages are dropped.
"""

_MESSAGES_WHILE_BUSY = (Probe, Ack, ProbeRequest, IndirectAck)
"""The types of bus messages that are answered even while a slow command blocks the event loop: failure
detection probes and their acks. All others, such as votes, wait until the command ends.
"""
_MESSAGES_WHILE_UNSAVED = (Probe, DiskCheckRequest, TakeOverRequest, PausedOffset)
"""What a sick primary needs to hand over. These messages promise nothing that nodes.conf must remember."""
_EFFECTS_WHILE_BUSY = (Send, Persist, Trace, ClusterEvent)
"""The actions of the gossip state machine that may run in the middle of a slow command: sending, saving
nodes.conf and logging. They touch neither the data nor the clients.
"""


class CoreHost(Protocol):
    """The callbacks that apply the core's decisions, such as role changes and lost slots, to the node."""

    def replication_status(self) -> ReplicationStatus: ...

    def role_changed(self, primary: tuple[str, int] | None) -> None: ...

    def slots_dropped(self, slots: tuple[int, ...]) -> None: ...

    def data_discarded(self) -> None: ...

    def set_data_aside(self, old_id: str) -> None: ...

    def serving_changed(self) -> None: ...

    def pause_writes(self, until_ms: int) -> None: ...

    def in_sync_changed(self) -> None: ...

    def migrations_changed(self) -> None: ...

    def migration_ended(self, migration_id: str, error: str) -> None: ...

    def autopilot_effect(self, effect: AutopilotEffect) -> None: ...

    def shared_effect(self, effect: SharedEffect) -> None: ...

    def published(self, delivery: Deliver) -> None: ...

    def fatal(self, text: str) -> None:
        """Logs the message and stops the process."""

    def log(self, level: str, text: str) -> None: ...

    def cluster_event(self, epoch: int, event: ClusterEvent) -> None: ...


class CoreDriver:
    """Does the I/O for `Core`, the gossip and failover state machine: feeds it bus messages and timer ticks,
    sends its messages and writes nodes.conf. A single timer is kept at its next deadline.
    """

    def __init__(self, world: World, core: Core, bus: Bus, host: CoreHost, config_file: str) -> None:
        self._world = world
        self._core = core
        self._bus = bus
        self._host = host
        self._config_file = config_file
        bus.identify(core.me.node_id)
        bus.on_refused = lambda to: self._report(ConnectionRefused(to.host, to.port))
        self._timer: Timer | None = None
        self._due_ms: int | None = None
        self._resumes_ms = 0
        self._role: RoleChanged | None = None
        self._settling = False
        self._stopped = False
        self._will_sync = False
        self._unsaved: Persist | None = None
        """A write of nodes.conf that failed and is being retried, or None. Outgoing bus messages are held
        back until it succeeds.
        """
        self._held: deque[Send] = deque(maxlen=HELD_MESSAGES_MAX)
        self.save_error = ""
        """Why nodes.conf cannot be written, or ""."""
        self._will_retry_save = self._has_saved = False
        self._is_busy = self._has_deferred = self._is_loading = False
        self._deferred_messages: list[tuple[Address, Message]] = []
        self._deferred_effects: list[Effect] = []
        self._handlers: dict[type[Effect], Callable[..., None]] = {
            Send: self._send,
            Persist: self._persist,
            RoleChanged: self._role_changed,
            SlotsChanged: self._slots_changed,
            DataDiscarded: lambda _: host.data_discarded(),
            ServingChanged: lambda _: host.serving_changed(),
            PauseWrites: lambda effect: host.pause_writes(effect.until_ms),
            InSyncChanged: lambda _: host.in_sync_changed(),
            MigrationsChanged: lambda _: host.migrations_changed(),
            MigrationEnded: lambda effect: host.migration_ended(effect.migration_id, effect.error),
            Resolve: self._resolve,
            ResolveSeed: self._resolve_seed,
            SetDataAside: lambda effect: host.set_data_aside(effect.node_id),
            Trace: self._trace,
            ClusterEvent: self._event,
            SaveShared: self._save_shared,
            **dict.fromkeys(get_args(SharedEffect), lambda effect: host.shared_effect(effect)),
            Deliver: host.published,
            **dict.fromkeys(get_args(AutopilotEffect), lambda effect: host.autopilot_effect(effect)),
        }

    @property
    def is_config_saved(self) -> bool:
        """False while nodes.conf is out of date because it could not be written."""
        return self._unsaved is None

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
            self._has_deferred = True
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
        try:
            # The core ranks election candidates by replication status, so refresh it first.
            self._core.execute(now_ms, self._host.replication_status())
            self._core.tick(now_ms)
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
                for effect in effects:
                    self._execute(effect)
        finally:
            self._settling = False
        self._set_timer()

    def stop(self) -> None:
        """Stops all gossip and failover activity at shutdown: no further message is handled or sent."""
        self._stopped = True
        if self._timer is not None:
            self._timer.cancel()

    def _execute(self, effect: Effect) -> None:
        if (self._is_busy or self._is_loading) and not isinstance(effect, _EFFECTS_WHILE_BUSY):
            self._deferred_effects.append(effect)
        elif not self._stopped:  # A failed Persist stops the node, and a Send after it must not go out.
            try:
                self._handlers[type(effect)](effect)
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

    def _send(self, effect: Send) -> None:
        if self._unsaved is None or (
            self._core.settings.sick_failover and isinstance(effect.message, _MESSAGES_WHILE_UNSAVED)
        ):
            self._bus.send(effect.to, effect.message, reliable=effect.reliable, receiver=effect.receiver)
        else:
            self._held.append(effect)

    def _persist(self, effect: Persist) -> None:
        """Writes nodes.conf synchronously, so that it is saved before any later bus message is sent.

        A vote that was sent but not saved could be cast again in the same epoch after a crash, and two
        replicas could win. A node that cannot write the file must therefore stop voting. After a disk error
        it exits and is failed over like any dead node. A shortage of descriptors or memory is temporary, so
        in that case it only stops sending until a retry succeeds. With cluster-sick-failover it does so
        after a disk error too, so that it can hand over, report the cause and recover.
        """
        if self._unsaved is not None and self._unsaved.durable:
            effect = replace(effect, durable=True)
        try:
            self._world.files.replace(self._config_file, effect.text.encode(), durable=effect.durable)
        except Exception as error:
            self._persist_failed(effect, error)
            return
        self._has_saved, self.save_error = True, ""
        if not effect.durable:
            self._sync_later()
        if self._unsaved is not None:
            self._unsaved = None
            self._host.log("warning", f"{self._config_file} is saved again; resuming cluster bus traffic.")
            while self._held:
                self._execute(self._held.popleft())

    def _persist_failed(self, effect: Persist, error: Exception) -> None:
        is_first, self._unsaved = self._unsaved is None, effect
        self.save_error = error_text(error)
        text = f"Could not write {self._config_file}: {self.save_error}"
        may_recover = self._has_saved and isinstance(error, OSError) and self._core.settings.sick_failover
        if not (may_recover or is_shortage(error)):
            self._host.log("warning", text)
            self._host.fatal("Fatal: can't update cluster config file.")
            if not isinstance(error, RESOURCE_ERRORS):
                raise error
            return
        if is_first:
            self._host.log("warning", f"{text}. Holding back cluster bus traffic until it can be written.")
        if not self._will_retry_save:
            self._will_retry_save = True
            self._world.call_at(self._world.now_ms() + RETRY_MS, self._retry_save)

    def _retry_save(self) -> None:
        self._will_retry_save = False
        if self._unsaved is not None:
            self._execute(self._unsaved)

    def _sync_later(self) -> None:
        if not self._will_sync:
            self._will_sync = True
            self._world.call_at(self._world.now_ms() + SYNC_DELAY_MS, self._sync)

    def _sync(self) -> None:
        self._will_sync = False
        sync = partial(self._world.files.sync_soon, self._config_file)
        if not self._stopped and not run_guarded(self._world, "the fsync of the cluster config file", sync):
            self._sync_later()

    def _save_shared(self, effect: SaveShared) -> None:
        name, problem = self._config_file + SHARED_SUFFIX, ""
        try:
            self._world.files.write_atomically(name, effect.data, private=True)
        except RESOURCE_ERRORS as error:
            problem = f"could not write {name}: {error_text(error)}"
        self._report(SharedSaved(problem))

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
            self._host.slots_dropped(effect.dropped)

    def _resolve(self, effect: Resolve) -> None:
        self._world.resolve(effect.name, lambda hosts: self._report(HostnameResolved(effect.node_id, hosts)))

    def _resolve_seed(self, effect: ResolveSeed) -> None:
        self._world.resolve(effect.name, lambda hosts: self._report(SeedResolved(effect.name, hosts)))

    def _report(self, report: ServerReport | SharedSaved) -> None:
        if not self._stopped:
            self._core.execute(self._world.now_ms(), report)
            self.settle()

    def _trace(self, effect: Trace) -> None:
        self._host.log(effect.level, effect.text)

    def _event(self, effect: ClusterEvent) -> None:
        self._trace(effect)
        self._host.cluster_event(self._core.current_epoch, effect)
