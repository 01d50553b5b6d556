"""Tests `starling check-sharding`, and the same list in `starling import`, on real nodes."""

import json
import subprocess
import sys
from contextlib import closing

import pytest

from starling.testing import Cluster
from starling.tools.lib.client.connection import Client
from tests.support.server_process import REDIS_7_0
from tests.support.waiting import until

pytestmark = pytest.mark.e2e

HOST = "127.0.0.1"


def starling(*args):
    done = subprocess.run(
        [sys.executable, "-m", "starling.tools.cli", *args], capture_output=True, text=True, check=False
    )
    return done.returncode, done.stdout + done.stderr


def run(port, *requests):
    with closing(Client((HOST, port))) as client:
        return client.call_all(requests)[-1]


def test_it_merges_a_server_and_its_replica_and_import_shows_the_list(launch, tmp_path):
    primary = launch("starling")
    replica = launch("starling", "--replicaof", HOST, str(primary.port))
    until("the replica", lambda: b"state=online" in run(primary.port, ("INFO", "replication")))
    where = f"{HOST}:{primary.port}"
    run(primary.port, ("MGET", "a", "b"))
    code, text = starling("check-sharding", where)
    assert code == 0 and "Only for cluster clients" in text and "would refuse 0 requests. 2 nodes" in text
    run(primary.port, ("CLIENT", "SETNAME", "web"), ("SUNION", "\x1b[2J", "t"), ("MSET", "a", "x", "b", "x"))
    run(replica.port, ("SUNION", "s", "t"))
    run(primary.port, ("SELECT", "1"), ("SET", "a", "x"), ("SELECT", "2"), ("SWAPDB", "2", "3"))
    code, text = starling("check-sharding", where, "--spread", "1")
    assert code == 0 and "Database 0 must stay whole" in text and "Database 1 can be spread." in text, text
    assert starling("check-sharding", where, "--spread", "1,3")[0] == 1
    with Cluster(tmp_path / "shards", primaries=3, replicas=0) as shards:
        target = f"{HOST}:{shards.nodes[0].port}"
        assert "already has shards" in starling("check-sharding", target)[1]
        _, text = starling("import", where, target, "--rehearse")
    assert 'example: SUNION "\\x1b[2J" "t" in database 0' in text and 'client:  "web", user' in text, text
    assert "standalone-split-transactions" in text and "must share a slot" not in text
    code, text = starling("check-sharding", f"{HOST}:{replica.port}", "--json", "--reset")
    counts = {each["command"]: each["count"] for each in json.loads(text)["entries"]}
    assert (code, counts) == (1, {"SUNION": 2, "MSET": 1, "MGET": 1, "SWAPDB": 1})
    assert json.loads(text)["spreadable"] == [1]
    assert starling("check-sharding", where)[0] == 0


def test_redis_is_not_taken_for_a_server_without_refusals(launch):
    code, text = starling("check-sharding", f"{HOST}:{launch(REDIS_7_0).port}")
    assert code == 1 and "does not record" in text and "0 requests" not in text
