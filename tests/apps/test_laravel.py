"""Laravel's queue, with phpredis, loses no job through one address while primaries fail or slots move."""

import shutil
from collections import Counter
from contextlib import ExitStack, contextmanager
from itertools import count
from subprocess import PIPE, Popen

import pytest

from starling.testing import Cluster
from tests.apps.javascript import PROGRAMS
from tests.conftest import REQUIRED
from tests.support.process import output_of
from tests.support.waiting import repeating, until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(300)]

QUEUE = "{default}"
HAS_LARAVEL = "echo extension_loaded('redis') && stream_resolve_include_path('Illuminate/autoload.php');"


@pytest.fixture(autouse=True)
def _needs_laravel():
    if shutil.which("php") is None or output_of("php", "-r", HAS_LARAVEL) != "1":
        (pytest.fail if REQUIRED else pytest.skip)("needs php-cli, php-redis and php-laravel-framework")


class Application:
    """A PHP process with one connection. It never repeats a job."""

    def __init__(self, process, action):
        self._process, self._action, self._numbers = process, action, count()
        self.queued, self.errors = [], []

    def ask(self, line):
        print(line, file=self._process.stdin, flush=True)
        answer = self._process.stdout.readline()
        assert answer, "PHP has exited"
        return answer.strip()

    def dispatch(self):
        job = f"{self._action}{next(self._numbers)}"
        answer = self.ask(f"{self._action} {job}")
        if answer in ("queued", "cached"):
            self.queued.append(job)
        else:
            self.errors.append(answer)


@contextmanager
def application(node, action):
    command = ["php", PROGRAMS / "laravel_queue.php", node.host, str(node.standalone_port), QUEUE]
    with Popen(command, stdin=PIPE, stdout=PIPE, text=True) as process:
        try:
            yield Application(process, action)
        finally:
            process.kill()


def await_more_jobs(apps):
    wanted = {app: len(app.queued) + 10 for app in apps}
    until("more jobs to be queued", lambda: all(len(app.queued) >= wanted[app] for app in apps), 120)


def test_every_job_that_was_reported_as_queued_runs_once():
    with Cluster(one_address=True, write_acks=1, node_timeout_ms=2000) as cluster, ExitStack() as stack:
        first = cluster.primary_of(QUEUE)
        entry = next(node for node in cluster.primaries() if node is not first)
        apps = [stack.enter_context(application(entry, action)) for action in ("push", "later", "bulk")]
        with ExitStack() as load:
            for app in apps:
                load.enter_context(repeating(app.dispatch, 0.005))
            await_more_jobs(apps)
            first.pause()  # The next requests stay in flight until it is failed over.
            cluster.wait_failover()
            await_more_jobs(apps)
            first.resume()
            cluster.wait_ok()
            await_more_jobs(apps)
            cluster.primary_of(QUEUE).kill()
            cluster.wait_failover()
            await_more_jobs(apps)
        ran = Counter(apps[0].ask("work").split())
        assert [job for app in apps for job in app.queued if job not in ran] == []
        assert set(ran.values()) == {1}
        assert all(any(error.startswith("UNCERTAIN ") for error in app.errors) for app in apps[:2])
        assert apps[2].errors


def test_the_default_databases_survive_a_fourth_shard_and_a_flush_spares_the_jobs():
    with (
        Cluster(one_address=True, replicas=0, spares=1, cluster_settle_ms=100) as cluster,
        ExitStack() as stack,
    ):
        queue, cache = (
            stack.enter_context(application(cluster.nodes[0], each)) for each in ("push", "cache")
        )
        for _ in range(200):
            cache.dispatch()
        with repeating(queue.dispatch, 0.005), repeating(cache.dispatch, 0.005):
            await_more_jobs([queue, cache])
            cluster.autopilot.scale(4)
            cluster.autopilot.wait_stable()
            await_more_jobs([queue, cache])
        assert queue.errors == cache.errors == []
        assert len({cluster.primary_of(name) for name in cache.queued}) == 4
        assert [cache.ask(f"cached {name}") for name in cache.queued] == cache.queued
        assert cache.ask("flush") == "flushed"
        assert cluster.client(db=1).dbsize() == 0
        assert queue.ask("work").split() == queue.queued
