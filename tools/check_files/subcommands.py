"""The subcommands that check data files without a server: check-aof and check-rdb."""

from __future__ import annotations

import time
from pathlib import Path
from typing import Annotated

import typer

from starling.tools.check_files.aof import Checker, CheckFailed
from starling.tools.check_files.rdb import check_rdb
from starling.tools.lib.console.output import say

app = typer.Typer()


def _now_ms() -> int:
    return time.time_ns() // 1_000_000


@app.command("check-aof")
def check_aof_command(
    path: Annotated[Path, typer.Argument(help="An AOF manifest, its directory, or a single AOF file.")],
    fix: Annotated[
        bool, typer.Option("--fix", help="Repair damage, or accept an edit. Replaced bytes are kept.")
    ] = False,
    truncate_to_timestamp: Annotated[
        int | None,
        typer.Option("--truncate-to-timestamp", help="Truncate everything written after this Unix time."),
    ] = None,
    yes: Annotated[bool, typer.Option("--yes", help="Do not ask for confirmation.")] = False,
) -> None:
    """Check an append only file and optionally repair it, like redis-check-aof."""
    checker = Checker(say, lambda text: yes or typer.confirm(text), _now_ms(), fix, truncate_to_timestamp)
    try:
        checker.check(path)
    except CheckFailed as failure:
        say(str(failure))
        raise typer.Exit(1) from failure


@app.command("check-rdb")
def check_rdb_command(
    path: Annotated[Path, typer.Argument(help="The RDB file to check. It may be gzipped.")],
) -> None:
    """Check an RDB file, like redis-check-rdb."""
    if check_rdb(path, _now_ms(), say).error is not None:
        raise typer.Exit(1)
