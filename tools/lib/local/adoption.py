"""Takes over members that were started by hand in a subdirectory of the cluster's directory.

Their command line is not known, so their settings are written to a config file for the next start.
"""

from __future__ import annotations

from collections.abc import Sequence

from starling.cluster.spec.option_kinds import quote
from starling.cluster.spec.options import DIRECTIVES
from starling.tools.lib.client.connection import Client, as_dict
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.node_dir import NodeDir
from starling.tools.lib.settings.state import read_directives

_SET_BY_UP = {
    *("port", "tls-port", "cluster-enabled", "replicaof"),
    *("daemonize", "supervised", "pidfile", "logfile"),
}


def adopt(node_dir: NodeDir, pid: int, client: Client) -> None:
    """Saves a running node's settings and pid in its directory. Raises AdminError if CONFIG GET fails."""
    reply = [each.decode(errors="surrogateescape") for each in client.call("CONFIG", "GET", "*")]
    values = as_dict(reply)
    if hidden := [name for name in read_directives(client).hidden if not values.get(f"{name}-file")]:
        raise AdminError(f"reading {min(hidden)} needs +config|set")  # The node would restart without it.
    defaults = {name: option.show(option.default) for name, option in DIRECTIVES.items()}
    if not values.get("save"):
        defaults["appendonly"] = ""  # Without its line, the files in the folder would decide.
    node_dir.add_config(
        *(
            f"{name} {quote(values[name])}"
            for name, default in defaults.items()
            if name in values and values[name] != default
            # A password that comes from a file stays there.
            if name not in _SET_BY_UP and not values.get(f"{name}-file")
        )
    )
    node_dir.pidfile.write_text(f"{pid}\n")


def write_first_config(node_dir: NodeDir, members: Sequence[NodeDir]) -> None:
    """Gives a stopped member without a config file the settings that it needs to rejoin with its data."""
    secrets = next(filter(None, (member.saved_args("cluster-secret") for member in members)), [])
    lines = [" ".join(["cluster-secret", *map(quote, secrets)])] if secrets else []
    was_started_by_hand = not node_dir.log.exists()
    if was_started_by_hand and any(node_dir.folder.glob("appendonlydir/*.manifest")):
        lines.append("appendonly yes")
    node_dir.add_config(*lines)
