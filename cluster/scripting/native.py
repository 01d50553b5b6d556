"""Fast paths in C for the functions that Starling writes in Lua. Only the compiled build has them.

`native.accelerate(library, name, ...)` replaces a library's functions with C functions, which can use the
further arguments. Each handles valid input of the common kinds, and calls the Lua function that it replaced
for anything else. Every error message and rare case is therefore written once, in Lua.
"""

from __future__ import annotations

from typing import Any

from lupa.lua51 import LuaRuntime


def native_functions(lua: LuaRuntime, _calls: object) -> Any:
    """Returns the Lua table `native`. The caller must set its `hook`, which long work calls."""
    return lua.table()
