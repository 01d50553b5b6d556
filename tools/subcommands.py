"""The typer application behind `starling`. It collects the subcommands of each package in tools."""

from __future__ import annotations

import logging
import platform
from typing import Annotated, Any

import typer
from typer.core import TyperGroup

from starling.cluster.spec.version import REDIS_VERSION, STARLING_VERSION
from starling.hot_path import IS_COMPILED
from starling.tools.admin.autopilot.subcommands import app as autopilot_app
from starling.tools.admin.client import AdminError
from starling.tools.admin.nodes.preflight import with_directive
from starling.tools.admin.settings.subcommands import app as settings_app
from starling.tools.admin.subcommands import app as admin_app
from starling.tools.admin.urls import redacted
from starling.tools.backup.subcommands import app as backup_app
from starling.tools.bench.subcommands import app as bench_app
from starling.tools.chaos.subcommands import app as chaos_app
from starling.tools.check_files import app as check_files_app
from starling.tools.dashboard.subcommands import app as dashboard_app
from starling.tools.output import print_error
from starling.tools.top.subcommands import app as top_app
from starling.tools.up.subcommands import app as up_app

_SIM = "Simulate clusters deterministically, running the production code on virtual time."


class _Subcommands(TyperGroup):
    def invoke(self, ctx: Any) -> Any:
        """Keeps passwords out of typer's usage errors, which quote a misplaced argument."""
        try:
            return super().invoke(ctx)
        except Exception as error:  # The class of those errors is private to typer.
            if hasattr(error, "message"):
                error.message = redacted(str(error.message))
            raise


app = typer.Typer(
    name="starling",
    cls=_Subcommands,
    help="A decentralised, Redis-Cluster-compatible key-value store.",
    no_args_is_help=True,
    add_completion=False,
    rich_markup_mode=None,  # Plain help: the Rich layout truncates long flag names.
    pretty_exceptions_enable=False,
    context_settings={"help_option_names": ["-h", "--help"]},
)

app.add_typer(up_app)
app.add_typer(autopilot_app)
app.add_typer(admin_app)
app.add_typer(settings_app)
app.add_typer(backup_app)
app.add_typer(top_app)
app.add_typer(dashboard_app)
app.add_typer(bench_app)
app.add_typer(chaos_app)
app.add_typer(check_files_app)
app.add_typer(typer.Typer(), name="sim", help=_SIM)


def _print_version(is_wanted: bool) -> None:
    if is_wanted:
        build = "compiled" if IS_COMPILED else "pure-Python"
        details = f"{build} build, Python {platform.python_version()}, compatible with Redis {REDIS_VERSION}"
        print(f"starling {STARLING_VERSION} ({details})")
        raise typer.Exit


@app.callback()
def options(
    version: Annotated[
        bool,
        typer.Option(
            "--version", "-v", callback=_print_version, is_eager=True, help="Show the version and exit."
        ),
    ] = False,
) -> None:
    """Declares the options that come before a subcommand."""


@app.command("node", help="Run one node. It takes the same arguments as redis-server.")
def node() -> None:
    """An empty command that lists `node` in `starling --help`. tools/cli.py starts the node itself, without
    loading this module.
    """


def load_simulator() -> None:
    """Replaces the placeholder for `starling sim` with the real one, which imports the whole server."""
    from starling.tools.sim.subcommands import app as sim_app

    app.add_typer(sim_app, name="sim", help=_SIM)


def run(args: list[str]) -> int:
    """Runs one subcommand and returns its exit code. A failure is reported as one line on stderr."""
    if args[:1] == ["sim"]:
        load_simulator()  # Only when it is used, so that the other subcommands start quickly.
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
        return 1
    return 0
