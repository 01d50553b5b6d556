"""The `starling up` and `starling down` subcommands."""

from __future__ import annotations

import shlex
import time
from collections.abc import Callable, Mapping
from contextlib import ExitStack, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Annotated, NamedTuple
from urllib.parse import urlencode

import typer
from rich.table import Table

from starling.protocol.spread import Spread
from starling.tools.lib.autopilot.growth import spread_option
from starling.tools.lib.client.access import PASSWORD, USER, advised_flags, login_of
from starling.tools.lib.client.connection import config, show
from starling.tools.lib.client.waiting import when_loaded
from starling.tools.lib.console.advice import use_flags
from starling.tools.lib.console.interrupts import interrupted_once
from starling.tools.lib.console.output import out, say
from starling.tools.lib.errors import AdminError
from starling.tools.lib.health.advice import too_few_replicas
from starling.tools.lib.health.joining_drift import differences
from starling.tools.lib.local.cluster import HOST, LocalCluster
from starling.tools.lib.local.layout import Layout, read_layout
from starling.tools.lib.local.managed import autopilot_status
from starling.tools.lib.local.node_dir import running_nodes
from starling.tools.lib.local.options import (
    REPLICAS_MIN,
    parse_options,
    require_manageable,
    shape_directives,
    shape_in,
    with_masterauth,
)
from starling.tools.lib.local.passwords import ignored_variables, is_set, save_variables
from starling.tools.lib.local.plain_ports import choose_ports, port_names, require_valid_ports
from starling.tools.lib.local.ports import LAST, first_free
from starling.tools.lib.local.processes import stop
from starling.tools.lib.members.membership import new_secret
from starling.tools.lib.nodes.slots import show_ranges
from starling.tools.lib.nodes.spread import spread_of
from starling.tools.lib.nodes.topology import view
from starling.tools.lib.settings.durability import CACHE_SETTINGS
from starling.tools.up.lock import starting
from starling.tools.up.resize import Resize, is_resize_wanted
from starling.tools.up.resize_state import delete_resize_state, read_resize_state

app = typer.Typer()

_PORT, _PRIMARIES, _REPLICAS = 7000, 3, 1
_NEW_CLUSTER_OPTIONS = {"cluster-fast-failover": "yes", "activedefrag": "yes"}
"""They are saved in cluster.json like the user's, so an existing cluster keeps what it has."""
_SETTLE = {"cluster-settle-ms": "500"}
"""CONFIG SET, ACL SETUSER and FUNCTION LOAD on a standalone port wait until a new cluster has settled."""
_WATCH_S = 0.5
_FOLDER = Path("starling-cluster")


class Size(NamedTuple):
    """The numbers that the user has asked for, with None for one that was not given."""

    primaries: int | None
    replicas: int | None


Folder = Annotated[Path, typer.Option("--dir", help="Directory that holds the cluster's files.")]
Tls = Annotated[
    bool, typer.Option("--tls", help="Accept only TLS connections, using generated certificates.")
]
Unsharded = Annotated[
    bool,
    typer.Option(
        "--unsharded",
        help="Create one shard with 2 replicas, as --primaries 1 does, for any client. Its standalone ports "
        "start at 6379 and its Sentinel ports at 26379, or at --option standalone-port and sentinel-port.",
    ),
]
SpreadOption = Annotated[
    str | None,
    typer.Option(
        metavar="DATABASES",
        help="When --primaries grows a cluster of one shard, the databases that use all shards: numbers such "
        "as 1,2, or all. The others stay whole.",
    ),
]
OneAddress = Annotated[
    bool,
    typer.Option(
        "--one-address",
        help="Let clients without cluster support reach all shards, on ports from 6379 or --option "
        "standalone-port. A new cluster becomes self-managing.",
    ),
]
Secret = Annotated[
    bool, typer.Option("--secret", help="Protect the cluster bus with a new random cluster-secret.")
]
Cache = Annotated[
    bool,
    typer.Option(
        "--cache",
        help="Reply without waiting for replicas or the disk, so that a failure can lose writes. It sets "
        "cluster-write-acks 0, appendonly no and appendfsync everysec, which the cluster keeps.",
    ),
]
Options = Annotated[
    list[str] | None,
    typer.Option(
        metavar="NAME=VALUE",
        help="Set a directive on every node, overriding its redis.conf. May be repeated.",
    ),
]


Primaries = Annotated[
    int | None,
    typer.Option(
        min=1, help=f"Number of primaries. Defaults to {_PRIMARIES}. Fewer make a self-managing cluster."
    ),
]


@app.command()
def up(
    primaries: Primaries = None,
    replicas: Annotated[
        int | None, typer.Option(min=0, help=f"Number of replicas per primary. Defaults to {_REPLICAS}.")
    ] = None,
    unsharded: Unsharded = False,
    spread: SpreadOption = None,
    one_address: OneAddress = False,
    port: Annotated[
        int | None,
        typer.Option(
            min=1,
            max=LAST,
            help=f"First of the nodes' consecutive ports. Defaults to {_PORT} or, if taken, to free ports.",
        ),
    ] = None,
    folder: Folder = _FOLDER,
    detach: Annotated[
        bool, typer.Option("--detach", help="Leave the cluster running in the background.")
    ] = False,
    tls: Tls = False,
    secret: Secret = False,
    cache: Cache = False,
    option: Options = None,
    user: USER = None,
    password: PASSWORD = None,
) -> None:
    """Start a cluster on this machine.

    If the directory already holds a cluster, its current members are restarted with their data and settings.
    Another number of primaries or replicas resizes that cluster, whether it is running or not, and keeps its
    keys.
    """
    with ExitStack() as lock:
        lock.enter_context(starting(folder))
        given = {**(CACHE_SETTINGS if cache else {}), **parse_options(option or [], folder)}
        layout, size = _wanted(folder, given, Size(primaries, replicas), port, tls=tls, unsharded=unsharded)
        if (databases := spread_option(spread)) is not None and not (read_layout(folder) and size.primaries):
            raise AdminError(
                "--spread is for growing: create a cluster with --unsharded, then add --primaries"
            )
        given = _with_one_address(given, layout, folder, is_wanted=one_address)
        explicit = _with_secrets(given, folder, None if user else password, has_secret=secret)
        explicit = _with_whole_shape(explicit, layout)
        kept = {name: value for name, value in layout.options.items() if not is_set(name, explicit)}
        layout = replace(layout, options=kept | explicit)
        has_own_login = not (user or password) and is_set("requirepass", layout.options)
        cluster = LocalCluster(
            folder,
            layout,
            secret=new_secret() if secret else "",
            login=() if has_own_login else login_of(user, password),
            explicit=explicit,
            report=_report,
        )
        args = *(("--user", user) if user else ()), *(cluster.tls.cli_args() if cluster.tls else ())
        use_flags(advised_flags(args, cluster.access.login))
        _run(cluster, size, databases, folder, lock.close, detach=detach)


def _wanted(
    folder: Path, given: dict[str, str], flags: Size, port: int | None, *, tls: bool, unsharded: bool
) -> tuple[Layout, Size]:
    """Returns the cluster's settings and the size to give it. Raises AdminError for a contradiction."""
    kept = read_layout(folder)
    require_valid_ports(given, tls=tls or bool(kept and kept.tls))
    options = {**kept.options, **given} if kept else given
    is_unsharded = options.get("cluster-unsharded", "").lower() == "yes"
    if is_unsharded and given.get("cluster-shards", "0") not in ("0", "1"):
        raise AdminError("cluster-shards is ignored beside cluster-unsharded=yes: use --primaries")
    if unsharded and kept is None:
        if flags.primaries not in (None, 1):
            raise AdminError(
                f"--unsharded creates one primary, not {flags.primaries}; --replicas sets its size"
            )
        if shape_in(given)[0] not in (None, 1):
            raise AdminError("cluster-shards contradicts --unsharded, which creates one shard")
        flags = flags._replace(primaries=1)
    elif unsharded and shape_in(options)[0] != 1:
        raise AdminError(
            f"{folder} has a sharded cluster: use another --dir, or shrink it with --primaries 1"
        )
    is_small = kept is None and flags.primaries in (1, 2)
    size = _wanted_size(kept, {"cluster-shards": str(flags.primaries)} | given if is_small else given, flags)
    layout = (
        _new_layout(folder, given, size, port, tls=tls)
        if kept is None
        else _layout(folder, *size, port, tls=tls)
    )
    require_manageable(given, tls=layout.tls)
    _require_majority(layout, size, {**layout.options, **given})
    return layout, size


def _new_layout(folder: Path, given: dict[str, str], size: Size, port: int | None, *, tls: bool) -> Layout:
    """Returns a new cluster's settings. One or two shards manage themselves, so that their replicas vote."""
    replicas = REPLICAS_MIN if size == Size(1, None) else size.replicas
    layout = _layout(folder, size.primaries, replicas, port, tls=tls)
    if layout.primaries >= _PRIMARIES:
        return layout
    options = shape_directives(layout.primaries, layout.replicas) | _SETTLE
    if layout.primaries == 1:
        names = port_names(tls=tls)
        if "cluster-seeds" in given:
            raise AdminError("`up` sets cluster-seeds of a cluster with one shard itself, so --option cannot")
        if given.get(names[0]) == "0":
            raise AdminError(f"{names[0]} must be a port number, not '0'")
        options["cluster-seeds"] = " ".join(f"{HOST}:{each}" for each in layout.ports)
        options |= choose_ports(layout.ports, names, given, say)
    return replace(layout, options={**layout.options, **options})


def _require_majority(layout: Layout, size: Size, options: Mapping[str, str]) -> None:
    """Raises AdminError for a size at which no majority would be left to replace a primary."""
    primaries = size.primaries or layout.primaries
    replicas = layout.replicas if size.replicas is None else size.replicas
    if primaries < _PRIMARIES and not shape_in(options)[0]:
        raise AdminError(
            f"fewer than {_PRIMARIES} primaries need a self-managing cluster: "
            f"use --option cluster-shards={primaries}"
        )
    if primaries == 1 and replicas < REPLICAS_MIN and size != Size(None, None):
        raise AdminError(
            f"one shard needs at least {REPLICAS_MIN} replicas, or no majority survives a failure: "
            f"add --replicas {REPLICAS_MIN}"
        )


def _wanted_size(kept: Layout | None, given: dict[str, str], flags: Size) -> Size:
    """Returns the size that the flags ask for, or else a new cluster-shards or cluster-replicas directive."""
    old = shape_in(kept.options if kept else {})
    new = shape_in({**kept.options, **given} if kept else given)
    numbers = []
    for name, flag, before, after in zip(Size._fields, flags, old, new, strict=True):
        if after != before and None not in (flag, after) and flag != after:
            directive = "cluster-shards" if name == "primaries" else "cluster-replicas"
            raise AdminError(f"--{name} {flag} contradicts {directive}={after}; give only one of them")
        numbers.append(after if flag is None and after != before else flag)
    return Size(*numbers)


def _with_one_address(
    given: dict[str, str], layout: Layout, folder: Path, *, is_wanted: bool
) -> dict[str, str]:
    """Adds what a cluster lacks for its standalone port. Raises AdminError for a contradiction."""
    name, options = port_names(tls=layout.tls)[0], {**layout.options, **given}
    has_port = options.get(name, "0") != "0"
    if not (is_wanted or has_port):
        if others := [each for each in port_names(tls=layout.tls) if options.get(each, "0") != "0"]:
            raise AdminError(f"{others[0]} needs a {name}, which --one-address opens")
        return given
    if not has_port:
        if name in given:
            raise AdminError(f"{name}=0 contradicts --one-address")
        given = given | choose_ports(layout.ports, [name], given, say)
    if shape_in(options)[0]:
        return given
    if read_layout(folder) or "cluster-shards" in given:
        raise AdminError(
            f"{name} needs a self-managing cluster: use --option cluster-shards={layout.primaries}"
        )
    return shape_directives(layout.primaries, layout.replicas) | _SETTLE | given


def _with_whole_shape(given: dict[str, str], layout: Layout) -> dict[str, str]:
    """Completes a new cluster-shards or cluster-replicas with the cluster's other number. The nodes replace
    their shape by both directives, and the saved one may be from before a resize.
    """
    before, after = shape_in(layout.options), shape_in({**layout.options, **given})
    if after[0] is None or after == before:
        return given
    shards = layout.primaries if after[0] == before[0] else after[0]
    replicas = layout.replicas if after[1] == before[1] else after[1]
    return given | shape_directives(shards, replicas)


def _with_secrets(
    given: dict[str, str], folder: Path, password: str | None, *, has_secret: bool
) -> dict[str, str]:
    """Returns the options, to which a new cluster adds --password and the secrets in the environment."""
    if read_layout(folder) is None:
        if password and not is_set("requirepass", given):
            given = given | {"requirepass": password}
        given = given | save_variables(folder, given | ({"cluster-secret": ""} if has_secret else {}))
    else:
        for line in ignored_variables(folder):
            say(line)
    return with_masterauth(given)


def _run(
    cluster: LocalCluster,
    size: Size,
    spread: Spread | None,
    folder: Path,
    unlock: Callable[[], None],
    *,
    detach: bool,
) -> None:
    started_s = time.monotonic()
    is_new = read_layout(folder) is None
    with interrupted_once():
        stops = is_detached = False
        try:
            if _only_resizes(cluster, size):
                detach = True  # Whoever started the cluster also stops it.
            else:
                cluster.up()
            stops = cluster.was_stopped and not detach
            if is_new:
                delete_resize_state(folder)  # It can only be from an earlier cluster in this directory.
            elif is_resize_wanted(cluster, *size):
                _resize(cluster, size, spread, folder)
            if spread is not None and (found := spread_of(cluster.entry)) != spread:
                raise AdminError(
                    f"the spread databases are {found}, and change only as the cluster grows from one shard"
                )
            unlock()  # Another `up` may restart dead nodes while this one watches.
            _show(cluster, folder, time.monotonic() - started_s)
            _show_commands(cluster, folder, detach=detach)
            is_detached = detach
            if not detach:
                stops = _watch(cluster)
        except AdminError:
            stops = False  # Clients may be using the cluster.
            raise
        finally:
            cluster.close()
            if stops:
                _report(f"{cluster.down()} nodes stopped")
            elif cluster.processes and not is_detached:
                _show_running(folder)
    if detach and cluster.problem:
        raise typer.Exit(1)


def _show_running(folder: Path) -> None:
    if count := len(running_nodes(folder.resolve())):
        up, down = (shlex.join(["starling", name, *_dir_args(folder)]) for name in ("up", "down"))
        _report(f"{count} nodes keep running: `{up} --detach` starts any others, and `{down}` stops them")


def _resize(cluster: LocalCluster, size: Size, spread: Spread | None, folder: Path) -> None:
    try:
        Resize(cluster, *size, _report, spread).run()
    except BaseException:
        _show_unfinished_resize(folder)
        raise


def _show_unfinished_resize(folder: Path) -> None:
    if state := read_resize_state(folder):
        command = shlex.join(["starling", "up", "--detach", *_dir_args(folder), *state.flags])
        _report(f"[WARNING] a resize is unfinished; `{command}` finishes it")


def _dir_args(folder: Path) -> list[str]:
    return [] if folder == _FOLDER else ["--dir", str(folder)]


def _only_resizes(cluster: LocalCluster, size: Size) -> bool:
    """Whether the cluster is running and is to be resized. Raises AdminError if it is also to get other
    options, which running nodes would ignore.
    """
    if size == Size(None, None):
        return False
    cluster.adopt_running()
    cluster.check_releases()
    if not cluster.is_running or not is_resize_wanted(cluster, *size):
        return False
    if changed := cluster.changed_options():
        raise AdminError(f"the cluster is running, so {changed[0]} cannot change: run `starling down` first")
    return True


@app.command()
def down(folder: Folder = _FOLDER) -> None:
    """Stop a cluster that was started with `starling up`. Its data is kept."""
    outside = []
    try:
        layout = read_layout(folder)
        if layout is not None:
            login = () if is_set("requirepass", layout.options) else login_of(None, None)
            cluster = LocalCluster(folder, layout, login=login)
            outside = cluster.members.outside
            cluster.adopt_running()
    except AdminError as error:
        # Damaged settings must not keep the nodes running.
        if not running_nodes(folder.resolve()):
            raise
        say(f"[WARNING] {error}")
    else:
        # Nodes may run without a cluster.json: `up` is still forming the cluster, or was killed.
        if layout is None and not running_nodes(folder.resolve()):
            raise AdminError(f"there is no cluster in {folder}")
    say(f"{len(stop(running_nodes(folder.resolve()), report=_report))} nodes stopped")
    if outside:
        say(f"members without a directory in {folder} were left alone: {', '.join(map(show, outside))}")


def _report(line: str) -> None:
    """Prints a line, unless the terminal or pipe is gone: that must not keep us from stopping the nodes."""
    with suppress(OSError, SystemExit):  # Rich exits on a broken pipe.
        say(line)


def _layout(
    folder: Path, primaries: int | None, replicas: int | None, port: int | None, *, tls: bool
) -> Layout:
    """Returns the cluster's settings (ports, node counts, options): those saved in `folder`, or new ones made
    from the arguments. Raises AdminError if the arguments contradict the saved settings. Another size does
    not: the saved one changes when a resize is done.
    """
    kept = read_layout(folder)
    base = kept or Layout(port or _PORT, _PRIMARIES, _REPLICAS, {})
    replicas = base.replicas if replicas is None else replicas
    first, primaries = base.port, primaries or base.primaries
    if (count := primaries * (replicas + 1)) > LAST + 1 - first:
        raise AdminError(f"{count} nodes are too many: only ports {first} to {LAST} can be used")
    if kept is None:
        if port is None:
            first = first_free(first, count, say)
        return Layout(first, primaries, replicas, _NEW_CLUSTER_OPTIONS, tls)
    for name, value in {"port": port, "tls": tls or None}.items():
        if value is not None and value != getattr(kept, name):
            raise AdminError(
                f"{folder} has a cluster with --{name} {getattr(kept, name)}, not {value}; use another --dir"
            )
    return kept


def _show(cluster: LocalCluster, folder: Path, took_s: float) -> None:
    spread = when_loaded(partial(spread_of, cluster.entry), _report)
    ports = {each: cluster.plain_ports(each)._asdict() for each in cluster.node_dirs}
    kinds = [kind for kind in ("standalone", "sentinel") if any(each[kind] for each in ports.values())]
    table = Table("node", "role", *["slots"] * bool(spread), *kinds, "id", "pid")
    status = autopilot_status(cluster.entry)
    spares = {one.id for one in status.members if one.role == "spare"} if status else set()
    for node_dir in sorted(cluster.node_dirs, key=lambda each: each.port):
        members = when_loaded(partial(view, cluster.client(node_dir)), _report)
        me, by_id = members[0], {member.id: member for member in members}
        primary = by_id.get(me.primary_id or "")
        role = f"replica of {show(primary.address)}" if primary else "spare" if me.id in spares else "primary"
        role = "replica" if primary and not spread else role
        serves = [show_ranges(me.slots)] * bool(spread) + [str(ports[node_dir][kind] or "") for kind in kinds]
        table.add_row(f"{HOST}:{node_dir.port}", role, *serves, me.id[:8], str(node_dir.pid()))
    out.print(table)
    if spread and spread.has_whole:
        say(f"spread databases: {spread}; the others are whole, on the shard with slot 0")
    for node_dir in cluster.members.removed:
        say(f"{node_dir.folder} is no longer a member of the cluster and was not started")
    for member in cluster.absent:
        say(
            f"[WARNING] the member {member.title} does not answer, and its nodes.conf is not in "
            f'{cluster.folder}: start it by hand, or see "Replace a dead node" in docs/procedures/replace.md'
        )
    _show_unfinished_resize(folder)
    for line in differences(cluster.clients.values()) + too_few_replicas(cluster.entry, cluster.access):
        say(line)
    if cluster.problem:
        say(f"[ERR] {len(cluster.node_dirs)} nodes are running, but {cluster.problem}")
        say("see docs/procedures/lost-shard.md")
    else:
        say(f"cluster_state:ok, {len(cluster.node_dirs)} nodes, ready after {took_s:.1f} s")


def _show_commands(cluster: LocalCluster, folder: Path, *, detach: bool) -> None:
    port, tls = cluster.node_dirs[0].port, cluster.tls.cli_args() if cluster.tls else []
    if standalone := cluster.plain_ports(cluster.node_dirs[0]).standalone:
        _show_plain_addresses(cluster, standalone)
    target = ["-p", str(standalone)] if standalone else ["-c", "-p", str(port)]
    say(f"connect with: {shlex.join(['redis-cli', *target, *tls])}")
    if cluster.has_password:
        say("              (clients need the password, for example in REDISCLI_AUTH)")
    for label, tool in (("watch with:  ", "dashboard"), ("or with:     ", "top")):
        say(f"{label} {shlex.join(['starling', tool, f'{HOST}:{port}', *tls])}")
    if detach:
        say(f"stop with:    {shlex.join(['starling', 'down', *_dir_args(folder)])}")


def _show_plain_addresses(cluster: LocalCluster, port: int) -> None:
    url = f"{':PASSWORD@' * cluster.has_password}{HOST}:{port}"
    if files := cluster.tls:
        query = {"ssl_ca_certs": files.ca_file, "ssl_certfile": files.certificate, "ssl_keyfile": files.key}
        url += f"?{urlencode(query, safe='/')}"
    say(f"URL:          {'rediss' if files else 'redis'}://{url}")
    is_relayed = not spread_of(cluster.entry)
    target = "the primary" if is_relayed else "all shards"
    say(f"              (for any Redis client; every node's standalone port leads to {target})")
    if ports := [one for node_dir in cluster.node_dirs if (one := cluster.plain_ports(node_dir).sentinel)]:
        name = config(cluster.entry, "sentinel-master-name")
        say(f"Sentinels:    {' '.join(f'{HOST}:{one}' for one in ports)}, master name {name}")
    if is_relayed and not cluster.has_password and config(cluster.entry, "protected-mode") == "yes":
        say(
            "[WARNING] protected mode refuses the clients that a replica relays: "
            "set a password with --option requirepass=PASSWORD"
        )


def _watch(cluster: LocalCluster) -> bool:
    """Returns True on Ctrl-C, or False once the nodes that this `up` started have all exited."""
    ended: set[int] = set()
    try:
        say("Press Ctrl-C to stop the cluster")
        while len(ended) < len(cluster.processes):
            time.sleep(_WATCH_S)
            for port, process in cluster.processes.items():
                if port not in ended and process.poll() is not None:
                    ended.add(port)
                    say(f"the node at port {port} exited with code {process.returncode}")
    except KeyboardInterrupt:
        _report("stopping")
        return True
    return False
