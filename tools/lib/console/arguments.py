"""The arguments that subcommands of several packages take, and the confirmation that --yes skips."""

import sys
from collections.abc import Callable, Sequence
from typing import Annotated

import typer

from starling.tools.lib.console.output import print_error
from starling.tools.lib.errors import AdminError

EntryNode = Annotated[
    str,
    typer.Argument(metavar="HOST:PORT", help="Any node of the cluster, also as a redis:// URL."),
]
ArchivePlace = Annotated[str, typer.Argument(metavar="DIR|URL", help="The archive's directory or s3:// URL.")]
Yes = Annotated[bool, typer.Option("--yes", "-y", help="Do not ask for confirmation.")]
ConfirmLoss = Callable[[Sequence[str], str], None]
"""confirm_loss() with the value of --yes."""


def confirm(question: str, yes: bool, refusal: str = "nothing was changed") -> None:
    """Asks for confirmation. Raises AdminError if the user declines or stdin is not a terminal."""
    if yes:
        return
    if not sys.stdin.isatty():
        raise AdminError("cannot ask for confirmation without a terminal; pass --yes to continue")
    if not typer.confirm(question):
        raise AdminError(refusal)


def confirm_loss(losses: Sequence[str], question: str, yes: bool) -> None:
    """Says what would be lost, and then asks like confirm(). Without `losses`, it does neither.

    The lines go to stderr, where a script's log has them and programs that read stdout do not.
    """
    for line in losses:
        print_error(line)
    if losses:
        confirm(question, yes, "nothing was deleted")
