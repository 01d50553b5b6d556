"""The optional sections for declared types. Each is a module with `TITLE`, `CASES`, `ids()` and `run()`."""

from importlib import import_module
from pkgutil import iter_modules

TYPES = {each.name: import_module(f"{__name__}.{each.name}") for each in iter_modules(__path__)}
