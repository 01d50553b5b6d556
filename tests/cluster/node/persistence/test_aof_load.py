from __future__ import annotations

import pytest

from starling.cluster.node.clients.ports import StartError
from starling.protocol.aof import AofReader
from tests.cluster.node.replication.pairs import keys
from tests.cluster.node.single import SingleNode

pytestmark = pytest.mark.slow

INCREMENT = "appendonlydir/appendonly.aof.1.incr.aof"
BASE = "appendonlydir/appendonly.aof.1.base.rdb"


@pytest.fixture(scope="module")
def files() -> dict[str, bytes]:
    """Returns the files of a small AOF that contains strings, a transaction and a list."""
    single = SingleNode(appendonly="yes")
    raw = single.connect()
    raw.send(b"SET a 1\r\nMULTI\r\nSET b 2\r\nSET c 3\r\nEXEC\r\nRPUSH l 1 2 3\r\nSET d 4\r\n")
    return dict(single.disk.contents)


@pytest.fixture(scope="module")
def ends(files: dict[str, bytes]) -> list[int]:
    """Returns the offsets in the incremental file at which a record or a whole transaction ends."""
    reader = AofReader()
    reader.feed(files[INCREMENT])
    found, depth = [0], 0
    while (record := reader.next()) is not None:
        if isinstance(record, list):
            depth += (record[0].upper() == b"MULTI") - (record[0].upper() == b"EXEC")
        if not depth:
            found.append(reader.position)
    return found


class Restarts:
    """Restarts one node repeatedly, each time with different files on its disk."""

    def __init__(self) -> None:
        self.single = SingleNode(cluster_enabled="no", databases="1")

    def start(self, contents: dict[str, bytes], **settings: str) -> SingleNode:
        self.single.world.kill()
        self.single.disk.contents = dict(contents)
        self.single.start(appendonly="yes", **settings)
        return self.single

    def kill(self) -> None:
        self.single.world.kill()


def test_each_prefix_is_loaded_up_to_its_last_whole_command(files: dict[str, bytes], ends: list[int]) -> None:
    restarts, whole = Restarts(), files[INCREMENT]
    for size in range(len(whole)):
        single = restarts.start(files | {INCREMENT: whole[:size]}, aof_load_truncated="yes")
        good = max(end for end in ends if end <= size)
        assert single.disk.contents[INCREMENT] == whole[:good], size
        assert single.logged("short read while loading the AOF file") is (good < size)
        assert keys(single.node) == {b"a", b"b", b"c", b"l", b"d"} & {
            name
            for name, at in zip((b"a", b"b", b"c", b"l", b"d"), _key_offsets(ends), strict=True)
            if at <= size
        }


def _key_offsets(ends: list[int]) -> list[int]:
    """Returns the file offsets at which the writes of the keys a, b, c, l and d are complete in the test AOF.

    `ends` holds 0, followed by the end offset of each AOF entry: #BATCH, SELECT, SET a, a transaction that
    writes b and c, RPUSH l, SET d and the checksum.
    """
    _, _, _, first, both, pushed, last, _ = ends
    return [first, both, both, pushed, last]


def test_a_truncated_file_is_refused_if_aof_load_truncated_is_off(
    files: dict[str, bytes], ends: list[int]
) -> None:
    restarts, whole = Restarts(), files[INCREMENT]
    for size in set(range(len(whole))) - set(ends):
        good = max(end for end in ends if end <= size)
        with pytest.raises(StartError, match=f"Unexpected end of file .* at offset {good}. To repair"):
            restarts.start(files | {INCREMENT: whole[:size]}, aof_load_truncated="no")
        restarts.kill()
        assert restarts.single.disk.contents[INCREMENT] == whole[:size]


def test_a_truncated_or_corrupted_base_is_refused(files: dict[str, bytes]) -> None:
    restarts = Restarts()
    single = restarts.start(files)
    single.connect().send(b"BGREWRITEAOF\r\n", wait_ms=200)
    contents = dict(single.disk.contents)
    name = BASE.replace(".1.", ".2.")
    whole = contents[name]
    for at in range(len(whole)):
        flipped = bytearray(whole)
        flipped[at] ^= 1 << at % 8
        for bad in (whole[:at], bytes(flipped)):
            if not bad:
                continue
            with pytest.raises(StartError, match="at offset"):
                restarts.start(contents | {name: bad})
            restarts.kill()


def test_only_the_last_file_may_be_truncated(files: dict[str, bytes]) -> None:
    manifest = files["appendonlydir/appendonly.aof.manifest"]
    manifest += b"file appendonly.aof.2.incr.aof seq 2 type i\n"
    contents = files | {
        "appendonlydir/appendonly.aof.manifest": manifest,
        "appendonlydir/appendonly.aof.2.incr.aof": files[INCREMENT],
        INCREMENT: files[INCREMENT][:-3],
    }
    restarts = Restarts()
    with pytest.raises(StartError, match=r"the truncated file is not the last file: .*1\.incr\.aof"):
        restarts.start(contents)
    restarts.kill()
    assert restarts.single.disk.contents == contents


def test_unknown_commands_and_wrong_arity_are_refused(files: dict[str, bytes]) -> None:
    restarts, size = Restarts(), len(files[INCREMENT])
    for data, message in (
        (b"*1\r\n$4\r\nNOPE\r\n", "Unknown command 'NOPE'"),
        (b"*1\r\n$3\r\nSET\r\n", "Wrong number"),
    ):
        with pytest.raises(StartError, match=f"{message}.* at offset {size}"):
            restarts.start(files | {INCREMENT: files[INCREMENT] + data})
        restarts.kill()
