"""Reads the state of all nodes for a restore point, and tells them how far the archive has come."""

from __future__ import annotations

import socket
import time
from collections.abc import Iterable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from ipaddress import ip_address

from starling.protocol.archiving import POINT_OPTION, NodeState
from starling.tools.lib.bulk.reading import shared_state
from starling.tools.lib.client.connection import Address, Client, Clients, ServerError, config, show
from starling.tools.lib.console.output import say
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.layout import Nodes
from starling.tools.lib.settings.state import Entries

_ANSWER_S = 0.5
"""A node that takes longer is left out, so that a hung one does not delay the points of the others."""
_THREADS_MAX = 256


def _installation(client: Client) -> str:
    """A server has no id that outlasts its restarts. A loopback address needs this host's name too."""
    ends = client.ends()
    is_local = ends is not None and ip_address(ends[1][0]).is_loopback
    return f"{socket.gethostname() * is_local}/{show(client.address)}{config(client, 'dir')}"


class Survey:
    """`errors` says why nodes have not answered. A thread looks for new members and for changed settings."""

    def __init__(self, nodes: Nodes) -> None:
        self.access = nodes.access
        self.errors: dict[Address, str] = {}
        self.shared: Entries | None = None
        self._nodes, self._clients = nodes, Clients(nodes.access)
        self._addresses: set[Address] = {nodes.entry}
        self._pool = ThreadPoolExecutor(_THREADS_MAX)
        self._calls: dict[Address, Future[NodeState]] = {}
        self._discovery: Future[None] | None = None
        self._shared_version: int | None = None
        self._read(nodes.entry, None)
        self._discover(None)
        self._server = [] if nodes.is_cluster else [_installation(nodes.client(nodes.entry))]

    def members(self, states: dict[Address, NodeState]) -> list[str]:
        """Returns the names by which an archive recognizes this cluster or server."""
        return self._server or sorted({each.node_id for each in states.values()})

    def close(self) -> None:
        self._pool.shutdown(wait=False, cancel_futures=True)

    def read(self, lag_ms: int | None, only: Iterable[Address] | None = None) -> dict[Address, NodeState]:
        """Asks the nodes at once. A late answer is never used, since it may describe an earlier moment.

        Without `lag_ms`, the nodes keep no record of this archiver, which may yet be refused.
        """
        calls = {}
        for address in self._addresses if only is None else only:
            if address not in self._calls or self._calls[address].done():
                calls[address] = self._calls[address] = self._pool.submit(self._read, address, lag_ms)
        deadline_s = time.monotonic() + _ANSWER_S
        states = {}
        if only is None:
            self.errors = {
                address: text for address, text in self.errors.items() if address in self._addresses
            }
        for address, call in calls.items():
            try:
                states[address] = call.result(max(0, deadline_s - time.monotonic()))
                # Outside a cluster, nothing says whether a replica was promoted or only detached.
                states[address].is_primary &= self._nodes.is_cluster or address == self._nodes.entry
                self.errors.pop(address, None)
            except (AdminError, TimeoutError) as error:
                self.errors[address] = str(error) or f"{show(address)} does not answer"
        if only is None and (self._discovery is None or self._discovery.done()):
            if self._discovery is not None:
                with suppress(AdminError):
                    self._discovery.result()
            version = max((each.shared_version for each in states.values()), default=None)
            self._discovery = self._pool.submit(self._discover, version)
        return states

    def _read(self, address: Address, lag_ms: int | None) -> NodeState:
        lag = "none" if lag_ms is None else lag_ms
        try:
            return NodeState.decode(self._clients[address].call("REPLCONF", POINT_OPTION, lag))
        except ServerError as error:
            if "Unrecognized REPLCONF option" not in error.reply:
                raise
        except (ValueError, TypeError):
            pass
        raise AdminError(f"{show(address)} cannot be archived: it is not Starling")

    def _discover(self, shared_version: int | None) -> None:
        layout = self._nodes.layout()
        found = {each.address for each in layout.members if not each.flags & {"noaddr", "handshake"}}
        self._addresses = found or {self._nodes.entry, *layout.shards[0].replicas}
        if shared_version not in (None, self._shared_version):
            self.shared = shared_state.fetch(self._nodes, layout, say)
            self._shared_version = shared_version
