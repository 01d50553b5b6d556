"""Loads an RDB file in one call, for tests that do not need the incremental Loader interface."""

from collections.abc import Sequence

from starling.cluster.store.dump import Loader
from starling.cluster.store.keyspace import Keyspace


def load(data: bytes, databases: Sequence[Keyspace], *, alive_at_ms: int = 0) -> dict[bytes, bytes]:
    """Loads a complete RDB file into the databases and returns its auxiliary fields.

    Raises CorruptFile. The databases then hold part of the file, and the caller must clear them.
    """
    loader = Loader(databases, [], alive_at_ms=alive_at_ms)
    loader.feed(data)
    loader.end()
    for _ in loader.steps():
        pass
    loader.check_end()
    return loader.aux
