"""One Lua runtime for all scripts and functions of a node.

It is PUC Lua 5.1, the language version of Redis, by way of lupa. Scripts see what sandbox.lua shows them; no
Python object is ever handed to one.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Sequence
from math import isfinite
from pkgutil import get_data
from typing import Any, Protocol

from lupa.lua51 import LuaRuntime

from starling.cluster.scripting.bridge import Bridge
from starling.cluster.scripting.bytecode import without_tail_calls
from starling.cluster.scripting.values import NO_ARGUMENT, WRONG_ARGUMENT, Results, c_text, number_text
from starling.cluster.spec.version import REDIS_VERSION, REDIS_VERSION_NUMBER
from starling.protocol.resp.types import ErrorReply, Reply

HOOK_STEPS = 10_000
"""After so many of Lua's instructions a script is asked to give way. They take some 40 us; but where each
works on a text of 100 kB, a second."""

_LIBRARIES = ("bit", "cjson", "cmsgpack", "struct")
_VALUES_MAX = 4000
_INT_MIN = -(1 << 31)
_CYCLES = 2
"""Of Lua's collector: what is let go of while one is under way is found by the next."""

Script = Any
"""A compiled Lua function."""


class CompileError(Exception):
    """The code is no Lua; str() has Lua's reason."""


class Calls(Protocol):
    """What a script can ask of the server. Texts that are returned are errors."""

    protocol: int
    """What redis.setresp has chosen."""

    def call(self, argv: list[bytes]) -> Reply:
        """redis.call and redis.pcall."""

    def may_call(self, argv: list[bytes]) -> bool | None:
        """redis.acl_check_cmd; None for no command."""

    def log(self, level: int, text: str) -> None:
        """redis.log."""

    def set_replication(self, targets: int) -> None:
        """redis.set_repl: 1 is the append only file, 2 the replicas."""

    def count_error(self, error: ErrorReply) -> None:
        """There is one inside the reply of a script, which no command has given."""

    def internal_error(self, where: bytes) -> ErrorReply:
        """The error for an exception that must not be, which is being handled: its traceback is logged."""

    def yield_to_loop(self) -> bytes | None:
        """The script has run for a while; why it must end, if it must."""

    def begin_load(self) -> None:
        """From now on it is a library that runs, and not a script."""


class Runtime:
    """Compiles and runs scripts, one at a time."""

    def __init__(self, calls: Calls) -> None:
        self._calls = calls
        # Neither its attributes nor eval: a script that got hold of a Python object could do nothing with it.
        self._lua = LuaRuntime(
            encoding=None,
            register_eval=False,
            register_builtins=False,
            unpack_returned_tuples=True,
            attribute_handlers=(_refuse, _refuse),
        )
        self._table = self._lua.table_from
        # C's functions: no instruction is counted while they compile.
        self._load, self._dump = self._lua.execute(b"return loadstring, string.dump")
        self._bridge = Bridge(self._lua, calls)
        fail = self._own("fail")()
        libraries = {name.encode(): self._own(name, b" " + name.encode())(fail) for name in _LIBRARIES}
        sandbox = self._own("sandbox")(self._host(), self._table(libraries), HOOK_STEPS)
        self._adopt, self._run, self._run_function, self._load_library, part, opened, self._collect = sandbox
        self._results = Results(opened, part, calls.yield_to_loop, calls.count_error)
        self.last_was_counted = False
        """Whether the error that the last script ended with is one of a command that it called."""
        self.leaves_garbage = False
        """Whether something has run, or been forgotten, since collect() was last asked."""
        self._cycles_due = 0

    def _own(self, name: str, mark: bytes = b"") -> Any:
        """A file of ours, which passes for C: where a script's error is told, it is passed over. `mark` tells
        its functions apart from those of others."""
        code = get_data(__package__, f"lua/{name}.lua") or b""
        return self._compiled(code, b"=[C]" + mark)

    def _compiled(self, code: bytes, name: bytes) -> Any:
        loaded = self._load(code, name)
        if type(loaded) is tuple:
            raise CompileError(loaded[1].decode("latin-1"))
        return self._load(without_tail_calls(self._dump(loaded)), name)

    def _host(self) -> Any:
        """What sandbox.lua calls. Nothing of it raises: an exception would reach the script as an object."""
        guarded = self._guarded
        return self._table(
            {
                b"call": self._bridge.function,
                b"may_call": guarded(self._may_call),
                b"log": guarded(self._log),
                b"set_protocol": guarded(self._set_protocol),
                b"set_replication": guarded(self._set_replication),
                b"sha1hex": lambda text: hashlib.sha1(text).hexdigest().encode(),
                b"tick": guarded(self._calls.yield_to_loop),
                b"version": REDIS_VERSION.encode(),
                b"version_number": REDIS_VERSION_NUMBER,
            }
        )

    def _guarded(self, call: Callable[..., Any]) -> Callable[..., Any]:
        """The same for Lua: a text that it returns is an error, and so is its failure."""

        def guarded(*words: Any) -> Any:
            try:
                return call(*words)
            except Exception:
                return bytes(self._calls.internal_error(b"a script"))

        return guarded

    def _may_call(self, *words: Any) -> Any:
        """Whether, behind no error; or an error."""
        if not words:
            return NO_ARGUMENT
        if not all(map(_is_text, words)):
            return WRONG_ARGUMENT
        argv = [word if type(word) is bytes else number_text(word, 17) for word in words]
        allowed = self._calls.may_call(argv)
        if allowed is None:
            return b"ERR Invalid command passed to redis.acl_check_cmd()"
        return None, allowed

    def _log(self, *words: Any) -> bytes | None:
        if len(words) < 2:
            return b"ERR redis.log() requires two arguments or more."
        if words[0] is None:
            return b"ERR First argument must be a number (log level)."
        level = _c_int(words[0])
        if level not in (0, 1, 2, 3):
            return b"ERR Invalid debug level."
        texts = [
            word if type(word) is bytes else number_text(word, 14) for word in words[1:] if _is_text(word)
        ]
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
        """Raises CompileError."""
        # The first line names the engine; what is behind it keeps its line numbers.
        if code.startswith(b"#!"):
            code = code[code.find(b"\n") :] if b"\n" in code else b""
        self.leaves_garbage = True
        compiled = self._compiled(code, b"@user_function" if is_library else b"@user_script")
        return self._adopt(compiled, is_library)

    def run(self, script: Script, name: bytes, keys: Sequence[bytes], arguments: Sequence[bytes]) -> Reply:
        """The reply of a script; its errors name it by `name`, its SHA-1."""
        self._calls.protocol = 2
        if len(keys) + len(arguments) <= _VALUES_MAX:
            return self._ended(self._run(script, len(keys), *keys, *arguments), name)
        return self._ended(self._run(script, -1, self._table(keys), self._table(arguments)), name)

    def run_function(
        self, function: Script, name: bytes, keys: Sequence[bytes], arguments: Sequence[bytes]
    ) -> Reply:
        """The reply of a function that a library has registered."""
        self._calls.protocol = 2
        return self._ended(self._run_function(function, self._table(keys), self._table(arguments)), name)

    def load_library(self, library: Script, register: Callable[..., bytes | None]) -> str:
        """Runs a library's code. `register` is called with what it gives to redis.register_function, the
        number of arguments first, and returns what is wrong with it. The reason when the library cannot be
        loaded, or ""."""
        self._calls.begin_load()
        return (self._load_library(library, self._guarded(register)) or b"").decode("latin-1")

    @property
    def memory_bytes(self) -> int:
        """What Lua has allocated."""
        return int(self._collect(b"count") * 1024)

    def collect(self) -> bool:
        """Gives back some of what scripts have left; whether there is more. Lua does that only while they
        run, so this begins when none has run since the last call."""
        if self.leaves_garbage:
            self.leaves_garbage, self._cycles_due = False, _CYCLES
            return False
        if self._cycles_due and self._collect(b"step", 0):
            self._cycles_due -= 1
        return self._cycles_due > 0

    def _ended(self, result: Any, name: bytes) -> Reply:
        self.leaves_garbage, self.last_was_counted = True, False
        if type(result) is not tuple:
            return self._results.reply(result, self._calls.protocol)
        if result[0] == b"error":
            self.last_was_counted = result[2] is True
        if result[0] != b"raised":
            return self._results.reply(result, self._calls.protocol)
        _, text, source, line, was_counted = result
        text = c_text(text)
        self.last_was_counted = was_counted is True
        if source is not None and line is not None:
            text += b" script: %b, on %b:%d." % (name, source, line)
        return ErrorReply(text)


def _c_int(number: float | None) -> int:
    """A number that C takes as an int; what is none is 0."""
    if number is None:
        return 0
    whole = int(number) if isfinite(number) else _INT_MIN
    return whole if _INT_MIN <= whole < -_INT_MIN else _INT_MIN


def _is_text(word: Any) -> bool:
    return type(word) in (bytes, int, float)


def _refuse(*_words: Any) -> Any:
    raise AttributeError
