"""What an import reads from its source, and how it tells the source's errors from the target's."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, suppress

from starling.protocol.spread import NONE_SPREAD
from starling.tools.lib.bulk.reading.feed import Feed
from starling.tools.lib.bulk.writing import functions
from starling.tools.lib.client.connection import (
    Access,
    Address,
    Client,
    Clients,
    ServerError,
    UnreachableError,
    info,
    key_count,
    show,
)
from starling.tools.lib.console.output import say
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.retry import is_unavailable
from starling.tools.lib.nodes.slots import show_ranges


class SourceUnavailableError(AdminError):
    """The source has failed in a way that a failover or restart there may repair."""


@contextmanager
def blamed(acl_rules: str) -> Iterator[None]:
    """Keeps the source's errors from being retried or explained like those of the target."""
    try:
        yield
    except SourceUnavailableError:
        raise
    except AdminError as error:
        advice = {
            "NOPERM": f". The source's user needs the ACL rules `{acl_rules}`",
            **dict.fromkeys(("NOAUTH", "WRONGPASS"), ". Give SOURCE as redis://[USER]:PASSWORD@HOST:PORT"),
        }.get(error.code if isinstance(error, ServerError) else "", "")
        kind = SourceUnavailableError if is_unavailable(error) else AdminError
        raise kind(str(error).rstrip(".") + advice) from error


class Source:
    """`primaries` maps each shard's slots to its last known primary, and `node_ids` has the nodes by address.

    `rules` are the ACL rules that the tool needs there. If it `streams_functions`, the target gets changes of
    libraries from the stream. That suits only one shard on each side: several would each send the same
    FUNCTION LOAD.
    """

    rules: str
    streams_functions = is_cluster = False
    spread = NONE_SPREAD

    def __init__(self, entry: Address, access: Access) -> None:
        self.primaries: dict[frozenset[int], Address] = {}
        self.node_ids: dict[Address, str] = {entry: ""}
        self.access, self.clients = access, Clients(access)
        self._last_read: dict[frozenset[int], dict[str, str]] = {}

    def close(self) -> None:
        self.clients.close()

    def blamed(self) -> AbstractContextManager[None]:
        return blamed(self.rules)

    @property
    def primary_clients(self) -> list[Client]:
        return [self.clients[address] for address in self.primaries.values()]

    def _new_feed(self, slots: frozenset[int]) -> Feed:
        return Feed(lambda: self.primaries[slots], self.access)

    def refresh(self) -> None:
        """Raises SourceUnavailableError unless each shard has one primary."""
        raise NotImplementedError

    def recover(self) -> None:
        """Like refresh(), after a failure."""
        self.refresh()

    def require_no_reshard(self) -> None:
        """Raises AdminError if a reshard has been noticed."""

    def connect(self, feeds: dict[frozenset[int], Feed]) -> None:
        """Gives each shard a feed. Raises SourceUnavailableError while one is about to resume."""
        self.refresh()
        self.check_libraries()
        for slots, fields in self.read().items():
            feed = feeds.get(slots)
            if feed is not None and feed.error is None:
                has_resumed = feed.is_streaming and feed.replication_id == fields["master_replid"]
                if feed.is_snapshot_released and not has_resumed:
                    raise SourceUnavailableError(f"the stream from {show(feed.address)} has not resumed")
                continue
            if feed is not None and feed.error is not None:
                with suppress(SourceUnavailableError), self.blamed():
                    raise feed.error
                say(f"Copying the slots {show_ranges(slots)} again: {feed.error}")
                feed.close()
            feeds[slots] = self._new_feed(slots)

    def read(self) -> dict[frozenset[int], dict[str, str]]:
        """Returns the INFO of each primary, in which the numbers of keys belong to the replication offset."""
        found = {}
        with self.blamed():
            for slots, address in self.primaries.items():
                found[slots] = fields = info(
                    self.clients[address], "server", "replication", "keyspace", "persistence"
                )
                self._check_role(address, fields)
                _require_data(address, self._last_read.get(slots, fields), fields)
        self._last_read = found
        return found

    def _check_role(self, address: Address, fields: dict[str, str]) -> None:
        if fields["role"] != "master" or fields["loading"] != "0":
            raise UnreachableError(f"{show(address)} is not a serving primary")

    def reachable(self, *sections: str) -> Iterator[tuple[Address, dict[str, str]]]:
        """Yields the nodes that answer, with their INFO."""
        for address in self.node_ids:
            with suppress(AdminError):
                yield address, info(self.clients[address], *sections)

    def check_libraries(self) -> None:
        if len(self.primaries) > 1:
            self.libraries()

    def libraries(self) -> functions.Libraries:
        """Returns the function libraries of all shards together."""
        found: functions.Libraries = {}
        with self.blamed():
            for client in self.primary_clients:
                for name, code in functions.installed(client).items():
                    if found.setdefault(name, code) != code:
                        # A new version reaches the shards one by one, so this may pass.
                        raise UnreachableError(f"its shards have different versions of the library '{name}'")
        return found


def _require_data(address: Address, before: dict[str, str], now: dict[str, str]) -> None:
    """Keeps a shard that has lost its data from replacing the target's copy, which may be the only one."""
    is_continued = before["run_id"] == now["run_id"] or before["master_replid"] == now["master_replid2"]
    if not is_continued and 2 * key_count(now) < key_count(before):
        raise AdminError(
            f"{show(address)} has restarted with only {key_count(now):,} of its {key_count(before):,} keys"
        )
