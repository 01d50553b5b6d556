"""Search indexes survive backups, restores and imports."""

import json
import re
import shutil
from contextlib import closing
from functools import partial
from pathlib import Path

import pytest

from starling.protocol.search_definitions import Definitions, Stamp
from starling.testing import Cluster
from starling.tools.importing import one_server, routing
from starling.tools.lib.bulk.indexes import builds, redisearch
from starling.tools.lib.bulk.indexes import definitions as indexes
from starling.tools.lib.bulk.indexes.strings import IndexStrings
from starling.tools.lib.bulk.reading.inputs import InputFile, Inputs
from starling.tools.lib.client.connection import Client, ServerError, as_dict, info
from starling.tools.lib.nodes import retry
from tests.support.documents import MODULE, launch_with_json
from tests.support.search_indexes import FILL, assert_filled, definition
from tests.support.server_process import REDIS_7_0, STARLING
from tests.support.waiting import until
from tests.tools.importing.conftest import before  # noqa: F401 - a fixture
from tests.tools.importing.sides import Side, key_in

pytestmark = pytest.mark.e2e
either_server = pytest.mark.parametrize("kind", [STARLING, pytest.param(MODULE, marks=pytest.mark.modules)])
OPTIONS = {"write_acks": 0, "node_timeout_ms": 15_000, "cluster_settle_ms": 200}
ON_JSON = "FT.CREATE j ON JSON STOPWORDS 0 SCHEMA $.a AS a TAG SORTABLE $.n NUMERIC SORTABLE NOINDEX"
SHAPES = "FT.CREATE shapes SCHEMA s GEOSHAPE"


@pytest.fixture
def launch_redisearch(kind, launch, monkeypatch):
    """Starling can play the module: snapshots seem to name some aliases, and GEO can read as GEOSHAPE."""
    if kind == STARLING:
        initialize, describe, convert = (
            IndexStrings.__init__,
            redisearch.create_requests,
            routing.definition_change,
        )

        def with_strings(self):
            initialize(self)
            self.found |= {b"i", b"x", b"12", b"n", b"outline"}

        def reshaped(request):
            return [*request[:-1], b"GEOSHAPE"] if request[1].endswith(b"shapes") else request

        monkeypatch.setattr(IndexStrings, "__init__", with_strings)
        monkeypatch.setattr(redisearch, "create_requests", lambda *args: [*map(reshaped, describe(*args))])
        monkeypatch.setattr(routing, "definition_change", lambda argv: reshaped(convert(argv)))

    def start(**options):
        server = launch_with_json(launch, kind, **options)
        server.run(*FILL, "FT.ALIASADD 12 i", "FT.ALTER i SCHEMA ADD sortable TAG")
        return server, SHAPES.removesuffix("SHAPE" if kind == STARLING else "")

    return start


@either_server
def test_backup_and_restore(kind, launch, tmp_path, starling):
    first, second, plain = launch(STARLING), launch_with_json(launch, kind), launch(REDIS_7_0)
    first.run(*FILL, ON_JSON)
    wanted = {name: definition(first, name) for name in "ij"}
    for source, target in ((first, second), (second, first)):
        folder = tmp_path / str(source.port)
        starling("backup", source.address, folder)
        target.run("FLUSHALL")
        assert "Created 2 search indexes" in starling("restore", target.address, folder, "--yes")
    assert_filled(first)
    assert "keeps the search index" in starling("restore", first.address, folder, "--yes")
    assert {name: definition(first, name) for name in "ij"} == wanted
    assert "it has no command FT.CREATE" in starling("restore", plain.address, folder, "--yes", code=1)
    assert plain.run("DBSIZE") == b":0\r\n"
    output = starling("restore", plain.address, folder, "--yes", "--skip-unsupported")
    assert "warning: skipping `FT.CREATE i" in output and "verified 2 keys" in output


@either_server
def test_a_backup_of_redisearch_has_its_aliases(launch_redisearch, launch, tmp_path, starling):
    (source, shapes), target, folder = launch_redisearch(), launch(STARLING), tmp_path / "backup"
    source.run(shapes, "FT.ALIASADD outline shapes")
    assert "module data" not in starling("backup", source.address, folder)
    [entry] = json.loads((folder / "manifest.json").read_text())["shards"]
    assert [each[:2] for each in entry["indexes"]] == [["FT.CREATE", "i"], ["FT.CREATE", "shapes"]]
    assert ["FT.ALIASADD", "x", "i"] in entry["index_changes"]

    restore = "restore", target.address, folder, "--yes"
    output = starling(*restore, code=1)
    assert "index 'shapes': GEOSHAPE is not supported. Pass --skip-unsupported" in output
    target.run("ACL SETUSER default -FT.ALIASADD")
    assert "the alias 'x': NOPERM" in starling(*restore, code=1)
    assert target.run("DBSIZE") == b":0\r\n" and target.run("FT._LIST") == b"*0\r\n"
    target.run("ACL SETUSER default +@all")
    assert "skipping `FT.ALIASADD outline" in starling(*restore, "--skip-unsupported")
    for alias in ("x", "12"):
        assert_filled(target, alias)
    assert b"sortable" in definition(target)
    target.run("FT.CREATE shapes SCHEMA s TAG")
    assert "keeps the search index or alias 'shapes'" in starling(*restore)


@pytest.mark.modules
def test_what_ft_info_hides_is_restored_or_refused(launch, tmp_path, starling):
    source, target, folder = launch_with_json(launch, MODULE), launch(STARLING), tmp_path / "backup"
    source.run("HSET a p john t boy", "FT.CREATE s SCHEMA t TEXT", "FT.SYNUPDATE s g boy child")
    source.run("FT.CREATE p SCHEMA p AS a-b TEXT PHONETIC dm:en t TEXT", "FT.DICTADD d word")
    assert "module data that `starling restore` skips: scdtype00" in starling(
        "backup", source.address, folder
    )
    output = starling("restore", target.address, folder, "--yes", code=1)
    assert "'p': PHONETIC is not" in output and "synonyms of the search index 's'" in output
    assert "Created 1 search index" in starling(
        "restore", target.address, folder, "--yes", "--skip-unsupported"
    )
    source.run("FLUSHALL")
    starling("restore", source.address, folder, "--yes")
    for query, count in (("s child", b"1"), ("p jon", b"1"), ("p @t:boi", b"0")):
        until(
            query, lambda query=query, count=count: source.run(f"FT.SEARCH {query} LIMIT 0 0")[5:6] == count
        )


def test_what_ft_info_hides_is_asked_for(launch, monkeypatch, capsys):
    def pipeline(self, requests, **options):
        match requests:
            case [(b"FT.SYNDUMP", _)]:
                return [[b"boy", [b"g"], b"child", [b"g"]]]
            case [(b"FT.SEARCH", _, query, *_)] if query.startswith((b"(", rb"@a\-b:")):
                return [[0]]
            case [("FT.CONFIG", "GET", name)]:
                return [[[name.encode(), b"2"]]]
        return send(self, requests, **options)

    node, send, strings = launch(STARLING), Client.pipeline, IndexStrings()
    node.run("FT.CREATE i SCHEMA a-b TEXT t TEXT")
    strings.found.add(b"i")
    monkeypatch.setattr(Client, "pipeline", pipeline)
    with closing(Client(("127.0.0.1", node.port))) as client:
        create, synonyms = redisearch.RedisIndexes(client, strings).requests
        assert b" ".join(create).endswith(b"a-b TEXT PHONETIC dm:en WEIGHT 1 t AS t TEXT WEIGHT 1")
        assert synonyms == b"FT.SYNUPDATE i g boy child".split()
        assert f"DEFAULT_DIALECT of {node.address} is 2" in "".join(capsys.readouterr())
        node.run("ACL SETUSER default -FT.INFO")
        assert "may be missing" in redisearch.RedisIndexes(client, strings).gaps[0]


@either_server
@pytest.mark.parametrize("unsharded", [True, pytest.param(False, marks=pytest.mark.release)])
def test_import(launch_redisearch, unsharded, tmp_path, starling, before):  # noqa: F811
    source, shapes = launch_redisearch(config="")
    source.run("FT.CREATE gone PREFIX 1 c: SCHEMA n TAG", "HSET c:1 n 1", "HSET c:2 n 1", shapes)
    with Cluster(tmp_path / "target", replicas=0, unsharded=unsharded, **OPTIONS) as cluster:
        target = Side(cluster.nodes)
        run = partial(starling, "import", source.address, target.address)
        refusal = "shapes': GEOSHAPE is not supported. Pass --skip-unsupported"
        for flag in ("--rehearse", "--yes"):
            assert refusal in run(flag, code=1)
        source.run("FT.DROPINDEX shapes")
        before("CLUSTER IMPORTAPPLY", lambda: source.run(shapes))
        assert refusal in run("--yes", code=3)
        assert Side([source]).accepts_writes() and target.run("DBSIZE") == 0

        changes = "FT.DROPINDEX gone DD", ON_JSON, "FT.ALIASADD y i", shapes.replace("shapes", "lateshapes")
        before("CLUSTER IMPORTAPPLY", lambda: source.run(*changes))
        output = run("--yes", "--skip-unsupported")
        assert "verified 2 keys" in output and "would refuse" not in output.replace("refuse 0 requests", "")
        assert "skipping `FT.CREATE shapes" in output and "skipping `FT.CREATE lateshapes" in output
        assert sorted(target.run("FT._LIST")) == [b"i", b"j"]
        assert [target.run(f"FT.SEARCH {alias} * LIMIT 0 0") for alias in ("x", "12", "y")] == [[2]] * 3


@either_server
def test_an_import_names_the_rules_for_reading_indexes(kind, launch_redisearch, tmp_path, starling):
    source, _ = launch_redisearch(config="")
    source.run(f"ACL SETUSER mover on >p {one_server.RULES}")
    with Cluster(tmp_path / "target", replicas=0, unsharded=True, **OPTIONS) as cluster:
        target = Side(cluster.nodes)
        run = partial(starling, "import", f"redis://mover:p@{source.address}", target.address, "--yes")
        [rules] = re.findall("ACL rules `(.*?)`", run("--skip-unsupported", code=1))
        source.run(f"ACL SETUSER mover {rules if kind == MODULE else rules.removesuffix('+ft.config')}")
        output = run()
        assert "NOPERM" not in output and ("searches fail there" in output) == (kind == MODULE)
        assert target.run("FT.SEARCH x * LIMIT 0 0") == [2]


def test_an_import_waits_for_the_build_of_a_shard_that_hears_of_the_index_late(launch, tmp_path, starling):
    source, tag = launch(STARLING, "--repl-diskless-sync-delay", "0", config=""), key_in(16000)
    source.client.pipeline([[b"HSET", f"{{{tag}}}{n}".encode(), b"t", b"w%d" % n] for n in range(5000)])
    source.run("FT.CREATE i SCHEMA t TEXT")
    with Cluster(tmp_path / "target", replicas=0, **OPTIONS) as cluster:
        starling("import", source.address, Side(cluster.nodes).address, "--yes")
        for fields in [info(each.admin, "modules") for each in cluster.nodes]:
            assert (fields["search_number_of_indexes"], fields["search_indexes_building"]) == ("1", "0")


def change(cluster, *lines):
    for line in lines:
        assert not isinstance(reply := Side(cluster.nodes, cluster.access).run(line), Exception), reply


def assert_indexes(cluster, names, alias):
    for node in cluster.nodes:
        assert sorted(node.admin.call("FT._LIST")) == names.encode().split()
        assert node.admin.call("FT.SEARCH", alias, "@n:[1 2]", "NOCONTENT", "SORTBY", "n") == [
            2,
            b"a:1",
            b"b:2",
        ]


def address(cluster):
    return Side(cluster.nodes, cluster.access).address


def test_imports_into_shards_and_between_them(tmp_path, starling, before):  # noqa: F811
    with (
        Cluster(tmp_path / "one", replicas=0, unsharded=True, **OPTIONS) as one,
        Cluster(tmp_path / "three", replicas=0, **OPTIONS) as three,
        Cluster(tmp_path / "four", replicas=0, primaries=4, **OPTIONS) as four,
    ):
        change(one, *FILL, "FT.CREATE gone PREFIX 1 c: SCHEMA n TAG", "HSET c:1 n 1", "HSET c:2 n 1")
        change(three, ON_JSON)
        assert "not empty" in starling("import", address(one), address(three), "--yes", code=1)
        three.reset()
        before("CLUSTER IMPORTAPPLY", lambda: change(one, ON_JSON, "FT.ALIASADD y j", "FT.ALIASADD z i"))
        change(one, "FT.SEARCH i *", "FT.AGGREGATE i *", "FT.INFO i")
        output = starling("import", address(one), address(three), "--yes")
        assert "skipping" not in output and "FT." not in output
        assert_indexes(three, "gone i j", "x")

        starling("import", address(three), address(four), "--rehearse")
        assert four.nodes[-1].admin.call("FT._LIST") == []
        changes = (
            *("FT.DROPINDEX gone DD", "FT.DROPINDEX j", "FT.CREATE j SCHEMA t TAG"),
            *("FT.ALTER j SCHEMA ADD n NUMERIC", "FT.ALIASUPDATE x j", "FT.ALIASDEL z"),
        )
        before("CLUSTER IMPORTAPPLY", lambda: change(three, *changes))
        output = starling("import", address(three), address(four), "--yes")
        assert "verified 2 keys" in output and "skipping" not in output

        def digests():
            nodes = *three.nodes, *four.nodes
            return {info(each.admin, "modules")["search_definitions_version"][32:] for each in nodes}

        until("the same definitions without a query", lambda: len(digests()) == 1)
        assert_indexes(four, "i j", "x")


@pytest.mark.parametrize("tls", [False, pytest.param(True, marks=pytest.mark.release)])
def test_a_backup_restores_into_another_shape(tls, tmp_path, starling, monkeypatch):
    options = {**OPTIONS, "replicas": 0, "password": "secret", "tls": tls}
    with (
        Cluster(tmp_path / "one", unsharded=True, **options) as one,
        Cluster(tmp_path / "three", **options) as three,
    ):

        def run(tool, cluster, *args):
            flags = ["--tls", "--cacert", cluster.tls.ca_file] if tls else []
            return starling(tool, address(cluster), *args, "--password", "secret", *flags)

        change(one, *FILL, ON_JSON)
        for source, target, folder in (one, three, tmp_path / "a"), (three, one, tmp_path / "b"):
            run("backup", source, folder)
            target.reset()
            assert "Created 2 search indexes" in run("restore", target, folder, "--yes")
            assert_indexes(target, "i j", "x")
        assert "indexes-differ" not in run("check", three, "--data")

        # One shard's file brings its indexes only into another, empty cluster.
        shard = min((tmp_path / "b").glob("*.rdb"))
        files = shard, shutil.copy(shard, tmp_path / "dump.rdb")
        for prepare in (partial(change, three, "FT.DROPINDEX j"), three.reset):
            prepare()
            for file in files:
                assert "keeps its search indexes" in run("restore", three, file, "--yes")
                assert b"j" not in three.nodes[0].admin.call("FT._LIST")
        assert "Created 2 search indexes" in run("restore", three, tmp_path / "b", "--yes")
        change(one, "FT.DROPINDEX j")
        assert "keeps its search indexes" in run("restore", one, shard, "--yes")
        one.reset()
        assert "Created 2 search indexes" in run("restore", one, shard, "--yes")

    # The shards of one backup can have different versions, while those of two backups are unrelated.
    requests = [[b"FT.CREATE", b"%d" % number, b"SCHEMA", b"t", b"TAG"] for number in range(4)]
    versions = (Definitions([requests[number]], Stamp(1, number)) for number in (0, 1, 3, 2))
    monkeypatch.setattr(InputFile, "definitions", lambda _: next(versions))
    assert Inputs([tmp_path / "a", tmp_path / "b"], None).index_requests() == [requests[0], requests[3]]

    stamps = [Stamp()]
    for number in range(100):
        stamps.append(stamps[-1].next(1, 0, b"%d" % number))
    versions = map(
        Definitions, ([each] for each in requests), (stamps[1], stamps[100], stamps[50]), strict=False
    )
    loose = [Path(shutil.copy(each, tmp_path)) for each in (tmp_path / "b").glob("*.rdb")]
    assert Inputs(loose, None).index_requests() == [requests[1]]


def test_a_restore_ends_although_a_shard_cannot_take_the_indexes(launch, tmp_path, starling, monkeypatch):
    def refuse(primary, _, skips):
        raise ServerError(primary.address, "MASTERDOWN No shard answered")

    node = launch(STARLING)
    node.run(*FILL)
    starling("backup", node.address, tmp_path / "backup")
    monkeypatch.setattr(retry, "RETRY_S", 0.1)
    monkeypatch.setattr(indexes, "create", refuse)
    output = starling("restore", node.address, tmp_path / "backup", "--yes")
    assert "indexes are missing" in output and "verified 2 keys" in output


@either_server
def test_a_restore_waits_for_the_builds(kind, launch, tmp_path, starling):
    node, count = launch_with_json(launch, kind), 5000 if kind == MODULE else 500
    texts = (" ".join(f"w{number * each}" for each in range(30)) for number in range(count))
    Side([node]).ask(node, *(("HSET", number, "t", text) for number, text in enumerate(texts)))
    node.run("FT.CREATE i SCHEMA t TEXT")
    starling("backup", node.address, tmp_path / "backup")
    node.run("FT.DROPINDEX i")
    starling("restore", node.address, tmp_path / "backup", "--yes")
    fields = as_dict(Side([node]).run("FT.INFO i"))
    assert (fields[b"indexing"], fields[b"num_docs"]) == (0, count)


@pytest.mark.parametrize("fields", [{"search_indexes_building": "1", "search_build_percent": "25"}, {}])
def test_a_restore_says_that_the_builds_outlast_its_timeout(fields, launch, tmp_path, starling, monkeypatch):
    node = launch(STARLING)
    node.run(*FILL)
    starling("backup", node.address, tmp_path / "backup")
    monkeypatch.setattr(builds, "info", lambda *_: fields)
    monkeypatch.setattr(builds, "as_dict", lambda _: {b"indexing": 1, b"percent_indexed": b"0.25"})
    output = starling("restore", node.address, tmp_path / "backup", "--yes", "--timeout", 0)
    assert "searches are not ready" in output and "has built 25%" in output
