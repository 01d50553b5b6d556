"""Console output for the subcommands. It uses the terminal's width, or 120 columns when redirected."""

from __future__ import annotations

import sys

from rich.console import Console

_PLAIN_WIDTH = 120

out = Console(
    highlight=False, emoji=False, soft_wrap=True, width=None if sys.stdout.isatty() else _PLAIN_WIDTH
)
_errors = Console(highlight=False, emoji=False, soft_wrap=True, stderr=True)


def say(line: str) -> None:
    """Prints one line to stdout, without interpreting markup."""
    out.print(line, markup=False)


def print_error(line: str) -> None:
    """Prints one line to stderr, without interpreting markup."""
    _errors.print(line, markup=False)
