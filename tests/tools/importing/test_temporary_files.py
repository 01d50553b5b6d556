"""The temporary files of an import or restore stay small, and a lack of space is explained."""

import gzip
import os
import tempfile
from contextlib import closing
from random import Random

import pytest

from starling.tools.importing.source import SourceUnavailableError
from starling.tools.lib.bulk.reading.feed import Feed
from starling.tools.lib.bulk.reading.rdb_file import RdbFile
from starling.tools.lib.bulk.reading.snapshot import Position
from starling.tools.lib.bulk.writing.duplicates import Duplicates
from starling.tools.lib.client.connection import NO_AUTH
from starling.tools.lib.errors import AdminError
from starling.tools.lib.files.spool import BLOCK_BYTES, Spool
from tests.support.server_process import REDIS_7_0
from tests.support.waiting import until
from tests.tools.importing.sides import HOST

needs_full_device = pytest.mark.skipif(not os.access("/dev/full", os.W_OK), reason="needs /dev/full")


@pytest.fixture
def files(monkeypatch):
    """The temporary files that have been created."""
    made, create = [], tempfile.TemporaryFile
    monkeypatch.setattr(tempfile, "TemporaryFile", lambda **how: made.append(create(**how)) or made[-1])
    return made


@pytest.fixture
def old(launch):
    return launch(REDIS_7_0, "--repl-diskless-sync-delay", "0", config="")


def size(files):
    return sum(os.fstat(file.fileno()).st_size for file in files if not file.closed)


def full_file():
    return os.fdopen(os.open("/dev/full", os.O_RDWR), "r+b")


def explained():
    return pytest.raises(AdminError, match=f"{tempfile.gettempdir()}: No space left.*set TMPDIR")


def test_a_spool_keeps_the_order_and_shrinks_after_a_backlog(files):
    rng, unread = Random(1), bytearray()
    with closing(Spool()) as spool:
        for lag in (0, 20 * BLOCK_BYTES, BLOCK_BYTES, 7 * BLOCK_BYTES, 1, 0):
            for _ in range(80):
                spool.append(data := rng.randbytes(rng.choice([BLOCK_BYTES, rng.randrange(BLOCK_BYTES)])))
                unread += data
                while len(unread) > lag:
                    taken = spool.take(len(unread) - lag)
                    assert taken
                    assert unread.startswith(taken)
                    del unread[: len(taken)]
            assert size(files) <= lag + 3 * BLOCK_BYTES
        assert (size(files), spool.take(1)) == (0, b"")


@pytest.mark.e2e
def test_a_feed_that_always_lags_keeps_only_its_lag(old, files):
    with closing(Feed(lambda: (HOST, old.port), NO_AUTH)) as feed:
        feed.await_snapshot()
        keys = []
        for number in range(24):
            old.do("SET", str(number), "x" * 500_000)
            end = Position(feed.replication_id, int(old.info("replication", "master_repl_offset")))
            until("the stream", lambda end=end: feed.offset + feed.lag_bytes >= end.offset)
            while feed.lag_bytes > 2_100_000:
                keys += [int(argv[1]) for _, argv in feed.take(end) if argv[0] == b"SET"]
        assert keys == [*range(20)]
        assert size(files) < 3_500_000


@needs_full_device
@pytest.mark.e2e
def test_no_space_for_the_snapshot(old, monkeypatch):
    monkeypatch.setattr(tempfile, "TemporaryFile", full_file)
    with explained(), closing(Feed(lambda: (HOST, old.port), NO_AUTH)) as feed:
        feed.await_snapshot()


@needs_full_device
@pytest.mark.e2e
def test_no_space_for_the_stream_is_not_blamed_on_the_source(old, files):
    with closing(Feed(lambda: (HOST, old.port), NO_AUTH)) as feed, full_file() as full:
        feed.await_snapshot()
        os.dup2(full.fileno(), files[-1].fileno())
        old.run("SET a 1")
        until("the failure", lambda: feed.error)
        with explained() as caught:
            list(feed.take(Position(feed.replication_id, feed.offset + 1)))
        assert caught.type is not SourceUnavailableError


@needs_full_device
def test_no_space_for_a_gzipped_file(tmp_path, monkeypatch):
    (path := tmp_path / "dump.rdb.gz").write_bytes(gzip.compress(b"REDIS0010\xff" + bytes(8)))
    monkeypatch.setattr(tempfile, "TemporaryFile", full_file)
    with explained():
        RdbFile(path)


def test_no_space_to_find_duplicates(tmp_path, monkeypatch):
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    with closing(Duplicates()) as duplicates:
        duplicates._database.execute("PRAGMA max_page_count = 3")
        for number in range(1000):
            duplicates.add(number, 0, b"%d" % number)
        with pytest.raises(AdminError, match=f"{tmp_path}: .*full.*set TMPDIR"):
            duplicates.finish()
