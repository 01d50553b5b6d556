"""The memory of a real node while it builds an index or answers queries."""

import os
import resource
import struct
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from random import Random

import psutil
import pytest

from starling.tools.lib.client.connection import Client, ServerError
from tests.support.server_process import STARLING

pytestmark = pytest.mark.e2e
LIMIT_BYTES = 8 << 20
DOCUMENTS = 20_000
SCHEMA = "t TEXT pad TAG NOINDEX g TAG n NUMERIC v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2"


def test_eviction_keeps_pace_with_a_build_that_a_query_waits_for(launch):
    node = launch(STARLING, "--maxmemory", str(LIMIT_BYTES), "--maxmemory-policy", "allkeys-lru")
    random = Random(1)
    for number in range(2000):
        node.do("HSET", number, "t", ",".join(random.randbytes(50).hex() for _ in range(20)))
    node.run("FT.CREATE i SCHEMA t AS a TAG t AS b TAG t AS c TAG")
    found = int(node.run("FT.SEARCH i * LIMIT 0 0").split(b":")[1])
    assert int(node.info("memory", "used_memory_peak")) < 1.25 * LIMIT_BYTES
    assert 200 < found < 2000


class Filled:
    """A node whose documents all have the word `all`, and the same length."""

    def __init__(self, launch):
        self.node = launch(STARLING)
        self.process = psutil.Process(int(self.node.info("server", "process_id")))
        with closing(self.connect()) as client:
            client.call("FT.CREATE", "i", "PREFIX", 1, "d", "SCHEMA", *SCHEMA.split())
            for start in range(0, DOCUMENTS, 1000):
                client.pipeline([self._document(number) for number in range(start, start + 1000)])
            assert client.call("FT.SEARCH", "i", "all", "LIMIT", 0, 0) == [DOCUMENTS]

    def _document(self, n):
        fields = "t", f"all w{n % 50} x{n}", "g", n % 20, "n", n, "v", struct.pack("<2f", n, 1)
        return "HSET", f"d{n}", *fields, "pad", "x" * 1000

    def connect(self):
        return Client(("127.0.0.1", self.node.port), timeout_s=120)

    def limit(self, used_share, policy):
        maxmemory = int(int(self.node.info("memory", "used_memory")) / used_share)
        self.node.ok("CONFIG", "SET", "maxmemory", maxmemory, "maxmemory-policy", policy)
        return maxmemory

    def at_once(self, clients, work):
        def run(number):
            with closing(self.connect()) as client:
                return work(client, number)

        with ThreadPoolExecutor(clients) as pool:
            return list(pool.map(run, range(clients)))

    def evicted(self):
        return int(self.node.info("stats", "evicted_keys"))


def test_fifty_searches_for_a_word_of_all_documents_evict_nothing(launch):
    filled = Filled(launch)
    filled.limit(0.5, "allkeys-lru")
    replies = filled.at_once(50, lambda client, _: client.call("FT.SEARCH", "i", "all", "TIMEOUT", 0))
    assert {(reply[0], len(reply)) for reply in replies} == {(DOCUMENTS, 21)} and not filled.evicted()


@pytest.mark.parametrize("stage", ["", "SORTBY 1 @n MAX 9999"])
def test_writes_go_on_beside_a_cursor_on_a_nearly_full_node(launch, stage):
    filled = Filled(launch)
    filled.limit(0.9, "noeviction")
    with closing(filled.connect()) as client:
        request = f"FT.AGGREGATE i @n:[0,{DOCUMENTS // 6}] LOAD * {stage} WITHCURSOR COUNT 10"
        assert client.call(*request.split())[1]
        assert client.call("SET", "other", "x") == b"OK"


@pytest.mark.skipif(sys.platform != "linux", reason="needs prlimit")
@pytest.mark.parametrize(("term", "count", "options"), [("all", 16_000, "SORTBY n"), ("-w1", 10_000, "")])
def test_thousands_of_broad_conditions_fit_a_cap_on_memory(launch, term, count, options):
    filled = Filled(launch)
    cap_bytes = filled.process.memory_info().vms + (50 << 20)
    filled.process.rlimit(resource.RLIMIT_AS, (cap_bytes, cap_bytes))
    query = "|".join([term] * count)
    with closing(filled.connect()) as client:
        assert client.call("FT.SEARCH", "i", query, *options.split(), "TIMEOUT", 0, "DIALECT", 2)[0] > 19_000


def random_query(random):
    low = random.randrange(DOCUMENTS)
    conditions = [
        "*",
        "all",
        f"w{low % 50}|x1*",
        f"@g:{{{low % 20}}}",
        f"@n:[{low} inf]",
        '"all w1"',
        "%x100%",
    ]
    conditions += ["*=>[KNN 300 @v $v]", "@v:[VECTOR_RANGE 1e7 $v]=>{$YIELD_DISTANCE_AS: d}", "w'x1?2*'"]
    searches = ["", "LIMIT 0 2000", "LIMIT 5000 10 WITHSCORES", "SORTBY pad LIMIT 900 9", "SCORER TFIDF"]
    stages = ["GROUPBY 1 @g REDUCE SUM 1 @n", "GROUPBY 1 @n REDUCE TOLIST 1 @t", "LOAD * WITHCURSOR COUNT 99"]
    stages += [
        "LOAD * SORTBY 2 @n DESC MAX 1000",
        "ADDSCORES LOAD 1 t",
        "LOAD 1 t SORTBY 1 @n MAX 3000 WITHCURSOR",
    ]
    command, options = random.choice([("FT.SEARCH", searches), ("FT.AGGREGATE", stages)])
    vector = "PARAMS", 2, "v", struct.pack("<2f", low, 0), "TIMEOUT", 0, "DIALECT", 2
    return command, "i", random.choice(conditions), *random.choice(options).split(), *vector


@pytest.mark.parametrize("seed", range(int(os.environ.get("STARLING_QUERY_RUNS", "1"))))
def test_many_random_queries_near_maxmemory_evict_nothing_and_keep_the_rss_bounded(launch, seed):
    filled = Filled(launch)
    first = [random_query(Random(number)) for number in range(40)]
    with closing(filled.connect()) as client:  # These import modules, and fill Python's free lists.
        client.pipeline([each for each in first if "WITHCURSOR" not in each])
    maxmemory, before_bytes = filled.limit(0.96, "allkeys-lru"), filled.process.memory_info().rss

    def query(client, number):
        random, results = Random(1000 * seed + number), []
        for _ in range(4):
            (reply,) = client.pipeline([random_query(random)])
            is_refused = isinstance(reply, ServerError)
            assert not is_refused or "TRYAGAIN" in str(reply) or "bytes of memory" in str(reply), reply
            client.call("HSET", "d0", "views", 1)  # A write evicts if the node counts as full.
            results.append((is_refused, filled.process.memory_info().rss))
        return results

    refusals, sizes = zip(*(each for results in filled.at_once(30, query) for each in results), strict=True)
    assert not filled.evicted() and sum(refusals) < len(refusals) // 2
    assert max(sizes) - before_bytes < maxmemory


def test_a_node_keeps_no_large_regular_expressions(launch):
    node = launch(STARLING)
    node.ok("JSON.SET", "k", "$", '["a"]')
    process, sizes = psutil.Process(int(node.info("server", "process_id"))), []
    for number in range(30):
        assert node.do("JSON.GET", "k", f'$[?(@=~"\\\\w{{50}}{number}")]').endswith(b"[]\r\n")
        sizes.append(process.memory_info().rss)
    assert sizes[-1] - sizes[2] < 10 << 20
