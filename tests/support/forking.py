"""Forks nodes from fork servers, which saves a second of imports each."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from pathlib import Path
from threading import Lock

from starling.tools.lib.local.fork_server import ForkedNode, ForkServer

_servers: dict[frozenset[tuple[str, str]], ForkServer] = {}
_lock = Lock()


def fork_node(args: Sequence[str], folder: Path, log: Path, environment: Mapping[str, str]) -> ForkedNode:
    """Forks a node as if the command `args` had been run."""
    key = frozenset(environment.items())
    with _lock:
        if key not in _servers or _servers[key].has_ended():
            _servers[key] = ForkServer(environment)
        server = _servers[key]
    request = [[*map(str, args)], str(folder.absolute()), str(log.absolute()), os.devnull]
    return ForkedNode(server, server.send(request))
