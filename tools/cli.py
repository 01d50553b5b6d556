"""The entry point of the `starling` command.

`starling node` starts a node directly. All other subcommands are in tools/subcommands.py.
"""

from __future__ import annotations

import sys


def main(argv: list[str] | None = None) -> int:
    """Runs the command line and returns the exit code."""
    args = sys.argv[1:] if argv is None else argv
    if args[:1] == ["node"]:
        # Bypass typer: a node takes redis-server's arguments, including `--help`, and starts faster without
        # it.
        from starling.cluster.node.process import main as node_main

        return node_main(args[1:])
    from starling.tools.subcommands import run

    return run(args)


if __name__ == "__main__":
    sys.exit(main())
