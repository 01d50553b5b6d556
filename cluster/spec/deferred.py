"""Declares the commands of a family whose code is loaded only when one of them is called.

The declarations are in the `__init__.py` of the family's package, because routing, ACLs and COMMAND need them
from the start:

    family = Family(__name__, group="bloom", since="8.0.0")
    reading = partial(family.command, flags="READONLY FAST", keys="RO ACCESS")
    reading("reads.bf_card", "BF.CARD", "key", "Returns the number of items in a Bloom filter.")
"""

from __future__ import annotations

from importlib import import_module
from typing import Any

from starling.cluster.spec.command import Handler, command
from starling.protocol.value_types import load_types

DEFERRED_PACKAGES: set[str] = set()
"""The packages of commands whose modules are not imported at the start."""


class DeferredHandler:
    """Stands in for a handler. The engine replaces it at the first call."""

    def __init__(self, path: str, group: str, summary: str) -> None:
        self._group = group
        self._module, _, self._name = path.rpartition(".")
        self.__doc__ = summary

    def load(self) -> Handler:
        load_types(self._group)
        handler: Handler = getattr(import_module(self._module), self._name)
        return handler

    def __call__(self, *args: Any) -> Any:
        return self.load()(*args)


class Family:
    """The commands of one package. `shared` has the parameters of `@command` that they have in common."""

    def __init__(self, package: str, **shared: Any) -> None:
        self._package, self._shared = package, shared
        DEFERRED_PACKAGES.add(package)

    def command(self, handler: str, name: str, syntax_text: str, summary: str, **details: Any) -> None:
        """Declares a command as `@command` does. `handler` is "module.function", within the package."""
        declare = command(name, syntax_text, **self._shared | details)
        declare(DeferredHandler(f"{self._package}.{handler}", self._shared["group"], summary))
