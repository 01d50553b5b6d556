"""The stream that a restore writes after a snapshot."""

import io

import pytest

from starling.tools.lib.archives.download import _StreamFile
from starling.tools.lib.archives.points import Snapshot
from starling.tools.lib.archives.segments import Piece
from starling.tools.lib.errors import AdminError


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
