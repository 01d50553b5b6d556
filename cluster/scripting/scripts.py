"""The script cache, filled by EVAL and SCRIPT LOAD and keyed by SHA-1. It is neither persisted nor
replicated.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable
from dataclasses import dataclass

from starling.cluster.scripting.runtime import CompileError, Runtime, Script
from starling.cluster.scripting.shebang import ShebangError, script_flags


class ScriptError(Exception):
    """A script cannot be loaded. The message is Redis's error text."""


@dataclass(frozen=True, slots=True)
class CachedScript:
    """A compiled script. `name` is the SHA-1 of its source, and `flags` is None if it has no shebang line."""

    name: bytes
    text_bytes: int
    script: Script
    flags: frozenset[str] | None


class Scripts:
    """The script cache of a node. The `runtime` callback returns the Lua runtime, creating it on first
    use.
    """

    def __init__(self, runtime: Callable[[], Runtime]) -> None:
        self._runtime = runtime
        self._by_name: dict[bytes, CachedScript] = {}
        self._by_text: dict[bytes, CachedScript] = {}

    def load(self, text: bytes) -> CachedScript:
        """Returns the cached script for this source, compiling it first if needed. Raises ScriptError."""
        found = self._by_text.get(text)
        if found is None:
            try:
                flags = script_flags(text)
                script = self._runtime().compile(text)
            except ShebangError as error:
                raise ScriptError(str(error)) from error
            except CompileError as error:
                raise ScriptError(f"ERR Error compiling script (new function): {error}") from error
            name = hashlib.sha1(text).hexdigest().encode()
            found = self._by_text[text] = self._by_name[name] = CachedScript(name, len(text), script, flags)
        return found

    def find_by_source(self, text: bytes) -> CachedScript | None:
        """Returns the cached script for this source, or None."""
        return self._by_text.get(text)

    def find(self, name: bytes) -> CachedScript | None:
        """Returns the cached script with this SHA-1, ignoring case, or None."""
        return self._by_name.get(name) or self._by_name.get(name.lower())

    def flush(self) -> None:
        """Empties the cache, for SCRIPT FLUSH."""
        self._by_name.clear()
        self._by_text.clear()

    @property
    def count(self) -> int:
        return len(self._by_name)

    @property
    def text_bytes(self) -> int:
        """The total size of the cached scripts' source code."""
        return sum(script.text_bytes for script in self._by_name.values())
