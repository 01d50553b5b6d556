"""Starts additional nodes for a local cluster, and makes them members."""

from __future__ import annotations

import re
import stat
from collections.abc import Callable, Collection
from contextlib import suppress

from starling.tools.lib.errors import AdminError
from starling.tools.lib.files.durable import make_folder, write_file
from starling.tools.lib.local.cluster import LocalCluster
from starling.tools.lib.local.node_dir import NodeDir
from starling.tools.lib.local.options import INPUT_FILES
from starling.tools.lib.local.plain_ports import PORT_DIRECTIVES
from starling.tools.lib.local.ports import LAST
from starling.tools.lib.members.access import copy_access, override_shared
from starling.tools.lib.members.form import meet_all
from starling.tools.lib.members.joining import copy_shared_passwords
from starling.tools.lib.nodes.topology import own_view

_MEET_TIMEOUT_S = 60.0
_PER_NODE = {
    *("port", "tls-port", "metrics-port", "cluster-port", "unixsocket", "dir", "pidfile", "logfile"),
    *("replicaof", "slaveof", "replica-announce-port", "slave-announce-port"),
    *("cluster-announce-port", "cluster-announce-tls-port", "cluster-announce-bus-port"),
    *("cluster-announce-client-port", "cluster-announce-client-tls-port"),
    *("cluster-external-port", "cluster-external-tls-port"),
    *("cluster-announce-human-nodename", "cluster-ordinal"),
    *PORT_DIRECTIVES,
    *(re.sub("(-tls)?-port", r"-announce\g<0>", name) for name in PORT_DIRECTIVES),
}
"""The directives whose value two nodes cannot share."""


def join_nodes(local: LocalCluster, ports: Collection[int], report: Callable[[str], None]) -> None:
    """Makes sure that a member runs at each of these ports. It can be repeated after an interruption."""
    new = [NodeDir(local.folder / str(port), port) for port in ports]
    for node_dir in new:
        if not node_dir.config.exists():
            _copy_config(local, node_dir)
        local.add(node_dir)
    stopped = [node_dir for node_dir in new if node_dir.pid() is None]
    local.require_free_ports(stopped)
    for node_dir in stopped:
        local.start(node_dir)
    for node_dir in stopped:
        local.wait_until_serving(node_dir)
    old_first = sorted(local.clients.values(), key=lambda client: client.address[1] in ports)
    for node_dir in new:
        copy_access(old_first[0], local.client(node_dir), report)
        copy_shared_passwords(old_first[0], local.client(node_dir))
    meet_all({own_view(client).id: client for client in old_first}, _MEET_TIMEOUT_S, report)
    for node_dir in new:
        override_shared(old_first[0], local.client(node_dir), report)


def unused_ports(local: LocalCluster, count: int) -> list[int]:
    """Returns the `count` lowest free ports from the cluster's first port on. Raises AdminError if there are
    too few.

    A port whose directory has files is skipped: they may be a removed node's data.
    """
    folder, first, taken = local.folder, local.layout.port, {node_dir.port for node_dir in local.node_dirs}
    found: list[NodeDir] = []
    for port in range(first, LAST + 1):
        if len(found) >= count:
            break
        new = NodeDir(folder / str(port), port)
        if port not in taken and not any(new.folder.glob("*")):
            with suppress(AdminError):
                local.require_free_ports([*found, new])
                found.append(new)
    if len(found) < count:
        raise AdminError(f"there are fewer than {count} free ports from {first} on")
    return [each.port for each in found]


def _copy_config(local: LocalCluster, new: NodeDir) -> None:
    """Gives a new node the config file of the first member, and the files in that member's directory that it
    reads, such as an `aclfile`.
    """
    model = local.node_dirs[0]
    make_folder(new.folder, 0o700)
    for name in INPUT_FILES:
        source = model.folder / local.setting(model, name)
        if source.is_file() and source.resolve().is_relative_to(model.folder):
            target = new.folder / source.resolve().relative_to(model.folder)
            make_folder(target.parent)
            write_file(target, source.read_bytes(), stat.S_IMODE(source.stat().st_mode))
    # In a file that CONFIG REWRITE has written, a missing port would mean none.
    ports = local.plain_ports(new).directives(tls=local.layout.tls)
    own = "".join(f"{name} {port}\n" for name, port in ports.items())
    new.configure(model.config_for(new, without=_PER_NODE) + own)
