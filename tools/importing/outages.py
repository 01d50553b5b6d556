"""Waits out the failures of a source that is to become the target's replica. It follows no failover."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing, suppress

from starling.tools.admin.client import Address, AdminError, Client, info, show
from starling.tools.admin.common.waiting import wait_until
from starling.tools.admin.nodes.replicas import listed_replicas
from starling.tools.importing.feed import Feed
from starling.tools.importing.source import Source, SourceUnavailableError, primary_of
from starling.tools.importing.source_shards import require_data
from starling.tools.output import say

_FAILURES_MAX = 10


class Outages:
    """Each outage may last `timeout_s`."""

    def __init__(self, source: Source, timeout_s: float) -> None:
        self._source, self._timeout_s = source, timeout_s
        self._failures = 0
        self._before: dict[str, str] = {}
        self._replicas: set[Address] = set()

    def repeat(self, step: Callable[[], None], feed: Feed | None = None) -> None:
        """Repeats a step after each failure of the open source, unless it needs a `feed` that has ended."""
        source = self._source
        while True:
            try:
                self._observe()
                step()
                return
            except SourceUnavailableError as error:
                self._failures += 1
                if source.is_fenced or self._failures > _FAILURES_MAX:
                    raise
                source.sentinels.rearm(say)  # They must be able to replace a source that stays down.
                say(f"Waiting for the source: {error}")
                wait_until("the source", lambda: self._obstacle(feed), self._timeout_s, say)
                self._require_no_successor()
                if feed is not None and feed.error is not None:
                    raise

    def _observe(self) -> None:
        source = self._source
        if source.is_fenced:
            return
        fields = source.info("server", "replication", "keyspace", "persistence")
        if fields["role"] != "master":
            raise _failed_over(primary_of(fields))
        if fields["loading"] != "0":
            raise SourceUnavailableError(f"{show(source.client.address)} is loading its data")
        require_data(source.client.address, self._before or fields, fields)
        self._before = fields
        with source.blamed():
            self._replicas.update(listed_replicas(source.client))

    def _obstacle(self, feed: Feed | None) -> str:
        try:
            self._observe()
        except SourceUnavailableError as error:
            return str(error)
        return "" if feed is None or feed.is_streaming or feed.error else "its stream has not resumed"

    def _require_no_successor(self) -> None:
        """A primary that was replaced while it was down does not know that."""
        for address in self._replicas:
            role = ""
            with suppress(AdminError), closing(Client(address, self._source.access)) as client:
                role = info(client, "replication")["role"]
            if role == "master":
                raise _failed_over(address)


def _failed_over(successor: Address) -> AdminError:
    return AdminError(f"the source has failed over to {show(successor)}; import that server")
