"""Every member's part in the shared state, which the server reads as Core.shared."""

from __future__ import annotations

from starling.cluster.core.coordination.voters import Messenger, Witnesses
from starling.cluster.core.data.shared_content import Content
from starling.cluster.core.data.shared_io import (
    EditShared,
    SharedApplied,
    SharedCommand,
    SharedSaved,
    SpreadUnstored,
)
from starling.cluster.core.shared.catch_up import CatchUp
from starling.cluster.core.shared.encryption import Encryption
from starling.cluster.core.shared.forwarder import EditForwarder, why_unavailable
from starling.cluster.core.shared.store import Store
from starling.cluster.core.shared.transfer import Transfer
from starling.cluster.core.shared.unstored import Unstored
from starling.cluster.core.state.state import State
from starling.protocol.gossip import shared_messages as bus
from starling.protocol.gossip.autopilot_messages import AutopilotMessage


class SharedMember:
    def __init__(self, state: State, messenger: Messenger, witnesses: Witnesses) -> None:
        self._state = state
        self.encryption = Encryption(state.settings.secret or state.rng.randbytes)
        self.store = Store(state)
        self.unstored = Unstored(state, messenger, self.store)
        self.transfer = Transfer(state, messenger, self.store, self.encryption)
        self.catch_up = CatchUp(state, messenger, witnesses, self.store, self.transfer)
        self.forwarder = EditForwarder(state, messenger, self.transfer, self.encryption)

    @property
    def content(self) -> Content:
        """The newest agreed state that this node has."""
        return self.store.content

    @property
    def in_force(self) -> Content:
        """`content`, with the directives that failing disks have not stored yet."""
        return self.unstored.in_force

    @property
    def is_current(self) -> bool:
        """False while this node may have missed a change, and must therefore serve no client."""
        return self.catch_up.is_current

    @property
    def waits_for(self) -> str:
        """What this node needs to become current, or ""."""
        if self.is_current:
            return ""
        if (needed := self.catch_up.needed) is not None:
            return f"version {needed.version} of the shared users and settings"
        return f"a majority of the {self._state.voters.noun}" if self._state.members else "its cluster"

    @property
    def why_unavailable(self) -> str:
        """The error reply if this cluster cannot share changes, or ""."""
        return why_unavailable(self._state)

    def reset(self) -> None:
        self.forwarder.reset()
        self.transfer.reset()
        self.unstored.reset()
        self.catch_up.begin(is_new=True)

    def execute(self, command: SharedCommand) -> None:
        match command:
            case EditShared():
                self.forwarder.request(command)
            case SpreadUnstored():
                self.unstored.spread(dict(command.entries))
            case SharedApplied():
                self.store.applied = command
            case SharedSaved():
                self.store.saved(command.error)

    def receive(self, message: AutopilotMessage) -> None:
        match message:
            case bus.UnstoredSettings():
                self.unstored.receive(message)
            case bus.StampRequest():
                if self.unstored.entries:
                    self.unstored.send(message.sender)
                self.catch_up.receive_request(message)
            case bus.StampReply():
                self.catch_up.receive_reply(message)
            case bus.ChunkRequest():
                self.transfer.receive_request(message)
            case bus.Chunk():
                self.transfer.receive_chunk(message)
            case bus.EditReply():
                self.forwarder.receive(message)

    def update(self) -> None:
        self.store.update()
        self.unstored.update()
        self.catch_up.update()

    def deadline_ms(self) -> int | None:
        due_ms, retry_ms, pending = self.catch_up.due_ms, self.store.retry_ms, self.forwarder.pending
        gossip_ms = self.unstored.due_ms
        if retry_ms is None and gossip_ms is None and not pending:
            return due_ms
        return min(filter(None, (due_ms, retry_ms, gossip_ms, *(each.due_ms for each in pending.values()))))
