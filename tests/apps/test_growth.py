"""Runs job queues, a cache and a checkout through one address while the cluster grows and shrinks."""

import shutil
from collections import Counter
from contextlib import ExitStack
from functools import partial
from itertools import count

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from starling.testing import Cluster
from tests.apps.queues import CLUSTER_ERRORS, Application
from tests.conftest import REQUIRED
from tests.e2e.load import BackgroundClients
from tests.support.process import CLI, output_of
from tests.support.waiting import until

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.xdist_group("apps"),
    pytest.mark.timeout(1200),
    pytest.mark.release,
]

NAMES = "rq", "arq", "sidekiq", "celery", "bullmq", "dramatiq", "django"
JOBS = 20
CHECKOUT = """
redis.call('decr', KEYS[1])
redis.call('incrby', KEYS[2], 5)
return redis.call('rpush', KEYS[3], ARGV[1])
"""


class Shop(BackgroundClients):
    """One client checks out in database 0, and another fills the cache in database 1. Neither retries."""

    def __init__(self, url):
        self.orders, self.cached, self.errors, self._numbers = [], [], Counter(), count()
        self._connect = partial(redis.Redis.from_url, retry=Retry(NoBackoff(), 0), socket_timeout=120)
        self._cache = self._connect(f"{url}/1")
        super().__init__(partial(self._connect, url), self._check_out, self._fill_cache, pause_s=0.01)

    def _try(self, name, acknowledged, request):
        number = next(self._numbers)
        try:
            request(number)
        except redis.RedisError as error:
            self.errors[name, type(error).__name__, str(error).partition(" ")[0]] += 1
        else:
            acknowledged.append(number)

    def _check_out(self, client):
        self._try("checkout", self.orders, partial(client.eval, CHECKOUT, 3, "stock", "takings", "orders"))

    def _fill_cache(self, _client):
        self._try("cache", self.cached, lambda number: self._cache.set(f"page:{number}", number))

    def connection_errors(self, name):
        """Waits for more writes, and returns how often a client has failed since the last call."""
        wanted = len(self.orders) + 10, len(self.cached) + 10
        until("more writes", lambda: len(self.orders) >= wanted[0] and len(self.cached) >= wanted[1], 120)
        errors = {key: self.errors.pop(key) for key in list(self.errors) if key[0] == name}
        assert all(kind == "ConnectionError" or code == "UNCERTAIN" for _, kind, code in errors), errors
        return sum(errors.values())

    def assert_nothing_lost(self, client):
        orders = [*map(int, client.lrange("orders", 0, -1))]
        assert {*self.orders} <= {*orders}
        assert len({*orders}) == len(orders) == -int(client.get("stock")) == int(client.get("takings")) // 5
        assert [*map(int, self._cache.mget(f"page:{number}" for number in self.cached))] == self.cached
        self._cache.close()


def test_unconfigured_libraries_run_while_the_cluster_grows_and_shrinks(tmp_path):
    if not (REQUIRED or shutil.which("sidekiq")):
        pytest.skip("no Sidekiq is installed here")
    with ExitStack() as stack:
        options = {"write_acks": "auto", "cluster_write_acks_timeout_ms": 30_000, "node_timeout_ms": 15_000}
        cluster = stack.enter_context(Cluster(tmp_path / "cluster", unsharded=True, spares=3, **options))
        entry = next(node for node in cluster.nodes if node not in cluster.shard_of(cluster.primary()))
        url, apps, jobs = cluster.url_of(entry), [], []
        for name in NAMES:
            (tmp_path / name).mkdir()
            apps.append(stack.enter_context(Application(name, f"{url}/0", tmp_path / name)))
            apps[-1].ask(-1)
            apps[-1].start_worker()
        for app in apps:
            app.wait("the first job", lambda: not app.unfinished([-1]))  # noqa: B023

        def submit():
            jobs.extend(range(len(jobs), len(jobs) + JOBS))
            for app in apps:
                app.send(*jobs[-JOBS:])

        def wait_for_jobs(app, left=0, timeout_s=120):
            app.wait(f"the jobs of {app.name}", lambda: len(app.unfinished(jobs)) <= left, timeout_s)

        def change(action, *, has_backlog=True):
            if has_backlog:
                submit()
            action()
            submit()
            cluster.autopilot.wait_stable(300)
            for app in apps:
                # An arq worker exits at a disconnect, and its jobs run again only after 310 s.
                wait_for_jobs(app, left=3 * app.library.in_flight if app.name == "arq" else 0)
            assert max(shop.connection_errors("checkout"), shop.connection_errors("cache")) <= 1

        def scale(*flags):
            return partial(output_of, *CLI, "scale", f"{entry.host}:{entry.port}", *flags)

        def lose_the_home_primary():
            (home := cluster.primary_of("orders")).kill()
            until("a successor", lambda: cluster.primary_of("orders") is not home, 120, despite=Exception)
            home.start()

        with Shop(url) as shop:
            change(scale("--shards", "3", "--replicas", "1", "--spread", "1"))
            assert len({cluster.primary_of(f"page:{number}", db=1) for number in range(20)}) == 3
            change(scale("--shards", "2"))
            # These libraries drop a job whose pop was not answered, as they do with Redis.
            change(lose_the_home_primary, has_backlog=False)
            change(scale("--shards", "1", "--replicas", "2"))
        assert not cluster.spread
        for app in apps:
            wait_for_jobs(app, timeout_s=400)
        with redis.Redis.from_url(url) as client:
            shop.assert_nothing_lost(client)
        errors = [line for app in apps for line in app.log().splitlines() if CLUSTER_ERRORS.search(line)]
        assert all("UNCERTAIN" in line for line in errors)  # A request was in flight to the killed primary.
