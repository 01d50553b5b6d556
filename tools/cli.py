"""The entry points of the `starling` and `starling-server` commands.

`starling node` starts a node directly. The others are listed in tools/lib/console/subcommand_table.py.
"""

from __future__ import annotations

import gc
import sys
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext

from starling.ctrl_c import interruptible
lazy from starling.cluster.node.os.title import set_title
lazy from starling.cluster.node.process import main as node_main
lazy from starling.tools.command_line.application import load, run
lazy from starling.tools.command_line.version import print_version
lazy from starling.tools.lib.console.subcommand_table import SUBCOMMANDS


@contextmanager
def _long_lived_objects() -> Iterator[None]:
    """Makes the garbage collector examine the objects that the block creates only once."""
    thresholds = gc.get_threshold()
    gc.set_threshold(5000, 1 << 30)
    yield
    gc.freeze()
    gc.set_threshold(*thresholds)


def main(argv: list[str] | None = None) -> int:
    """Runs the command line and returns the exit code."""
    args = sys.argv[1:] if argv is None else argv
    if args[:1] == ["node"]:
        # Bypass typer: a node takes redis-server's arguments, including `--help`, and starts faster without
        # it.
        with _long_lived_objects():
            run_node = node_main  # This imports the server.
        return run_node(args[1:])
    if args in (["--version"], ["-v"]):  # Importing typer would take most of the time.
        print_version()
        return 0
    return interruptible(lambda: _run_subcommand(args, owns_process=argv is None))


def server() -> int:
    """Runs `starling node`, for tools that take the path of one program in place of redis-server."""
    return main(["node", *sys.argv[1:]])


def _hide_arguments(args: list[str]) -> None:
    """Leaves only the subcommand in `ps`. Any other argument may hold a secret: a flag, a URL, a directive,
    an ACL rule, or a command for `call`.
    """
    set_title(" ".join(["starling", *(name for name in args[:1] if name in SUBCOMMANDS)]))


def _run_subcommand(args: list[str], *, owns_process: bool) -> int:
    if owns_process:
        _hide_arguments(args)  # Before the slow imports.
    # In another program's process, freezing would keep that program's garbage forever.
    with _long_lived_objects() if owns_process else nullcontext():
        root = load(args)
    return run(args, root)


if __name__ == "__main__":
    sys.exit(main())
