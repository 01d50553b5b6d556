"""An import outlasts slow replicas of the target, and outages of the source."""

import re
from dataclasses import replace
from functools import partial
from io import StringIO
from types import SimpleNamespace

import pytest

from starling.testing import Cluster
from starling.tools.importing import copying, driver, options, question, subcommands, writer
from starling.tools.lib.bulk.indexes import builds
from starling.tools.lib.client import waiting
from starling.tools.lib.client.connection import info
from tests.support.server_process import REDIS_7_0, STARLING
from tests.tools.importing.sides import Side

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("import_waits"), pytest.mark.timeout(120)]

BY_LIMIT = ("--database", "0")
both_switches = pytest.mark.parametrize("flags", [(), BY_LIMIT], ids=["replication", "limit"])


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    options = {"node_timeout_ms": 60_000, "cluster_settle_ms": 200, "write_acks": 0}
    with Cluster(tmp_path_factory.mktemp("target"), unsharded=True, **options) as started:
        yield started


@pytest.fixture
def new(cluster, monkeypatch):
    monkeypatch.setattr(waiting, "_REPORT_AFTER_S", 0)
    monkeypatch.setattr(waiting, "_REPORT_EVERY_S", 0)
    side = Side([cluster.primary()])
    side.run("CONFIG SET min-replicas-to-write 0", "CLUSTER IMPORT END FORCE")
    cluster.reset()
    return side


@pytest.fixture
def old(launch):
    server = launch(REDIS_7_0, "--repl-diskless-sync-delay", "0", config="")
    server.run("SET a 1")
    return server


@pytest.fixture
def run(starling, old, new):
    return lambda *flags, code=0: starling("import", old.address, new.address, "--yes", *flags, code=code)


@pytest.fixture
def replica(cluster, monkeypatch):
    """A replica of the target, for which a limited wait is short."""
    monkeypatch.setattr(writer, "RETRY_S", 0.7)
    node = next(each for each in cluster.nodes if each.port != cluster.primary().port)
    pause = partial(Side([]).ask, node, ("CLIENT", "PAUSE", 100_000, "WRITE"))
    resume = partial(Side([]).ask, node, ("CLIENT", "UNPAUSE"))
    yield SimpleNamespace(pause=pause, resume=resume)
    resume()


@pytest.fixture
def on_messages(monkeypatch):
    """Runs one action for each of a module's next messages."""
    pending = []

    def schedule(module, *actions):
        pending.extend(actions)
        monkeypatch.setattr(module, "say", lambda _: pending and pending.pop(0)())

    yield schedule
    assert not pending


@pytest.fixture
def after_copy(monkeypatch):
    actions, write = [], copying.Copy.write
    monkeypatch.setattr(copying.Copy, "write", lambda *args: (write(*args), actions and actions.pop()()))
    return actions.append


@both_switches
def test_the_source_is_followed_while_a_replica_lags(flags, old, new, run, replica, after_copy, on_messages):
    seen = []

    def write():
        seen.append(int(new.run("GET a")))
        old.run("INCR a")

    after_copy(lambda: (replica.pause(), write(), on_messages(writer, write, write, write, replica.resume)))
    run(*flags, "--timeout", "0")
    assert seen == [1, 2, 3, 4]
    assert new.run("INCR a") == 6


def test_the_question_outlasts_a_lagging_replica(old, new, run, replica, monkeypatch):
    def answer(drain):
        (replica.resume if seen else replica.pause)()
        old.run("INCR a")
        drain()
        seen.append(int(new.run("GET a")))
        return True

    seen, flags = [], options.ImportOptions
    monkeypatch.setattr(subcommands, "ImportOptions", lambda *args: replace(flags(*args), yes=False))
    monkeypatch.setattr(question, "_follow_until_input", answer)
    monkeypatch.setattr("sys.stdin", StringIO("y\n" * 20))
    assert "Cannot switch yet: a replica of" in run(*BY_LIMIT)
    assert seen[:2] == [2, 3]


def test_a_replica_that_lags_in_the_switch_reopens_the_source(old, new, run, replica, before, monkeypatch):
    def say(text):
        if "again" in text:
            assert old.run("INCR a") == b":3\r\n"
            replica.resume()

    monkeypatch.setattr(driver, "say", say)
    before("CONFIG SET min-replicas-to-write", lambda: (replica.pause(), old.run("INCR a")))
    run(*BY_LIMIT)
    assert new.run("INCR a") == 4


@both_switches
def test_a_shard_that_lacks_replicas_keeps_its_copy(flags, old, new, run, after_copy, on_messages):
    def refuse():
        new.run("CONFIG SET min-replicas-to-write 9")
        old.client.pipeline([[b"INCR", b"a"]] * 2500)
        on_messages(writer, lambda: new.run("CONFIG SET min-replicas-to-write 0"))

    after_copy(refuse)
    assert "Trying again" not in run(*flags)
    assert new.run("GET a") == b"2501"


def test_a_broken_link_to_a_whole_server_is_resumed(old, new, run, after_copy):
    after_copy(lambda: old.run("CLIENT KILL TYPE replica", "INCR a"))
    run()
    assert (new.run("GET a"), old.info("stats", "sync_full")) == (b"2", "1")


def test_a_whole_server_may_restart(old, new, run, after_copy, on_messages):
    after_copy(lambda: (old.run("INCR a"), old.save(), old.kill()))
    on_messages(driver, old.start)
    run()
    assert new.run("INCR a") == 3


@both_switches
def test_the_wait_for_the_source_ends_with_the_timeout(flags, old, new, run, after_copy):
    after_copy(old.kill)
    assert "timed out after 1 s waiting for the source" in run(*flags, "--timeout", "1", code=3)
    assert new.run("GET a") == b"1"


def test_a_server_that_returns_empty_does_not_replace_the_copy(old, new, run, after_copy):
    after_copy(lambda: (old.kill(), old.start()))
    assert "only 0 of its 1 keys" in run(code=3)
    assert new.run("GET a") == b"1"


@pytest.mark.parametrize(("is_demoted", "depth"), [(True, 1), (False, 1), (False, 2)])
def test_a_server_that_was_replaced_is_not_switched(is_demoted, depth, old, new, run, after_copy, launch):
    successor = old
    for _ in range(depth):
        above, successor = successor, launch(REDIS_7_0, "--repl-diskless-sync-delay", "0", config="")
        successor.replicate(above)

    def fail_over():
        successor.run("REPLICAOF NO ONE")
        if is_demoted:
            old.replicate(successor)
        else:
            old.save()
            old.kill()
            old.start()

    after_copy(fail_over)
    assert f"has failed over to {successor.address}" in run(code=3)
    assert not new.accepts_writes()


def test_the_copy_advances_without_the_acknowledgments_that_clients_need(
    old, new, run, replica, after_copy, on_messages
):
    def write():
        old.run("INCR a")

    def stall():
        new.run("CONFIG SET cluster-write-acks 2 cluster-write-acks-timeout-ms 200")
        replica.pause()
        write()
        on_messages(
            writer, write, write, lambda: (new.run("CONFIG SET cluster-write-acks 0"), replica.resume())
        )

    after_copy(stall)
    assert "Trying again" not in run(*BY_LIMIT)
    assert new.run("GET a") == b"4"


@both_switches
def test_the_switch_waits_for_the_replicas_that_writes_need(flags, old, new, run, after_copy, on_messages):
    """The layout lists fewer replicas than that, as it does once one is marked as failed."""

    def recover():
        assert old.run("INCR a") == b":3\r\n"
        new.run("CONFIG SET cluster-write-acks 0")

    def fail():
        new.run("CONFIG SET cluster-write-acks 3 cluster-write-acks-timeout-ms 200")
        old.run("INCR a")
        on_messages(writer, recover)

    after_copy(fail)
    assert "Trying again" not in run(*flags)
    assert new.run("INCR a") == 4


def test_a_replica_that_missed_the_first_wait_for_builds_is_waited_for(run, monkeypatch):
    answers = [{}, {("replica", 1): 50}, {}]
    monkeypatch.setattr(builds, "running_builds", lambda _: answers.pop(0))
    run()
    assert not answers


@both_switches
@pytest.mark.ci_cases(1)
def test_the_source_closes_only_once_all_nodes_have_built_the_indexes(
    flags, cluster, new, launch, starling, before
):
    old, building = launch(STARLING, "--repl-diskless-sync-delay", "0", config=""), []
    old.run("FT.CREATE i SCHEMA t TEXT")
    texts = (b" ".join(b"w%d" % (number * each % 9000) for each in range(60)) for number in range(2500))
    old.client.pipeline([[b"HSET", b"%d" % number, b"t", text] for number, text in enumerate(texts)])
    args = "import", old.address, new.address, *flags
    assert re.search(r"Building the search indexes took [\d.]+ s", starling(*args, "--rehearse"))

    def look():
        building.extend(info(each.admin, "modules")["search_indexes_building"] for each in cluster.nodes)

    before("CONFIG SET min-replicas-to-write" if flags else "CLIENT PAUSE", look)
    starling(*args, "--yes")
    assert building == ["0"] * len(cluster.nodes)
    assert new.run("FT.SEARCH i w0 LIMIT 0 0") == [2500]
