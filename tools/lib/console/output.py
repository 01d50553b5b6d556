"""Console output for the subcommands. It uses the terminal's width, or 120 columns when redirected."""

from __future__ import annotations

import sys

from rich.console import Console
from rich.segment import Segments
from rich.text import Text

from starling.tools.lib.console.advice import complete_message

_PLAIN_WIDTH = 120

out = Console(
    highlight=False, emoji=False, soft_wrap=True, width=None if sys.stdout.isatty() else _PLAIN_WIDTH
)
_errors = Console(highlight=False, emoji=False, soft_wrap=True, stderr=True)


def say(*lines: str) -> None:
    """Prints messages to stdout, with the caller's flags in the commands that they advise."""
    for line in lines:
        print_data(complete_message(line))


def print_data(line: str) -> None:
    """Prints JSON or a server's reply to stdout as it is."""
    _print(out, line)


def print_error(line: str) -> None:
    """Like say(), but to stderr."""
    _print(_errors, complete_message(line))


def _print(console: Console, line: str) -> None:
    """Bypasses rich's line wrapping, which before version 14.3 strips the trailing spaces of a long line."""
    text = Text(line)
    text.expand_tabs()
    console.print(Segments(text.render(console, end="\n")))
