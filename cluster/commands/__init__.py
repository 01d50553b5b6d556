"""A folder for each family of commands. Importing the package imports them all: so the table is filled."""

from importlib import import_module
from pkgutil import walk_packages

from starling.cluster.spec.command import COMMANDS

for module in walk_packages(__path__, f"{__name__}."):
    import_module(module.name)

BUILT_IN = frozenset(spec for top in COMMANDS.values() for spec in (top, *top.subcommands.values()))
"""Commands that are declared later come from library files."""
