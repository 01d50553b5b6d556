"""Random requests for the declared types, in one module for each command group.

A module has `Requests(seed)`, whose `request()` draws every command of the group as a sequence of bytes, and
`FILL`, a template of tests/propagation/vocabulary.py that gives those commands something to work on.
"""

from importlib import import_module
from pkgutil import iter_modules

GENERATORS = {each.name: import_module(f"{__name__}.{each.name}") for each in iter_modules(__path__)}
