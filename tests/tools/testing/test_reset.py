"""`Server.reset()` and the fixture `shared_starling_server`."""

import re
import threading
from contextlib import closing, suppress
from random import Random

import pytest
import redis

from starling.testing import AdminError, Server
from starling.tools.lib.client.connection import Client
from starling.tools.lib.local.ports import free_port
from tests.parity.drive import specs
from tests.support import extremes
from tests.support.waiting import until

pytest_plugins = ["pytester"]
pytestmark = pytest.mark.e2e

LIBRARY = "#!lua name=lib\nredis.register_function('one', function() return 1 end)"
UNDONE = [
    "FT.CREATE index SCHEMA text TEXT vector VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2",
    "FT.ALIASADD alias index",
    "FT.AGGREGATE index * WITHCURSOR COUNT 1",
    "FT.CONFIG SET DEFAULT_DIALECT 2",
    "FT.SUGADD words word 1",
    "HSET document text hello",
    "JSON.SET json $ {}",
    "BF.ADD filter item",
    "SELECT 3",
    "SWAPDB 0 5",
    ("FUNCTION", "LOAD", LIBRARY),
    ("SCRIPT", "LOAD", "return 1"),
    ("EVAL", "return math.random(1000)", 0),
    ("EVAL", "return cjson.encode_max_depth(1)", 0),
    ("EVAL", "return cjson.encode_sparse_array(true, 5, 7)", 0),
    "ACL SETUSER ada on >secret +get",
    "AUTH ada wrong",
    "CONFIG SET requirepass secret",
    "CONFIG SET maxmemory 1",
    "CONFIG SET maxmemory-policy allkeys-lfu",
    "CONFIG SET notify-keyspace-events KEA",
    "CONFIG SET slowlog-log-slower-than 0",
    "CONFIG SET latency-monitor-threshold 1",
    "CONFIG SET hash-max-listpack-entries 0",
    "CONFIG SET reported-redis-version 7.4",
    "CONFIG SET rdb-key-save-delay 5",
    "CONFIG RESETSTAT",
    "CLIENT TRACKING on BCAST",
    "WATCH k",
    "DEBUG SET-ACTIVE-EXPIRE 0",
    "DEBUG PAUSE-CRON 1",
    "DEBUG SET-DISABLE-DENY-SCRIPTS 1",
    "DEBUG QUICKLIST-PACKED-THRESHOLD 1",
    "DEBUG SLEEP 0.002",
    "DEBUG LOG leftover",
    "NO-SUCH-COMMAND",
]
"""A reset undoes these without a new process."""
LAST_UNDONE = ["CLIENT PAUSE 100000 WRITE", "SUBSCRIBE channel", "MONITOR", "MULTI"]
LAST_OTHERS = [
    "SAVE",
    "BGSAVE",
    "CONFIG SET appendonly yes",
    "ACL SETUSER default -@all",
    "ACL SETUSER default >secret",
    "CLIENT PAUSE 100000 ALL",
    "SHUTDOWN NOSAVE",
    "DEBUG CHANGE-REPL-ID",
    "PSYNC ? -1",
]
PROBES = [
    "INFO everything",
    "CONFIG GET * rdb-key-save-delay",
    "SLOWLOG GET",
    "ACL LIST",
    "ACL LOG",
    "LATENCY LATEST",
    "FUNCTION LIST",
    "FT._LIST",
    "FT.INFO alias",
    "PUBSUB CHANNELS",
    ("EVAL", "return {math.random(1e6), cjson.encode({{1}}), cjson.encode_sparse_array()}", 0),
    ("EVAL", "return redis.pcall('CONFIG', 'GET', 'hz')", 0),
    "HSET hash field value",
    "OBJECT ENCODING hash",
    "RPUSH list element",
    "DUMP list",
    "SET brief value PX 1",
]
OF_THE_PROCESS = re.compile(
    rb"^(process_id|run_id|master_replid|tcp_port|listener0|rdb_last_save_time|uptime_\w+|lru_clock"
    rb"|server_time_usec|used_cpu\w+|used_memory(|_human|_(rss|peak|dataset|overhead|lua|vm)\w*)|\w*(alloc|rss|frag)\w+"
    rb"|mem_clients_normal|client_recent\w+|\w*eventloop\w+|instantaneous\w+|total_(net|reads|writes)\w+"
    rb"|expire_cycle\w+|total_co\w+|(cmdstat|latency_percentiles_usec)_(ping|debug)):.*\n",
    re.MULTILINE,
)
"""The INFO fields that differ between two new servers too, or count the kit's own last request."""


def words(request):
    return request.split() if isinstance(request, str) else request


def connect(server):
    return closing(Client((server.host, server.port), timeout_s=30))


def process_id(server):
    return server.client().info("server")["process_id"]


def observe(server):
    with connect(server) as client:
        info, settings, slow, *others = client.pipeline([*map(words, PROBES)])
        settings = dict(zip(settings[::2], settings[1::2], strict=True))
        del settings[b"port"], settings[b"dir"]
        until("active expiry", lambda: client.call("DBSIZE") == 2, 30)
    # On a busy machine, the two probes before SLOWLOG GET can be slow themselves.
    slow = [entry for entry in slow if b" ".join(entry[3]).decode(errors="replace") not in PROBES[:2]]
    others = [slow, *(getattr(each, "reply", each) for each in others)]
    files = sorted(path.name for path in server.folder.iterdir())
    return OF_THE_PROCESS.sub(b"", info).splitlines(), settings, others, files, "leftover" in server.log()


@pytest.fixture(scope="module")
def new():
    with Server() as server:
        return observe(server)


@pytest.fixture(scope="module")
def server():
    with Server() as started:
        started.reset()
        yield started


def random_requests(rng):
    data = [
        each
        for each in specs()
        if each.group in ("string", "list", "set", "hash", "sorted-set", "stream")
        and each.arguments
        and "blocking" not in each.flags
        and not re.search("rand|setrange", each.name)  # With extreme numbers, they take long.
    ]
    for _ in range(rng.randrange(150)):
        yield words(rng.choice(UNDONE)) if rng.random() < 0.2 else extremes.request(rng, rng.choice(data))


@pytest.mark.parametrize("seed", range(40))
def test_a_reset_server_is_like_a_new_one(seed, server, new):
    rng = Random(seed)
    server.reset()
    before, is_undone = process_id(server), seed % 4
    server.advance(rng.choice((0, 1000)))
    with connect(server) as client:
        client.pipeline([*random_requests(rng)])
        with suppress(AdminError):
            client.call(
                *words(rng.choice(LAST_UNDONE) if is_undone else LAST_OTHERS[seed // 4 % len(LAST_OTHERS)])
            )
        server.reset()
        assert observe(server) == new
    assert process_id(server) == before or not is_undone


@pytest.mark.parametrize("fault", ["kill", "pause", "restart", "stop"])
def test_a_reset_undoes_a_fault(fault, server, new):
    port = server.port
    getattr(server, fault)()
    server.reset()
    assert observe(server) == new and server.port == port


def test_a_reset_ends_a_blocked_client_and_an_endless_script(server, new):
    def send(*request):
        with connect(server) as client, pytest.raises(AdminError):
            client.call(*request)

    server.reset()
    threads = [
        threading.Thread(target=send, args=request)
        for request in (("BLPOP", "list", 0), ("EVAL", "redis.log(3, 'looping') while true do end", 0))
    ]
    threads[0].start()
    until("the client to block", lambda: server.client().info()["blocked_clients"], 30)
    server.reset()
    threads[1].start()
    until("the script", lambda: "looping" in server.log(), 30)
    server.reset()
    for thread in threads:
        thread.join()
    assert observe(server) == new


@pytest.mark.parametrize(
    "options",
    [
        {"password": "secret", "tls": True},
        {"appendonly": True},
        {"save": "1 1"},
        {"enable_debug_command": False},
    ],
)
def test_a_reset_keeps_the_options(options):
    with Server(maxmemory="100mb", **options) as server:
        for _ in range(3):
            server.reset()
            client = server.client()
            assert (client.incr("visits"), client.info()["maxmemory"]) == (1, 100 << 20)
            client.config_set("maxmemory", 0)
        server.reset()
        server.restart()
        assert not server.client().dbsize()


def test_a_reset_leaves_none_of_its_own_commands_in_the_slow_log():
    with Server(slowlog_log_slower_than=0) as server:
        server.reset()
        before = process_id(server)
        server.reset()
        with connect(server) as client:
            assert client.call("SLOWLOG", "GET") == []
        assert process_id(server) == before


def test_files_and_keys_of_others_are_safe(tmp_path):
    with Server(tmp_path) as server:
        server.client().set("k", 1)
        with pytest.raises(ValueError, match="needs a temporary folder"):
            server.reset()
        with pytest.raises(redis.ResponseError, match="without cluster mode or keys"):
            server.client().execute_command("DEBUG", "RESET-STATE")


def test_the_fixture_serves_any_scope_and_a_fixed_port(pytester):
    port, own = free_port(), free_port()
    pytester.makepyfile(f"""
        import unittest
        import pytest
        import redis

        @pytest.fixture(scope="module")
        def client(shared_starling_server):
            with redis.Redis.from_url(shared_starling_server.url) as client:
                yield client

        @pytest.mark.parametrize("turn", range(3))
        def test_a_module_client(client, turn):
            assert client.incr("visits") == 1

        class Plain(unittest.TestCase):
            def test_first(self):
                with redis.Redis(port={port}) as client:
                    self.assertEqual(client.incr("visits"), 1)
            test_second = test_first

        @pytest.mark.starling(port={own})
        def test_a_server_of_its_own(client, starling_server):
            assert starling_server.port == {own}

        def test_the_shared_server_keeps_its_port(starling_server):
            assert starling_server.port != {port}

        @pytest.mark.starling(password="x")
        def test_too_late(client):
            pass

        def test_fails(client):
            client.execute_command("DEBUG", "LOG", "evidence")
            assert False
    """)
    recipe = "--starling-port", str(port), "-o", "usefixtures=shared_starling_server"
    result = pytester.runpytest_subprocess("-p", "no:asyncio", *recipe)
    result.assert_outcomes(passed=7, failed=1, errors=1)
    result.stdout.fnmatch_lines(
        ["*is for starling_server, not shared_*", "*the log of shared_starling_server*", "*LOG: evidence"]
    )
