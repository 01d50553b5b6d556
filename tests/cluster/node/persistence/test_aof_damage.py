"""Changes each byte of a small AOF, and cuts it at each length, on a node without replicas."""

import random
import re
from pathlib import Path
from zlib import crc32

import pytest

from starling.cluster.node.clients.ports import StartError
from starling.protocol.aof_trailers import checksum_line
from starling.protocol.resp.primitives import encode_command
from starling.tools.check_files.aof import Checker, CheckFailed
from tests.cluster.node.single import SingleNode

FOLDER = "appendonlydir"
MANIFEST = f"{FOLDER}/appendonly.aof.manifest"
INCREMENT = f"{FOLDER}/appendonly.aof.2.incr.aof"
LOOKALIKE = b"x\r\n" + checksum_line(7) + encode_command([b"DEL", b"a"])
WRITES = (
    [[b"SET", b"a", b"first value"]],
    [[b"MULTI"], [b"SET", b"b", b"2"], [b"RPUSH", b"list", b"1", b"2"], [b"EXEC"]],
    [[b"SET", b"c", LOOKALIKE]],
    [[b"SET", b"d", b"0123456789"]],  # With a length of 19, it ends where its checksum does.
)


class Node:
    """`states` has the data after the rewrite, and after each acknowledged write since."""

    def __init__(self, tmp_path, writes=WRITES, **settings):
        self.folder = tmp_path
        self.single = SingleNode(cluster_enabled="no", databases="1", appendonly="yes", **settings)
        client = self.single.connect()
        client.send(b"SET base value\r\n")
        client.send(b"BGREWRITEAOF\r\n", wait_ms=300)
        self.states = [self.data()]
        for commands in writes:
            client.send(b"".join(map(encode_command, commands)))
            self.states.append(self.data())
        self.single.world.kill()
        self.files = dict(self.single.disk.contents)

    def data(self):
        return self.single.connect().send(b"MGET base a b c d\r\nLRANGE list 0 -1\r\nDBSIZE\r\n")

    def start(self, files, synced_bytes=None):
        """Returns the data, or None if the node has stopped, named the repair and changed nothing."""
        disk = self.single.disk
        disk.contents = dict(files)
        if synced_bytes is not None:
            disk.contents.find(INCREMENT).synced_size = synced_bytes
        try:
            self.single.start()
            return self.data()
        except StartError as error:
            assert re.search(rf"`starling check-aof --fix \S*/{MANIFEST}`", str(error))
            assert dict(disk.contents) == files
            return None
        finally:
            self.single.world.kill()

    def repaired(self, files):
        folder = self.folder / FOLDER
        folder.mkdir(exist_ok=True)
        for each in folder.iterdir():
            each.unlink()
        for name, data in files.items():
            (self.folder / name).write_bytes(data)
        Checker(lambda _: None, lambda _: True, 0, fix=True).check(self.folder / MANIFEST)
        Checker(lambda _: None, lambda _: False, 0).check(self.folder / MANIFEST)
        return {f"{FOLDER}/{each.name}": each.read_bytes() for each in folder.iterdir()}

    def name(self, part):
        return next(name for name in self.files if part in name)


@pytest.fixture(autouse=True)
def no_fsync(monkeypatch):
    monkeypatch.setattr("os.fsync", lambda _: None)
    monkeypatch.setattr("os.fdatasync", lambda _: None)


def changes(data):
    """Yields the index and the data with one changed byte. A digit also grows, and a file becomes history."""
    rng = random.Random(1)
    for at, byte in enumerate(data):
        others = {byte ^ 1 << at % 8, rng.choice(b"\0\n #")}
        others |= {*b"9"} if chr(byte).isdigit() else {*b"h"} if data.endswith(b"type ", 0, at) else set()
        for other in sorted(others - {byte}):
            yield at, data[:at] + bytes([other]) + data[at + 1 :]


def is_in_argument(data, at):
    texts = (
        b"base",
        b"value",
        b"first value",
        b"a",
        b"b",
        b"c",
        b"d",
        b"1",
        b"2",
        b"list",
        LOOKALIKE,
        b"0123456789",
    )
    found = (re.finditer(rb"\$%d\r\n(%b)(?=\r\n)" % (len(text), re.escape(text)), data) for text in texts)
    return any(match.start(1) <= at < match.end(1) for each in found for match in each)


@pytest.mark.slow
@pytest.mark.timeout(600)
@pytest.mark.parametrize(
    ("part", "preamble", "synced"),
    [
        (".incr.", "yes", "unknown"),
        (".incr.", "yes", "all"),
        (".incr.", "yes", "nothing"),
        (".base.", "yes", "unknown"),
        (".base.", "no", "unknown"),
        (".manifest", "yes", "unknown"),
    ],
)
def test_no_changed_byte_is_served_and_the_repair_restores_all_but_an_edit(tmp_path, part, preamble, synced):
    node = Node(tmp_path, aof_use_rdb_preamble=preamble)
    name = node.name(part)
    whole = node.files[name]
    synced_bytes = {"unknown": None, "all": len(whole), "nothing": 0}[synced]
    for at, changed in changes(whole):
        files = node.files | {name: changed}
        data = node.start(files, synced_bytes)
        if synced == "nothing" and changed == whole[:-1] + b"\0":  # A power cut leaves the same.
            assert data == node.states[-2]
            continue
        assert data in (None, node.states[-1]), (at, changed)
        if data is None and synced == "unknown":
            data = node.start(node.repaired(files))
            is_edit = name.endswith(".aof") and is_in_argument(whole, at)
            assert data is not None and (data == node.states[-1]) != is_edit, (at, changed)


@pytest.mark.slow
@pytest.mark.parametrize("synced_bytes", [None, 0, 10_000])
def test_each_cut_of_the_last_file_loads_a_prefix_and_keeps_the_removed_bytes(tmp_path, synced_bytes):
    node = Node(tmp_path)
    whole, reached = node.files[INCREMENT], []
    node.files = {name: data for name, data in node.files.items() if ".synced" not in name}  # It shows a cut.
    for size in range(len(whole) + 1):
        reached.append(node.states.index(node.start(node.files | {INCREMENT: whole[:size]}, synced_bytes)))
        disk = node.single.disk.contents
        assert disk[INCREMENT] + disk.get(f"{INCREMENT}.cut", b"") == whole[:size]
    assert {*reached} == {*range(len(node.states))} and reached[-1] == len(WRITES)


@pytest.mark.slow
@pytest.mark.parametrize(("part", "preamble"), [(".base.", "yes"), (".base.", "no"), (".manifest", "yes")])
@pytest.mark.parametrize("writes", [(), WRITES[:1]], ids=["idle", "written"])
def test_each_cut_of_another_file_stops_the_node(tmp_path, part, preamble, writes):
    node = Node(tmp_path, writes, aof_use_rdb_preamble=preamble)
    name = node.name(part)
    for size in range(len(node.files[name])):
        files = node.files | {name: node.files[name][:size]}
        assert node.start(files) is None, size
        try:
            data = node.start(node.repaired(files))
        except CheckFailed as failure:
            assert name != MANIFEST and "not sane" in str(failure)
        else:
            assert data == node.states[-1] if name == MANIFEST else data is not None, size


def test_the_repair_keeps_a_deliberate_edit_through_later_writes(tmp_path):
    node = Node(tmp_path, (*WRITES, [[b"FLUSHALL"]]))
    files = node.files | {INCREMENT: node.files[INCREMENT].replace(encode_command([b"FLUSHALL"]), b"")}
    assert node.start(files) is None
    assert node.start(node.repaired(files)) == node.states[-2]
    node.single.start()
    node.single.connect().send(b"SET later 1\r\n")
    node.single.restart()
    assert node.single.connect().send(b"EXISTS base later\r\n") == b":2\r\n"


@pytest.mark.parametrize("length", [b"91", b"99999"])
@pytest.mark.parametrize("has_checksums", [True, False])
def test_a_length_beyond_the_end_is_corrected_instead_of_cut(tmp_path, length, has_checksums):
    node = Node(tmp_path, WRITES[:1] + WRITES[3:])
    whole = node.files[INCREMENT]
    if not has_checksums:  # As Redis and release 1.4 write it.
        whole = re.sub(rb"#.*\r\n", b"", whole)
    files = node.files | {INCREMENT: whole.replace(b"$11\r\n", b"$%b\r\n" % length)}
    assert node.start(files) is None
    repaired = node.repaired(files)
    assert repaired[INCREMENT] == whole
    assert files[INCREMENT].endswith(repaired[f"{INCREMENT}.cut"])


def test_a_wrong_length_beside_a_changed_value_is_no_torn_tail(tmp_path):
    node = Node(tmp_path)
    files = node.files | {INCREMENT: node.files[INCREMENT].replace(b"$11\r\nfirst", b"$999\r\nfixed")}
    assert node.start(files) is None
    assert node.start(node.repaired(files)) == node.states[-1].replace(b"first", b"fixed")


def test_the_writes_after_unreadable_bytes_survive_the_repair(tmp_path):
    node = Node(tmp_path)
    files = node.files | {INCREMENT: node.files[INCREMENT].replace(b"$11\r\nfirst", b"garbage")}
    assert node.start(files) is None
    repaired = node.repaired(files)
    assert b"garbage" in repaired[f"{INCREMENT}.cut"]
    assert node.start(repaired) == node.states[-1].replace(b"$11\r\nfirst value", b"$-1").replace(
        b":6", b":5"
    )


def test_a_sector_that_a_power_cut_lost_inside_a_value_is_a_torn_tail(tmp_path):
    node = Node(tmp_path, (*WRITES[:1], [[b"SET", b"b", b"x" * 2000]]))
    whole = node.files[INCREMENT]
    files = node.files | {INCREMENT: whole[:512] + bytes(512) + whole[1024:]}
    assert node.start(files, whole.rindex(b"*3")) == node.states[1]
    assert node.start(files, len(whole)) is None
    assert node.start(files) is None


@pytest.mark.parametrize("policy", ["always", "everysec"])
@pytest.mark.parametrize("later", [0, 1])
def test_without_extended_attributes_the_policy_says_what_may_be_torn(tmp_path, monkeypatch, policy, later):
    monkeypatch.setattr("starling.tools.sim.nodes.file_calls.SimFileCalls.set_synced_size", lambda *_: None)
    node = Node(tmp_path, (*WRITES[:1], [[b"SET", b"b", b"x" * 2000]], *WRITES[:later]), appendfsync=policy)
    whole = node.files[INCREMENT]
    data = node.start(node.files | {INCREMENT: whole[:512] + bytes(512) + whole[1024:]})
    assert data == (None if policy == "always" and later else node.states[1])


def test_a_checksum_inside_an_open_transaction_does_not_keep_it(tmp_path):
    node = Node(tmp_path)
    node.start(node.files)
    tail = encode_command([b"MULTI"]) + encode_command([b"DEL", b"a"])
    tail += checksum_line(crc32(tail, node.single.node.persistence.aof.annotations.crc))
    assert node.start(node.files | {INCREMENT: node.files[INCREMENT] + tail}) == node.states[-1]
    assert node.single.disk.contents[f"{INCREMENT}.cut"] == tail
    node.single.start()
    node.single.connect().send(b"SET later 1\r\n")
    node.single.restart()
    assert node.single.connect().send(b"EXISTS a later\r\n") == b":2\r\n"


def test_a_second_torn_tail_does_not_replace_the_first(tmp_path):
    node = Node(tmp_path)
    node.start(node.files | {INCREMENT: node.files[INCREMENT] + b"*2", f"{INCREMENT}.cut": b"first"})
    kept = {Path(name).suffix: data for name, data in node.single.disk.contents.items() if ".cut" in name}
    assert kept == {".cut": b"first", ".cut-2": b"*2"}
