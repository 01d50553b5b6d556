"""Functions written in Python and loaded with `load-library`. FCALL runs them like Lua functions.

They are local to this node, and are neither persisted nor replicated. As with scripts, only their effects are
propagated, so replicas do not need them.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

from starling.cluster.scripting.libraries import PYTHON_LIBRARIES, Function, Library
from starling.cluster.scripting.runtime import Calls
from starling.cluster.scripting.shebang import FLAGS, check_name
from starling.cluster.spec.errors import CommandError
from starling.protocol.resp.types import ErrorReply, MapReply, Reply, SetReply

Argument = bytes | str | int | float


class CallError(CommandError):
    """A command called from a function was rejected or returned an error."""


class Redis:
    """The object through which a Python function runs commands, like `redis` in Lua.

    Commands are executed by `calls.call`, the implementation of redis.call(), unless a `call` callback is
    passed instead.
    """

    def __init__(self, calls: Calls, call: Callable[[list[bytes]], Reply] | None = None) -> None:
        self._call = call or calls.call
        calls.protocol = 2

    def call(self, *args: Argument) -> Reply:
        """Runs a command and returns its reply: bytes, a number, a list or None. Raises CallError on an error
        reply.
        """
        reply = self._call([arg if isinstance(arg, bytes) else str(arg).encode() for arg in args])
        if type(reply) is ErrorReply:
            raise CallError(reply)
        return reply


def as_reply(value: object) -> Reply:
    """Converts a function's return value to a reply, encoding strings as UTF-8. Raises TypeError for
    unsupported types.
    """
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
    raise TypeError(f"cannot convert {type(value).__name__} to a reply")


Body = Callable[[Redis, list[bytes], list[bytes]], Reply]
_B = TypeVar("_B", bound=Body)


def function(*flags: str) -> Callable[[_B], _B]:
    """Registers the decorated function for FCALL under its own name, in a library named after its module.

    The function receives a Redis object, the keys and the other arguments. `flags` are the same as for Lua
    functions, such as "no-writes". Raises ValueError for an unknown flag, or for a name that is invalid or
    already taken.
    """
    if unknown := set(flags) - set(FLAGS):
        raise ValueError(f"unknown function flag {min(unknown)!r}")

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
