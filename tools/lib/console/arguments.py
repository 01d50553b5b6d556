"""The arguments that subcommands of several packages take, and the confirmation that --yes skips."""

import sys
from typing import Annotated

import typer

from starling.tools.lib.errors import AdminError

EntryNode = Annotated[
    str,
    typer.Argument(metavar="HOST:PORT", help="Any node of the cluster, also as a redis:// URL."),
]
Yes = Annotated[bool, typer.Option("--yes", "-y", help="Do not ask for confirmation.")]


def confirm(question: str, yes: bool) -> None:
    """Asks for confirmation. Raises AdminError if the user declines or stdin is not a terminal."""
    if yes:
        return
    if not sys.stdin.isatty():
        raise AdminError("cannot ask for confirmation without a terminal; pass --yes to continue")
    if not typer.confirm(question):
        raise AdminError("nothing was changed")
