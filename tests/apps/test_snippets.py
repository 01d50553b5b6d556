"""Runs the snippets of docs/applications.md. test_unsharded.py runs those of the queues without shards."""

import os
import re
import sys

import pytest

from starling.testing import Cluster
from tests.apps.javascript import PROGRAMS, javascript_environment
from tests.apps.queues import Application, run_across
from tests.apps.routed import SETTINGS
from tests.apps.snippets import PAGE, restricted_url, snippet
from tests.support import manual
from tests.support.process import output_of

pytestmark = [pytest.mark.release, pytest.mark.xdist_group("apps"), pytest.mark.timeout(900)]

USE_CLIENT = "assert [client.incr(key) for key in 'abcabc'] == [1, 1, 1, 2, 2, 2]"
USES = {
    "Plain client": USE_CLIENT,
    "django-redis": """
from django.conf import settings
from django.core.cache import cache
settings.configure(CACHES=CACHES)
values = {f"page:{number}": number for number in range(20)}
cache.set_many(values)
assert cache.get_many(values) == values
assert cache.incr("page:1") == 2
assert cache.delete_pattern("page:*") == 20
""",
    "limits": """
from limits import parse
assert [limiter.hit(parse("2/hour"), "user") for _ in range(3)] == [True, True, False]
""",
}
USE_REDLOCK = """
redlock.lock("work", 600000).then(async (lock) => {
  await require("node:assert").rejects(redlock.lock("work", 1000), Redlock.LockError);
  await lock.unlock();
  await redlock.lock("work", 600000);
  process.exit(0);
});
"""

on_both = pytest.mark.parametrize("sharded", [False, True], ids=["unsharded", "sharded"], scope="module")


@pytest.fixture(scope="module")
def running(sharded):
    with Cluster(**SETTINGS | {"replicas": 0} if sharded else {"unsharded": True}) as made:
        yield made


@pytest.fixture
def cluster(running):
    running.client().flushall()
    return running


def split_transactions(cluster, *, allowed):
    cluster.client().config_set("standalone-split-transactions", "yes" if allowed else "no")


@on_both
@pytest.mark.parametrize("title", USES)
def test_python_snippets(cluster, sharded, title):
    split_transactions(cluster, allowed=sharded and title == "django-redis")
    code = snippet(title, sharded=sharded) + USES[title]
    output_of(sys.executable, "-c", code, env=os.environ | {"REDIS_URL": restricted_url(cluster)})


@on_both
def test_redlock(cluster, sharded):
    code = snippet("Redlock", sharded=sharded) + USE_REDLOCK
    output_of("node", "-e", code, env=javascript_environment() | {"REDIS_URL": restricted_url(cluster)})


@on_both
def test_celery_runs_chains_and_chords(cluster, sharded, tmp_path):
    split_transactions(cluster, allowed=False)
    (tmp_path / "snippet.py").write_text(snippet("Celery", sharded=sharded))
    environment = os.environ | {"REDIS_URL": restricted_url(cluster), "PYTHONPATH": str(tmp_path)}
    output_of(sys.executable, PROGRAMS / "celery_tasks.py", "snippet", env=environment)


@on_both
@pytest.mark.parametrize("name", ["rq", "arq"])
def test_rq_and_arq_need_a_whole_database_by_default(cluster, sharded, name, tmp_path):
    split_transactions(cluster, allowed=sharded)
    with Application(name, restricted_url(cluster), tmp_path) as app:
        app.start_worker()
        app.send(1, 2, 3)
        app.wait("the outcome", lambda: not app.unfinished([1, 2, 3]) or "slot" in app.log().lower())
        assert ("slot" in app.log().lower()) == sharded


@pytest.mark.parametrize("name", ["celery", "dramatiq", "bullmq", "huey", "django", "rq"])
def test_jobs_finish_through_one_address_across_a_killed_primary(name, tmp_path, monkeypatch):
    monkeypatch.setenv(*re.search(r"`(RQ_KEY_PREFIX)=(.*?)`", manual.section(PAGE, "RQ")).groups())
    settings = SETTINGS | {"standalone_split_transactions": name == "django"}
    queue = {"bullmq": "bull", "huey": "huey.redis.huey"}.get(name, name)
    with Cluster(replicas=1, **settings) as cluster:
        victim = cluster.primary_of(queue)
        entry = next(node for node in cluster.primaries() if node is not victim)
        url = f"{restricted_url(cluster).partition('@')[0]}@{entry.host}:{entry.standalone_port}"
        run_across(victim.kill, name, url, tmp_path, sharded=True)
