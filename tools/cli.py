"""The `starling` command. `starling node` becomes a node at once; the other verbs are in tools.verbs."""

from __future__ import annotations

import sys


def main(argv: list[str] | None = None) -> int:
    """Runs the command line and returns the exit code."""
    args = sys.argv[1:] if argv is None else argv
    if args[:1] == ["node"]:
        # A node's arguments are redis-server's, `--help` and all; and it starts without typer's import time.
        from starling.cluster.node.process import main as node_main

        return node_main(args[1:])
    from starling.tools.subcommands import run

    return run(args)


if __name__ == "__main__":
    sys.exit(main())
