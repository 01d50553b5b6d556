"""The Lua runtime shared by all scripts and functions of a node.

It is PUC Lua 5.1, the version that Redis uses, embedded through lupa. Scripts can access only what
sandbox.lua exposes, and never receive a Python object.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable
from itertools import count
from math import isfinite
from pkgutil import get_data
from typing import Any, Protocol

from lupa.lua51 import LuaError, LuaRuntime

from starling.cluster.scripting.bridge import Bridge
from starling.cluster.scripting.bytecode import is_brief, without_tail_calls
from starling.cluster.scripting.native import native_functions
from starling.cluster.scripting.values import (
    NO_ARGUMENT,
    WRONG_ARGUMENT,
    Results,
    argument_text,
    c_text,
    number_text,
)
from starling.protocol.resp.types import ErrorReply, Reply
from starling.protocol.values import value

HOOK_STEPS = 10_000
"""A running script checks after this many Lua instructions whether it must yield to the event loop or stop.
They normally take about 40 us, but can take a second if each one processes a 100 kB string.
"""

_LIBRARIES = ("bit", "cjson", "cmsgpack", "struct")
_INT_MIN = -(1 << 31)
_CYCLES = 2
"""The number of full Lua garbage collection cycles to run once scripts are idle. Garbage created during one
cycle is only found by the next.
"""


@value
class Script:
    """A Lua function that Bridge.run() can find by its number, for as long as this object exists.

    `is_brief` is set if it needs no time slices; see bytecode.is_brief().
    """

    number: int
    is_brief: bool
    function: Any


class CompileError(Exception):
    """The code is not valid Lua. The message is Lua's error text."""


class Calls(Protocol):
    """The server functions that the Lua runtime calls to implement redis.call(), redis.log() and the like."""

    protocol: int
    """The RESP version selected with redis.setresp()."""

    def call(self, argv: list[bytes]) -> Reply:
        """Executes a command for redis.call() or redis.pcall()."""

    def may_call(self, argv: list[bytes]) -> bool | None:
        """Returns whether the script's ACL user may run the command, or None if it is unknown."""

    def is_logged(self, level: int) -> bool:
        """Returns whether `loglevel` lets redis.log() write at this level."""

    def log(self, level: int, text: str) -> None:
        """Implements redis.log()."""

    def set_replication(self, targets: int) -> None:
        """Implements redis.set_repl(). `targets` is a bit mask: 1 is the AOF and 2 is the replicas."""

    def count_error(self, error: ErrorReply) -> None:
        """Counts, for INFO errorstats, an error that the script itself created and nested in its reply."""

    def mark_counted(self, error: ErrorReply) -> None:
        """Keeps INFO errorstats from counting a script's error again, which a command in it has returned."""

    def internal_error(self, where: bytes) -> ErrorReply:
        """Logs the unexpected exception that is being handled, and returns the error reply for it."""

    def yield_to_loop(self) -> bytes | None:
        """Yields if the time slice is used up. Returns an error if the script must stop, as when killed."""

    def clock_s(self) -> float:
        """Implements os.clock(): returns a time in seconds, for measuring durations."""

    def begin_load(self) -> None:
        """Signals that FUNCTION LOAD is about to run a library's top-level code, which starts its timeout."""


class Runtime:
    """Compiles scripts, which its `bridge` then runs one at a time."""

    def __init__(self, calls: Calls) -> None:
        self._calls = calls
        # Disable attribute access and eval, so that a Python object that leaks to a script is useless to it.
        self._lua = LuaRuntime(
            encoding=None,
            register_eval=False,
            register_builtins=False,
            unpack_returned_tuples=True,
            attribute_handlers=(_deny_attribute, _deny_attribute),
        )
        self._table = self._lua.table_from
        # These are C functions, so compiling does not trigger the instruction hook.
        self._load, self._dump = self._lua.execute(b"return loadstring, string.dump")
        self.bridge = Bridge(self._lua, calls)
        native = self._load_builtin("native")(native_functions(self._lua, calls))
        fail = self._load_builtin("fail")(native)
        libraries = {
            name.encode(): self._load_builtin(name, b" " + name.encode())(fail, native) for name in _LIBRARIES
        }
        entries = self._load_builtin("sandbox")(self._host(), self._table(libraries), native, HOOK_STEPS)
        self.bridge.attach(entries, self._to_reply)
        self._adopt, self._load_library = entries[b"adopt"], entries[b"load_library"]
        self._numbered, self._numbers = entries[b"numbered"], count(1)
        self._collect, self._redis_tables = entries[b"collectgarbage"], entries[b"redis_tables"]
        self._results = Results(
            entries[b"inspect_value"], entries[b"table_slice"], calls.yield_to_loop, calls.count_error
        )
        self.has_garbage = False
        """Whether any Lua code has been compiled or deleted since the last call of collect(), so that garbage
        collection is due.
        """
        self._cycles_due = 0

    def report_version(self, version: str) -> None:
        """Sets redis.REDIS_VERSION, and REDIS_VERSION_NUM, which has one byte for each part."""
        number = int.from_bytes(map(int, version.split(".")))
        for table in self._redis_tables.values():
            table[b"REDIS_VERSION"], table[b"REDIS_VERSION_NUM"] = version.encode(), number

    def _load_builtin(self, name: str, mark: bytes = b"") -> Any:
        """Compiles one of Starling's own Lua files under the chunk name "=[C]".

        The name makes the file's functions look like C functions. Error messages therefore skip their stack
        frames and report the line in the user's script. `mark` is appended to the chunk name, to distinguish
        this file's functions from those of other files.
        """
        code = get_data(__package__, f"lua/{name}.lua") or b""
        return self._compiled(code, b"=[C]" + mark)

    def _compiled(self, code: bytes, name: bytes) -> Any:
        loaded = self._load(code, name)
        if type(loaded) is tuple:
            raise CompileError(loaded[1].decode("latin-1"))
        return self._load(without_tail_calls(self._dump(loaded)), name)

    def _host(self) -> Any:
        """Builds the Lua table of Python callbacks with which sandbox.lua implements redis.call(),
        redis.log() and the like. No callback may raise, because the script would receive the exception
        object.
        """
        guarded = self._guarded
        return self._table(
            {
                b"new_caller": self.bridge.function,
                b"may_call": guarded(self._may_call),
                b"log": guarded(self._log),
                b"set_protocol": guarded(self._set_protocol),
                b"set_replication": guarded(self._set_replication),
                b"sha1hex": lambda text: hashlib.sha1(text).hexdigest().encode(),
                b"clock": guarded(self._calls.clock_s),
                b"tick": guarded(self._calls.yield_to_loop),
            }
        )

    def _guarded(self, call: Callable[..., Any]) -> Callable[..., Any]:
        """Wraps a callback for Lua, so that an exception is logged and returned as an error message."""

        def guarded(*args: Any) -> Any:
            try:
                return call(*args)
            except Exception:
                return bytes(self._calls.internal_error(b"a script"))

        return guarded

    def _may_call(self, *args: Any) -> Any:
        """Implements redis.acl_check_cmd(). Returns (None, is allowed), or an error for bad arguments."""
        if not args:
            return NO_ARGUMENT
        if not all(map(_is_text, args)):
            return WRONG_ARGUMENT
        argv = [arg if type(arg) is bytes else argument_text(arg) for arg in args]
        allowed = self._calls.may_call(argv)
        if allowed is None:
            return b"ERR Invalid command passed to redis.acl_check_cmd()"
        return None, allowed

    def _log(self, *args: Any) -> bytes | None:
        if len(args) < 2:
            return b"ERR redis.log() requires two arguments or more."
        if args[0] is None:
            return b"ERR First argument must be a number (log level)."
        level = _c_int(args[0])
        if level not in (0, 1, 2, 3):
            return b"ERR Invalid debug level."
        texts = [arg if type(arg) is bytes else number_text(arg) for arg in args[1:] if _is_text(arg)]
        self._calls.log(level, b" ".join(texts).decode(errors="replace"))
        return None

    def _set_protocol(self, version: Any) -> bytes | None:
        if _c_int(version) not in (2, 3):
            return b"ERR RESP version must be 2 or 3."
        self._calls.protocol = _c_int(version)
        return None

    def _set_replication(self, targets: Any) -> bytes | None:
        if _c_int(targets) not in (0, 1, 2, 3):
            return b"ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE."
        self._calls.set_replication(_c_int(targets))
        return None

    def compile(self, code: bytes, *, is_library: bool = False) -> Script:
        """Compiles source to a Lua function that sees only the sandbox's globals. Raises CompileError."""
        # Remove the shebang but keep its newline, so that line numbers stay correct.
        if code.startswith(b"#!"):
            code = code[code.find(b"\n") :] if b"\n" in code else b""
        self.has_garbage = True
        compiled = self._compiled(code, b"@user_function" if is_library else b"@user_script")
        return self.script(self._adopt(compiled, is_library))

    def script(self, function: Any) -> Script:
        """Makes a Lua function available to Bridge.run()."""
        number = next(self._numbers)
        self._numbered[number] = function
        try:
            return Script(number, is_brief(self._dump(function)), function)
        except LuaError:  # A library may register a C function, which has no bytecode.
            return Script(number, is_brief=False, function=function)

    def load_library(self, library: Script, register: Callable[..., bytes | None]) -> str:
        """Runs a function library's top-level code. Returns an error message, or "" on success.

        For each redis.register_function() call, the `register` callback receives the argument count followed
        by the arguments, and returns an error message or None.
        """
        self._calls.begin_load()
        return (self._load_library(library.function, self._guarded(register)) or b"").decode("latin-1")

    @property
    def memory_bytes(self) -> int:
        """The size of the Lua heap, as Lua reports it."""
        return self.bridge.heap_bytes()

    def collect(self) -> bool:
        """Runs one step of Lua garbage collection, and returns whether more are needed.

        Lua collects garbage by itself only while code is running, so an idle runtime needs this call. If a
        script has run since the previous call, the runtime is not idle yet, and the step is skipped.
        """
        if self.has_garbage or self.bridge.has_run:
            self.has_garbage, self.bridge.has_run, self._cycles_due = False, False, _CYCLES
            return False
        if self._cycles_due and self._collect(b"step", 0):
            self._cycles_due -= 1
        return self._cycles_due > 0

    def _to_reply(self, result: Any, name: bytes) -> Reply:
        if type(result) is tuple and result[0] == b"raised":
            _, text, source, line, was_counted = result
            text = c_text(text)
            if source is not None and line is not None:
                text += b" script: %b, on %b:%d." % (name, source, line)
            reply: Reply = ErrorReply(text)
        else:
            was_counted = type(result) is tuple and result[0] == b"error" and result[2]
            reply = self._results.reply(result, self._calls.protocol)
        if was_counted is True and type(reply) is ErrorReply:
            self._calls.mark_counted(reply)
        return reply


def _c_int(number: float | None) -> int:
    """Converts a Lua number as a C cast to int does. None becomes 0."""
    if number is None:
        return 0
    whole = int(number) if isfinite(number) else _INT_MIN
    return whole if _INT_MIN <= whole < -_INT_MIN else _INT_MIN


def _is_text(arg: Any) -> bool:
    return type(arg) in (bytes, int, float)


def _deny_attribute(*_args: Any) -> Any:
    raise AttributeError
