"""A type that is declared only here works in every part of the store."""

from sys import getsizeof

import pytest

from starling import IS_COMPILED
from starling.cluster.session.keyspace_events import event_classes
from starling.cluster.spec.command import COMMANDS, command
from starling.cluster.store.data_summary import DataSummary
from starling.cluster.store.defrag import defragment
from starling.cluster.store.dump import snapshot
from starling.cluster.store.lazy_free import LazyFreeQueue
from starling.cluster.store.relocator import Relocator
from starling.cluster.store.rewrite import commands_for
from starling.protocol.rdb.errors import UnsupportedKey
from starling.protocol.rdb.file_reader import FileReader
from starling.protocol.rdb.file_records import KeyRecord
from starling.protocol.resp.types import OK
from starling.protocol.value_types import (
    DECLARED,
    KNOWN,
    DeclaredValue,
    KnownType,
    ValueType,
    announce,
    declare,
)
from starling.tools.lib.bulk.writing import values
from tests.cluster.store.loading import load
from tests.support.local import Local

pytestmark = [pytest.mark.both_builds, pytest.mark.no_shadow("the type is gone by teardown")]


class Words(DeclaredValue):
    __slots__ = ()

    def __init__(self, text):
        self.root = text.split()

    def __len__(self):
        return len(self.root) + 1

    def text(self):
        return b" ".join(self.root)

    def free(self, count):
        while self.root:
            del self.root[-count:]
            yield True

    def defragment(self, mover, position):
        if len(position) < len(self.root):
            mover.move_item(self.root, len(position))
            position.append(0)
        return len(position) >= len(self.root)


WORDS = ValueType(
    name=b"Toy-Words",
    rdb_version=7,
    readable_versions=(7,),
    load=lambda _version, fields: Words(fields[0]),
    save=lambda words: [words.text()],
    copy=lambda words: Words(words.text()),
    digest=Words.text,
    matches=lambda words, other: words.root == other.root,
    size=lambda words, _samples: [(getsizeof(each), 1) for each in words.root],
    free=Words.free,
    defragment=Words.defragment,
)


@pytest.fixture
def local():
    announce(KnownType(WORDS.name, __name__, "words", "WORDS.ADD", (b"words.add",)))
    declare(Words, WORDS)

    @command("WORDS.ADD", "key text", group="words", since="8.0.0", flags="WRITE", keys="RW UPDATE")
    def add(ctx, key, text):
        """Appends words."""
        if (words := ctx.db.typed_for_write(key, Words)) is None:
            ctx.db.put(key, Words(text))
        else:
            words.root += text.split()
        ctx.changed(key, b"words.add")
        return OK

    node = Local()
    node.options.enable_debug_command = "yes"
    assert node.call("WORDS.ADD", "k", "one two") == OK
    yield node
    del KNOWN[WORDS.name], DECLARED[Words], COMMANDS[b"words.add"]


def text_at(node, key=b"k"):
    return node.server.databases[0].get(key).text()


def test_it_has_a_name_a_category_and_events(local):
    local.call("SET", "other", "v")
    assert local.raw("TYPE", "k") == b"+Toy-Words\r\n"
    assert local.call("OBJECT", "ENCODING", "k") == b"raw"
    assert local.call("SCAN", 0, "TYPE", "toy-WORDS") == [b"0", [b"k"]]
    assert local.raw("GET", "k").startswith(b"-WRONGTYPE")
    assert local.call("ACL", "CAT", "words") == [b"words.add"]
    assert local.call("ACL", "SETUSER", "ann", "~*", "+@words") == OK
    assert local.call("ACL", "DRYRUN", "ann", "WORDS.ADD", "k", "x") == OK
    assert event_classes()[b"words.add"] == "d"


@pytest.mark.parametrize("count", [1, 300_000])
def test_it_is_saved_and_loaded(local, count):
    local.call("WORDS.ADD", "k", b"more " * count)
    loaded, replica, rewritten = Local(), Local(), Local()
    load(b"".join(snapshot(local.server.databases, {})), loaded.server.databases)
    replica.call(*local.written[-1])
    rewritten.call(*next(commands_for(b"k", local.server.databases[0].get(b"k"), 10)))
    assert text_at(loaded) == text_at(replica) == text_at(rewritten) == b"one two" + b" more" * count


@pytest.mark.parametrize("skips_values", [False, True])
def test_a_file_may_arrive_byte_by_byte(local, skips_values):
    reader, found = FileReader(skips_values=skips_values), []
    for byte in b"".join(snapshot(local.server.databases, {})):
        reader.feed(bytes([byte]))
        found += reader.parts()
    reader.end()
    found += reader.parts()
    assert reader.is_done and [each.record.text() for each in found] == [b"one two"][skips_values:]


def test_an_unknown_encoding_version_is_named(local):
    declare(Words, WORDS._replace(rdb_version=8))
    assert b"type Toy-Words (encoding version 8)" in local.raw("RESTORE", "new", 0, local.call("DUMP", "k"))
    with pytest.raises(UnsupportedKey, match="encoding version 8"):
        load(b"".join(snapshot(local.server.databases, {})), Local().server.databases)


def test_a_change_shows_in_digests_and_verification_but_not_in_a_copy(local):
    def marks():
        replies = [local.call(*request) for request in values.read_requests(saved)]
        summary = b"".join(DataSummary(local.server.databases, {}, 0).summary())
        return values.matches(saved, replies, 0), local.call("DEBUG", "DIGEST"), summary

    local.call("COPY", "k", "copy")
    saved = KeyRecord(0, b"k", Words(b"one two"))
    before = marks()
    local.call("WORDS.ADD", "k", "three")
    assert before[0] and all(old != new for old, new in zip(before, marks(), strict=True))
    assert text_at(local, b"copy") == b"one two"


def test_it_is_measured_defragmented_and_freed_in_steps(local):
    database, jobs, relocator = local.server.databases[0], [], Relocator()
    local.call("WORDS.ADD", "k", (b"x" * 1000 + b" ") * 1998)
    assert 2e6 < database.ledger_bytes() < local.call("MEMORY", "USAGE", "k") < 2.2e6
    if IS_COMPILED:
        before = text_at(local)
        assert sum(defragment(database, relocator)) >= 2000 <= relocator.hits
        assert text_at(local) == before
    database.lazy_free = LazyFreeQueue(jobs.append)
    local.call("DEL", "k")
    assert sum(jobs[0]) == 4
