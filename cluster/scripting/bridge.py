"""redis.call as a function of Lua."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from lupa.lua51 import LuaRuntime

from starling.cluster.scripting.values import NO_ARGUMENT, WRONG_ARGUMENT, number_text, plain
from starling.protocol.resp.types import ErrorReply

if TYPE_CHECKING:
    from starling.cluster.scripting.runtime import Calls


class Bridge:
    """One runtime's. `function` is for Lua: it returns the reply; or nil, an error, and whether that has been
    counted, which is so for what a command has replied. (Here -0 arrives as 0: lupa makes an int of it.)"""

    def __init__(self, lua: LuaRuntime, calls: Calls) -> None:
        self._table = lua.table_from
        self._calls = calls
        self.function: Any = self._call

    def _call(self, *words: Any) -> Any:
        argv = list(words)
        for place, word in enumerate(words):
            if type(word) is not bytes:
                if type(word) is not int and type(word) is not float:
                    return None, WRONG_ARGUMENT
                argv[place] = number_text(word, 17)
        if not argv:
            return None, NO_ARGUMENT
        try:
            reply = self._calls.call(argv)
            if type(reply) is ErrorReply:
                return None, bytes(reply), True
            value = plain(reply, self._calls.protocol)
            return self._table(value, recursive=True) if type(value) in (list, dict) else value
        except Exception:
            return None, bytes(self._calls.internal_error(b"redis.call"))
