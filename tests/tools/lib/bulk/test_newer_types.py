"""Time series, sketches and arrays stay equal through a live import, reshards, a failover and a restore."""

from contextlib import closing
from itertools import count

import pytest

from starling.testing import Cluster
from starling.tools.lib.client.connection import Client
from tests.support.documents import MODULE, launch_with_json
from tests.support.server_process import STARLING
from tests.tools.importing.conftest import before  # noqa: F401 - a fixture
from tests.tools.importing.sides import Side, key_in

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

TAGS = [f"{{{key_in(slot)}}}" for slot in (0, 1, 6000, 16383)]
ITEMS = " ".join(map(str, range(40)))
SETUP = {
    "series": [
        "TS.CREATE Kraw LABELS kind raw",
        "TS.CREATE Kmean LABELS kind mean",
        "TS.CREATERULE Kraw Kmean AGGREGATION avg 70",
        "TS.CREATE Khits RETENTION 3600000",
        "TS.CREATE Kpeak",
        "TS.CREATERULE Khits Kpeak AGGREGATION max 50",
    ],
    "sketches": ["CF.RESERVE Kcuckoo 64", "CMS.INITBYDIM Kcms 50 3", "TOPK.RESERVE Ktop 50 5000 3 0.9"],
    "arrays": ["ARSET Ksparse 18446744073709551000 far"],
}
WRITES = {
    "series": ["TS.ADD Kraw N0 N.5", "TS.INCRBY Khits 1", "TS.DECRBY Knew 1 LABELS kind new"],
    "sketches": ["CF.ADD Kcuckoo N", "CMS.INCRBY Kcms I 2", "TOPK.ADD Ktop I", "TDIGEST.ADD Kdigest I"],
    "arrays": ["ARRING Kring 30 vN", "ARSET Ksparse N000 N"],
}
SETUP["sketches"].append("TDIGEST.CREATE Kdigest COMPRESSION 5000")
READS = {
    b"TSDB-TYPE": ["TS.RANGE K - +", "TS.GET K LATEST"],
    b"MBbloomCF": ["CF.INFO K", f"CF.MEXISTS K {ITEMS}", "CF.SCANDUMP K 1"],
    b"CMSk-TYPE": ["CMS.INFO K", f"CMS.QUERY K {ITEMS}"],
    b"TopK-TYPE": [f"TOPK.COUNT K {ITEMS}", f"TOPK.QUERY K {ITEMS}"],
    b"TDIS-TYPE": ["TDIGEST.QUANTILE K 0 0.3 0.9 1", f"TDIGEST.RANK K {ITEMS}"],
    b"array": ["ARSCAN K 0 18446744073709551614", "ARNEXT K"],
}
SOURCES = [
    pytest.param(STARLING, [*WRITES], id="starling"),
    pytest.param("redis-8.8", ["arrays"], id="redis-8.8"),
    pytest.param(MODULE, ["series", "sketches"], id="modules", marks=pytest.mark.modules),
]


def requests(templates, families, number=0):
    def argument(text, tag):
        if text[0] == "K":
            return tag + text[1:]
        return number % 20 if text == "I" else text.replace("N", str(number)) if "N" in text[:2] else text

    lines = [line.split() for family in families for line in templates[family]]
    return [(name, *(argument(each, tag) for each in args)) for tag in TAGS for name, *args in lines]


def answers(*servers):
    found = {}
    for server in servers:
        with closing(Client(("127.0.0.1", server.port), timeout_s=60)) as client:
            for key in client.call("KEYS", "*"):
                reads = [line.split() for line in READS[client.call("TYPE", key)]]
                found[key] = client.call_all([(name, key, *args) for name, _, *args in reads])
    return found


@pytest.mark.parametrize(("kind", "families"), SOURCES)
def test_they_stay_equal(kind, families, launch, tmp_path, starling, before):  # noqa: F811
    source = launch_with_json(launch, kind, config="") if kind == MODULE else launch(kind, config="")
    numbers, wanted = count(1), {}

    def write():
        with closing(Client(("127.0.0.1", source.port), timeout_s=60)) as client:
            client.call_all(requests(WRITES, families, next(numbers)))

    def write_for_a_while():
        for _ in range(50):
            write()
        wanted.update(answers(source))

    Side([source]).ask(source, *requests(SETUP, families))
    write()
    options = {"write_acks": "auto", "node_timeout_ms": 3000, "cluster_settle_ms": 200}
    with Cluster(tmp_path / "target", replicas=1, **options) as cluster:
        address = Side(cluster.nodes).address
        before("CLUSTER IMPORTAPPLY", write_for_a_while)
        starling("import", source.address, address, "--yes")
        assert answers(*cluster.primaries()) == wanted

        for method in ("atomic", "keys"):
            [owner] = (
                each for each in cluster.primaries() if any(TAGS[0].encode() in k for k in answers(each))
            )
            target = next(each for each in cluster.primaries() if each is not owner)
            source_id, target_id = (Side([each]).run("CLUSTER MYID").decode() for each in (owner, target))
            ends = "--from", source_id, "--to", target_id
            starling("reshard", address, *ends, "--slots", 2, "--method", method, "--yes")
            assert any(TAGS[0].encode() in key for key in answers(target))
            assert answers(*cluster.primaries()) == wanted
        starling("check", address, "--data")

        target.kill()
        cluster.wait_failover()
        assert answers(*cluster.primaries()) == wanted
        starling("backup", Side(cluster.primaries()).address, tmp_path / "backup")

    restored, number = launch(STARLING), next(numbers)
    starling("restore", restored.address, tmp_path / "backup", "--yes")
    assert answers(restored) == wanted

    # The rules, open buckets and cursors show only in later writes.
    reference = launch_with_json(launch, kind, config="") if kind == MODULE else launch(kind, config="")
    Side([reference]).ask(reference, *requests(SETUP, families))
    for server, some in ((reference, range(1, number + 20)), (restored, range(number, number + 20))):
        Side([server]).ask(server, *(each for at in some for each in requests(WRITES, families, at)))
    ours, theirs = (
        {key: value for key, value in answers(each).items() if not key.endswith((b"hits", b"peak", b"new"))}
        for each in (restored, reference)
    )
    assert ours == theirs


def test_a_rule_across_slots_stops_an_import_into_shards_but_no_restore(launch, tmp_path, starling):
    source = launch(STARLING, config="")
    source.run("TS.CREATE raw", "TS.CREATE mean", "TS.CREATERULE raw mean AGGREGATION avg 10")
    starling("backup", source.address, tmp_path / "backup")
    with Cluster(tmp_path / "target", replicas=0) as cluster:
        address = Side(cluster.nodes).address
        assert "one hash tag" in starling("import", source.address, address, "--yes", code=1)
        assert "one hash tag" in starling("restore", address, tmp_path / "backup", "--yes")
        assert answers(*cluster.primaries()).keys() == {b"raw", b"mean"}


def test_a_filter_whose_chunks_were_not_replicated_stops_an_import(launch, tmp_path, starling, before):  # noqa: F811
    node = launch(STARLING, config="")
    source = Side([node])
    source.run("CF.ADD old a")
    header = source.run("CF.SCANDUMP old 0")
    with Cluster(tmp_path / "target", replicas=0) as cluster:
        before("CLUSTER IMPORTAPPLY", lambda: source.ask(node, ("CF.LOADCHUNK", "new", *header)))
        output = starling("import", source.address, Side(cluster.nodes).address, "--yes", code=3)
    assert "has not replicated its content" in " ".join(output.split())
    assert source.accepts_writes()
