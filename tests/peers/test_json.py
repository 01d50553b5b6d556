"""Documents move between real servers in files, payloads and the replication stream."""

import json
import os
from functools import partial

import pytest

from starling.tools.check_files.rdb import check_rdb
from tests.support.documents import MODULE, document_requests, documents, launch_with_json
from tests.support.json_requests import KEYS, JsonRequests
from tests.support.local import Local
from tests.support.peers import peer_program
from tests.support.process import output_of
from tests.support.server_process import STARLING

pytestmark = pytest.mark.parity

REQUESTS = int(os.environ.get("STARLING_JSON_REPLICA_REQUESTS", "2000"))
between_servers = pytest.mark.parametrize(
    ("writer", "reader"),
    [
        (STARLING, STARLING),
        pytest.param(STARLING, MODULE, marks=pytest.mark.modules),
        pytest.param(MODULE, STARLING, marks=pytest.mark.modules),
    ],
)


def filled(launch, kind):
    server = launch_with_json(launch, kind, "--appendfsync", "always")
    assert not any(server.do(*request).startswith(b"-") for request in document_requests())
    return server


@between_servers
def test_files_and_payloads(launch, writer, reader):
    source, start = filled(launch, writer), partial(launch_with_json, launch, reader)
    wanted = documents(source)
    source.run("DEBUG RELOAD")
    found = check_rdb(source.folder / "dump.rdb", 0, print)
    assert (found.error, found.keys) == (None, len(wanted))
    target = start(files=source.folder)
    assert documents(target) == documents(source) == wanted
    assert "Skipped module data" not in target.log
    target.reset()
    source.ok("MIGRATE", "127.0.0.1", target.port, "", 0, 30_000, "COPY", "KEYS", *wanted)
    assert documents(target) == wanted
    # RedisJSON 2.8 cannot write an AOF without a preamble.
    for preamble in ("yes", "no") if writer == STARLING else ("yes",):
        source.run(f"CONFIG SET aof-use-rdb-preamble {preamble}")
        source.rewrite_aof()
        source.run("JSON.NUMINCRBY large86 $.n 1")
        assert documents(start("--appendonly", "yes", files=source.folder)) == documents(source)


@between_servers
def test_full_sync(launch, writer, reader):
    primary = filled(launch, writer)
    for load in ("disabled", "swapdb"):
        replica = launch_with_json(launch, reader, "--repl-diskless-load", load)
        replica.replicate(primary)
        assert documents(replica) == documents(primary)


def rounded(server):
    """RedisJSON may change the last digits of a double when it parses one."""
    texts = (each.text or b"[]" for each in server.client.call("JSON.MGET", *KEYS, "$").children)
    return [json.loads(text, parse_float=lambda each: f"{float(each):.11e}") for text in texts]


@pytest.mark.modules
@pytest.mark.timeout(3600)
def test_the_module_replicates_any_write(launch):
    primary, replica, requests = launch(STARLING), launch_with_json(launch, MODULE), JsonRequests(2)
    replica.replicate(primary)
    for _ in range(REQUESTS):
        primary.do(*(request := requests.request()))
        primary.do("WAIT", 1, 10_000)
        assert rounded(replica) == rounded(primary), request
    assert replica.info("stats", "unexpected_error_replies") == "0"


@pytest.mark.modules
@pytest.mark.timeout(3600)
def test_starling_replicates_the_module(launch):
    """The module gets each write as Starling propagates it, because some requests would crash it."""
    primary, replica = launch_with_json(launch, MODULE), launch(STARLING)
    local, requests = Local(), JsonRequests(3)
    replica.replicate(primary)
    for _ in range(REQUESTS):
        local.written.clear()
        local.call(*requests.request())
        for request in (*local.written, ("WAIT", 1, 10_000)):
            primary.do(*request)
        assert rounded(replica) == rounded(primary), local.written
    assert replica.info("stats", "unexpected_error_replies") == "0"


def test_documents_are_found_as_big_keys_and_evicted(launch):
    node = filled(launch, STARLING)
    for option in ("--bigkeys", "--memkeys"):
        assert "42 ReJSON-RLs" in output_of(peer_program("redis-7.4", "cli"), "-p", str(node.port), option)
    limit = int(node.info("memory", "used_memory")) + 2_000_000
    node.run(f"CONFIG SET maxmemory {limit} maxmemory-policy allkeys-lru")
    for number in range(60):
        node.ok("JSON.SET", number, "$", json.dumps(["x" * 200] * 1500))
        node.run(f"JSON.ARRPOP {number}")
    assert 3 <= int(node.do("EXISTS", *range(60))[1:]) <= 15
