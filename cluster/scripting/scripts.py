"""The script cache, filled by EVAL and SCRIPT LOAD and keyed by SHA-1. It is neither persisted nor
replicated.

An application that builds its scripts from data would fill the cache without end. So only the most recently
used scripts of EVAL are kept; a client that calls an evicted one with EVALSHA gets NOSCRIPT and sends it
again. Scripts from SCRIPT LOAD stay until SCRIPT FLUSH, because a client may rely on them in a transaction.
"""

from __future__ import annotations

import hashlib
from collections import OrderedDict
from collections.abc import Callable

from starling.cluster.scripting.runtime import CompileError, Runtime, Script
from starling.cluster.scripting.shebang import ShebangError, script_flags

EVAL_SCRIPTS_MAX = 500


class ScriptError(Exception):
    """A script cannot be loaded. The message is Redis's error text."""


class CachedScript:
    """A compiled script. `name` is the SHA-1 of its source, and `flags` is None if it has no shebang line."""

    __slots__ = ("flags", "name", "script", "text")

    def __init__(self, name: bytes, text: bytes, script: Script, flags: frozenset[str] | None) -> None:
        self.name = name
        self.text = text
        self.script = script
        self.flags = flags


class Scripts:
    """A node's script cache. `runtime` returns the Lua runtime, creating it on first use."""

    def __init__(self, runtime: Callable[[], Runtime]) -> None:
        self._runtime = runtime
        self._by_name: dict[bytes, CachedScript] = {}
        self._by_text: dict[bytes, CachedScript] = {}
        self._evictable: OrderedDict[bytes, bytes] = OrderedDict()
        """The source of each script that only EVAL has loaded, by SHA-1, least recently used first."""
        self._last: CachedScript | None = None

    def load(self, text: bytes, *, evictable: bool = False) -> CachedScript:
        """Returns the cached script for this source, compiling it first if needed. Raises ScriptError.

        A script can be evicted only if every load of it was `evictable`.
        """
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
            found = self._by_text[text] = self._by_name[name] = CachedScript(name, text, script, flags)
            if evictable:
                self._evictable[name] = text
        elif not evictable:
            self._evictable.pop(found.name, None)
        return found

    def touch(self, script: CachedScript) -> None:
        """Marks a script as the most recently used."""
        if script.name in self._evictable:
            self._evictable.move_to_end(script.name)

    def is_evictable(self, script: CachedScript) -> bool:
        return script.name in self._evictable

    def evict(self) -> int:
        """Drops the least recently used scripts of EVAL beyond the limit, and returns how many."""
        count = max(0, len(self._evictable) - EVAL_SCRIPTS_MAX)
        for _ in range(count):
            name, text = self._evictable.popitem(last=False)
            del self._by_name[name], self._by_text[text]
            self._last = None
        return count

    def find_by_source(self, text: bytes) -> CachedScript | None:
        """Returns the cached script for this source, or None."""
        return self._by_text.get(text)

    def find(self, name: bytes) -> CachedScript | None:
        """Returns the cached script with this SHA-1, ignoring case, or None."""
        if self._last is None or self._last.name != name:  # Comparing is cheaper than hashing.
            self._last = self._by_name.get(name) or self._by_name.get(name.lower())
        return self._last

    def flush(self) -> None:
        """Empties the cache, for SCRIPT FLUSH."""
        self._by_name.clear()
        self._by_text.clear()
        self._evictable.clear()
        self._last = None

    @property
    def count(self) -> int:
        return len(self._by_name)

    @property
    def text_bytes(self) -> int:
        """The total size of the cached scripts' source code."""
        total = 0
        for text in self._by_text:
            total += len(text)
        return total
