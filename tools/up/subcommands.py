"""The `starling up` and `starling down` subcommands."""

from __future__ import annotations

import shlex
import signal
import time
from pathlib import Path
from typing import Annotated

import typer
from rich.table import Table

from starling.tools.admin.access import PASSWORD, USER, login_of
from starling.tools.admin.client import AdminError, show
from starling.tools.admin.form import view
from starling.tools.admin.membership import new_secret
from starling.tools.admin.slots import show_ranges
from starling.tools.admin.topology import Member
from starling.tools.admin.waiting import wait_until
from starling.tools.output import out, say
from starling.tools.up.local import HOST, Layout, LocalCluster, read_layout
from starling.tools.up.ports import LAST
from starling.tools.up.processes import NodeDir, stop

app = typer.Typer()

_PORT, _PRIMARIES, _REPLICAS = 7000, 3, 1
_WATCH_S = 0.5
_TIMEOUT_S = 30.0

Folder = Annotated[Path, typer.Option("--dir", help="Directory that holds the cluster's files.")]


@app.command()
def up(
    primaries: Annotated[
        int | None, typer.Option(min=3, help=f"Number of primaries. Defaults to {_PRIMARIES}.")
    ] = None,
    replicas: Annotated[
        int | None, typer.Option(min=0, help=f"Number of replicas per primary. Defaults to {_REPLICAS}.")
    ] = None,
    port: Annotated[
        int | None,
        typer.Option(min=1, max=LAST, help=f"First of the nodes' consecutive ports. Defaults to {_PORT}."),
    ] = None,
    folder: Folder = Path("starling-cluster"),
    detach: Annotated[
        bool, typer.Option("--detach", help="Leave the cluster running in the background.")
    ] = False,
    tls: Annotated[
        bool, typer.Option("--tls", help="Accept only TLS connections, using generated certificates.")
    ] = False,
    secret: Annotated[
        bool, typer.Option("--secret", help="Protect the cluster bus with a new random cluster-secret.")
    ] = False,
    option: Annotated[
        list[str] | None,
        typer.Option(
            metavar="NAME=VALUE",
            help="Set a directive on every node, overriding its redis.conf. May be repeated.",
        ),
    ] = None,
    user: USER = None,
    password: PASSWORD = None,
) -> None:
    """Start a cluster on this machine.

    If the directory already holds a cluster, it is restarted with its data and settings.
    """
    sets_password = password and not user and read_layout(folder) is None
    explicit = _options([*([f"requirepass={password}"] if sets_password else []), *(option or [])])
    layout = _layout(folder, primaries, replicas, port, explicit, tls=tls)
    login = login_of(user, password) if user or password or "requirepass" not in layout.options else ()
    cluster = LocalCluster(
        folder, layout, secret=new_secret() if secret else "", login=login, explicit=explicit, report=say
    )
    # Treat SIGTERM like Ctrl-C, so that nodes are stopped: `down` cannot find a cluster that never formed.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    started_s = time.monotonic()
    cluster.up()
    try:
        _show(cluster, time.monotonic() - started_s)
        if not detach:
            _watch(cluster)
    finally:
        if not detach:
            say(f"{cluster.down()} nodes stopped")


@app.command()
def down(folder: Folder = Path("starling-cluster")) -> None:
    """Stop a cluster that was started with `starling up`. Its data is kept."""
    layout = read_layout(folder)
    if layout is None:
        raise AdminError(f"there is no cluster in {folder}")
    say(f"{len(stop(layout.node_dirs(folder.resolve())))} nodes stopped")


def _options(specs: list[str]) -> dict[str, str]:
    found: dict[str, str] = {}
    for text in specs:
        name, equals, value = text.partition("=")
        if not equals or not name:
            raise AdminError(f"'{text}' is not NAME=VALUE")
        found[name] = value
    if "requirepass" in found:
        # Replicas need the password to authenticate to their primaries.
        found.setdefault("masterauth", found["requirepass"])
    return found


def _layout(
    folder: Path,
    primaries: int | None,
    replicas: int | None,
    port: int | None,
    options: dict[str, str],
    *,
    tls: bool,
) -> Layout:
    """Returns the cluster's settings (ports, node counts, options): those saved in `folder`, or new ones made
    from the arguments. Raises AdminError if the arguments contradict the saved settings.
    """
    kept = read_layout(folder)
    if kept is None:
        replicas = _REPLICAS if replicas is None else replicas
        port, primaries = port or _PORT, primaries or _PRIMARIES
        if (count := primaries * (replicas + 1)) > LAST + 1 - port:
            raise AdminError(f"{count} nodes are too many: only ports {port} to {LAST} can be used")
        return Layout(port, primaries, replicas, options, tls)
    explicit = {"primaries": primaries, "replicas": replicas, "port": port, "tls": tls or None}
    for name, value in explicit.items():
        if value is not None and value != getattr(kept, name):
            raise AdminError(
                f"{folder} has a cluster with --{name} {getattr(kept, name)}, not {value}; use another --dir"
            )
    return Layout(kept.port, kept.primaries, kept.replicas, {**kept.options, **options}, kept.tls)


def _show(cluster: LocalCluster, took_s: float) -> None:
    table = Table("node", "role", "slots", "id", "pid")
    for node_dir, members in _views(cluster):
        me, by_id = members[0], {member.id: member for member in members}
        primary = by_id.get(me.primary_id or "")
        role = f"replica of {show(primary.address)}" if primary else "primary"
        table.add_row(f"{HOST}:{node_dir.port}", role, show_ranges(me.slots), me.id[:8], str(node_dir.pid()))
    out.print(table)
    say(f"cluster_state:ok, {len(cluster.node_dirs)} nodes, ready after {took_s:.1f} s")
    args = [
        "redis-cli",
        "-c",
        "-p",
        str(cluster.layout.port),
        *(cluster.tls.cli_args() if cluster.tls else []),
    ]
    say(f"connect with: {shlex.join(args)}")


def _views(cluster: LocalCluster) -> list[tuple[NodeDir, list[Member]]]:
    """Returns each node's CLUSTER NODES view, retrying nodes that are still loading."""
    found: dict[NodeDir, list[Member]] = {}

    def missing() -> str:
        found.update(
            (node_dir, view(cluster.client(node_dir)))
            for node_dir in cluster.node_dirs
            if node_dir not in found
        )
        return ""

    wait_until("the nodes to answer CLUSTER NODES", missing, _TIMEOUT_S)
    return [*found.items()]


def _watch(cluster: LocalCluster) -> None:
    """Blocks until Ctrl-C. A node that exits is reported, and the others keep running."""
    say("Press Ctrl-C to stop the cluster")
    ended: set[int] = set()
    try:
        while len(ended) < len(cluster.processes):
            time.sleep(_WATCH_S)
            for port, process in cluster.processes.items():
                if port not in ended and process.poll() is not None:
                    ended.add(port)
                    say(f"the node at port {port} exited with code {process.returncode}")
    except KeyboardInterrupt:
        say("stopping")
