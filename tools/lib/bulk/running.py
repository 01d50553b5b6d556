"""What `backup`, `restore` and `import` share on the command line: arguments, advice and exit codes."""

from __future__ import annotations

import gc
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Annotated

import typer

from starling.cluster.node.os.heap import retain_free_memory
from starling.tools.lib.client.connection import ServerError
from starling.tools.lib.console.output import print_error
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.preflight import DeniedError, with_directive

INCOMPLETE = 3
"""The exit code of a restore or import that failed after it had begun to write."""
RESTORE_RULES = (
    "~* +@read +@write +@connection +info +time +cluster|nodes +cluster|shards +config|get +function|list"
)
_RETAINED_BYTES = 16 << 20

Server = Annotated[
    str,
    typer.Argument(metavar="HOST:PORT", help="Any node of the cluster, or a standalone server."),
]


def explain(error: BaseException, acl_rules: str) -> str:
    """Returns an error's message, with advice for the error replies that the user can do something about."""
    is_denied = isinstance(error, DeniedError) and error.denial.by_acl
    advice = {
        "NOPERM": f"The user needs the ACL rules `{acl_rules}`",
        "NOAUTH": "Pass --password or set REDISCLI_AUTH",
        "OOM": "Raise the target's maxmemory, or add shards",
    }.get(error.code if isinstance(error, ServerError) else "NOPERM" if is_denied else "")
    return str(error).rstrip(".") + (f". {advice}" if advice else "")


@contextmanager
def reporting_outcome(noun: str, acl_rules: str, has_written: Callable[[], bool]) -> Iterator[None]:
    """Turns a failure into a message and an exit code, which say whether the target has been changed."""
    try:
        yield
    except (AdminError, OSError, KeyboardInterrupt) as error:
        is_interrupt = isinstance(error, KeyboardInterrupt)
        reason = "interrupted" if is_interrupt else with_directive(explain(error, acl_rules))
        outcome = f"The {noun} is incomplete; it can be run again" if has_written() else "Nothing was changed"
        print_error(f"starling: {reason}" + ("" if outcome.lower() in reason else f". {outcome}"))
        raise typer.Exit(130 if is_interrupt else INCOMPLETE if has_written() else 1) from error


@contextmanager
def rare_collections() -> Iterator[None]:
    """Stops the garbage collector from rescanning every batch of keys, which forms no reference cycles.

    Each batch also reuses the memory of the last one, because fresh pages cost more than copying.
    """
    retain_free_memory(_RETAINED_BYTES)
    previous = gc.get_threshold()
    gc.set_threshold(100_000)
    try:
        yield
    finally:
        gc.set_threshold(*previous)
