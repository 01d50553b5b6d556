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
from starling.cluster.core.shared.forwarder import UNAVAILABLE, EditForwarder
from starling.cluster.core.shared.store import Store
from starling.cluster.core.shared.transfer import Transfer
from starling.cluster.core.shared.unstored import Unstored
from starling.cluster.core.state import parts
from starling.protocol.gossip import shared_messages as bus
from starling.protocol.gossip.autopilot_messages import AutopilotMessage
from starling.protocol.values import component


@component
class SharedMember:
    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _management: parts.Management
    _messenger: Messenger
    _witnesses: Witnesses

    def __post_init__(self) -> None:
        self.encryption = Encryption(self._env.settings.secret or self._env.rng.randbytes)
        self.store = Store(self._env, self._outbox, self._members, self._management)
        self.unstored = Unstored(
            self._env, self._outbox, self._members, self._voters, self._messenger, self.store
        )
        self.transfer = Transfer(self._env, self._management, self._messenger, self.store, self.encryption)
        self.catch_up = CatchUp(
            self._env, self._outbox, self._members, self._voters, self._management, self._messenger,
            self._witnesses, self.store, self.transfer,
        )  # fmt: skip
        self.forwarder = EditForwarder(
            self._env, self._outbox, self._members, self._voters, self._management, self._messenger,
            self.transfer, self.encryption,
        )  # fmt: skip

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
        return f"a majority of the {self._voters.noun}" if self._members.others else "its cluster"

    @property
    def why_unavailable(self) -> str:
        """The error reply if this cluster cannot share changes, or ""."""
        return "" if self._management.is_managed else UNAVAILABLE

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
                self.store.note_applied(command)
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
