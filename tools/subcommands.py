"""What `starling` can do besides `node`: one typer application; each room of tools adds its own verbs."""

from __future__ import annotations

import logging

import typer

from starling.tools.admin.client import AdminError
from starling.tools.admin.subcommands import app as admin_app
from starling.tools.bench.subcommands import app as bench_app
from starling.tools.chaos.subcommands import app as chaos_app
from starling.tools.check_files import app as check_files_app
from starling.tools.dashboard.subcommands import app as dashboard_app
from starling.tools.output import print_error
from starling.tools.top.subcommands import app as top_app
from starling.tools.up.subcommands import app as up_app

_SIM = "Simulates clusters of production cores, from one seed, on virtual time."

app = typer.Typer(
    name="starling",
    help="A decentralised, Redis-Cluster-compatible key-value store.",
    no_args_is_help=True,
    add_completion=False,
    pretty_exceptions_enable=False,
    context_settings={"help_option_names": ["-h", "--help"]},
)

app.add_typer(up_app)
app.add_typer(admin_app)
app.add_typer(top_app)
app.add_typer(dashboard_app)
app.add_typer(bench_app)
app.add_typer(chaos_app)
app.add_typer(check_files_app)
app.add_typer(typer.Typer(), name="sim", help=_SIM)


@app.command("node", help="One node; its arguments are those of redis-server.")
def node() -> None:
    """Stands in the help only: tools.cli goes to the node before this module is loaded."""


def run(args: list[str]) -> int:
    """Runs one verb; a failure is one line on stderr."""
    if args[:1] == ["sim"]:
        # It loads the whole server, for which the other verbs need not wait.
        from starling.tools.sim.subcommands import app as sim_app

        app.add_typer(sim_app, name="sim", help=_SIM)
    # redis-py's clients log each attempt that fails, dozens a second: the terminal is for what a verb says.
    logging.getLogger("redis").addHandler(logging.NullHandler())
    try:
        app(args=args, prog_name="starling")
    except SystemExit as end:
        return end.code if isinstance(end.code, int) else 0
    except KeyboardInterrupt:
        return 130
    except (AdminError, OSError) as error:
        print_error(f"starling: {error}")
        return 1
    return 0
