"""Laravel's queue, with phpredis, loses no job through one address while primaries fail."""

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
        if answer == "queued":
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
        apps = [stack.enter_context(application(entry, action)) for action in ("push", "later")]
        with repeating(apps[0].dispatch, 0.005), repeating(apps[1].dispatch, 0.005):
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
        assert all(any(error.startswith("UNCERTAIN ") for error in app.errors) for app in apps)


def test_flushing_a_cache_in_a_refused_database_keeps_the_jobs():
    with Cluster(one_address=True, replicas=0) as cluster, application(cluster.nodes[0], "push") as app:
        app.dispatch()
        assert app.ask("flush").startswith("NODB ")
        assert app.ask("work").split() == app.queued == ["push0"]
