"""The stream that a restore writes after a snapshot."""

import io
from hashlib import sha256
from types import SimpleNamespace

import pytest

from starling.protocol.archiving import NodeState
from starling.tools.lib.archives import download
from starling.tools.lib.archives.download import _StreamFile
from starling.tools.lib.archives.points import ShardPoint, Snapshot
from starling.tools.lib.archives.segments import Piece
from starling.tools.lib.errors import AdminError
from tests.tools.backup.helpers import write_rdb


def written(pieces, start, end):
    stream = _StreamFile(file := io.BytesIO(), Snapshot("", 0, "", start, 1, 0))
    for offset, data in pieces:
        stream.write(Piece("a", offset, data))
    stream.cut(end)
    return file.getvalue()


def test_an_object_can_begin_with_writes_that_a_failover_has_lost():
    assert written([(9, b"lost"), (5, b"5678"), (9, b"9")], start=6, end=10) == b"6789"


def test_a_hole_before_the_point_is_an_error():
    with pytest.raises(AdminError, match="lacks the bytes"):
        written([(6, b"67"), (9, b"9")], start=6, end=10)


@pytest.mark.parametrize("fails", [False, True])
def test_the_work_on_a_damaged_snapshot_is_repeated_on_an_earlier_one(tmp_path, monkeypatch, fails):
    content, noted, seen = write_rdb(tmp_path / "right").read_bytes(), [], []
    stored = {"later": content[:-1] + b"!", "earlier": content}
    objects = SimpleNamespace(chunks=lambda name: [stored[name]])
    catalog = SimpleNamespace(objects=objects, extents=[], note=noted.append)
    monkeypatch.setattr(download, "write_streams", lambda *_: ())
    (folder := tmp_path / "point").mkdir()

    def choose():
        snapshot = Snapshot("earlier" if noted else "later", 1, sha256(content).hexdigest(), 0, 1, 0)
        state = NodeState(True, "", 0, slots=[[0, 16383]])
        return SimpleNamespace(number=1, shards=[ShardPoint("a", "a:1", state, 0, snapshot=snapshot)])

    def meanwhile(_point):
        seen.append((folder / "a" / "aof" / download.BASE).move(folder / "a.rdb").read_bytes())
        if fails and not noted:
            raise AdminError("the replay failed")

    point = download.download_chosen(catalog, choose, folder, meanwhile=meanwhile)
    assert point.shards[0].snapshot.name == "earlier" and seen == [*stored.values()]
    assert "checksum is wrong" in str(*noted)
