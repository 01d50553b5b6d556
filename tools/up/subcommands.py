"""`starling up` and `starling down`."""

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

Folder = Annotated[Path, typer.Option("--dir", help="Where the nodes keep their files.")]


@app.command()
def up(
    primaries: Annotated[
        int | None, typer.Option(min=3, help=f"Primaries; {_PRIMARIES} when not given.")
    ] = None,
    replicas: Annotated[
        int | None, typer.Option(min=0, help=f"Of each primary; {_REPLICAS} when not given.")
    ] = None,
    port: Annotated[
        int | None, typer.Option(min=1, max=LAST, help=f"The first node's port; {_PORT} when not given.")
    ] = None,
    folder: Folder = Path("starling-cluster"),
    detach: Annotated[bool, typer.Option("--detach", help="Leave it running in the background.")] = False,
    tls: Annotated[bool, typer.Option("--tls", help="By TLS alone, with certificates made for it.")] = False,
    secret: Annotated[
        bool, typer.Option("--secret", help="Its nodes hear only those who know a secret, made now.")
    ] = False,
    option: Annotated[
        list[str] | None,
        typer.Option(help="NAME=VALUE for every node, whatever its redis.conf says; may be repeated."),
    ] = None,
    user: USER = None,
    password: PASSWORD = None,
) -> None:
    """Starts a cluster on this machine; a folder that has one starts again with its data."""
    sets_password = password and not user and read_layout(folder) is None
    asked = _options([*([f"requirepass={password}"] if sets_password else []), *(option or [])])
    layout = _layout(folder, primaries, replicas, port, asked, tls=tls)
    login = login_of(user, password) if user or password or "requirepass" not in layout.options else ()
    cluster = LocalCluster(
        folder, layout, secret=new_secret() if secret else "", login=login, asked=asked, report=say
    )
    # Nodes that went on before they are a cluster would be unknown to `down`.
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
    """Stops the cluster of a folder; its data stays."""
    layout = read_layout(folder)
    if layout is None:
        raise AdminError(f"there is no cluster in {folder}")
    say(f"{len(stop(layout.node_dirs(folder.resolve())))} nodes stopped")


def _options(given: list[str]) -> dict[str, str]:
    found: dict[str, str] = {}
    for text in given:
        name, equals, value = text.partition("=")
        if not equals or not name:
            raise AdminError(f"'{text}' is not NAME=VALUE")
        found[name] = value
    if "requirepass" in found:
        # Replicas log in to their primaries.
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
    """What the folder has, which must not contradict what is asked for. Raises AdminError."""
    kept = read_layout(folder)
    if kept is None:
        replicas = _REPLICAS if replicas is None else replicas
        port, primaries = port or _PORT, primaries or _PRIMARIES
        if (count := primaries * (replicas + 1)) > LAST + 1 - port:
            raise AdminError(f"{count} nodes are too many: the ports from {port} on end at {LAST}")
        return Layout(port, primaries, replicas, options, tls)
    asked = {"primaries": primaries, "replicas": replicas, "port": port, "tls": tls or None}
    for name, value in asked.items():
        if value is not None and value != getattr(kept, name):
            raise AdminError(
                f"{folder} has a cluster with {name} {getattr(kept, name)}, not {value}; give another --dir"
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
    words = ["redis-cli", "-c", "-p", str(cluster.layout.port), *(cluster.tls.words() if cluster.tls else [])]
    say(f"connect with: {shlex.join(words)}")


def _views(cluster: LocalCluster) -> list[tuple[NodeDir, list[Member]]]:
    """What each node says of all."""
    found: dict[NodeDir, list[Member]] = {}

    def missing() -> str:
        found.update(
            (node_dir, view(cluster.client(node_dir)))
            for node_dir in cluster.node_dirs
            if node_dir not in found
        )
        return ""

    wait_until("the nodes to tell who they are", missing, _TIMEOUT_S)
    return [*found.items()]


def _watch(cluster: LocalCluster) -> None:
    """Stays until Ctrl-C; a node that ends is reported, the others go on."""
    say("Ctrl-C stops it")
    ended: set[int] = set()
    try:
        while len(ended) < len(cluster.processes):
            time.sleep(_WATCH_S)
            for port, process in cluster.processes.items():
                if port not in ended and process.poll() is not None:
                    ended.add(port)
                    say(f"the node at port {port} ended with exit code {process.returncode}")
    except KeyboardInterrupt:
        say("stopping")
