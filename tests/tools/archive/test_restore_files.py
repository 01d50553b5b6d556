"""Turns the downloaded snapshots and streams of a point into the files of a restore."""

from types import SimpleNamespace

import pytest

from starling.protocol.archiving import NodeState
from starling.protocol.keyslot import key_slot
from starling.protocol.rdb.file_records import KeyRecord
from starling.protocol.rdb.records import HashRecord, ListRecord, SetRecord
from starling.protocol.resp.primitives import encode_command
from starling.protocol.spread import ALL_SPREAD, Spread
from starling.tools.lib.archives import replay
from starling.tools.lib.archives.download import BASE, STREAM
from starling.tools.lib.bulk.reading.inputs import InputFile, Inputs
from starling.tools.lib.bulk.reading.rdb_file import RdbFile
from starling.tools.lib.bulk.writing import values
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.slots import ALL_SLOTS
from tests.tools.backup.helpers import write_rdb

IDLE = ("SELECT 0", "ping", "REPLCONF GETACK *", "PING")


def library(version):
    return b"#!lua name=lib\nredis.register_function('version', function() return %d end)" % version


def downloaded(folder, name, keys, commands, libraries=()):
    """Writes what download() does, and returns the share."""
    aof = folder / name / "aof"
    aof.mkdir(parents=True)
    write_rdb(aof / BASE, *keys, libraries=libraries)
    (aof / STREAM).write_bytes(b"".join(encode_command(each.encode().split(b" ")) for each in commands))
    (aof / "node.aof.manifest").write_text(f"file {BASE} seq 1 type b\nfile {STREAM} seq 1 type i\n")
    state = NodeState(True, "", 0, databases=4)
    shard = SimpleNamespace(stream=name, address=name, state=state, read_ms=0, spread=ALL_SPREAD)
    return SimpleNamespace(shard=shard, slots=ALL_SLOTS, arriving={}, spread=ALL_SPREAD)


def contents(files):
    return {(key.database, key.key, key.record, key.expire_ms) for _, key in Inputs(files, None).all_keys()}


def test_a_snapshot_without_later_writes_needs_no_node(tmp_path, monkeypatch):
    monkeypatch.delattr(replay, "replayed")
    share = downloaded(tmp_path, "a", [(0, b"k", b"old")], IDLE)
    assert contents(replay.restore_files([share], tmp_path)) == {(0, b"k", b"old", 0)}


def test_the_source_of_a_moving_slot_overrides_its_keys_only_in_their_databases(tmp_path):
    keys = [(database, name, b"target") for database in (0, 2) for name in (b"{a}held", b"{a}deleted")]
    target = downloaded(tmp_path, "target", keys, IDLE)
    source = downloaded(tmp_path, "source", [(0, b"{a}held", b"source")], IDLE)
    source.shard.state.in_doubt, source.shard.state.in_doubt_databases = ["{a}deleted"], [2]
    target.arriving = {key_slot(b"a"): source.shard}
    assert contents(replay.restore_files([source, target], tmp_path)) == {
        (0, b"{a}held", b"source", 0),
        (2, b"{a}held", b"target", 0),
        (0, b"{a}deleted", b"target", 0),
    }


def test_a_moving_slot_takes_no_key_of_a_whole_database_along(tmp_path):
    keys = [(database, b"{a}key", b"home") for database in (0, 1)]
    home = downloaded(tmp_path, "home", keys, IDLE)
    source = downloaded(tmp_path, "source", [(database, key, b"source") for database, key, _ in keys], IDLE)
    home.spread = source.spread = Spread((1,))
    home.arriving, source.slots = {key_slot(b"a"): source.shard}, frozenset([key_slot(b"a")])
    assert contents(replay.restore_files([home, source], tmp_path)) == {
        (0, b"{a}key", b"home", 0),
        (1, b"{a}key", b"source", 0),
    }


def test_a_snapshot_that_was_damaged_before_its_upload_is_refused(tmp_path):
    share = downloaded(tmp_path, "a", [(0, b"k", b"right")], IDLE)
    base = tmp_path / "a" / "aof" / BASE
    base.write_bytes(base.read_bytes().replace(b"right", b"wrong"))
    (file,) = replay.restore_files([share], tmp_path)
    with pytest.raises(AdminError, match="wrong RDB checksum"):
        file.check()


def test_the_first_version_of_a_library_counts(tmp_path):
    shares = [downloaded(tmp_path, str(each), [], IDLE, [library(each).decode()]) for each in (1, 2)]
    inputs, found = Inputs(replay.restore_files(shares, tmp_path), None), []
    for file in inputs.files:
        assert not [*inputs.keys(file, found.append)]
    assert found == [library(1)]


@pytest.mark.slow
def test_a_write_that_looks_like_a_ping_is_replayed(tmp_path):
    ping = encode_command([b"PING"])
    share = downloaded(tmp_path, "a", [(0, b"k", b"old")], [*IDLE, f"SET k {ping.decode()}", *IDLE])
    assert contents(replay.restore_files([share], tmp_path)) == {(0, b"k", ping, 0)}


@pytest.mark.slow
def test_only_the_matching_keys_of_each_database_are_saved(tmp_path):
    keys = [(database, name, b"%d" % database) for database in (0, 1, 3) for name in (b"cart", b"user")]
    far_ms = 4 * 10**12
    commands = ["FT.CREATE i SCHEMA t TAG", f"PEXPIREAT cart {far_ms}", "SELECT 1", "RENAME cart other"]
    share = downloaded(tmp_path, "a", keys, commands)
    files = replay.restore_files([share], tmp_path, [b"c*", b"cart"])
    assert contents(files) == {(0, b"cart", b"0", far_ms), (3, b"cart", b"3", 0)}


@pytest.mark.slow
@pytest.mark.parametrize("patterns", [[], [b"s*"]])
def test_what_has_expired_since_the_point_is_kept(tmp_path, patterns):
    past_ms = 1_700_000_000_000
    commands = [
        f"SET session 1 PXAT {past_ms}",
        "HSET settings a 1",
        f"HPEXPIREAT settings {past_ms} FIELDS 1 a",
    ]
    files = replay.restore_files([downloaded(tmp_path, "a", [], commands)], tmp_path, patterns)
    found = {key.key: key for _, key in Inputs(files, None).all_keys()}
    assert found[b"session"].expire_ms == past_ms
    assert found[b"settings"].record.expiries == {b"a": past_ms}


def varied_keys():
    """Returns keys of each kind that the extraction skips in its own way, also of more than a megabyte."""
    many = [b"element %d" % number for number in range(100_000)]
    records = {
        b"string": b"1",
        b"long": bytes(range(256)) * 8000,
        b"list": ListRecord(many[:3]),
        b"queue": ListRecord(many),
        b"set": SetRecord(many[:3]),
        b"crowd": SetRecord(many),
        b"hash": HashRecord({b"a": b"1"}),
    }
    return [
        (database, prefix + name, record)
        for database, prefix in ((0, b"other "), (0, b""), (2, b""))
        for name, record in records.items()
    ]


def plain(files):
    """Returns the keys in a form that depends neither on their order nor on their encodings."""
    found = []
    for _, key in Inputs(files, None).all_keys():
        pieces = [key.record] if type(key) is KeyRecord else [*key.pieces()]
        items = [item for piece in pieces for item in values.elements(piece)]
        content = b"".join(sorted(items) if type(pieces[0]) is SetRecord else items)
        found.append((key.database, key.key, key.expire_ms, content))
    return sorted(found)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("commands", "loaded"),
    [
        (["INCR string", "APPEND long !", "RENAME hash new", "DEL list missing", "PERSIST queue"], 10),
        (["SELECT 2", "SUNIONSTORE set set crowd", "COPY string copy DB 0", "MOVE queue 1"], 8),
        (["MULTI", "LMOVE queue list LEFT RIGHT", "EXEC", "MULTI", "DEL string"], 4),
        (["SORT list BY nosort GET hash->a* STORE set"], None),
        (["INCR string", "SWAPDB 0 2", "INCR string"], None),
        (["FLUSHDB", "INCR string"], None),
    ],
)
def test_the_node_loads_only_the_keys_that_the_writes_use(tmp_path, monkeypatch, commands, loaded):
    keys, sizes, replayed = varied_keys(), [], replay.replayed

    def counting(folder, shard):
        sizes.append(len(plain([InputFile(RdbFile(folder / shard.stream / "aof" / BASE))])))
        return replayed(folder, shard)

    monkeypatch.setattr(replay, "replayed", counting)
    found = plain(replay.restore_files([downloaded(tmp_path, "a", keys, commands)], tmp_path))
    assert sizes == [loaded or len(keys)]
    monkeypatch.setattr(replay, "used_keys", lambda *_: None)
    assert found == plain(replay.restore_files([downloaded(tmp_path, "b", keys, commands)], tmp_path))


@pytest.mark.slow
def test_libraries_follow_the_writes_and_damage_is_found_in_the_other_keys(tmp_path):
    keys, commands = [(0, b"k", b"right"), (0, b"n", b"1")], ["FUNCTION DELETE lib", "INCR n"]
    share = downloaded(tmp_path, "a", keys, commands, [library(1).decode()])
    base = tmp_path / "a" / "aof" / BASE
    base.write_bytes(base.read_bytes().replace(b"right", b"wrong"))
    (file,) = replay.restore_files([share], tmp_path)
    inputs = Inputs([file], None)
    assert len([*inputs.keys(inputs.files[0], pytest.fail)]) == 2
    with pytest.raises(AdminError, match="wrong RDB checksum"):
        file.check()
