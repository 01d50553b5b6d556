"""Cuckoo filters, count-min sketches and top-k move between real servers."""

from contextlib import closing
from functools import partial
from random import Random

import pytest

from starling.testing import Cluster
from starling.tools.lib.client.connection import Client
from tests.support.documents import MODULE
from tests.support.documents import launch_with_json as launch_with_module
from tests.support.redisbloom import saved_fields
from tests.support.server_process import STARLING
from tests.support.types import GENERATORS
from tests.tools.importing.conftest import before  # noqa: F401 - a fixture
from tests.tools.importing.sides import Side

pytestmark = pytest.mark.e2e
OPTIONS = {"write_acks": 0, "node_timeout_ms": 15_000, "cluster_settle_ms": 200}


def fill(server, decay):
    """The keys with the tag `large86`, in slot 1, have more than 1 MB each."""
    server.ok("CF.RESERVE", "{large86}cuckoo", 1 << 20)
    server.do("CF.INSERT", "{large86}cuckoo", "ITEMS", *"aaaaa", *range(1000))
    server.run("CMS.INITBYDIM {large86}cms 100000 3", f"TOPK.RESERVE {{large86}}topk 50 50000 3 {decay}")
    server.run(
        "CF.RESERVE cuckoo 64 EXPANSION 2", "CMS.INITBYDIM cms 9 3", f"TOPK.RESERVE topk 5 4 3 {decay}"
    )
    for request in writes(0):
        server.do(*request)


def writes(seed):
    items = Random(seed).choices(range(60), k=100)
    pairs = [each for item in items for each in (item, item % 9)]
    for tag in ("", "{large86}"):
        yield "CF.INSERT", f"{tag}cuckoo", "ITEMS", *(f"{seed}:{number}" for number in range(100))
        yield "CF.DEL", f"{tag}cuckoo", f"{seed}:0"
        yield "CMS.INCRBY", f"{tag}cms", *pairs
        yield "TOPK.INCRBY", f"{tag}topk", *pairs


def values(*servers):
    found = {}
    for server in servers:
        with closing(Client(("127.0.0.1", server.port), timeout_s=60)) as client:
            found |= {key: saved_fields(client.call("DUMP", key)) for key in client.call("KEYS", "*")}
    return found


@pytest.mark.parametrize(
    ("writer", "reader", "decay"),
    [
        (STARLING, STARLING, 0.9),
        pytest.param(STARLING, MODULE, 1e-30, marks=pytest.mark.modules),
        pytest.param(MODULE, STARLING, 1, marks=pytest.mark.modules),
    ],
)
def test_files_payloads_and_replication(launch, writer, reader, decay):
    """RedisBloom is random unless the decay is 1 or tiny, and lowers no count in a key that it has loaded."""
    source = launch_with_module(launch, writer, "--appendfsync", "always")
    start = partial(launch_with_module, launch, reader)
    fill(source, decay)
    source.run("SAVE")
    target = start(files=source.folder)
    assert values(target) == values(source)
    target.reset()
    source.ok("MIGRATE", "127.0.0.1", target.port, "", 0, 30_000, "COPY", "KEYS", *values(source))
    assert values(target) == values(source)
    target.replicate(source)
    source.rewrite_aof()
    generators = [GENERATORS[group].Requests(1) for group in ("cuckoo", "cms", "topk")]
    for request in (*writes(1), *(each.request() for each in generators * 300)):
        if writer != MODULE or request[0] != b"CF.LOADCHUNK":  # RedisBloom does not replicate it.
            source.do(*request)
    target.catch_up(source)
    assert values(target) == values(source) == values(start("--appendonly", "yes", files=source.folder))
    assert "Failed to apply" not in target.log


@pytest.mark.parametrize(
    ("kind", "decay"), [(STARLING, 0.9), pytest.param(MODULE, 1, marks=pytest.mark.modules)]
)
def test_import_slot_moves_and_restore(kind, decay, launch, tmp_path, starling, before):  # noqa: F811
    source, restored = launch_with_module(launch, kind, config=""), launch_with_module(launch, kind)
    model = launch(STARLING)
    fill(source, decay)
    with Cluster(tmp_path / "target", replicas=0, **OPTIONS) as cluster:
        primaries = cluster.primaries()
        side = Side(primaries)
        before("CLUSTER IMPORTAPPLY", lambda: [source.do(*request) for request in writes(1)])
        starling("import", source.address, side.address, "--yes")
        assert values(*primaries) == values(source)
        assert b"CROSSSLOT" in str(side.ask(primaries[0], ("CMS.MERGE", "{large86}cms", 1, "cms"))).encode()
        fill(model, decay)
        side.ask(model, *writes(1))
        for seed, method in enumerate(("atomic", "keys"), 2):
            [owner] = (each for each in primaries if b"{large86}cms" in values(each))
            target = next(each for each in primaries if each is not owner)
            source_id, target_id = (Side([each]).run("CLUSTER MYID").decode() for each in (owner, target))
            ends = "--from", source_id, "--to", target_id
            starling("reshard", side.address, *ends, "--slots", 200, "--method", method, "--yes")
            assert b"{large86}cms" in values(target)
            for node in (model, *primaries):  # Each node redirects the requests that are not for it.
                side.ask(node, *writes(seed))
        starling("backup", side.address, tmp_path / "backup")
    starling("restore", restored.address, tmp_path / "backup", "--yes")
    assert values(restored) == values(model)
