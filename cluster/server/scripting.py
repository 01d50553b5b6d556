"""A node's scripting state: the script cache, the function libraries and the script that is running."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

from starling.cluster.scripting.libraries import Libraries
from starling.cluster.scripting.runtime import Calls, Runtime, Script
from starling.cluster.scripting.scripts import Scripts
from starling.cluster.scripting.shebang import ShebangError, script_flags
from starling.cluster.spec.options import ServerOptions
from starling.cluster.spec.version import REDIS_VERSIONS
from starling.protocol.resp.types import Reply

if TYPE_CHECKING:
    from starling.cluster.server.context import Context


class ScriptRunner(Calls, Protocol):
    """The part of the engine that runs scripts and executes their commands."""

    def run_lua(
        self,
        ctx: Context,
        script: Script,
        name: bytes,
        flags: frozenset[str] | None,
        key_count: int,
        is_function: bool,
        reads_only: bool,
    ) -> Reply:
        """Runs a Lua script or function with the keys and arguments of the current EVAL or FCALL request.
        Raises CommandError if its declared `flags`, such as "no-cluster", forbid running it here.
        """

    def freeze(self) -> None:
        """Hides later changes of the node's state from the running request's scripts, if it has any."""


class RunningScript:
    """The state of the script or function that is currently running.

    - `name` identifies the script in error messages, and `argv` is the client's request.
    - If `is_read_only` is set, the script's writes are rejected.
    - If `is_oom` is set, commands that need memory are rejected. This ends with the script's first write, so
      that its work is not left half done.
    - `is_busy` is set after `busy-reply-threshold`, when other clients start to get BUSY errors.
    - `time_calls` counts its calls of TIME.
    - `killed` is the error message with which the script must stop, if any.
    - `slot` is the hash slot of all keys accessed so far in cluster mode, or -1.
    """

    def __init__(self) -> None:
        self.reset(b"", [], is_function=False)

    def reset(self, name: bytes, argv: list[bytes], is_function: bool) -> None:
        """Prepares the object for the next script, which is cheaper than creating one."""
        self.name = name
        self.argv = argv
        self.is_function = is_function
        self.began_ns = 0
        self.is_read_only = False
        self.is_oom = False
        self.may_cross_slots = True
        self.has_written = False
        self.slot = -1
        self.is_busy = False
        self.time_calls = 0
        self.killed: bytes | None = None


class Scripting:
    """Owns a node's Lua runtime, script cache and function libraries.

    `calls` executes the commands that scripts call. `running` is the current script, or None. `is_suspended`
    is true while that script has yielded to the event loop; nothing else may access the data then.
    `allows_noscript` is set by DEBUG SET-DISABLE-DENY-SCRIPTS.
    """

    def __init__(self, calls: ScriptRunner, options: ServerOptions) -> None:
        self.calls = calls
        self._options = options
        self.run_lua = calls.run_lua  # bound once, not per request
        self._runtime: Runtime | None = None
        self.scripts = Scripts(self.runtime)
        self.libraries = Libraries(self.runtime)
        self.lua_functions = self.libraries.lua_functions
        self.running: RunningScript | None = None
        self.is_suspended = False
        self.allows_noscript = False

    @property
    def is_busy(self) -> bool:
        """Whether other clients get a BUSY error instead of waiting for the running script."""
        return self.running is not None and self.running.is_busy

    def is_brief(self, command: str, argv: list[bytes]) -> bool:
        """Returns whether a request runs a loaded Lua script or function that needs no time slices."""
        if command in ("evalsha", "evalsha_ro"):
            script = self.scripts.find(argv[1])
        elif command in ("fcall", "fcall_ro"):
            function = self.lua_functions.get(argv[1])
            return function is not None and function.callback.is_brief
        else:
            script = self.scripts.find_by_source(argv[1]) if command in ("eval", "eval_ro") else None
        return script is not None and script.script.is_brief

    def declared_flags(self, command: str, script_ref: bytes) -> frozenset[str] | None:
        """Returns the flags declared by the script or function that a request will run, or None if there are
        none.

        `script_ref` is the request's first argument: a script's text, its SHA-1 or a function name.
        """
        if command.startswith("fcall"):
            function = self.libraries.function(script_ref.decode("latin-1"))
            return None if function is None else function.flags
        script = (
            self.scripts.find(script_ref)
            if command.startswith("evalsha")
            else self.scripts.find_by_source(script_ref)
        )
        if script is not None:
            return script.flags
        try:
            return None if command.startswith("evalsha") else script_flags(script_ref)
        except ShebangError:
            return None

    @property
    def allocated_bytes(self) -> int:
        """Estimates malloc's bytes for Lua: 25% more than Lua reports, because its objects are small."""
        return self._runtime.memory_bytes * 5 // 4 if self._runtime is not None else 0

    def schedule_gc(self) -> None:
        """Schedules Lua garbage collection after scripts or functions have been deleted."""
        if self._runtime is not None:
            self._runtime.has_garbage = True

    def collect(self) -> bool:
        """Runs one step of Lua garbage collection. Returns whether more steps are needed."""
        return self._runtime is not None and self._runtime.collect()

    def info_fields(self) -> dict[str, int]:
        """Returns the scripting fields of INFO memory. Unlike in Redis, scripts and functions share one Lua
        runtime, whose memory is all reported as `used_memory_vm_eval`.
        """
        lua_bytes = self._runtime.memory_bytes if self._runtime is not None else 0
        libraries, functions, code_bytes = self.libraries.by_name, 0, 0
        text_bytes = self.scripts.text_bytes
        for library in libraries.values():
            functions, code_bytes = functions + len(library.functions), code_bytes + len(library.code)
        return {
            "used_memory_lua": lua_bytes,
            "used_memory_vm_eval": lua_bytes,
            "used_memory_scripts_eval": text_bytes,
            "number_of_cached_scripts": self.scripts.count,
            "number_of_functions": functions,
            "number_of_libraries": len(libraries),
            "used_memory_vm_functions": 0,
            "used_memory_vm_total": lua_bytes,
            "used_memory_functions": code_bytes,
            "used_memory_scripts": text_bytes + code_bytes,
        }

    def runtime(self) -> Runtime:
        """Returns the Lua runtime, creating it on first use."""
        if self._runtime is None:
            self._runtime = Runtime(self.calls)
            self.options_changed()
        return self._runtime

    def options_changed(self) -> None:
        if self._runtime is not None:
            self._runtime.report_version(REDIS_VERSIONS[self._options.reported_redis_version])


def busy_error(running: RunningScript) -> bytes:
    """Returns the BUSY error that other clients get while a slow script is running."""
    kind = b"FUNCTION" if running.is_function else b"SCRIPT"
    return b"BUSY Redis is busy running a script. You can only call %b KILL or SHUTDOWN NOSAVE." % kind
