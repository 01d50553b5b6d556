"""The built-in commands, with one subpackage per command group, such as strings or lists. Importing this
package registers them all.
"""

from importlib import import_module
from pkgutil import walk_packages

from starling.cluster.spec.command import COMMANDS

for module in walk_packages(__path__, f"{__name__}."):
    import_module(module.name)

BUILT_IN = frozenset(spec for top in COMMANDS.values() for spec in (top, *top.subcommands.values()))
"""The built-in commands and subcommands. Any command registered after them is an extension, defined in a
user's Python file.
"""
