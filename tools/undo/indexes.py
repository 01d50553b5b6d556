"""Finds the search indexes that the bad writes have dropped."""

from __future__ import annotations

from starling.cluster.server.index_definitions import adopt_propagated
from starling.protocol.archiving import NodeState
from starling.protocol.search_definitions import DEFINE, Definitions
from starling.tools.lib.archives.writes import Command
from starling.tools.undo.local_server import LocalServer
from starling.tools.undo.naming import FLUSHES, changes_indexes


class Indexes:
    """Replays the definitions on a server without keys."""

    def __init__(self, state: NodeState) -> None:
        self._local = LocalServer(state)
        self._dropped: dict[bytes, list[list[bytes]]] = {}
        self._earlier, self._time_ms = Definitions([]), 0

    def adopt(self, definitions: Definitions) -> None:
        """The shards of a cluster get each version at different times."""
        if definitions.version > self._local.server.search.definitions().version:
            adopt_propagated(self._local.server, definitions)

    def apply(self, write: list[Command], time_ms: int, *, is_bad: bool) -> None:
        """On a shard, the definitions change just before the flush. So all writes of one time count."""
        commands = [each for each in write if each[1] in FLUSHES or changes_indexes(each[2])]
        if not commands:
            return
        search = self._local.server.search
        if time_ms != self._time_ms:
            self._earlier, self._time_ms = search.definitions(), time_ms
        for database, name, argv in commands:
            if name == DEFINE:
                self.adopt(Definitions.decode(argv[1]))
            else:
                self._local.run(max(database, 0), argv)
        for name in self._earlier.indexes.keys() - search.indexes.keys() if is_bad else ():
            requests = self._earlier.requests
            self._dropped[name] = [each for each in requests if each[1 + (each[0] == b"FT.ALIASADD")] == name]

    def requests(self, existing: list[bytes]) -> list[list[bytes]]:
        """Returns those that create the dropped indexes again, except the `existing` ones."""
        return [each for name, requests in self._dropped.items() if name not in existing for each in requests]
