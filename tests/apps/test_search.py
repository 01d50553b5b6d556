"""Runs the Search libraries with their snippets from docs/applications.md, and kills the primary under them.

Each program writes in numbered rounds, and checks that its queries find what all rounds so far have written.
It repeats a step after the errors that the page lists for a failover, and fails on any other.
"""

import subprocess
from contextlib import ExitStack, contextmanager

import pytest
from redis.commands.search.aggregation import AggregateRequest
from redis.commands.search.field import NumericField
from redis.commands.search.query import Query

from starling.testing import Cluster
from tests.apps.javascript import PROGRAMS, javascript_environment
from tests.apps.packages import python_environment, search_python
from tests.apps.snippets import restricted_url, snippet, user_rules
from tests.e2e.unsharded import UnshardedCluster
from tests.support.local import Local
from tests.support.oracle import Oracle
from tests.support.peers import modules_program
from tests.support.process import output_of
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("apps"), pytest.mark.timeout(900)]

PACKAGES = "langgraph==1.3.6 langgraph-checkpoint-redis==0.5.2 redis-om==1.1.0 redisvl==0.26.0 redis==7.4.1"
LIBRARIES = {
    "LangGraph": "use_langgraph.py",
    "redis-om for Python": "use_redis_om.py",
    "redis-om for Node": "use_redis_om.cjs",
    "redisvl": "use_redisvl.py",
}
WITH_CLUSTER_CLIENT = "LangGraph", "redisvl"
JSON_PIPELINES = "JSON pipelines in redis-py 7"
ROUNDS = 5
WAIT_S = 180


@contextmanager
def running(title, port, parent, *, sharded=False, login="app:PASSWORD@"):
    """Starts a library's program. Yields a function that counts its rounds, and fails if it has exited."""
    folder, program = parent / title, PROGRAMS / "search" / LIBRARIES[title]
    folder.mkdir()
    patch = snippet(JSON_PIPELINES, sharded=True) if sharded and title in WITH_CLUSTER_CLIENT else ""
    (folder / "snippet").write_text(patch + "\n" + snippet(title, sharded=sharded))
    is_python = program.suffix == ".py"
    environment = (
        python_environment(PACKAGES.split(), python=search_python())
        if is_python
        else javascript_environment()
    )
    environment["REDIS_URL"] = f"redis://{login}127.0.0.1:{port}"
    command = [search_python() if is_python else "node", program]
    with (
        (folder / "rounds").open("w") as output,
        subprocess.Popen(
            command, cwd=folder, env=environment, stdin=subprocess.PIPE, stdout=output
        ) as process,
    ):

        def rounds():
            if process.poll() is not None:
                pytest.fail(f"{title} has exited")
            return (folder / "rounds").read_text().count("\n")

        try:
            yield rounds
        finally:
            process.kill()


def wait_for_more_rounds(counters):
    goals = {rounds: rounds() + ROUNDS for rounds in counters}
    until("more rounds", lambda: min(rounds() - goal for rounds, goal in goals.items()) >= 0, WAIT_S)


def test_the_libraries_carry_on_when_the_primary_is_killed(tmp_path, tmp_path_factory):
    options = {"cluster-write-acks-timeout-ms": "30000"}
    with UnshardedCluster(tmp_path_factory.mktemp("search"), **options) as cluster, ExitStack() as stack:
        primary, replicas = cluster.wait_for_roles()
        port = cluster.standalone_ports[replicas[0]]
        cluster.plain_call(primary, "ACL", "SETUSER", *user_rules())
        counters = [stack.enter_context(running(title, port, tmp_path)) for title in LIBRARIES]
        wait_for_more_rounds(counters)
        cluster.kill(primary)
        wait_for_more_rounds(counters)


@pytest.mark.release
def test_the_libraries_carry_on_while_shards_are_added_and_fail(tmp_path):
    # After its failover a shard has no replica, until the last spare has synced.
    shape = {"replicas": 1, "spares": 3, "write_acks": 1, "one_address": True}
    timing = {"node_timeout_ms": 30_000, "cluster_write_acks_timeout_ms": 30_000, "cluster_settle_ms": 100}
    with Cluster(**shape, **timing, cluster_fast_failover=True) as cluster, ExitStack() as stack:
        entry, counters = cluster.primary_of("a"), []
        cluster.client().execute_command("ACL SETUSER", *user_rules())
        for title in LIBRARIES:
            port = entry.port if title in WITH_CLUSTER_CLIENT else entry.standalone_port
            counters.append(stack.enter_context(running(title, port, tmp_path, sharded=True)))
        wait_for_more_rounds(counters)
        cluster.autopilot.scale(4)
        cluster.autopilot.wait_stable(WAIT_S)
        wait_for_more_rounds(counters)
        victim = cluster.primary_of("b")
        assert victim is not entry and len(cluster.primaries()) == 4
        victim.kill()
        cluster.wait_failover(WAIT_S)
        wait_for_more_rounds(counters)


@pytest.mark.parametrize(
    "shape", [{"one_address": True, "replicas": 0, "write_acks": 0}, {"unsharded": True}]
)
@pytest.mark.ci_cases(1)
def test_redis_om_adds_a_field_as_the_restricted_user(shape):
    """Its Migrator hides a refused FT.DROPINDEX, and keeps the old index."""
    indexed = snippet("redis-om for Python", sharded="one_address" in shape)
    unindexed = indexed.replace("tags: list[str] = Field(index=True)", "tags: list[str]")
    assert unindexed != indexed
    with Cluster(**shape, node_timeout_ms=30_000, cluster_settle_ms=100) as cluster:
        environment = python_environment(PACKAGES.split(), python=search_python()) | {
            "REDIS_URL": restricted_url(cluster)
        }
        for code in (
            unindexed + "Product(name='Shoes', price=1, tags=['sale']).save()",
            indexed + "assert Product.find(Product.tags << ['sale']).count() == 1",
        ):
            output_of(search_python(), "-c", code, env=environment)


def test_the_guide_makes_a_cluster_pipeline_raise_the_errors_of_json_writes():
    program = """
import os, redis
client = redis.RedisCluster.from_url(os.environ["REDIS_URL"])
client.set("text", "x")
for method in ("set", "merge"):
    pipeline = client.pipeline()
    getattr(pipeline.json(), method)("document", "$", {})
    getattr(pipeline.json(), method)("text", "$", {})
    try:
        print(pipeline.execute())
    except redis.ResponseError:
        print("raised")
"""
    with Cluster(replicas=0, write_acks=0, node_timeout_ms=30_000) as cluster:
        url = f"redis://127.0.0.1:{cluster.primary_of('a').port}"
        environment = python_environment(PACKAGES.split(), python=search_python()) | {"REDIS_URL": url}
        for patch, line in (("", "[True, False]"), (snippet(JSON_PIPELINES, sharded=True), "raised")):
            output = output_of(search_python(), "-c", patch + program, env=environment)
            assert output.splitlines() == [line, line]


@pytest.mark.parametrize("page", ["applications.md", "settings.md"])
def test_the_user_of_a_guide_can_change_a_schema_and_do_nothing_dangerous(page):
    local = Local()
    local.call("ACL", "SETUSER", *user_rules(page))
    local.call("AUTH", "app", "PASSWORD")
    for request in (
        "FT.CREATE old PREFIX 1 app: SCHEMA a TAG",
        "FT.ALTER old SCHEMA ADD b TAG",
        "FT.ALIASADD alias old",
        "FT.CREATE new PREFIX 1 app: SCHEMA c TAG",
        "FT.ALIASUPDATE alias new",
        "FT.DROPINDEX old",
        "FT.ALIASDEL alias",
    ):
        assert "OK" in str(local.call(*request.split())), request
    for request in ("FT._DEFINE definitions", "FLUSHALL", "KEYS *"):
        assert "NOPERM" in str(local.call(*request.split()))


def test_the_cluster_client_of_redis_py_needs_no_settings():
    with Cluster(replicas=0, write_acks=0, node_timeout_ms=30_000) as cluster:
        client = cluster.cluster_client()
        index = client.ft("numbers")
        index.create_index([NumericField("n")])
        index.alter_schema_add([NumericField("m")])
        index.aliasadd("alias")
        for number in range(20):
            client.hset(f"key:{number}", "n", number)
        found = client.ft("alias").search(Query("*").sort_by("n").paging(5, 3))
        assert (found.total, [each.n for each in found.docs]) == (20, ["5", "6", "7"])
        assert int(index.info()["num_docs"]) == 20
        pages = [index.aggregate(AggregateRequest().load("@n").cursor(3))]
        while pages[-1].cursor.cid:
            pages.append(index.aggregate(pages[-1].cursor))
        assert sorted(int(row[1]) for page in pages for row in page.rows) == [*range(20)]
        assert client.execute_command("FT._LIST", target_nodes=client.RANDOM) == [b"numbers"]
        index.dropindex(delete_documents=True)
        assert client.dbsize(target_nodes=client.PRIMARIES) == 0


@pytest.mark.modules
def test_the_programs_pass_on_redis(tmp_path):
    # RediSearch 2.10.5 finds no phrase with an escaped dot, which the store needs for a nested namespace.
    titles = LIBRARIES.keys() - {"LangGraph"}
    with Oracle(tmp_path, program=modules_program()) as server, ExitStack() as stack:
        programs = (running(title, server.port, tmp_path, login="") for title in titles)
        wait_for_more_rounds([*map(stack.enter_context, programs)])
