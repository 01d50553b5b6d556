"""The built-in commands, with one subpackage per command group, such as strings or lists. Importing this
package registers them all.
"""

from importlib import import_module
from pkgutil import walk_packages

from starling.cluster.spec.command import COMMANDS
from starling.cluster.spec.modules import MODULE_OF_GROUP

for module in walk_packages(__path__, f"{__name__}."):
    import_module(module.name)

BUILT_IN = frozenset(spec for top in COMMANDS.values() for spec in (top, *top.subcommands.values()))
"""The built-in commands and subcommands. Any command registered after them is an extension, defined in a
user's Python file.
"""
REPLACEABLE = {name: spec for name, spec in COMMANDS.items() if spec.group in MODULE_OF_GROUP}
"""The built-in commands whose names an extension may take, because earlier releases left them free."""
