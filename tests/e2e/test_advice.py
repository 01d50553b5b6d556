"""Follows the advice of `starling check` and `status` on real processes."""

import json
import os
import shlex
import shutil
import subprocess
from functools import partial
from socket import create_connection

import pytest

from starling.protocol.resp.primitives import encode_command
from starling.tools.lib.client.connection import info
from starling.tools.lib.local.cluster import HOST
from tests.e2e.managed import TIMEOUT_S
from tests.e2e.unsharded import UnshardedCluster
from tests.support.waiting import until

pytestmark = pytest.mark.e2e


@pytest.fixture
def cluster(tmp_path):
    options = {"cluster-sick-failover": "no", "busy-reply-threshold": "10", "appendonly": "no"}
    with UnshardedCluster(tmp_path, **options) as running:
        yield running


def last_remedy(cluster, port):
    (problem,) = json.loads(cluster.starling("status", f"{HOST}:{port}", "--json"))["problems"]
    return shlex.split(problem["remedies"][-1]["command"])


def test_check_names_a_refused_replica_and_goes_on_past_a_loading_one(cluster):
    primary, (refused, loading) = cluster.wait_for_roles()
    cluster.client(primary).call("MSET", *(os.urandom(200) for _ in range(20_000)))
    until("the keys", lambda: cluster.client(loading).call("DBSIZE"), TIMEOUT_S)
    cluster.client(loading).call("SAVE")
    cluster.client(refused).call("CONFIG", "SET", "masterauth", "wrong")
    cluster.client(refused).call("CLIENT", "KILL", "TYPE", "master")
    until("the refusal", lambda: "master_link_error" in info(cluster.client(refused)), TIMEOUT_S)
    assert "cannot sync: masterauth is set" in cluster.starling("check", f"{HOST}:{primary}", code=1)
    cluster.starling(*last_remedy(cluster, primary)[1:])
    cluster.wait_for_roles()

    for port in (primary, refused):
        cluster.client(port).call(
            "CONFIG", "SET", "cluster-fast-failover", "no", "cluster-node-timeout", 600_000
        )
    cluster.kill(loading)
    cluster.node_dir(loading).add_config("key-load-delay 10000")
    cluster.local.start(cluster.node_dir(loading))
    check = partial(cluster.starling, "check", f"{HOST}:{primary}", code=None)
    until("the warning", lambda: "is loading its data" in check(), TIMEOUT_S)
    cluster.kill(loading)


@pytest.mark.skipif(not shutil.which("redis-cli"), reason="needs redis-cli")
def test_a_script_that_has_written_ends_as_advised(cluster):
    primary, _ = cluster.wait_for_roles()
    cluster.client(primary).call("SET", "key", 1)
    with create_connection((HOST, primary)) as link:
        link.sendall(encode_command([b"EVAL", b"redis.call('INCR', 'key') while true do end", b"0"]))
        output = cluster.starling("check", f"{HOST}:{primary}", code=1)
        assert ("slots covered" in output, "KILL" in output) == (True, False)
        subprocess.run(last_remedy(cluster, primary), check=True)
    assert cluster.local.processes[primary].wait() == 0
    cluster.local.start(cluster.node_dir(primary))
    assert cluster.client(cluster.wait_for_roles()[0]).call("GET", "key") == b"1"
