"""The built-in commands, one subpackage per family. Importing this package registers them all."""

from importlib import import_module
from pkgutil import walk_packages

from starling.cluster.spec.command import COMMANDS

for module in walk_packages(__path__, f"{__name__}."):
    import_module(module.name)

BUILT_IN = frozenset(spec for top in COMMANDS.values() for spec in (top, *top.subcommands.values()))
"""The built-in commands and subcommands. Any command registered later comes from a Python library file."""
