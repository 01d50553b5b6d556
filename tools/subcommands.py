"""The typer application behind `starling`. It collects the subcommands of each package in tools."""

from __future__ import annotations

import logging
import platform
from importlib import import_module
from typing import Annotated, Any

import typer
from typer.core import TyperGroup

from starling.cluster.spec.version import REDIS_VERSION, STARLING_VERSION
from starling.hot_path import IS_COMPILED
from starling.tools.admin.client import AdminError
from starling.tools.admin.nodes.preflight import with_directive
from starling.tools.admin.urls import redacted
from starling.tools.output import print_error

_MODULES = (
    "up.subcommands",
    "admin.autopilot.subcommands",
    "admin.subcommands",
    "admin.settings.subcommands",
    "backup.subcommands",
    "top.subcommands",
    "dashboard.subcommands",
    "bench.subcommands",
    "chaos.subcommands",
    "check_files",
)
"""The modules that have subcommands in their `app`, in the order of the help."""
_SIM = "Simulate clusters deterministically, running the production code on virtual time."


class _Subcommands(TyperGroup):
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


def _print_notes(error: BaseException) -> None:
    for note in getattr(error, "__notes__", ()):
        if note not in str(error):
            print_error(redacted(note))


def _print_version(is_wanted: bool) -> None:
    if is_wanted:
        build = "compiled" if IS_COMPILED else "pure-Python"
        details = f"{build} build, Python {platform.python_version()}, compatible with Redis {REDIS_VERSION}"
        print(f"starling {STARLING_VERSION} ({details})")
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
    """An empty command that lists `node` in `starling --help`. tools/cli.py starts the node itself, without
    loading this module.
    """


def _app_of(module: str) -> typer.Typer:
    app: typer.Typer = import_module(f"starling.tools.{module}").app
    return app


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


def application(*, with_simulator: bool = False) -> typer.Typer:
    """Returns all subcommands. `sim` is a placeholder by default, because it imports the whole server."""
    app = _without_subcommands()
    app.command(help="Run one node. It takes the same arguments as redis-server.")(node)
    for module in _MODULES:
        app.add_typer(_app_of(module))
    app.add_typer(_app_of("sim.subcommands") if with_simulator else typer.Typer(), name="sim", help=_SIM)
    return app


def _application_for(name: str) -> typer.Typer:
    """Returns only the subcommand `name` if there is one. Loading all would slow down the start."""
    app = _without_subcommands()
    for each in map(_app_of, _MODULES):
        app.registered_groups = [group for group in each.registered_groups if group.name == name]
        app.registered_commands = [
            command
            for command in each.registered_commands
            if (command.name or getattr(command.callback, "__name__", "")) == name
        ]
        if app.registered_groups or app.registered_commands:
            return app
    return application(with_simulator=name == "sim")


def run(args: list[str]) -> int:
    """Runs one subcommand and returns its exit code. A failure is reported as one line on stderr."""
    app = _application_for(args[0] if args else "")
    # Silence redis-py, which logs every failed attempt, dozens per second, and would bury the output.
    logging.getLogger("redis").addHandler(logging.NullHandler())
    try:
        app(args=args, prog_name="starling")
    except SystemExit as end:
        return end.code if isinstance(end.code, int) else 0
    except KeyboardInterrupt:
        return 130
    except (AdminError, OSError) as error:
        print_error(redacted(with_directive(f"starling: {error}")))
        _print_notes(error)
        return 1
    return 0
