"""An application with a job queue, a counter and searches. It logs in as the user of docs/applications.md."""

import itertools
import struct
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from tests.hosts import catalog
from tests.hosts.site import ADDRESSES
from tests.support import manual
from tests.support.waiting import repeating, until

_PASSWORD = "password-of-the-app"
_BATCH = 10
"""Jobs arrive in batches, so that the worker has a backlog at some times, and blocks at others."""


class _Client:
    """Keeps a connection until it fails, and then takes any host, as behind a load balancer."""

    def __init__(self, site, choices):
        self._site, self._choices, self._connection = site, choices, None

    def call(self, *args):
        """Returns the reply, or None if the request has failed. It never repeats a request."""
        if self._connection is None:
            self._site.enter_network()
            self._connection = redis.Connection(
                host=ADDRESSES[self._choices.choice([*self._site.names])],
                username="app",
                password=_PASSWORD,
                protocol=3,
                socket_timeout=120,
                retry=Retry(NoBackoff(), 0),
            )
        try:
            self._connection.send_command(*args)
            return self._connection.read_response()
        except redis.RedisError as error:
            if "Connection refused" not in str(error):
                print(f"{args[0]} through {self._connection.host}: {error}")
            self.close()
            return None

    def close(self):
        if self._connection is not None:
            self._connection.disconnect()
            self._connection = None


@contextmanager
def _running(site, choices, step, pause_s, progress):
    with closing(_Client(site, choices)) as client, repeating(lambda: step(client), pause_s):
        yield
        before = progress()
        until(f"{step.__name__} to succeed", lambda: progress() > before)


class Application:
    def __init__(self, site, choices):
        self._site, self._choices, self._numbers = site, choices, itertools.count()
        self._pushed, self._delivered = [], []
        self._count = self._unanswered = 0
        commands = manual.code_blocks((manual.DOCS / "applications.md").read_text(), "sh")[0]
        site.shell(commands.replace("PASSWORD", _PASSWORD))

    def _produce(self, client):
        jobs = [*itertools.islice(self._numbers, _BATCH)]
        if client.call("RPUSH", "jobs", *jobs):
            self._pushed += jobs

    def _work(self, client):
        if reply := client.call("BLPOP", "jobs", 1):
            self._delivered.append(int(reply[1]))

    def _increment(self, client):
        count = client.call("INCR", "counter")
        if count is None:
            self._unanswered += 1
        else:
            assert self._count < count <= self._count + self._unanswered + 1, f"{count} after {self._count}"
            self._count, self._unanswered = count, 0

    def _running(self, step, pause_s, progress):
        return _running(self._site, self._choices, step, pause_s, progress)

    def searcher(self, build_cpu_s):
        """Adds documents and an index. They need a release with Search."""
        return Searcher(self._site, self._choices, build_cpu_s)

    @contextmanager
    def writing(self):
        """Writes keys, pushes jobs and increments the counter during the block."""
        with (
            self._site.losing_nothing(),
            self._running(self._produce, 0.2, lambda: len(self._pushed)),
            self._running(self._increment, 0.02, lambda: self._count),
        ):
            yield

    @contextmanager
    def working(self):
        """Writes during the block, and also takes jobs from the queue."""
        with self.writing(), self._running(self._work, 0.005, lambda: len(self._delivered)):
            yield

    def check(self):
        """Checks that the stopped application has lost nothing, got no job twice, and can log in anywhere."""
        site = self._site
        jobs = self._delivered + [int(each) for each in site.call("a", "LRANGE", "jobs", "0", "-1") if each]
        lost = {*self._pushed} - {*jobs}
        assert not lost, f"neither delivered nor queued: {sorted(lost)}"
        assert len(jobs) == len({*jobs})
        assert 0 <= int(site.call("a", "GET", "counter")[0]) - self._count <= self._unanswered
        assert not site.missing()
        for name in site.names:
            assert site.call(name, "AUTH", "app", _PASSWORD) == ["OK"], name


def _numbers(reply):
    assert reply[b"total_results"] == len(reply[b"results"])
    return [int(each[b"id"].removeprefix(b"product:")) for each in reply[b"results"]]


def _values(reply, name):
    return [each[b"extra_attributes"][name] for each in reply[b"results"]]


class Searcher:
    """Adds products, whose numbers are also their prices, and checks the result of each search for them."""

    def __init__(self, site, choices, build_cpu_s):
        self._site, self._choices = site, choices
        self._stored = catalog.PER_SHARD * (3 if site.is_sharded else 1)
        """All products with lower numbers are acknowledged. The one with this number may exist too."""
        self._queries = itertools.cycle([self._by_tag, self._by_word, self._by_vector, self._count_by_kind])
        self._answered_s = []
        labels = catalog.labels_for(build_cpu_s)
        for first in range(0, self._stored, 50):
            products = (catalog.product(number, labels) for number in range(first, first + 50))
            assert site.call("a", "JSON.MSET", *itertools.chain(*products)) == ["OK"]
        began_s = time.monotonic()
        assert site.call("a", *catalog.CREATE) == ["OK"]
        until("the build", self._is_built, 300, pause_s=0.2)
        self.build_s = time.monotonic() - began_s

    def _is_built(self):
        """Unlike a search, FT.INFO does not speed a build up."""
        lines = self._site.call("a", "FT.INFO", "products")
        return lines[lines.index("indexing") + 1] == "0"

    def _add(self, client):
        if client.call("JSON.SET", *catalog.product(self._stored)):
            self._stored += 1

    def _find_kind(self, client, query):
        before = self._stored
        kind = before % catalog.KINDS
        options = "SORTBY", "price", "RETURN", 1, "price", "LIMIT", 0, 100_000
        if reply := client.call("FT.SEARCH", "products", query % kind, *options):
            numbers = _numbers(reply)
            assert numbers == sorted({*numbers}) == [int(each) for each in _values(reply, b"price")]
            required, allowed = (range(kind, end, catalog.KINDS) for end in (before, self._stored + 1))
            assert {*required} <= {*numbers} <= {*allowed}
        return reply

    def _by_tag(self, client):
        return self._find_kind(client, "@kind:{kind%d}")

    def _by_word(self, client):
        return self._find_kind(client, "model%d")

    def _by_vector(self, client):
        number = self._choices.randrange(1, self._stored - 1)
        query = "*=>[KNN 3 @embedding $vector AS distance]", "PARAMS", 2, "vector"
        options = "SORTBY", "distance", "NOCONTENT", "DIALECT", 2
        vector = struct.pack("<2f", number + 0.25, 0)
        if reply := client.call("FT.SEARCH", "products", *query, vector, *options):
            assert _numbers(reply) == [number, number + 1, number - 1]
        return reply

    def _count_by_kind(self, client):
        before = self._stored
        stages = "GROUPBY", 1, "@kind", "REDUCE", "COUNT", 0, "AS", "count"
        if reply := client.call("FT.AGGREGATE", "products", "*", *stages):
            assert len(reply[b"results"]) == catalog.KINDS
            assert before <= sum(map(int, _values(reply, b"count"))) <= self._stored + 1
        return reply

    def _search(self, client):
        if next(self._queries)(client):
            self._answered_s.append(time.monotonic())

    @contextmanager
    def searching(self):
        """Adds products and searches during the block."""
        self._answered_s = [time.monotonic()]
        with (
            _running(self._site, self._choices, self._add, 0.5, lambda: self._stored),
            _running(self._site, self._choices, self._search, 0.1, lambda: len(self._answered_s)),
        ):
            yield

    def longest_silence_s(self):
        """Returns the longest time without a result in the last block, whether searches failed or waited."""
        return max(later - earlier for earlier, later in itertools.pairwise(self._answered_s))

    def check(self):
        """Checks that the stopped application finds every product, and that all nodes are indexed."""
        site = self._site

        def search_everything():  # A thread of its own enters the hosts' network.
            with closing(_Client(site, self._choices)) as client:
                for _ in range(4):
                    assert next(self._queries)(client)

        with ThreadPoolExecutor(1) as pool:
            pool.submit(search_everything).result()
        until("complete indexes on all nodes", self._are_all_indexed, 120, pause_s=0.5)

    def _are_all_indexed(self):
        site = self._site
        infos = {name: site.info(name) for name in site.names}
        counts = {name: info["search_total_num_docs_in_indexes"] for name, info in infos.items()}
        is_built = all(info["search_indexes_building"] == "0" for info in infos.values())
        return is_built and all(counts[name] == counts[site.primary_of(name)] for name in site.names)
