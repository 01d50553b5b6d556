"""Batches pipelined CLUSTER SETSLOT commands. A primary replies to SETSLOT only after its replicas have
acknowledged the new slot state; a batch waits for that once, and writes nodes.conf once.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from starling.cluster.session.session import Session
from starling.cluster.session.waits import Wait, WaitReason
from starling.protocol.resp.reader import RequestReader
from starling.protocol.resp.types import LATER, Reply


@dataclass(eq=False, slots=True)
class Setslot:
    """One executed CLUSTER SETSLOT command. `reply` is None until the replicas have acknowledged the new slot
    state or the wait has timed out. `has_timeout` is set if the command had the TIMEOUT option.
    """

    claims: int
    """The slotset of the slots that this node must have claimed before it replies."""
    offset: int
    until_ms: int
    reply: Reply = None
    has_timeout: bool = False


class SetslotBatch(Wait):
    """One client's pipelined CLUSTER SETSLOT commands, which wait together for the acks of replicas."""

    def __init__(self, session: Session) -> None:
        super().__init__(WaitReason.PEERS)
        self.session = session
        self.commands: list[Setslot] = []
        self.is_pipelined = False
        """Whether several commands wait, so that the replicas are asked again after the last one."""
        self._is_filling = False
        self._first: list[bytes] = session.context.argv

    def _accepts(self, argv: list[bytes] | None) -> bool:
        """Whether the next request is the same CLUSTER SETSLOT command for another slot. Any other request
        must wait, because it may depend on the outcome of the batch.
        """
        if argv is None or self.session.skips_late or len(argv) != len(self._first):
            return False
        return argv[:2] == self._first[:2] and argv[3:] == self._first[3:]

    def fill(self, reader: RequestReader, serve: Callable[[Session, list[bytes]], Reply]) -> None:
        """Executes the commands behind the first one. A reply that is ready at once keeps its position."""
        self._is_filling = True
        try:
            while self._accepts(reader.peek()) and (argv := reader.next()) is not None:
                if (reply := serve(self.session, argv)) is not LATER:
                    self.commands.append(Setslot(0, 0, until_ms=0, reply=reply))
        finally:
            self._is_filling = False

    @property
    def is_complete(self) -> bool:
        return not self._is_filling and all(each.reply is not None for each in self.commands)

    def finish(self) -> None:
        for command in self.commands[:-1]:
            self.session.deliver(command.reply)
        self.session.finish(self.commands[-1].reply)
