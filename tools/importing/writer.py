"""The connection on which an import writes to the target's primary."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import hiredis

from starling.tools.admin.client import Access, AdminError, Arg, Client, ServerError, checked, show
from starling.tools.admin.migration.retry import UnstableClusterError
from starling.tools.backup.large_values import slices
from starling.tools.backup.layout import Shard
from starling.tools.backup.router import Request, Sender
from starling.tools.backup.target import Target

_TIMEOUT_S = 30.0
_WAIT_MS = 5000
_ARGUMENT_BYTES = 16
_Batch = tuple[int, Sequence[Sequence[Arg]]]


class FrozenTarget(Target):
    """A target on which nothing expires. The source may extend or remove a TTL later in its stream."""

    def now_ms(self) -> int:
        return 0


class Writer(Sender):
    """Sends commands with CLUSTER IMPORTAPPLY. It never repeats one, because most are not idempotent."""

    def __init__(self, shard: Shard, access: Access) -> None:
        self.client = Client(shard.primary, access, timeout_s=_TIMEOUT_S)
        self._replicas = len(shard.replicas)
        self._pool = ThreadPoolExecutor(1)

    def close(self) -> None:
        self._pool.shutdown()
        self.client.close()

    def step(self, name: str) -> None:
        # After an interruption, the pool's thread may still be using the connection.
        self._pool.submit(self.client.call, "CLUSTER", "IMPORT", name).result()

    def wait_for_replicas(self) -> None:
        """Returns once any node that could take over has everything, whatever `cluster-write-acks` is."""
        if self.client.call("WAIT", self._replicas, _WAIT_MS) < self._replicas:
            raise UnstableClusterError(f"a replica of {show(self.client.address)} lags behind")

    def start(self, database: int, slots: list[int], requests: Sequence[Request]) -> Callable[[], list[Any]]:  # noqa: ARG002
        return self._pool.submit(self._exchange, [(database, requests)]).result

    def replay(self, batches: Iterable[_Batch]) -> None:
        """Applies writes of the source. They succeeded there, so an error means that the data differs."""
        for reply in self._exchange(batches):
            if isinstance(reply, ServerError):
                raise AdminError(f"the target cannot apply a write of the source: {reply.reply}")

    def _exchange(self, batches: Iterable[_Batch]) -> list[Any]:
        pipeline = []
        for database, commands in batches:
            for some in slices(commands, _request_bytes):
                request: list[Arg] = ["CLUSTER", "IMPORTAPPLY", database]
                for argv in some:
                    request += (len(argv), *argv)
                pipeline.append(request)
        return [
            ServerError(self.client.address, str(reply)) if type(reply) is hiredis.ReplyError else reply
            for replies in checked(self.client.pipeline(pipeline))
            for reply in replies
        ]


def _request_bytes(argv: Sequence[Arg]) -> int:
    return sum([len(arg) for arg in argv if type(arg) is bytes]) + _ARGUMENT_BYTES * len(argv)
