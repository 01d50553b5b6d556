"""A finite state machine that is defined by a table."""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum
from typing import Generic, TypeVar

_Phase = TypeVar("_Phase", bound=StrEnum)
_Event = TypeVar("_Event", bound=StrEnum)


class IllegalTransition(Exception):
    """A table of transitions rules out this event in the current state. Nothing was changed."""


class Machine(Generic[_Phase, _Event]):
    """Starts in the table's first phase. The table has the next phase for each phase and event."""

    def __init__(self, transitions: Mapping[_Phase, Mapping[_Event, _Phase]]) -> None:
        self._transitions = transitions
        self.phase = next(iter(transitions))

    def apply(self, event: _Event) -> None:
        if event not in self._transitions[self.phase]:
            raise IllegalTransition(f"{event} in phase {self.phase}")
        self.phase = self._transitions[self.phase][event]
