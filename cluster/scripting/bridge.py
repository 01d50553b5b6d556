"""Starts scripts and lets them execute commands. The compiled build uses bridge.pyx instead."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from lupa.lua51 import LuaRuntime

from starling.cluster.scripting.values import NO_ARGUMENT, WRONG_ARGUMENT, argument_text, to_lua
from starling.protocol.resp.types import ErrorReply, Reply

if TYPE_CHECKING:
    from starling.cluster.scripting.runtime import Calls

_NEW_CALLER = """
local call = ...
return function(failed)
  return function(...)
    local reply, reason, was_counted = call(...)
    if reason then reply = failed(reason, was_counted) end
    return reply
  end
end
"""


class Bridge:
    """Provides the attribute `function`, with which Lua creates redis.call() and redis.pcall().

    It takes a Lua function `failed`, and returns one that executes a command and returns the reply. After an
    error, that returns `failed(message, was_counted)`. The second argument is whether INFO errorstats has
    already counted the error (true for a command's own error reply).
    """

    def __init__(self, lua: LuaRuntime, calls: Calls) -> None:
        self._table = lua.table_from
        self._calls = calls
        self.function: Any = lua.execute(_NEW_CALLER, self._call, name="=[C]")
        self.has_run = False
        """Set by each run(). The runtime resets it, to tell when scripts are idle."""

    def attach(self, entries: Any, to_reply: Callable[[Any, bytes], Reply]) -> None:
        """Takes the entry points of sandbox.lua, and the conversion of a script's outcome to a reply."""
        self._run, self._to_reply = entries[b"run_and_inspect"], to_reply
        self._collect = entries[b"collectgarbage"]

    def heap_bytes(self) -> int:
        return int(self._collect(b"count") * 1024)

    def run(self, number: int, name: bytes, argv: list[bytes], key_count: int, is_function: bool) -> Reply:
        """Runs the script or function with this number. `name` appears in error messages."""
        self.has_run = True
        keys, arguments = self._table(argv[3 : 3 + key_count]), self._table(argv[3 + key_count :])
        return self._to_reply(self._run(number, is_function, keys, arguments), name)

    def _call(self, *args: Any) -> Any:
        argv = list(args)
        for index, arg in enumerate(args):
            if type(arg) is not bytes:
                if type(arg) is not int and type(arg) is not float:
                    return None, WRONG_ARGUMENT
                argv[index] = argument_text(arg)
        if not argv:
            return None, NO_ARGUMENT
        try:
            reply = self._calls.call(argv)
            if type(reply) is ErrorReply:
                return None, bytes(reply), True
            value = to_lua(reply, self._calls.protocol)
            return self._table(value, recursive=True) if type(value) in (list, dict) else value
        except Exception:
            return None, bytes(self._calls.internal_error(b"redis.call"))
