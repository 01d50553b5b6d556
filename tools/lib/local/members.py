"""Works out which nodes in a cluster's directory are members, from their nodes.conf files.

Nodes are added and removed without `starling up` taking part, and the answer is needed while all are stopped.
A removed node's own file cannot be trusted: if the node was dead at the time, the file still lists the
cluster. The primaries that own slots are asked instead, since such a node cannot have been removed.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from starling.cluster.node.config.text_files import decode_text
from starling.tools.lib.client.connection import Address
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.node_dir import NodeDir
lazy from starling.cluster.core.nodes_format import CorruptNodesConf, SavedView, parse
lazy from starling.cluster.core.peers import Peer
lazy from starling.cluster.node.core.config_versions import RECENT_SUFFIX, newest


@dataclass
class Members:
    """The members of a local cluster.

    `inside` has those with a subdirectory in the cluster's directory, and `outside` the addresses of the
    others. `removed` has the subdirectories of former members.
    """

    inside: list[NodeDir]
    outside: list[Address] = field(default_factory=list)
    removed: list[NodeDir] = field(default_factory=list)


def find_members(
    folder: Path, original: Sequence[NodeDir], nodes_conf: Callable[[NodeDir], Path], *, tls: bool
) -> Members:
    """Returns the members of the cluster in `folder`, which was created with the nodes in `original`.

    The `nodes_conf` callback returns the path of a node's nodes.conf.
    """

    def port_of(peer: Peer) -> int:
        return (peer.tls_port if tls else 0) or peer.port

    views = {node_dir: view for node_dir in original if (view := _read(node_dir, nodes_conf))}
    others = {path for path in folder.iterdir() if path.is_dir()} - {each.folder for each in original}
    # Shorter names come first, so that a copy such as 7006.bak is not taken for the node.
    paths = sorted(others, key=lambda path: (len(path.name), path.name))
    found = {
        NodeDir(path, port_of(view.me)): view
        for path in paths
        if (view := _read(NodeDir(path, 0), nodes_conf))
    }
    while added := _next_relative(found, views):
        views[added] = found.pop(added)
    witnesses = _slot_owners(views.values()) or [view for view in views.values() if len(view.peers) > 1]
    if not witnesses:
        return Members(list(original))
    listed = _listed_by_most(witnesses)
    inside = [node_dir for node_dir, view in views.items() if listed.pop(view.me.node_id, None)]
    for node_dir in original:
        # Without a readable file, go by the port. Starting such a node reports what is wrong with the file.
        may_start = nodes_conf(node_dir).exists() or node_dir.saved("include") or node_dir.pid()
        ids = [node_id for node_id, peer in listed.items() if port_of(peer) == node_dir.port]
        if node_dir not in views and may_start and ids:
            inside.append(node_dir)
            del listed[ids[0]]
    if not inside:
        return Members(list(original))
    return Members(
        sorted(inside, key=lambda node_dir: node_dir.port),
        sorted((peer.host, port_of(peer)) for peer in listed.values() if peer.host),
        [node_dir for node_dir in views if node_dir not in inside and node_dir.log.exists()],
    )


def _next_relative(found: Mapping[NodeDir, SavedView], views: Mapping[NodeDir, SavedView]) -> NodeDir | None:
    """Returns a node in `found` that one in `views` lists, and that is not a copy of one of them.

    That leaves out unrelated clusters. If the nodes in `views` have all been reset, any node qualifies.
    """
    own_ids = {view.me.node_id for view in views.values()}
    listed = {peer.node_id for view in views.values() if len(view.peers) > 1 for peer in view.peers}
    for node_dir, view in found.items():
        if view.me.node_id not in own_ids and (view.me.node_id in listed or not listed):
            return node_dir
    return None


def _read(node_dir: NodeDir, nodes_conf: Callable[[NodeDir], Path]) -> SavedView | None:
    try:
        path = nodes_conf(node_dir)
        # Up to release 1.0, a power cut could empty the file. The node then loads this copy too.
        saved = path.read_bytes() or Path(f"{path}.synced").read_bytes()
        with suppress(OSError):
            saved = newest(saved, Path(f"{path}{RECENT_SUFFIX}").read_bytes())
        return parse(decode_text(saved))
    except OSError, AdminError, CorruptNodesConf:
        return None


def _slot_owners(views: Iterable[SavedView]) -> list[SavedView]:
    """Returns the views of the nodes that own slots. A primary that died before it was failed over still
    claims its slots, but with a lower config epoch than their new owner.
    """
    views = list(views)
    claims = {
        (peer.config_epoch, peer.node_id, peer.claims) for view in views for peer in view.peers if peer.claims
    }
    owners, taken = set(), 0
    for _, node_id, slots in sorted(claims, reverse=True):
        if slots & ~taken:
            owners.add(node_id)
        taken |= slots
    return [view for view in views if view.me.node_id in owners and view.me.claims]


def _listed_by_most(witnesses: Sequence[SavedView]) -> dict[str, Peer]:
    """Returns, by id, the nodes that at least half of the other witnesses list. One that was down during a
    change of membership is outvoted.
    """
    lists = {view.me.node_id: {peer.node_id: peer for peer in view.peers} for view in witnesses}
    peers = {node_id: peer for known in lists.values() for node_id, peer in known.items()}

    def is_listed(node_id: str) -> bool:
        votes = [node_id in known for witness_id, known in lists.items() if witness_id != node_id]
        return 2 * sum(votes) >= len(votes)

    return {node_id: peer for node_id, peer in peers.items() if is_listed(node_id)}
