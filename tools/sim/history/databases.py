"""The kind `databases`: each type of test key lives in a database of its own.

A history knows a key by one name, such as `{3}counter`. On the nodes, all databases use the same names, so a
key that ends up in a wrong database, or is confused with its namesake there, shows as a wrong reply.
"""

from __future__ import annotations

import random
import re
from collections.abc import Sequence
from dataclasses import dataclass

from starling.protocol.slot_records import DatabaseKey
from starling.protocol.spread import Spread
from starling.tools.lib.client.connection import Arg

COUNT = 6
SCRATCH = COUNT - 1
"""Keys are in this database only within a transaction."""
_TYPES = ("register", "list", "counter", "lock")
_TEST_KEY = re.compile(rf"(\{{\d+}})({'|'.join(_TYPES)})(?::json|(:(?:idle)?\d))?")


@dataclass(frozen=True)
class Layout:
    """`databases` has one for each type of key. If it is empty, keys keep their names, in database 0."""

    databases: tuple[int, ...] = ()
    spreads: tuple[Spread, ...] = ()
    """The sets of spread databases that the cluster has in turn, if it grows or shrinks."""

    @classmethod
    def draw(cls, rng: random.Random) -> Layout:
        """In one run in five, database 0 stays empty."""
        return cls(tuple(rng.sample(range(SCRATCH), len(_TYPES))))

    def locate(self, key: str) -> DatabaseKey:
        """Returns the database and the name that a test key has on the nodes."""
        if not (self.databases and (match := _TEST_KEY.fullmatch(key))):
            return 0, key.encode()
        return self.databases[_TYPES.index(match[2])], f"{match[1]}key{match[3] or ':0'}".encode()

    def translate(self, requests: Sequence[Sequence[Arg]]) -> list[list[Arg]]:
        """Renames the keys, which must be of one type, and selects their database first."""
        translated, database = [list(each) for each in requests], 0
        for request in translated if self.databases else ():
            for index, arg in enumerate(request):
                if isinstance(arg, str) and _TEST_KEY.fullmatch(arg):
                    database, name = self.locate(arg)
                    request[index] = name.decode()
        return [["SELECT", database], *translated] if self.databases else translated

    def round_trip(self, key: str) -> tuple[tuple[Arg, ...], ...]:
        """Returns commands that move a key to another database and back, if both are always of one kind."""
        home = self.locate(key)[0]
        if any((home in each) != (SCRATCH in each) for each in self.spreads):
            return ()
        return ("MOVE", key, SCRATCH), ("SELECT", SCRATCH), ("MOVE", key, home), ("SELECT", home)
