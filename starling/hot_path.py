"""Selects the compiled build or the pure-Python build of the request path.

Cython compiles the modules that have a .pxd or .pyx file into `starling/compiled/`. An import hook loads
either all of them or none, because they depend on each other's memory layout. They are used only if they were
built from the current sources, so an edit to a Python file takes effect immediately.
"""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Sequence
from hashlib import sha256
from importlib.machinery import EXTENSION_SUFFIXES, ExtensionFileLoader, ModuleSpec
from importlib.util import spec_from_file_location
from pathlib import Path
from types import ModuleType

PACKAGE = Path(__file__).parent
FOLDERS = ("protocol", "cluster", "tools")
LACKS_LINKS = not all((PACKAGE / name / "__init__.py").exists() for name in FOLDERS)
"""In a source tree, FOLDERS are beside the package, which has symbolic links to them. A zip archive or Git's
core.symlinks=false drops those links or turns them into text files.
"""

VARIABLE = "STARLING_HOT_PATH"
"""Setting this environment variable to `interpreted` selects the pure-Python build, and `sanitized` selects
the build of `make test-sanitizers`.
"""

IS_SANITIZED = os.environ.get(VARIABLE) == "sanitized"
COMPILED = PACKAGE.parent / "build" / "sanitized" if IS_SANITIZED else PACKAGE / "compiled"
LIBRARY = f"modules{EXTENSION_SUFFIXES[0]}"
"""Holds all compiled modules, which then share pages and symbol tables. Each Python version has its own."""
MANIFEST = f"sources{EXTENSION_SUFFIXES[0]}.json"
"""Lists the compiled modules and the digest of their sources."""


def entry_point(name: str) -> str:
    """Returns what follows `PyInit_` in the name of the C function that creates a module."""
    return name.replace(".", "_")


class LibraryLoader(ExtensionFileLoader):
    """Loads a module from LIBRARY. Python finds a module's entry point by the last part of its name, which is
    not unique there.
    """

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        alias = ModuleSpec(f"{spec.parent}.{entry_point(spec.name)}", self, origin=spec.origin)
        module = super().create_module(alias)
        module.__name__ = spec.name
        return module


class CompiledFinder:
    """Import hook that prefers a compiled module to its .py file. It has no base class, because importing
    importlib.abc would load the tempfile module and three compression libraries.
    """

    def __init__(self, names: Sequence[str]) -> None:
        self._names = frozenset(names)
        self._file = str(COMPILED / LIBRARY)

    def find_spec(
        self, fullname: str, _path: Sequence[str] | None, _target: ModuleType | None = None
    ) -> ModuleSpec | None:
        if fullname not in self._names:
            return None
        # The stubs still ask for load_module(), which Python has removed.
        loader = LibraryLoader(fullname, self._file)
        return spec_from_file_location(fullname, self._file, loader=loader)  # type: ignore[arg-type]


def digest(sources: Sequence[str]) -> str:
    """Returns the SHA-256 of the files, whose paths are relative to the package."""
    folder = PACKAGE.parent if LACKS_LINKS else PACKAGE
    checksum = sha256()
    for name in sources:
        with open(f"{folder}/{name}", "rb", buffering=0) as file:  # noqa: PTH123 - pathlib doubles the time
            checksum.update(file.read())
    return checksum.hexdigest()


def use_compiled() -> bool:
    """Installs the import hook if an up-to-date compiled build is enabled. Returns whether it did."""
    if os.environ.get(VARIABLE) == "interpreted":
        return False
    try:
        manifest = json.loads((COMPILED / MANIFEST).read_text())
        is_current: bool = digest(manifest["sources"]) == manifest["digest"]
    except OSError:
        return False
    if is_current:
        sys.meta_path.insert(0, CompiledFinder(manifest["modules"]))
    return is_current


def is_outdated() -> bool:
    """Returns whether a compiled build exists but is unused because its sources have changed."""
    return not IS_COMPILED and os.environ.get(VARIABLE) != "interpreted" and (COMPILED / MANIFEST).exists()


IS_COMPILED = use_compiled()
FORM = "compiled" if IS_COMPILED else "interpreted"
