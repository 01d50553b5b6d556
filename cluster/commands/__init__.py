"""The built-in commands, with one subpackage per command group, such as strings or lists. Importing this
package registers them all.
"""

from importlib import import_module
from pkgutil import iter_modules

from starling.cluster.spec.command import COMMANDS
from starling.cluster.spec.deferred import DEFERRED_PACKAGES


def _import_modules(package: str) -> None:
    for each in iter_modules(import_module(package).__path__, f"{package}."):
        import_module(each.name)
        if each.ispkg and each.name not in DEFERRED_PACKAGES:
            _import_modules(each.name)


_import_modules(__name__)

BUILT_IN = frozenset(spec for top in COMMANDS.values() for spec in (top, *top.subcommands.values()))
"""The built-in commands and subcommands. Any command registered after them is an extension, defined in a
user's Python file.
"""
