"""The definitions of search indexes survive the way through FT.INFO, a manifest and a replication stream."""

import json
from contextlib import closing
from random import Random

import pytest

from starling.protocol.rdb import codes
from starling.protocol.rdb.module_data import module_id
from starling.protocol.rdb.writer import Writer
from starling.protocol.search_definitions import REDIS_MODULE_TYPE, Definitions
from starling.tools.importing.indexes import IndexCopy
from starling.tools.lib.bulk.indexes import definitions as indexes
from starling.tools.lib.bulk.indexes import strings as index_strings
from starling.tools.lib.bulk.indexes.redisearch import RedisIndexes
from starling.tools.lib.bulk.indexes.strings import IndexStrings
from starling.tools.lib.bulk.reading.rdb_file import RdbFile
from starling.tools.lib.client.connection import Client, ServerError
from starling.tools.lib.errors import AdminError
from starling.tools.lib.storage.manifest import Manifest, ShardEntry, read_manifest
from tests.support.documents import MODULE, launch_with_json
from tests.support.server_process import STARLING

either_server = pytest.mark.parametrize("kind", [STARLING, pytest.param(MODULE, marks=pytest.mark.modules)])
NAMES = (
    "weight", "sortable", "as", "schema", "nostem", "unf", "noindex", "separator", "casesensitive",
    "indexmissing", "indexempty", "phonetic", "withsuffixtrie", "text", "tag", "vector", "flat", "add",
    "on", "prefix", "type", "identifier", "coord_system", "1", "price",
)  # fmt: skip
OPTIONS = {
    "TEXT": ["NOSTEM", "WEIGHT 0.25", "WITHSUFFIXTRIE", "INDEXEMPTY", "INDEXMISSING"],
    "TAG": ["SEPARATOR ;", "SEPARATOR \n", "CASESENSITIVE", "WITHSUFFIXTRIE", "INDEXEMPTY", "INDEXMISSING"],
    "NUMERIC": ["INDEXMISSING"],
    "GEO": ["INDEXMISSING"],
    "VECTOR FLAT 6 TYPE FLOAT64 DIM 3 DISTANCE_METRIC IP": ["INDEXMISSING"],
    "VECTOR HNSW 8 TYPE FLOAT32 DIM 2 DISTANCE_METRIC COSINE M 5": ["INDEXMISSING"],
}


def requests_of(*lines):
    return [line.encode().split(b" ") for line in lines]


def random_requests(random, index):
    """Each field comes by FT.ALTER, which takes any name."""

    def word():
        return random.choice([str.lower, str.upper])(random.choice(NAMES))

    def some(choices, share):
        return [each for each in choices if random.random() < share]

    options = [
        "ON JSON",
        f"PREFIX 2 {word()} a\r\nb",
        f"STOPWORDS 1 {word()}",
        "LANGUAGE french",
        "SCORE 0.3",
    ]
    options += ["NOOFFSETS", "NOFREQS", "NOHL", random.choice(["NOFIELDS", "MAXTEXTFIELDS"])]
    start = " ".join([f"FT.CREATE {index}", *some(options, 0.3), "SCHEMA"])
    root = "$." if "ON JSON" in start else ""
    for name in random.sample(NAMES, random.randint(1, 8)):
        kind = random.choice([*OPTIONS])
        own = some(OPTIONS[kind], 0.25)
        last = [] if "VECTOR" in kind else some([random.choice(["SORTABLE", "SORTABLE UNF"]), "NOINDEX"], 0.3)
        last = [each for each in last if each != "NOINDEX" or "INDEXMISSING" not in own]
        names = random.choice([name, f"{word()} AS {name}"])
        yield from requests_of(" ".join([start, root + names, kind, *own, *last]))
        start = f"FT.ALTER {index} SCHEMA ADD"


def connect(server):
    return closing(Client(("127.0.0.1", server.port), timeout_s=60))


def strings_of(*strings):
    found = IndexStrings()
    for each in strings:
        found.add(REDIS_MODULE_TYPE, each)
    return found


def shown(client):
    """Returns the part of each index's FT.INFO that is its definition."""
    replies = {name: client.call("FT.INFO", name) for name in client.call("FT._LIST")}
    return {
        name: (each[:8], "stopwords_list" in str(each) and each[each.index(b"stopwords_list") + 1])
        for name, each in replies.items()
    }


@either_server
def test_random_definitions_survive_ft_info_a_manifest_and_two_restores(kind, launch, tmp_path):
    random, count = Random(1), 100 if kind == STARLING else 1000
    with connect(launch_with_json(launch, kind)) as source, connect(launch(STARLING)) as target:
        for number in range(count):
            for request in random_requests(random, f"i{number}"):
                source.call(*request)
                target.call(*request)
        wanted = [shown(source), shown(target)]
        found = RedisIndexes(source, strings_of(b"a\r\nb\0"))
        assert not found.gaps
        entry = ShardEntry("a.rdb", 0, "", [(0, 16383)], 0)
        entry.set_index_requests(found.requests)
        (path := tmp_path / "manifest.json").write_text(Manifest("", False, True, [entry]).text())
        definitions = Definitions(read_manifest(path).shards[0].index_requests())
        requests = indexes.merged([definitions, definitions])
        for client, before in zip((source, target), wanted, strict=True):
            client.call("FLUSHALL")
            assert indexes.accepted(client, requests, skips=False) == requests and not shown(client)
            assert [indexes.create(client, requests, skips=False) for _ in range(2)] == [count, 0]
            assert shown(client) == before

        # FT.CREATE must hold every field that it can.
        for name, (create, *alters) in definitions.indexes.items():
            if alters:
                target.pipeline([[create[0], b"joined" + name, *create[2:], *alters[0][4:]]])
                [joined] = target.pipeline([("FT.INFO", b"joined" + name)])
                assert isinstance(joined, ServerError) or joined[7] != wanted[1][name][0][7][: len(joined[7])]


def test_two_sources_do_not_mix_their_indexes_of_one_name():
    create, alter, other, alias = requests_of(
        "FT.CREATE i SCHEMA a TAG",
        "FT.ALTER i SCHEMA ADD b TAG",
        "FT.CREATE i SCHEMA c GEO",
        "FT.ALIASADD x i",
    )
    assert indexes.merged(map(Definitions, ([other], [create, alter, alias]))) == [other, alias]
    assert indexes.merged(map(Definitions, ([create, alias], [create, alter]))) == [create, alter, alias]


@pytest.mark.parametrize("change", [["FLUSHALL", "i", "x"], ["FT.ALIASADD", "x"], ["FT.ALTER", "j", "x"]])
def test_a_manifest_has_only_changes_of_its_own_indexes(change, tmp_path):
    entry = ShardEntry("a.rdb", 0, "", [], 0, indexes=[["FT.CREATE", "i"]], index_changes=[change])
    (path := tmp_path / "manifest.json").write_text(Manifest("", False, True, [entry]).text())
    assert json.loads(path.read_text())["version"] == 1
    with pytest.raises(AdminError, match="damaged"):
        read_manifest(path)


def test_the_strings_of_module_data_are_decoded_in_bounded_memory(tmp_path, monkeypatch):
    many = [Random(number).randbytes(100).hex().encode() for number in range(2000)]
    writer = Writer(True, 10)
    for module, strings in (
        (b"scdtype00", [b"word"]),
        (REDIS_MODULE_TYPE.encode(), [b"live\0", b"-12345", b"a" * 200 + b"\0", b"x\0y", *many]),
    ):
        writer.byte(codes.MODULE_AUX)
        writer.length(module_id(module, 1))
        for each in strings:
            for number in (2, 7, 5):  # The opcode of a number, that number, and the opcode of a string.
                writer.length(number)
            writer.string(each)
        writer.length(0)
    data = writer.payload(10)[:-10]
    assert b"-12345" not in data and b"a" * 200 not in data
    (path := tmp_path / "dump.rdb").write_bytes(b"REDIS0010" + data + b"\xff" + bytes(8))

    def read():
        file = RdbFile(path)
        assert not [*file.parts()]
        return file.index_strings

    assert read().found == {b"live", b"-12345", b"a" * 200, *many} and read().is_complete
    monkeypatch.setattr(index_strings, "_BYTES_MAX", 3000)
    assert len(read().found) < 20 and not read().is_complete


class Forwarding:
    """Stands for the writers of an import."""

    def __init__(self, client):
        self._client = client

    def attempt(self, request):
        [reply] = self._client.pipeline([request])
        return reply if isinstance(reply, ServerError) else None


@pytest.mark.parametrize(
    "stream",
    [
        ["FT.ALIASUPDATE live new", "FT.DROPINDEX old"],
        ["FT.DROPINDEX live", "FT.ALIASADD live new"],
        ["FT.ALIASDEL live", "FT.ALIASADD live old", "FT.ALIASUPDATE live new", "FT.ALIASDEL next"],
        ["FT.ALIASUPDATE next old", "FT.DROPINDEX live", "FT.ALIASADD next new", "FT.DROPINDEX next"],
    ],
)
def test_aliases_end_up_right_wherever_in_the_stream_ft_info_was_read(stream, launch):
    start = (
        "FT.CREATE old SCHEMA a TAG",
        "FT.CREATE new SCHEMA b TAG",
        "FT.ALIASADD live old",
        "FT.ALIASADD next new",
    )
    strings, changes = strings_of(b"live", b"next"), requests_of(*stream)
    with connect(launch(STARLING)) as client:
        for done in range(len(changes) + 1):
            client.pipeline([["FLUSHALL"], *requests_of(*start), *changes[:done]])
            read = RedisIndexes(client, strings).requests
            client.pipeline([["PING"], *changes[done:]])
            wanted = RedisIndexes(client, strings).requests
            client.call("FLUSHALL")
            copy = IndexCopy(skips=False)
            copy.replace(Forwarding(client), read)
            for request in changes:
                copy.apply(Forwarding(client), request)
            assert RedisIndexes(client, strings).requests == wanted, done
            assert copy.names == set(client.call("FT._LIST"))
