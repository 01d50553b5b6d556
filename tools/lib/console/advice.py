"""Adds the caller's connection flags to the commands that the tools advise, so that they can be pasted.

Messages and remedies have plain commands, and are completed when they are printed or serialized.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator
from contextlib import contextmanager
from typing import NamedTuple

from starling.tools.lib.console.subcommand_table import CONNECTING


class Flags(NamedTuple):
    """`args` are the user and TLS options, which `starling` and redis-cli share. They never have a password.

    A command takes that from REDISCLI_AUTH, unless it `asks` for it, or `password_file` has it.
    `starling` finds that file by itself.
    """

    args: tuple[str, ...] = ()
    password_file: str = ""
    asks: bool = False


NO_FLAGS = Flags()
_flags: dict[str, Flags] = {}
"""The flags for each server that has its own, and under "" those for all others."""

_NESTED = {"config": " [a-z]+", "acl": " [a-z]+", "function": " [a-z]+", "archive": " run"}
_SUBCOMMAND = "|".join(each + _NESTED.get(each, "") for each in sorted(CONNECTING))
_PROGRAM = re.compile(rf"(redis-cli|starling (?:{_SUBCOMMAND}))(?: --\S+)* (?!--)(\S+)")
"""It needs an argument such as the address. Without one, as in `starling resume`, a message only names it."""
_ONE_COMMAND = re.compile(r"""(?=\w)(?:'[^']*'|"[^"]*"|[^&])+""")
"""A part of a line whose commands are joined by &&."""


@contextmanager
def one_run() -> Iterator[None]:
    """Forgets the flags after the block, because a program may run several subcommands."""
    try:
        yield
    finally:
        _flags.clear()


def use_flags(flags: Flags) -> None:
    _flags[""] = flags


def with_own_flags(address: str, flags: Flags) -> str:
    """Returns a HOST:PORT whose commands get other flags, as those for an import's source do."""
    _flags[address] = flags
    return address


def complete_command(line: str) -> str:
    """Adds the flags to each command of a shell line that connects to a server."""
    return _ONE_COMMAND.sub(lambda match: _completed(match[0]), line)


def complete_message(text: str) -> str:
    """Adds the flags to the commands that a message has in backticks."""
    return re.sub(r"`((?:starling|redis-cli) [^`]*)`", lambda match: f"`{complete_command(match[1])}`", text)


def _completed(command: str) -> str:
    if not (match := _PROGRAM.match(command)):
        return command
    program, address = match.groups()
    flags = _flags.get(address, _flags.get("", NO_FLAGS))
    prefix = ""
    if program == "redis-cli" and flags.password_file:
        prefix = f'REDISCLI_AUTH="$(cat {shlex.quote(flags.password_file)})" '
    # The flags come first, because redis-cli and anything after `--` would send them to the server.
    args = *map(shlex.quote, flags.args), *["--askpass"] * flags.asks
    return prefix + " ".join((program, *args)) + command[len(program) :]
