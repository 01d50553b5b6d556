"""Functions in Python, which a node's owner gives it (load-library): FCALL runs them as it runs those in Lua.

They are this node's own, not part of the data: no file, copy or replica has them. What they write travels by
its effects, as with scripts, so others need not know them.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

from starling.cluster.scripting.libraries import PYTHON_LIBRARIES, Function, Library
from starling.cluster.scripting.runtime import Calls
from starling.cluster.scripting.shebang import FLAGS, check_name
from starling.cluster.spec.errors import CommandError
from starling.protocol.resp.types import ErrorReply, MapReply, Reply, SetReply

Word = bytes | str | int | float


class CallError(CommandError):
    """A command that a function has called was refused, or has failed."""


class Redis:
    """What a function does its work with. `call` runs one command, by default with `calls.call`."""

    def __init__(self, calls: Calls, call: Callable[[list[bytes]], Reply] | None = None) -> None:
        self._call = call or calls.call
        calls.protocol = 2

    def call(self, *words: Word) -> Reply:
        """The reply to a command: bytes, a number, a list or None. Raises CallError."""
        reply = self._call([word if isinstance(word, bytes) else str(word).encode() for word in words])
        if type(reply) is ErrorReply:
            raise CallError(reply)
        return reply


def as_reply(value: object) -> Reply:
    """What a function returns, as a reply; a text becomes its bytes. Raises TypeError for what is none."""
    match value:
        case None | bytes() | int() | float():
            return value
        case str():
            return value.encode()
        case dict():
            return MapReply([as_reply(each) for pair in value.items() for each in pair])
        case list() | tuple():
            return [as_reply(each) for each in value]
        case set() | frozenset():
            return SetReply([as_reply(each) for each in value])
    raise TypeError(f"a {type(value).__name__} is no reply")


Body = Callable[[Redis, list[bytes], list[bytes]], Reply]
_B = TypeVar("_B", bound=Body)


def function(*flags: str) -> Callable[[_B], _B]:
    """Declares the decorated function for FCALL, under its own name; its module is the library. It is given a
    Redis, the keys and the other arguments.

    `flags` are those that functions in Lua have, such as no-writes. Raises ValueError for another one, and
    for a name that is taken or can't be one.
    """
    if unknown := set(flags) - set(FLAGS):
        raise ValueError(f"functions have no flag {min(unknown)!r}")

    def declare(body: _B) -> _B:
        name, owner = body.__name__, body.__module__.rpartition(".")[2]
        check_name(name)
        if any(name.lower() in library.functions for library in PYTHON_LIBRARIES.values()):
            raise ValueError(f"function {name} is declared twice")
        description = (body.__doc__ or "").strip().split("\n")[0].encode() or None
        library = PYTHON_LIBRARIES.setdefault(owner, Library(owner, b"", engine=b"PYTHON"))
        library.functions[name.lower()] = Function(name, body, description, frozenset(flags), in_python=True)
        return body

    return declare
