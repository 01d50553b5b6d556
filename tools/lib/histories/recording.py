"""The client that records histories for `starling chaos` and the simulator, without its I/O.

Unlike redis-py, it never repeats a command that may have been executed.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from functools import cache
from itertools import count
from typing import Any

from starling.protocol.keyslot import key_slot
from starling.tools.lib.client.connection import Address, Arg, ServerError, UnreachableError
from starling.tools.lib.errors import AdminError
from starling.tools.lib.histories import json_lists
from starling.tools.lib.histories.forms import Form
from starling.tools.lib.histories.linearizability import READS, Kind, Operation

Sleep = Callable[[float], None]

PLAIN = Form()
RETRY_S = 0.05
_ATTEMPTS = 5
_COMMANDS = {
    Kind.WRITE: "SET", Kind.READ: "GET", Kind.DELETE: "DEL", Kind.INCREMENT: "INCR", Kind.ACQUIRE: "SET",
    Kind.RELEASE: "DELIFEQ", Kind.APPEND: "RPUSH", Kind.READ_LIST: "LRANGE",
}  # fmt: skip
_OPTIONS = {Kind.ACQUIRE: ("NX",), Kind.READ_LIST: ("0", "-1")}
_RETRIED = ("MOVED", "ASK", "TRYAGAIN")
_REFUSALS = (*_RETRIED, "CLUSTERDOWN", "LOADING", "MASTERDOWN", "MISCONF", "NOREPLICAS", "BUSY")
"""Errors of the checks that precede a command."""
_UNCERTAIN = ("may have been applied", "may still take effect")
"""Release 2.0 has these texts behind the same codes."""


class NotSentError(UnreachableError):
    """A connection failed before the command was sent."""


def is_refused(error: AdminError) -> bool:
    """Returns whether a failed command was certainly not executed.

    A history leaves such a write out, so that the check fails if it takes effect after all.
    """
    if isinstance(error, ServerError):
        return error.code in _REFUSALS and not any(each in error.reply for each in _UNCERTAIN)
    return isinstance(error, NotSentError) or isinstance(error.__cause__, ConnectionRefusedError)


@cache
def tag_of(slot: int) -> str:
    """Returns a hash tag, including its braces, that maps to the slot."""
    return next(f"{{{number}}}" for number in count() if key_slot(b"%d" % number) == slot)


class RecordingClient(ABC):
    """Sends one command at a time to the owner of its slot. A subclass supplies connections and time."""

    def __init__(self) -> None:
        self._owners: dict[int, Address] = {}

    @abstractmethod
    def now_us(self) -> int:
        """Returns the time on a clock that all clients of a history share."""

    @abstractmethod
    def _send(self, address: Address, requests: Sequence[Sequence[Arg]]) -> list[Any]:
        """Pipelines the requests and returns their replies. Raises AdminError if the connection fails."""

    @abstractmethod
    def _any_address(self) -> Address:
        """Picks the node to ask about a slot whose owner is unknown."""

    @abstractmethod
    def _name_of(self, address: Address) -> str:
        """Returns what the history calls a node."""

    def perform(
        self, parts: Sequence[Operation], history: list[Operation], sleep: Sleep, form: Form = PLAIN
    ) -> AdminError | None:
        """Sends operations of one kind and slot as one command, and returns the error if that fails.

        They are added to `history` with their results, or without if they are writes that may have been
        executed.
        """
        address, reply = self.request([part.key for part in parts], self._command(parts), sleep, form)
        return self.record(parts, history, address, reply)

    def record(
        self, parts: Sequence[Operation], history: list[Operation], address: Address, reply: Any
    ) -> AdminError | None:
        """Like perform(), for a command that has already got its reply or error."""
        for part in parts:
            part.node = self._name_of(address)
        if isinstance(reply, AdminError):
            if parts[0].kind not in READS and not is_refused(reply):
                history += parts
            return reply
        is_mget = len(parts) > 1 and parts[0].kind == Kind.READ
        for part, result in zip(parts, reply if is_mget else [reply] * len(parts), strict=True):
            part.returned_us = self.now_us()
            _set_result(part, result)
        history += parts
        return None

    def request(
        self, keys: Sequence[str], args: list[Arg], sleep: Sleep, form: Form = PLAIN
    ) -> tuple[Address, Any]:
        """Sends a command, following redirects. Returns the last node tried, and its reply or the error."""
        slot, requests = key_slot(keys[0].encode()), form.requests(args, keys)
        address = self._owners.get(slot) or self._any_address()
        asking: list[list[Arg]] = []
        for attempt in range(1, _ATTEMPTS + 1):
            try:
                reply = form.result(address, self._send(address, [*asking, *requests]))
            except AdminError as error:
                reply = error
                break
            if not isinstance(reply, ServerError):
                return address, reply
            if reply.code not in _RETRIED or attempt == _ATTEMPTS:
                break
            asking = [["ASKING"]] if reply.code == "ASK" else []
            if reply.code == "TRYAGAIN":
                sleep(RETRY_S)
                address = self._owners.get(slot, address)
            else:
                host, _, port = reply.reply.split()[2].rpartition(":")
                address = host.strip("[]") or address[0], int(port)
                if reply.code == "MOVED":
                    self._owners[slot] = address
        self._owners.pop(slot, None)
        return address, reply

    def _command(self, parts: Sequence[Operation]) -> list[Arg]:
        if json_lists.is_json(parts[0].key):
            return json_lists.command(parts[0])
        kind = parts[0].kind
        args: list[Arg] = [("M" if len(parts) > 1 else "") + _COMMANDS[kind]]
        for part in parts:
            args += [part.key] if part.value is None else [part.key, part.value]
        return [*args, *_OPTIONS.get(kind, ())]


def _set_result(operation: Operation, reply: Any) -> None:
    kind = operation.kind
    if kind in READS:
        reply = json_lists.elements(reply) if json_lists.is_json(operation.key) else reply
        text = b" ".join(reply) if kind == Kind.READ_LIST else reply
        operation.value = None if text is None else text.decode()
    elif kind != Kind.WRITE:
        operation.result = int(reply is not None) if kind == Kind.ACQUIRE else reply
