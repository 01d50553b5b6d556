"""Tests that zeros in an AOF are cut off only where a power cut can have left them."""

import pytest

from starling.cluster.node.clients.ports import StartError
from starling.protocol.resp.primitives import encode_command
from tests.cluster.node.single import SingleNode

INCREMENT = "appendonlydir/appendonly.aof.1.incr.aof"
WRITE = encode_command([b"INCR", b"n"])
TRANSACTION = encode_command([b"MULTI"]) + WRITE * 2 + encode_command([b"EXEC"])


@pytest.fixture
def single():
    """A killed node with 100 fsynced increments."""
    single = SingleNode(cluster_enabled="no", databases="1", appendonly="yes", appendfsync="always")
    single.connect().send(WRITE * 100)
    single.world.kill()
    return single


def zeroed(data, start, end):
    return data[:start] + bytes(end - start) + data[end:]


def assert_refused(single, data, **settings):
    single.disk.contents[INCREMENT] = data
    with pytest.raises(StartError, match="check-aof --fix"):
        single.start(**settings)
    assert single.disk.contents[INCREMENT] == data


@pytest.mark.slow
@pytest.mark.parametrize("tail", [TRANSACTION, b"#TS:1700000000\r\n"])
@pytest.mark.parametrize("later", [b"", b"\r\n" + WRITE], ids=["end", "hole"])
def test_zeros_from_any_unsynced_byte_are_cut_off(single, tail, later):
    files = single.disk.contents
    synced = files[INCREMENT]
    for size in range(len(tail)):
        files[INCREMENT] = damaged = (synced + tail[:size]).ljust(2560, b"\0") + later
        single.start()
        assert single.connect().send(b"GET n\r\n") == b"$3\r\n100\r\n"
        assert files[INCREMENT] == synced
        assert files.pop(f"{INCREMENT}.cut") == damaged[len(synced) :]
        single.world.kill()


@pytest.mark.parametrize("end", [1024, None])
def test_zeros_in_fsynced_data_are_refused(single, end):
    data = single.disk.contents[INCREMENT]
    assert_refused(single, zeroed(data, 512, end or len(data)))


def test_a_copied_file_may_end_in_zeros_but_have_no_hole(single):
    single.disk.contents = dict(single.disk.contents)
    data = single.disk.contents[INCREMENT]
    assert_refused(single, zeroed(data, 512, 1024))
    single.world.kill()
    single.disk.contents[INCREMENT] = data + bytes(300_000)
    single.start()
    assert single.disk.contents[INCREMENT] == data


def test_zeros_are_refused_without_aof_load_truncated(single):
    assert_refused(single, single.disk.contents[INCREMENT] + bytes(10), aof_load_truncated="no")
