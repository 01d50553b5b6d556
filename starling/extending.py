"""The public API for custom commands and functions loaded with `load-library`. See docs/extending.md."""

from starling.cluster.commands.arguments import integer
from starling.cluster.commands.scripting.python_calls import run
from starling.cluster.scripting.python_functions import CallError, Redis, function
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.values.hash import Hash
from starling.cluster.store.values.list import List
from starling.cluster.store.values.set import Set
from starling.cluster.store.values.sorted_set import SortedSet
from starling.protocol.resp.types import OK, Reply

__all__ = [
    "OK",
    "CallError",
    "CommandError",
    "Context",
    "Hash",
    "List",
    "Redis",
    "Reply",
    "Set",
    "SortedSet",
    "command",
    "function",
    "integer",
    "run",
]
