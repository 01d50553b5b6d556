"""Checks that a module's .py, .pxd and .pyx files agree in names and signatures. `make lint` runs this.

It only reads the sources and does not import Starling, so it can run during `make compiled`.

- Each class and function in a .pxd file is defined, with the same bases, parameter names and optional
  parameters.
- A `cdef class` or one of its bases declares every attribute that its methods assign on `self`.
- A .pyx file has the public functions of its .py counterpart, the public members of the classes in both, and
  all names that other modules import at their top level. INTENDED_DIFFERENCES lists the exceptions.
- No module imports a `cdef` function or variable with a Python `import`.
- No uncompiled module passes a `cdef` method as a callback.
"""

from __future__ import annotations

import gc
import re
import sys
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from functools import cache
from pathlib import Path

from Cython.Compiler.Errors import CompileError

from tests.lint.outlines import Outline, read_outline

FOLDERS = ("protocol", "cluster", "tools")

INTENDED_DIFFERENCES = {
    # Only the pure-Python build uses these.
    "CollectionView.kind_number",
    "KeyEntry.__init__",
    "KeyEntry.held",
    "MemberTable.payloads",
    "PendingEntry.__init__",
    "ReplyBuilder.__init__",
    "Slot.heap",
    # The .py file sets it to None, which __eq__ implies.
    "CollectionView.__hash__",
}

_IMPORT = re.compile(r"\nfrom starling\.(\S+) import (\([^)]*|[^#\n]*)")
"""Matches a top-level import. Parsing every module for these would be slow."""

_NAME = re.compile(r"(?:(?<=def )|(?<=self\.)(?=\w+(?::| =|,))|(?<=\n    )(?=\w+(?::| =)))\w+")
"""Matches the name of a function or an attribute where it is defined."""
_REFERENCE = re.compile(r"\.(\w+)\b(?!\()")


class Sources:
    """A source tree. All paths but `root` are relative to it."""

    def __init__(self, root: Path) -> None:
        found = (path for name in FOLDERS for path in (root / name).rglob("[!.]*"))
        self._paths = {path.relative_to(root) for path in found if path.suffix in (".py", ".pxd", ".pyx")}
        self._read = cache(lambda path: read_outline(root / path))
        self._texts = {path: (root / path).read_text(encoding="utf-8") for path in self._paths}
        self._imported = defaultdict(dict)
        for path in self._paths:
            if path == self._compiled_source(path):
                for module, names in _IMPORT.findall("\n" + self._texts[path]):
                    self._imported[module].update(dict.fromkeys(re.findall(r"\w+", names), path))

    def mismatches(self) -> Iterator[str]:
        compiled = {path.with_suffix(".py") for path in self._paths if path.suffix in (".pxd", ".pyx")}
        for py in sorted(compiled):
            pxd, source = py.with_suffix(".pxd"), self._compiled_source(py)
            yield from _unimplemented(pxd, self._members(pxd), source, self._members(source))
            yield from self._undeclared_attributes(source)
            yield from self._hidden_imports(source)
            if source != py:
                yield from self._differences(py, source)
        yield from self._hidden_references(compiled)

    def _compiled_source(self, path: Path) -> Path:
        return path.with_suffix(".pyx" if path.with_suffix(".pyx") in self._paths else ".py")

    def _members(self, path: Path) -> dict[str, Outline]:
        return self._read(path).members if path in self._paths else {}

    def _lineage(self, path: Path, name: str) -> Iterator[Outline]:
        """Yields the definition and the declaration of a name in the compiled build, then its bases'."""
        files = (self._compiled_source(path), path.with_suffix(".pxd"))
        found = [self._members(each)[name] for each in files if name in self._members(each)]
        yield from (each for each in found if each.kind != "import")
        for each in found[:1]:
            if each.kind == "class":
                for base in each.signature:
                    yield from self._lineage(path, base)
            elif each.origin.startswith("starling.") and each.origin.count(".") > 1:
                _, *module, original = each.origin.split(".")
                yield from self._lineage(Path(*module), original)

    def _undeclared_attributes(self, source: Path) -> Iterator[str]:
        """Cython accepts such an assignment, which then raises AttributeError."""
        for name, defined in self._members(source).items():
            if self._members(source.with_suffix(".pxd")).get(name, defined).is_cdef_class:
                known = {member for each in self._lineage(source, name) for member in each.settable()}
                for attribute, line in defined.assigned.items():
                    if not known & {attribute, "__dict__"}:
                        yield f"{source}:{line}: cdef class {name} does not declare {attribute}"

    def _hidden_imports(self, source: Path) -> Iterator[str]:
        """Such an import raises ImportError in the compiled build. visibility.py checks classes' members."""
        for path in dict.fromkeys((source.with_suffix(".pxd"), source)):
            for name, each in self._members(path).items():
                importer = self._imported[_module(source)].get(name)
                if importer and each.visibility == "private":
                    yield f"{path}:{each.line}: {name} exists only in C, but {importer} imports it"

    def _hidden_references(self, compiled: set[Path]) -> Iterator[str]:
        """mypy shows visibility.py no method that is passed as a callback. So such a method is found by
        its name, if only C functions have that name.
        """
        names = Counter(
            name for path, text in self._texts.items() if path.suffix == ".py" for name in _NAME.findall(text)
        )
        names.update({path.stem for path in self._paths})  # An import has a dot before the module's name.
        hidden = Counter(
            name
            for py in compiled
            for top in [self._members(py.with_suffix(".pxd"))]
            for members in (top, *(each.members for each in top.values()))
            for name, each in members.items()
            if each.kind == "function" and each.visibility == "private"
        )
        only_in_c = {name for name, count in hidden.items() if 0 < names[name] <= count}
        for path in sorted(self._paths - compiled):
            if path.suffix == ".py":
                for name in sorted(only_in_c.intersection(_REFERENCE.findall(self._texts[path]))):
                    yield f"{path}: {name} exists only in C, but this module is not compiled"

    def _differences(self, py: Path, pyx: Path) -> Iterator[str]:
        """The .pyx file may offer more, because mypy keeps Python code to what the .py file has."""
        imported = self._imported[_module(py)]
        compiled = self._members(pyx.with_suffix(".pxd")) | self._members(pyx)
        for name, pure in self._members(py).items():
            if name not in imported and (_is_private(name) or pure.kind not in ("class", "function")):
                continue
            if pure.kind == "class" and name in compiled:
                offered = _interface(self._lineage(pyx, name))
                for member, each in _interface([pure]).items():
                    yield from _unreplaced(f"{name}.{member}", py, each, offered.get(member))
            elif pure.kind == "function" or name in imported:
                yield from _unreplaced(name, py, pure, compiled.get(name))


def _module(path: Path) -> str:
    return ".".join(path.with_suffix("").parts)


def _is_private(name: str) -> bool:
    return name.startswith("_") and not name.endswith("__")


def _interface(lineage: Iterable[Outline]) -> dict[str, Outline]:
    """Returns the public methods and attributes of a class, which is followed by its bases."""
    found = {}
    for each in lineage:
        attributes = {name: Outline("variable", line) for name, line in each.assigned.items()}
        found = attributes | each.members | found
    if "__cinit__" in found:
        found.setdefault("__init__", found["__cinit__"])
    return {name: each for name, each in found.items() if not _is_private(name) and name != "__slots__"}


def _unreplaced(name: str, py: Path, pure: Outline, compiled: Outline | None) -> Iterator[str]:
    if compiled is None:
        agrees = name.endswith(".__init__") and pure.signature == ["self"]  # C attributes start as zero.
    elif pure.kind == compiled.kind == "function":
        # A leading underscore only marks a parameter as unused.
        wanted, offered = ([each.lstrip("_") for each in side.signature] for side in (pure, compiled))
        extra = offered[len(wanted) :]
        agrees = offered == wanted + extra and all(each.endswith("=...") for each in extra)
    else:
        # A variable can hold a function.
        agrees = {pure.kind, compiled.kind} != {"function", "property"}
    if not agrees and name not in INTENDED_DIFFERENCES:
        yield from _compared(name, py, pure, py.with_suffix(".pyx"), compiled)


def _unimplemented(
    pxd: Path, declared: dict[str, Outline], source: Path, defined: dict[str, Outline], prefix: str = ""
) -> Iterator[str]:
    for name, each in declared.items():
        if each.kind == "class" or not each.has_body:
            yield from _compared(prefix + name, pxd, each, source, defined.get(name))
            if name in defined:
                yield from _unimplemented(pxd, each.members, source, defined[name].members, f"{name}.")


def _compared(name: str, path: Path, one: Outline, other_path: Path, other: Outline | None) -> Iterator[str]:
    start = f"{path}:{one.line}: {name}"
    if other is None:
        yield f"{start} is missing from {other_path.name}"
    elif _described(one) != _described(other):
        yield f"{start} is {_described(one)}, but {_described(other)} in {other_path.name}"


def _described(outline: Outline) -> str:
    if outline.kind in ("class", "function"):
        return f"a {outline.kind} ({', '.join(outline.signature)})"
    return "an import" if outline.kind == "import" else f"a {outline.kind}"


def main(root: Path) -> str | None:
    """Returns the problems, as an argument for sys.exit()."""
    try:
        return "\n".join(Sources(root).mismatches()) or None
    except (SyntaxError, CompileError) as error:
        return str(error)


if __name__ == "__main__":
    gc.set_threshold(500_000)  # Parsing creates many objects, and frequent collections would slow it down.
    sys.exit(main(Path(__file__).parents[2]))
