"""Which form of the hot path runs: compiled, or interpreted as any Python.

What serves a request can be compiled with Cython: the same .py files, a .pxd file beside each that says what
C types they have, and a few .pyx files for what is pure mechanism (setup.py has the list). The compiled
modules lie in `starling/compiled/` and are taken in place of the .py files of the same names, all or none:
they know each other's layout in memory. They are taken only when they were made from the very files that are
here, so whoever changes a Python file sees the change at once.
"""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Sequence
from hashlib import sha256
from importlib.abc import MetaPathFinder
from importlib.machinery import EXTENSION_SUFFIXES, ExtensionFileLoader, ModuleSpec
from importlib.util import spec_from_file_location
from pathlib import Path
from types import ModuleType

PACKAGE = Path(__file__).parent
COMPILED = PACKAGE / "compiled"
MANIFEST = f"sources{EXTENSION_SUFFIXES[0]}.json"
"""What each compiled module was made from; one for each version of Python."""

VARIABLE = "STARLING_HOT_PATH"
"""In the environment: `interpreted` leaves the compiled form aside."""


class CompiledFinder(MetaPathFinder):
    """Finds compiled modules before their .py files are looked for."""

    def __init__(self, names: Sequence[str]) -> None:
        self._files = {name: str(COMPILED / (name + EXTENSION_SUFFIXES[0])) for name in names}

    def find_spec(
        self, fullname: str, _path: Sequence[str] | None, _target: ModuleType | None = None
    ) -> ModuleSpec | None:
        file = self._files.get(fullname)
        if file is None:
            return None
        return spec_from_file_location(fullname, file, loader=ExtensionFileLoader(fullname, file))


def digest(sources: Sequence[str]) -> str:
    """Of files, named from the package's folder."""
    found = sha256()
    for name in sources:
        found.update((PACKAGE / name).read_bytes())
    return found.hexdigest()


def use_compiled() -> bool:
    """Has the compiled form imported from now on; whether there is one, and it may be used."""
    if os.environ.get(VARIABLE) == "interpreted":
        return False
    try:
        made = json.loads((COMPILED / MANIFEST).read_text())
        is_current: bool = digest(made["sources"]) == made["digest"]
    except OSError:
        return False
    if is_current:
        sys.meta_path.insert(0, CompiledFinder(made["modules"]))
    return is_current


def is_outdated() -> bool:
    """Whether there is a compiled form that is not used only because it was made from other sources."""
    return not IS_COMPILED and os.environ.get(VARIABLE) != "interpreted" and (COMPILED / MANIFEST).exists()


IS_COMPILED = use_compiled()
FORM = "compiled" if IS_COMPILED else "interpreted"
