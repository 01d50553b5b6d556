"""The recorder's `Outside`. Each request is blocking code, which `spawn` runs beside the others."""

from __future__ import annotations

import socket
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import ExitStack, closing
from functools import partial
from hashlib import sha256
from ipaddress import ip_address
from typing import Any

from starling.protocol.archiving import POINT_WITH_SPREAD, NodeState
from starling.tools.lib.archiver.opening import Cluster
from starling.tools.lib.archiver.outside import Copy, Feed, View
from starling.tools.lib.archives.objects import Objects
from starling.tools.lib.bulk.reading import shared_state
from starling.tools.lib.bulk.reading.snapshot import Position, SnapshotConnection
from starling.tools.lib.client.connection import (
    Address,
    Client,
    Clients,
    ServerError,
    UnreachableError,
    config,
    info,
    show,
)
from starling.tools.lib.errors import AdminError
from starling.tools.lib.files.temporary import discard, temporary_space
from starling.tools.lib.nodes.layout import Nodes

Spawn = Callable[[Callable[[], Any]], Future[Any]]

_HANDSHAKE_S = 2.0
_CATCH_UP_S = 3.0
_POLL_S = 0.01
_CHUNKS_MAX = 16


class Connections:
    """The `Outside` protocol documents the methods that the recorder calls."""

    def __init__(
        self, nodes: Nodes, spawn: Spawn, token: Callable[[], str], say: Callable[[str], None]
    ) -> None:
        self._nodes, self._spawn, self._token, self._say = nodes, spawn, token, say
        self._clients = Clients(nodes.access)
        self._shared: bytes | None = None
        self._shared_version: int | None = None

    def token(self) -> str:
        return self._token()

    def say(self, text: str) -> None:
        self._say(text)

    def survey(self) -> tuple[View, list[NodeState], str]:
        """Waits for a first view and the nodes' states. Outside a cluster, it also returns the server's name.

        The nodes keep no record of this archiver, which may yet be refused.
        """
        nodes = self._nodes
        entry = node_state(self._clients[nodes.entry], "none")
        view = self._view(None)
        return view, [entry], "" if nodes.is_cluster else _installation(nodes.client(nodes.entry))

    def read_node(self, address: Address, lag_ms: int | None) -> Future[NodeState]:
        return self._spawn(partial(self._read_node, address, "none" if lag_ms is None else lag_ms))

    def _read_node(self, address: Address, lag: int | str) -> NodeState:
        state = node_state(self._clients[address], lag)
        # Outside a cluster, nothing says whether a replica was promoted or only detached.
        state.is_primary &= self._nodes.is_cluster or address == self._nodes.entry
        return state

    def read_cluster(self, shared_version: int | None) -> Future[View]:
        return self._spawn(partial(self._view, shared_version))

    def _view(self, shared_version: int | None) -> View:
        nodes = self._nodes
        layout = nodes.layout()
        if shared_version not in (None, self._shared_version):
            entries = shared_state.fetch(nodes, layout, self._say)
            self._shared, self._shared_version = (
                shared_state.encode(entries) if entries else b"",
                shared_version,
            )
        found = {each.address for each in layout.members if not each.flags & {"noaddr", "handshake"}}
        addresses = sorted(found or {nodes.entry, *layout.shards[0].replicas})
        return View(addresses, {each.id: each for each in layout.members}, self._shared)

    def open_stream(self, address: Address, after: Position | None, archive: str) -> Feed:
        self._spawn(partial(self._receive, feed := Feed(), address, after, archive))
        return feed

    def _receive(self, feed: Feed, address: Address, after: Position | None, archive: str) -> None:
        end_s = time.monotonic() + _HANDSHAKE_S

        def tick() -> None:
            if not feed.is_open or (not feed.start.done() and time.monotonic() > end_s):
                raise UnreachableError(f"{show(address)} does not answer")

        try:
            with closing(SnapshotConnection(address, self._nodes.access, timeout_s=_HANDSHAKE_S)) as node:
                feed.start.set_result(start := node.resume(after, tick, archive))
                for data in node.stream(tick) if start else ():
                    feed.chunks.append((data, int(time.monotonic() * 1000)))
                    while len(feed.chunks) >= _CHUNKS_MAX and feed.is_open:
                        time.sleep(_POLL_S)
        except AdminError as error:
            if not feed.start.done():
                feed.start.set_exception(error)
        finally:
            feed.is_open = False

    def copy_shard(self, address: Address, after: Position, is_wanted: Callable[[], bool]) -> Future[Copy]:
        return self._spawn(partial(self._copy, address, after, is_wanted))

    def _copy(self, address: Address, after: Position, is_wanted: Callable[[], bool]) -> Copy:
        def tick() -> None:
            if not is_wanted():
                raise AdminError("the snapshot is no longer needed")

        with (
            closing(SnapshotConnection(address, self._nodes.access)) as node,
            temporary_space("a snapshot"),
            ExitStack() as on_failure,
        ):
            on_failure.callback(discard, file := tempfile.TemporaryFile())  # noqa: SIM115
            node.prepare(diskless=True)
            end_s = time.monotonic() + _CATCH_UP_S
            while node_state(node, "none").offset < after.offset and time.monotonic() < end_s:
                time.sleep(_POLL_S)
            node.await_fork(tick)
            position, digest = node.start(tick), sha256()
            if position.id != after.id or position.offset < after.offset:
                raise AdminError(f"{show(address)} is not in sync with the archived stream")
            for chunk in node.chunks(tick):
                file.write(chunk)
                digest.update(chunk)
            file.flush()
            on_failure.pop_all()
        return Copy(file, position, file.tell(), digest.hexdigest())

    def use_storage[T](self, objects: Objects, job: Callable[[Objects], T]) -> Future[T]:
        return self._spawn(partial(job, objects))


def recognize(nodes: Nodes) -> Cluster:
    """Returns what tells whether an archive is that of these nodes."""
    entry = nodes.client(nodes.entry)
    members = [each.id for each in nodes.layout().members] if nodes.is_cluster else [_installation(entry)]
    return Cluster([node_state(entry, "none")], members)


def node_state(client: Client, lag: int | str) -> NodeState:
    try:
        return NodeState.decode(client.call("REPLCONF", POINT_WITH_SPREAD, lag))
    except ServerError as error:
        if error.code != "ERR" or "starling_version" in info(client, "server"):
            raise
    except ValueError, TypeError:
        pass
    raise AdminError(f"{show(client.address)} cannot be archived: it is not Starling")


def _installation(client: Client) -> str:
    """A server has no id that outlasts its restarts. A loopback address needs this host's name too."""
    ends = client.ends()
    is_local = ends is not None and ip_address(ends[1][0]).is_loopback
    return f"{socket.gethostname() * is_local}/{show(client.address)}{config(client, 'dir')}"
