"""What a node has of scripts: those that clients have loaded, the libraries of functions, and the one that
runs."""

from __future__ import annotations

from starling.cluster.scripting.libraries import Libraries
from starling.cluster.scripting.runtime import Calls, Runtime
from starling.cluster.scripting.scripts import Scripts
from starling.cluster.scripting.shebang import ShebangError, script_flags


class RunningScript:
    """A script or function that runs for a client. `name` is as errors have it, `argv` the client's request.

    `may_not_write` refuses every write, `is_full` those that need memory (until there was one: a script is
    not stopped in its middle). `is_busy`: for longer than busy-reply-threshold, so that others are told.
    `killed` is why it has to end. `slot` is that of all keys so far, in cluster mode, or -1.
    """

    def __init__(
        self,
        name: bytes,
        argv: list[bytes],
        began_ns: int,
        *,
        is_function: bool,
        may_not_write: bool,
        is_full: bool,
        may_cross_slots: bool,
        slot: int,
    ) -> None:
        self.name = name
        self.argv = argv
        self.began_ns = began_ns
        self.is_function = is_function
        self.may_not_write = may_not_write
        self.is_full = is_full
        self.may_cross_slots = may_cross_slots
        self.has_written = False
        self.slot = slot
        self.is_busy = False
        self.killed: bytes | None = None


class Scripting:
    """`calls` carries out the commands of scripts. `running` is None while there is no script. `is_suspended`:
    it has given way to the event loop, and its request is half done, so that nobody else may touch the
    data."""

    def __init__(self, calls: Calls) -> None:
        self.calls = calls
        self._runtime: Runtime | None = None
        self.scripts = Scripts(self.runtime)
        self.libraries = Libraries(self.runtime)
        self.running: RunningScript | None = None
        self.is_suspended = False

    @property
    def is_busy(self) -> bool:
        """Whether clients are told of the script that runs, and do not just wait for its end."""
        return self.running is not None and self.running.is_busy

    def declared_flags(self, command: str, which: bytes) -> frozenset[str] | None:
        """What the script or function says of itself that a request is to run: `which` is the request's first
        argument. None where nothing is known of it beforehand."""
        if command.startswith("fcall"):
            function = self.libraries.function(which.decode("latin-1"))
            return None if function is None else function.flags
        script = self.scripts.find(which) if command.startswith("evalsha") else self.scripts.known(which)
        if script is not None:
            return script.flags
        try:
            return None if command.startswith("evalsha") else script_flags(which)
        except ShebangError:
            return None

    @property
    def allocated_bytes(self) -> int:
        """What the C library has handed out for Lua: a quarter more than Lua counts, as its objects are
        small."""
        return self._runtime.memory_bytes * 5 // 4 if self._runtime is not None else 0

    def schedule_gc(self) -> None:
        """Scripts or functions have been: what they took is to be given back."""
        if self._runtime is not None:
            self._runtime.leaves_garbage = True

    def collect(self) -> bool:
        """Has Lua give back some of what scripts have left; whether there is more."""
        return self._runtime is not None and self._runtime.collect()

    def info_fields(self) -> dict[str, int]:
        """What INFO memory tells of it. Scripts and functions share one runtime, which is counted as that of
        EVAL."""
        lua_bytes = self._runtime.memory_bytes if self._runtime is not None else 0
        functions = sum(len(library.functions) for library in self.libraries.by_name.values())
        code_bytes = sum(map(len, self.libraries.codes()))
        return {
            "used_memory_lua": lua_bytes,
            "used_memory_vm_eval": lua_bytes,
            "used_memory_scripts_eval": self.scripts.text_bytes,
            "number_of_cached_scripts": self.scripts.count,
            "number_of_functions": functions,
            "number_of_libraries": len(self.libraries.by_name),
            "used_memory_vm_functions": 0,
            "used_memory_vm_total": lua_bytes,
            "used_memory_functions": code_bytes,
            "used_memory_scripts": self.scripts.text_bytes + code_bytes,
        }

    def runtime(self) -> Runtime:
        """Lua's, made when it is first needed."""
        if self._runtime is None:
            self._runtime = Runtime(self.calls)
        return self._runtime


def busy_error(running: RunningScript) -> bytes:
    """What clients hear that ask for something else while a script runs for long."""
    kind = b"FUNCTION" if running.is_function else b"SCRIPT"
    return b"BUSY Redis is busy running a script. You can only call %b KILL or SHUTDOWN NOSAVE." % kind
