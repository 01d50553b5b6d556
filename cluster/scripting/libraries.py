"""Function libraries. FUNCTION LOAD compiles a library, whose code registers the functions that FCALL runs.

Libraries are part of the dataset: their code is persisted and replicated.

Source: https://redis.io/docs/latest/develop/programmability/functions-intro/
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, replace
from typing import Any, Final

from lupa.lua51 import lua_type

from starling.cluster.scripting.runtime import CompileError, Runtime
from starling.cluster.scripting.shebang import FLAGS, ShebangError, check_name, library_name
from starling.cluster.scripting.values import number_text

_REGISTER = "redis.register_function"
_FLAGS = tuple(flag.encode() for flag in FLAGS)


class LibraryError(Exception):
    """A library cannot be loaded. The message is Redis's error text."""


@dataclass(frozen=True, slots=True)
class Function:
    """A function that FCALL can run. `callback` is a Script, or a Python callable if `in_python` is set."""

    name: str
    callback: Any
    description: bytes | None = None
    flags: frozenset[str] = frozenset()
    in_python: bool = False


@dataclass(frozen=True, slots=True)
class Library:
    """A loaded library. `functions` is in registration order and keyed by lowercase name, since function
    names (unlike library names) are case-insensitive.
    """

    name: str
    code: bytes
    functions: dict[str, Function] = field(default_factory=dict)
    engine: bytes = b"LUA"


PYTHON_LIBRARIES: Final[dict[str, Library]] = {}
"""The FCALL function libraries written in Python, by name. They come from files named by the `load-library`
directive, and are neither persisted nor replicated.
"""


class Libraries:
    """A node's function libraries. `runtime` returns the Lua runtime, creating it on first use."""

    def __init__(self, runtime: Callable[[], Runtime]) -> None:
        self._runtime = runtime
        self.lua_functions: dict[bytes, Function] = {}
        """The Lua functions by their exact names. FCALL looks here first, because function() is slower."""
        self.by_name = {}
        self.shared_codes: frozenset[bytes] = frozenset()

    @property
    def by_name(self) -> dict[str, Library]:
        """The Lua libraries. To change them, assign a new dict, which also updates `lua_functions`."""
        return self._by_name

    @by_name.setter
    def by_name(self, libraries: dict[str, Library]) -> None:
        self._by_name = libraries
        self.lua_functions.clear()
        for library in libraries.values():
            for function in library.functions.values():
                self.lua_functions.setdefault(function.name.encode("latin-1"), function)

    def delete(self, name: str) -> bool:
        """Deletes a Lua library, and returns whether it existed."""
        existed = name in self.by_name
        self.by_name = {each: library for each, library in self.by_name.items() if each != name}
        return existed

    def function(self, name: str) -> Function | None:
        """Returns the function with this name in any library, ignoring case, or None."""
        name = name.lower()
        for library in self.everything():
            if name in library.functions:
                return library.functions[name]
        return None

    def everything(self) -> list[Library]:
        """Returns all libraries, both Lua and Python."""
        return [*self.by_name.values(), *PYTHON_LIBRARIES.values()]

    def codes(self) -> list[bytes]:
        """Returns the source code of all Lua libraries, from which restore() can recreate them."""
        return [library.code for library in self.by_name.values()]

    def has_unshared(self) -> bool:
        """Whether there is a Lua library that the cluster's shared state would not bring back."""
        return not self.shared_codes.issuperset(self.codes())

    def load(self, code: bytes, *, replaces: bool) -> str:
        """Compiles and adds a library, and returns its name. With `replaces`, it may replace a library of the
        same name. Raises LibraryError without changing anything.
        """
        name = _name(code)
        if _is_taken(name, self.by_name, replaces=replaces):
            raise LibraryError(f"ERR Library '{name}' already exists")
        self.add([self.compile(code)], replaces=replaces)
        return name

    def add(self, libraries: list[Library], *, replaces: bool, flushes: bool = False) -> None:
        """Adds compiled libraries atomically: if a library or function name is taken, raises LibraryError and
        adds none. `replaces` allows replacing libraries of the same name, and `flushes` drops all existing
        Lua libraries first.
        """
        kept = {} if flushes else dict(self.by_name)
        for library in libraries:
            if _is_taken(library.name, kept, replaces=replaces):
                raise LibraryError(f"ERR Library {library.name} already exists")
            kept.pop(library.name, None)
            others = (*kept.values(), *PYTHON_LIBRARIES.values())
            names = {name for each in others for name in each.functions}
            for name, function in library.functions.items():
                if name in names:
                    raise LibraryError(f"ERR Function {function.name} already exists")
            kept[library.name] = library
        self.by_name = kept

    def restore(self, codes: list[bytes]) -> list[str]:
        """Replaces all Lua libraries with those from a snapshot, and returns the errors of any that fail to
        load.

        Such a library has no functions, but its code is kept because it is part of the dataset.
        """
        self.by_name, reasons = {}, []
        for index, code in enumerate(codes):
            try:
                self.load(code, replaces=True)
            except LibraryError as error:
                reasons.append(str(error))
                self.by_name |= {f" {index}": Library("", code)}
        return reasons

    def compile(self, code: bytes) -> Library:
        """Runs a library's code and returns it with its functions, not yet installed. Raises LibraryError."""
        library = Library(_name(code), code)
        try:
            script = self._runtime().compile(code, is_library=True)
        except CompileError as error:
            raise LibraryError(f"ERR Error compiling function: {error}") from error

        def register(*args: Any) -> bytes | None:
            try:
                function = _function(*args)
                name = function.name.lower()
                if name in library.functions:
                    raise ShebangError("ERR Function already exists in the library")
            except ShebangError as error:
                return str(error).encode("latin-1")
            library.functions[name] = function
            return None

        reason = self._runtime().load_library(script, register)
        if reason:
            raise LibraryError(f"ERR Error registering functions: {reason}")
        if not library.functions:
            raise LibraryError("ERR No functions registered")
        for name, function in library.functions.items():
            library.functions[name] = replace(function, callback=self._runtime().script(function.callback))
        return library


def _is_taken(name: str, libraries: dict[str, Library], *, replaces: bool) -> bool:
    """Returns whether a Python library has this name, or a Lua library does and `replaces` is false."""
    return name in PYTHON_LIBRARIES or (name in libraries and not replaces)


def _name(code: bytes) -> str:
    try:
        return library_name(code)
    except ShebangError as error:
        raise LibraryError(str(error)) from error


def _function(count: int, first: Any = None, callback: Any = None, *_more: Any) -> Function:
    """Parses redis.register_function()'s name and callback, or its one table. Raises ShebangError."""
    if not 1 <= count <= 2:
        raise ShebangError(f"ERR wrong number of arguments to {_REGISTER}")
    if count == 2:
        name = _text(first)
        if name is None:
            raise ShebangError(f"ERR first argument to {_REGISTER} must be a string")
        if lua_type(callback) != "function":
            raise ShebangError(f"ERR second argument to {_REGISTER} must be a function")
        return _checked(Function(name.decode("latin-1"), callback))
    if lua_type(first) != "table":
        raise ShebangError(
            f"ERR calling {_REGISTER} with a single argument is only applicable to Lua table (representing "
            "named arguments)."
        )
    return _named(first.items())


def _named(arguments: Iterable[tuple[Any, Any]]) -> Function:
    """Parses redis.register_function()'s named arguments, reporting the first invalid one in the table."""
    name = callback = description = None
    flags: frozenset[str] = frozenset()
    for key, value in arguments:
        argument_name = _text(key)
        if argument_name is None:
            raise ShebangError(f"ERR named argument key given to {_REGISTER} is not a string")
        match argument_name.lower():
            case b"function_name":
                if (name := _text(value)) is None:
                    raise ShebangError(f"ERR function_name argument given to {_REGISTER} must be a string")
            case b"description":
                if (description := _text(value)) is None:
                    raise ShebangError(f"ERR description argument given to {_REGISTER} must be a string")
            case b"callback":
                if lua_type(callback := value) != "function":
                    raise ShebangError(f"ERR callback argument given to {_REGISTER} must be a function")
            case b"flags":
                flags = _flags(value)
            case _:
                raise ShebangError(f"ERR unknown argument given to {_REGISTER}")
    if name is None:
        raise ShebangError(f"ERR {_REGISTER} must get a function name argument")
    if callback is None:
        raise ShebangError(f"ERR {_REGISTER} must get a callback argument")
    return _checked(Function(name.decode("latin-1"), callback, description, flags))


def _flags(table: Any) -> frozenset[str]:
    if lua_type(table) != "table":
        raise ShebangError(f"ERR flags argument to {_REGISTER} must be a table representing function flags")
    items = dict(table.items())
    flags: list[str] = []
    while (flag := items.get(len(flags) + 1)) is not None:
        if flag not in _FLAGS:
            raise ShebangError("ERR unknown flag given")
        flags.append(flag.decode())
    return frozenset(flags)


def _text(value: Any) -> bytes | None:
    """Converts a Lua string or number to bytes, as Lua's coercion does. Returns None for other types."""
    if type(value) is int or type(value) is float:
        return number_text(value)
    return value if type(value) is bytes else None


def _checked(function: Function) -> Function:
    check_name(function.name)
    return function
