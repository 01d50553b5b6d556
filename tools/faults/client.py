"""The history client on real connections."""

from __future__ import annotations

import random
import time
from collections.abc import Sequence
from typing import Any

from starling.tools.lib.client.connection import Address, Arg, Clients
from starling.tools.lib.errors import AdminError
from starling.tools.lib.histories.linearizability import Kind, Operation
from starling.tools.lib.histories.recording import NotSentError, RecordingClient
from starling.tools.testing.running import RunningCluster

_TIMEOUT_S = 1.5
_RELEASE = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0"
"""Replaces DELIFEQ, which Redis does not have."""


class ChaosClient(RecordingClient):
    """Its times count from `begun_ns` on the monotonic clock. Not thread-safe."""

    def __init__(self, cluster: RunningCluster, begun_ns: int) -> None:
        super().__init__()
        self._cluster = cluster
        self._begun_ns = begun_ns
        self._clients = Clients(cluster.access, _TIMEOUT_S)

    def close(self) -> None:
        self._clients.close()

    def now_us(self) -> int:
        return (time.monotonic_ns() - self._begun_ns) // 1000

    def _send(self, address: Address, requests: Sequence[Sequence[Arg]]) -> list[Any]:
        client, is_sent = self._clients[address], False
        try:
            if client.ends() is None:
                # Connect first: a command that could not even be sent has a known outcome.
                client.pipeline([("PING",)])
            is_sent = True
            return client.pipeline(requests)
        except AdminError as error:
            # Otherwise each slot of this node would cost another timeout.
            self._owners = {slot: owner for slot, owner in self._owners.items() if owner != address}
            if is_sent:
                raise
            raise NotSentError(str(error)) from error

    def _any_address(self) -> Address:
        return random.choice([(node.host, node.port) for node in self._cluster.nodes])

    def _name_of(self, address: Address) -> str:
        return str(address[1])

    def _command(self, parts: Sequence[Operation]) -> list[Arg]:
        args = super()._command(parts)
        return ["EVAL", _RELEASE, 1, *args[1:]] if parts[0].kind == Kind.RELEASE else args
