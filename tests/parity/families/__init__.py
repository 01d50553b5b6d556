"""The fuzzer's random request generators, with one module for each family of commands."""

from __future__ import annotations

import importlib
import pkgutil

from tests.parity.drive import Family


def families() -> dict[str, Family]:
    """Returns the `FAMILY` constant of each module in this package that has one, by module name."""
    names = sorted(module.name for module in pkgutil.iter_modules(__path__))
    modules = {name: importlib.import_module(f"{__name__}.{name}") for name in names}
    return {name: module.FAMILY for name, module in modules.items() if hasattr(module, "FAMILY")}
