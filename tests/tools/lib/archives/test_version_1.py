"""Points of format version 1 whose stale shards may lack the keys that were moving."""

import json
import struct
from compression import zstd
from dataclasses import asdict
from hashlib import sha256

import pytest

from starling.protocol.archiving import NodeState
from starling.tools.lib.archives import names
from starling.tools.lib.archives.catalog import Catalog
from starling.tools.lib.archives.objects import Objects
from starling.tools.lib.archives.points import choose_shares
from starling.tools.lib.errors import AdminError
from tests.tools.lib.archiver.fakes import Memory, in_turn

SNAPSHOT = {
    "name": names.snapshot_name(1, "t"),
    "size": 1,
    "sha256": "",
    "offset": 0,
    "first": 1,
    "time_ms": 0,
}


def shard(name, slots, *, is_stale=False, **state):
    state = asdict(NodeState(True, name, 0, node_id=name, slots=slots, **state))
    fields = {"read_ms": 0, "reading": 0, "is_stale": is_stale, "stream_id": name, "stream_end": 0}
    return {"stream": name, "address": name, "state": state, "snapshot": SNAPSHOT, **fields}


def catalog_of(*points):
    storage = Memory()
    storage[SNAPSHOT["name"]] = b"x"
    for number, shards in enumerate(points, 1):
        header = {
            "archive": "id",
            "number": number,
            "previous": "",
            "time_ms": 1000 * number,
            "shards": shards,
        }
        header |= {
            "interval_ms": 1000,
            "current_until_ms": 0,
            "run": 1,
            "needs": 1,
            "members": [],
            "floor": 0,
        }
        header |= {"shared": "", "problem": "", "is_final": False, "pieces": []}
        text = zstd.compress(json.dumps(header).encode())
        data = struct.pack("<8sI", b"STARLOG1", len(text)) + text + zstd.compress(b"")
        storage[names.segments_name(number, number)] = data + sha256(data).digest()
    return Catalog(Objects(storage, "id", in_turn))


def test_a_move_that_began_after_its_source_was_last_read_includes_the_target():
    catalog = catalog_of([shard("a", [[0, 16383]], is_stale=True), shard("b", [], importing={"5": "a"})])
    assert [*choose_shares(catalog.point_at(None).shards)[1].arriving] == [5]


def test_a_point_with_a_stale_source_and_a_stale_target_is_refused():
    source = shard("a", [[0, 16383]], is_stale=True)
    whole, doubtful = [source, shard("b", [])], [source, shard("b", [], is_stale=True)]
    catalog = catalog_of(whole, doubtful, whole)
    assert catalog.point_at(1000).serial == 1
    with pytest.raises(AdminError, match="keys may have moved between them"):
        catalog.point_at(2000)
    assert not catalog_of(doubtful).spans()
