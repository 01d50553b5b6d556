"""The typer application behind `starling`. It imports a subcommand only to run it."""

from __future__ import annotations

import logging
from importlib import import_module
from typing import Annotated, Any

import typer
from typer.core import TyperCommand, TyperGroup

from starling.tools.command_line.version import print_version
from starling.tools.lib.client.urls import redacted
from starling.tools.lib.console.advice import one_run
from starling.tools.lib.console.subcommand_table import GROUPS, SUBCOMMANDS
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.preflight import with_directive
lazy from starling.tools.lib.console.output import print_error

_SIM = "Simulate clusters deterministically, running the production code on virtual time."


class _Subcommands(TyperGroup):
    def format_commands(self, _ctx: Any, formatter: Any) -> None:
        width = max(map(len, SUBCOMMANDS))
        for title, group in GROUPS.items():
            with formatter.section(title):
                formatter.write_dl([(each.name.ljust(width), each.summary) for each in group])

    def invoke(self, ctx: Any) -> Any:
        """Keeps passwords out of typer's usage errors, which quote a misplaced argument."""
        try:
            return super().invoke(ctx)
        except KeyboardInterrupt as error:  # Typer turns it into an exit code.
            _print_notes(error)
            raise
        except Exception as error:  # The class of those errors is private to typer.
            if hasattr(error, "message"):
                error.message = redacted(str(error.message))
            raise


def _print_error(line: str) -> None:
    print_error(redacted(line))


def _print_notes(error: BaseException) -> None:
    for note in getattr(error, "__notes__", ()):
        if note not in str(error):
            _print_error(note)


def _print_version(is_wanted: bool) -> None:
    if is_wanted:
        print_version()
        raise typer.Exit


def options(
    version: Annotated[
        bool,
        typer.Option(
            "--version", "-v", callback=_print_version, is_eager=True, help="Show the version and exit."
        ),
    ] = False,
) -> None:
    """Declares the options that come before a subcommand."""


def node() -> None:
    """Run one node. It takes the same arguments as redis-server."""


def _without_subcommands() -> typer.Typer:
    return typer.Typer(
        name="starling",
        cls=_Subcommands,
        callback=options,
        help="A decentralised, Redis-Cluster-compatible key-value store.",
        no_args_is_help=True,
        add_completion=False,
        rich_markup_mode=None,  # Plain help: the Rich layout truncates long flag names.
        pretty_exceptions_enable=False,
        context_settings={"help_option_names": ["-h", "--help"]},
    )


def _add(app: typer.Typer, name: str) -> None:
    """Imports a subcommand, and adds it without the others of its module, which take time to build."""
    if (module := SUBCOMMANDS[name].module) is None:
        app.command()(node)
        return
    source: typer.Typer = import_module(f"starling.tools.{module}").app
    if name == "sim":
        app.add_typer(source, name=name, help=_SIM)
    app.registered_groups += [group for group in source.registered_groups if group.name == name]
    app.registered_commands += [
        command
        for command in source.registered_commands
        if (command.name or getattr(command.callback, "__name__", "")) == name
    ]


def application(*, with_simulator: bool = False) -> typer.Typer:
    """Loads all subcommands. It leaves out `sim` by default, because that imports the whole server."""
    app = _without_subcommands()
    for name in SUBCOMMANDS:
        if with_simulator or name != "sim":
            _add(app, name)
    return app


def load(args: list[str]) -> TyperGroup:
    """Returns the `starling` command with only the subcommand that `args` names."""
    app = _without_subcommands()
    if (name := next((arg for arg in args if not arg.startswith("-")), "")) in SUBCOMMANDS:
        _add(app, name)
    root = typer.main.get_group(app)
    for other in SUBCOMMANDS:  # Typer needs the names to suggest one after a typo.
        root.commands.setdefault(other, TyperCommand(other))
    return root


@one_run()
def run(args: list[str], root: TyperGroup | None = None) -> int:
    """Runs one subcommand and returns its exit code. A failure is reported as one line on stderr.

    `root` is the result of load(args), if the caller already has it.
    """
    root = root or load(args)
    # Silence redis-py, which logs every failed attempt, dozens per second, and would bury the output.
    logging.getLogger("redis").addHandler(logging.NullHandler())
    try:
        root(args=args, prog_name="starling")
    except SystemExit as end:
        return end.code if isinstance(end.code, int) else 0
    except KeyboardInterrupt:
        return 130
    except (AdminError, OSError) as error:
        _print_error(with_directive(f"starling: {error}"))
        _print_notes(error)
        return 1
    return 0
