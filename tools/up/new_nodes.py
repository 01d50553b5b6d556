"""Chooses the ports and the settings of the nodes that are added to a local cluster."""

from __future__ import annotations

import shutil
from collections.abc import Collection
from contextlib import suppress
from pathlib import Path

from starling.tools.admin.client import AdminError
from starling.tools.up.local import LocalCluster
from starling.tools.up.node_dir import NodeDir
from starling.tools.up.options import INPUT_FILES
from starling.tools.up.ports import LAST, require_free

_PER_NODE = {
    *("port", "tls-port", "metrics-port", "cluster-port", "unixsocket", "dir", "pidfile", "logfile"),
    *("replicaof", "slaveof", "replica-announce-port", "slave-announce-port"),
    *("cluster-announce-port", "cluster-announce-tls-port", "cluster-announce-bus-port"),
    *("cluster-announce-client-port", "cluster-announce-client-tls-port"),
    *("cluster-external-port", "cluster-external-tls-port"),
    *("cluster-announce-human-nodename", "cluster-ordinal"),
}
"""The directives whose value two nodes cannot share."""


def unused_ports(folder: Path, first: int, count: int, taken: Collection[int]) -> list[int]:
    """Returns the `count` lowest free ports from `first` on. Raises AdminError if there are too few.

    A port whose directory has files is skipped: they may be a removed node's data.
    """
    found: list[int] = []
    for port in range(first, LAST + 1):
        if len(found) >= count:
            break
        if port not in taken and not any((folder / str(port)).glob("*")):
            with suppress(AdminError):
                require_free(port)
                found.append(port)
    if len(found) < count:
        raise AdminError(f"there are no {count} free ports from {first} on")
    return found


def copy_config(local: LocalCluster, new: NodeDir) -> None:
    """Gives a new node the config file of the first member, and the files in that member's directory that it
    reads, such as an `aclfile`.
    """
    model = local.node_dirs[0]
    new.folder.mkdir(mode=0o700, exist_ok=True)
    for name in INPUT_FILES:
        source = model.folder / local.setting(model, name)
        if source.is_file() and source.resolve().is_relative_to(model.folder):
            target = new.folder / source.resolve().relative_to(model.folder)
            target.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(source, target)
    new.configure(model.config_for(new, without=_PER_NODE))
