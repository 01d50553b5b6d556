"""Repeats a request to the voters until a majority has answered, since the bus may lose either message."""

from __future__ import annotations

from collections.abc import Container
from dataclasses import dataclass
from typing import Final, Generic, TypeVar

from starling.cluster.core.peers import Peer
from starling.cluster.core.state import parts
from starling.protocol.gossip.messages import Message

REPEAT_MS: Final = 100
"""How often an unanswered request is repeated while clients may be waiting for its outcome."""

VotedOut = tuple[str, ...]
"""The primaries that a voter has voted to replace. Their own answers no longer count."""

_Answer = TypeVar("_Answer")


@dataclass(eq=False, repr=False)
class QuorumRequest(Generic[_Answer]):
    """The answers to one request, by voter, and when to ask again. Voters.is_majority() counts them."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _voters: parts.Voters

    def __post_init__(self) -> None:
        self.answers: dict[str, _Answer] = {}
        self.due_ms = 0

    @property
    def is_due(self) -> bool:
        return self._env.now_ms >= self.due_ms

    def record(self, voter_id: str, answer: _Answer) -> None:
        self.answers[voter_id] = answer

    def discard(self, voter_id: str) -> None:
        self.answers.pop(voter_id, None)

    def forget_answers(self) -> None:
        self.answers.clear()

    def postpone(self, wait_ms: int) -> None:
        self.due_ms = self._env.now_ms + wait_ms

    def restart(self) -> None:
        """Forgets the answers, which were to an earlier request or from earlier voters."""
        self.forget_answers()
        self.postpone(0)

    def next_round(self, *, skip: Container[str] = (), repeat_ms: int = REPEAT_MS) -> list[Peer]:
        """Returns the voters to ask now, and schedules the repetition."""
        self.postpone(repeat_ms)
        return [voter for voter in self._voters.peers if voter.node_id not in skip]

    def send(self, request: Message, *, skip: Container[str]) -> None:
        """Runs a round in which all voters get the same message."""
        for voter in self.next_round(skip=skip):
            self._outbox.send(voter, request)
