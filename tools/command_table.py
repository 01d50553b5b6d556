"""Generates the table of supported commands in docs/compatibility.md from their declarations.

Run `python -m starling.tools.command_table` to update the page.
"""

from __future__ import annotations

from pathlib import Path

import starling.cluster.commands  # noqa: F401 - importing it registers all commands
from starling.cluster.spec.command import COMMANDS, CommandSpec

PAGE = Path(__file__).resolve().parents[1] / "docs" / "compatibility.md"
BEGIN = "<!-- commands: written by python -m starling.tools.command_table -->"
END = "<!-- end of commands -->"


def table() -> str:
    """Returns a Markdown table with one row per command group: its command count and its command names."""
    groups: dict[str, list[CommandSpec]] = {}
    for spec in COMMANDS.values():
        groups.setdefault(spec.group, []).append(spec)
    lines = ["| group | commands | names |", "| --- | ---: | --- |"]
    lines += [f"| {group} | {_count(specs)} | {_names(specs)} |" for group, specs in sorted(groups.items())]
    lines.append(f"| all | {_count(list(COMMANDS.values()))} | |")
    return "\n".join(lines)


def _count(specs: list[CommandSpec]) -> int:
    """Counts commands and subcommands. A container command without a handler counts only as its
    subcommands.
    """
    return sum(len(spec.subcommands) + (spec.handler is not None) for spec in specs)


def _names(specs: list[CommandSpec]) -> str:
    return " ".join(sorted(_name(spec) for spec in specs))


def _name(spec: CommandSpec) -> str:
    name = spec.name.upper()
    return f"{name} (+{len(spec.subcommands)})" if spec.subcommands else name


def replaced(page: str) -> str:
    """Returns the page with the current table between its markers. Raises ValueError if they are missing."""
    head, begin, rest = page.partition(BEGIN)
    _, end, tail = rest.partition(END)
    if not begin or not end:
        raise ValueError(f"no {BEGIN} ... {END}")
    return f"{head}{BEGIN}\n\n{table()}\n\n{END}{tail}"


if __name__ == "__main__":
    PAGE.write_text(replaced(PAGE.read_text()))
