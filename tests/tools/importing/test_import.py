"""Imports real Redis and Valkey servers into a real unsharded cluster, with faults at each step.

STARLING_IMPORT_KEYS=1000000 also runs a large import under a writer, and shows its output.
"""

import os
import re
import signal
import subprocess
import sys
from contextlib import ExitStack, closing, contextmanager, suppress
from functools import partial
from random import Random
from time import monotonic
from types import SimpleNamespace
from unittest.mock import patch

import pytest

from starling.testing import Cluster
from starling.tools.cli import main
from starling.tools.importing import demotion, driver, one_server
from starling.tools.importing.sentinels import Sentinels
from starling.tools.importing.subcommands import IMPORT_RULES
from starling.tools.lib.client.connection import Access, Client, Clients, ServerError, as_dict, config, info
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.ports import free_port
from tests.peers.content import assert_equal
from tests.peers.workloads import fill, newer_writes
from tests.support.server_process import REDIS_7_0
from tests.support.waiting import repeating, until
from tests.tools.importing.sides import KILLED_AT

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("import"), pytest.mark.timeout(900)]

HOST = "127.0.0.1"
OPTIONS = {"cluster_settle_ms": 200, "cluster_write_acks_timeout_ms": 30_000}


class Target(Cluster):
    def __init__(self, folder, **more):
        super().__init__(folder, unsharded=True, node_timeout_ms=5000, **OPTIONS, **more)
        self.clients = Clients(self.access, 60)

    @property
    def address(self):
        return f"{HOST}:{self.nodes[0].port}"

    def admin(self):
        """Returns a new connection to the primary."""
        client = self.clients[HOST, self.primary().port]
        client.close()
        return client

    def accepts_writes(self):
        return any(accepts_writes(node.port) for node in self.nodes if node.is_running)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Target(tmp_path_factory.mktemp("target")) as started, closing(started.clients):
        yield started


@pytest.fixture
def target(cluster):
    until("writes", lambda: cluster.admin().pipeline([("CLUSTER", "IMPORT", "END", "FORCE")]) == [b"OK"])
    cluster.reset()
    return cluster


@pytest.fixture
def old(launch):
    server = launch(REDIS_7_0, config="")
    server.run("SET a 1", "RPUSH list a b")
    return server


def accepts_writes(port):
    with closing(Client((HOST, port), timeout_s=60)) as client:
        return client.pipeline([("DEL", "absent")]) == [0]


def assert_switched(old, target):
    primary = target.admin()
    assert old.do("SET", "a", "2").startswith(b"-READONLY")
    primary.call("INCR", "way-back")
    until("the way back", lambda: old.do("EXISTS", "way-back") == b":1\r\n")
    assert_equal(old, SimpleNamespace(port=primary.address[1]), counters=False)


@contextmanager
def writer(port):
    """Increments a counter until that is refused. Yields the times of the replies."""
    times, refusals = [], []

    def write():
        if not refusals:
            [reply] = client.pipeline([("INCR", "counter")])
            (refusals if isinstance(reply, ServerError) else times).append(monotonic())

    with closing(Client((HOST, port), timeout_s=60)) as client, repeating(write, 0.001):
        until("the first write", lambda: times)
        yield times


@pytest.mark.parametrize("kind", [REDIS_7_0, "redis-7.4", "redis-8.8", "valkey-9.1"])
@pytest.mark.ci_cases(2)
def test_all_data_arrives_under_a_writer_and_goes_back(kind, launch, target, starling, before):
    old = launch(kind, "--repl-diskless-sync", "no" if kind == "redis-7.4" else "yes", config="")
    twin = launch(kind, config="")
    fill(old, "redis-7.2" if kind == REDIS_7_0 else kind)
    old.run("SETRANGE large 900000 x", "SELECT 15", "SET last 1", "SELECT 0")
    twin.replicate(old)

    def write_more():
        old.client.pipeline(newer_writes(Random(1), 300))
        old.run("SWAPDB 1 2", "MOVE string 3", "MULTI", "INCR n", "PUBLISH a b", "INCR n", "EXEC")
        old.do("FUNCTION", "LOAD", "#!lua name=late\nredis.register_function('late', function() end)")
        old.run(f"LSET list {0 if kind == REDIS_7_0 else 2**32} changed")

    before("CLUSTER IMPORTAPPLY", write_more)
    before("CLUSTER IMPORT END", lambda: (twin.catch_up(old), twin.run("REPLICAOF NO ONE")))
    with writer(old.port) as times:
        output = starling("import", old.address, target.address, "--yes", "--rewrite-config")
    assert "warning" not in output
    primary = target.admin()
    assert int(primary.call("GET", "counter")) == len(times)
    assert info(primary, "keyspace")["db15"].startswith("keys=1,")
    assert_equal(twin, SimpleNamespace(port=primary.address[1]), counters=False)
    assert_switched(old, target)
    assert "The target accepts writes" in starling("import", old.address, target.address)


def test_a_ttl_that_is_removed_during_the_copy_does_not_expire(old, target, starling, before):
    old.run("DEBUG SET-ACTIVE-EXPIRE 0", "SET gone 1 PX 1", "SET kept 1", "PEXPIRE list 3000")
    at_ms = int(old.do("PEXPIRETIME", "list")[1:])

    def outlive():
        assert old.run("PERSIST list") == b":1\r\n"
        until("the old expiry", lambda: int(target.admin().call("TIME")[0]) * 1000 > at_ms)

    before("CLUSTER IMPORTAPPLY", outlive)
    starling("import", old.address, target.address, "--yes")
    assert target.admin().call_all([("LLEN", "list"), ("TTL", "list"), ("GET", "gone")]) == [2, -1, None]


def test_unfit_sides_are_refused(old, launch, target, starling):
    replica, primary = launch(REDIS_7_0, config=""), target.admin()
    replica.replicate(old)
    assert "import its primary" in starling("import", replica.address, target.address, "--yes", code=1)
    assert "not the cluster port" in starling("import", old.address, replica.address, "--yes", code=1)
    assert "--yes" in starling("import", old.address, target.address, code=1)
    hosted = launch(REDIS_7_0, config='rename-command REPLICAOF ""')
    for flags in ([], ["--rehearse"]):
        assert "not allow REPLICAOF" in starling("import", hosted.address, target.address, *flags, code=1)
    old.run("ACL SETUSER weak on >w &* +@all -replicaof")
    assert "does not allow REPLICAOF" in starling(
        "import", f"redis://weak:w@{old.address}", target.address, code=1
    )
    primary.call_all([("SELECT", 3), ("SET", "mine", 1), ("SELECT", 0)])
    assert "not empty" in starling("import", old.address, target.address, "--yes", code=1)
    assert accepts_writes(old.port)
    assert target.accepts_writes()


def test_a_write_after_an_expired_pause_arrives(old, target, starling, before, monkeypatch):
    monkeypatch.setattr(demotion, "PAUSE_MS", 1)
    before("CONFIG SET replica-read-only", lambda: old.run("SET late 1"))
    starling("import", old.address, target.address, "--yes")
    assert target.admin().call("GET", "late") == b"1"


def test_a_failed_verification_gives_the_source_its_writes_back(old, target, starling, before):
    before("CLIENT PAUSE", lambda: old.run("DEBUG POPULATE 1"))  # This is not replicated.
    assert "verification failed" in starling("import", old.address, target.address, "--yes", code=3)
    assert accepts_writes(old.port)
    assert not target.accepts_writes()
    assert "replicaof" not in old.config.read_text()


@pytest.mark.parametrize("step", ["CLIENT PAUSE", "CLUSTER IMPORT END"])
def test_the_import_outlasts_a_failover_of_the_target(step, old, target, starling, before):
    node = target.primary()

    def fail_over():
        node.kill()
        until("the failover", target.primaries)
        assert not target.accepts_writes()
        node.restart()

    before(step, fail_over)
    with writer(old.port) as times:
        assert "Trying again" in starling("import", old.address, target.address, "--yes")
    assert int(target.admin().call("GET", "counter")) == len(times)
    assert_switched(old, target)


def test_the_source_is_killed_before_and_after_the_switch(old, target, starling, before):
    old.run("SAVE")
    before("CLIENT PAUSE", old.kill)
    assert "run again" in starling("import", old.address, target.address, "--yes", "--timeout", "0", code=3)
    old.start()
    assert not target.accepts_writes()
    before("CLUSTER IMPORT COMPLETE", lambda: (old.kill(), old.start()))
    starling("import", old.address, target.address, "--yes")
    assert target.admin().call("GET", "a") == b"1"
    assert_switched(old, target)


def test_the_target_keeps_its_copy_if_the_source_dies_in_the_switch(old, target, starling, before):
    before("CONFIG REWRITE", old.kill)
    starling("import", old.address, target.address, "--yes", "--timeout", "0", code=3)
    assert target.admin().call_all([("CLUSTER", "IMPORT", "END", "FORCE"), ("INCR", "a")]) == [b"OK", 2]


def test_a_refused_way_back_is_reported(old, launch, target, starling, monkeypatch):
    monkeypatch.setattr(demotion, "_WAY_BACK_S", 1)
    closed = launch(REDIS_7_0, config="requirepass unknown")
    output = starling("import", old.address, target.address, "--yes", "--replicate-from", closed.address)
    assert "no way back" in output
    assert not accepts_writes(old.port)


@pytest.fixture
def watched(old, launch, start, tmp_path):
    """A replica of `old`, and two Sentinels."""
    replica, ports = launch(REDIS_7_0, config=""), [free_port(), free_port()]
    replica.replicate(old)
    with ExitStack() as stack:
        for port in ports:
            path = tmp_path / f"{port}.conf"
            path.write_text(
                f"port {port}\nbind {HOST}\nrequirepass s\nsentinel monitor app {HOST} {old.port} 1\n"
            )
            start(path, "--sentinel", command=old.command)
        sentinels = [stack.enter_context(closing(Client((HOST, port), Access(("s",))))) for port in ports]

        def states(name):
            with suppress(AdminError):
                return {as_dict(each.call("SENTINEL", "MASTER", "app"))[name] for each in sentinels}

        def await_down(after_ms):
            for each in sentinels:
                each.call("SENTINEL", "SET", "app", "down-after-milliseconds", after_ms)
            until("the source to be down", lambda: all(b"s_down" in each for each in states(b"flags")), 90)

        until("the Sentinels", lambda: states(b"num-other-sentinels") == {b"1"})
        url = f"redis://:s@{HOST}:{ports[0]}"
        yield SimpleNamespace(replica=replica, url=url, states=states, await_down=await_down)


def test_sentinels_do_not_promote_a_replica_of_the_source(old, watched, target, starling, before):
    args, states = ["import", watched.url, target.address, "--yes"], watched.states
    before("CLIENT PAUSE", lambda: old.run("DEBUG POPULATE 1"))
    starling(*args, code=3)
    assert states(b"quorum") == {b"1"}

    subprocess.run([sys.executable, "-c", KILLED_AT, "CONFIG REWRITE", *args], check=False)
    assert states(b"quorum") == {b"1001"}
    before("CLIENT NO-TOUCH ON", partial(signal.raise_signal, signal.SIGTERM))
    assert "The import can be run again" in starling(*args, code=130)
    assert states(b"quorum") == {b"1"} and accepts_writes(old.port)

    before("CLIENT PAUSE", lambda: starling(*args, "--rehearse", code=1))
    starling(*args)
    old.kill()
    watched.await_down(100)
    assert not any(b"o_down" in flags for flags in states(b"flags"))
    assert states(b"quorum") == {b"1001"}
    assert not accepts_writes(watched.replica.port)


@pytest.mark.release
def test_sentinels_do_not_fail_over_a_source_that_is_reopened(old, watched, target, starling):
    """They count a primary as down once it has been a replica for 20 s."""
    args = ["import", watched.url, target.address, "--yes"]
    subprocess.run([sys.executable, "-c", KILLED_AT, "CLUSTER IMPORT COMPLETE", *args], check=False)
    watched.await_down(2000)
    starling(*args)
    assert watched.states(b"config-epoch") == {b"0"}
    assert_switched(old, target)


@pytest.mark.release
def test_the_quorum_stays_raised_until_sentinels_see_the_source_as_a_primary(old, watched, target, starling):
    args, rearm, roles = ["import", watched.url, target.address, "--yes"], Sentinels.rearm, set()
    subprocess.run([sys.executable, "-c", KILLED_AT, "CLUSTER IMPORT COMPLETE", *args], check=False)
    until("the Sentinels' next INFO", lambda: watched.states(b"role-reported") == {b"slave"})

    def observed(*arguments):
        roles.update(watched.states(b"role-reported"))
        rearm(*arguments)

    with patch.object(Sentinels, "rearm", observed):
        starling(*args)
    assert roles == {b"master"}
    assert_switched(old, target)


def test_the_quorum_stays_raised_if_another_run_switches_during_the_wait(old, watched, target, starling):
    args = ["import", watched.url, target.address, "--yes"]
    subprocess.run([sys.executable, "-c", KILLED_AT, "CLUSTER IMPORT COMPLETE", *args], check=False)
    other_runs = [[sys.executable, "-c", KILLED_AT, "NO COMMAND", *args]]

    def suspicion(_sentinels):
        while other_runs:
            subprocess.run(other_runs.pop(), check=True)
        return ""

    with patch.object(Sentinels, "suspicion", suspicion):
        main(args)
    assert not other_runs and watched.states(b"quorum") == {b"1001"}
    assert_switched(old, target)


def test_a_source_that_restarts_in_the_switch_does_not_replace_the_copy(
    old, watched, target, starling, before, monkeypatch
):
    old.run("SAVE", "SET a 2")
    before("CONFIG REWRITE", old.kill)
    monkeypatch.setattr(driver, "say", lambda text: "Waiting for the source" in text and old.start())
    output = starling("import", watched.url, target.address, "--yes", code=3)
    assert "restarted during the switch" in output and "Choosing a side" in output
    assert target.admin().call("GET", "a") == b"2"
    assert watched.states(b"quorum") == {b"1"}


def test_a_target_that_takes_a_key_before_the_copy_stays_as_it_is(old, target, starling, before):
    before("REPLCONF capa", lambda: target.admin().call("SET", "mine", 1))
    assert "not empty" in starling("import", old.address, target.address, "--yes", code=1)
    assert target.accepts_writes()


def test_a_second_run_saves_the_role_of_the_source(old, target, starling):
    starling("import", old.address, target.address, "--yes")
    old.config.write_text(re.sub("replicaof .*", "", old.config.read_text()))
    starling("import", old.address, target.address, "--yes", "--rewrite-config")
    assert "replicaof" in old.config.read_text()


def test_each_side_has_its_own_user_and_tls(launch, starling, tmp_path):
    with (
        Target(tmp_path / "target", tls=True, password="another", replicas=0) as target,
        closing(target.clients),
    ):
        tls, port, primary = target.tls, free_port(), target.admin()
        directives = tls.options(port) | {"tls-replication": "no", "tls-cluster": "no"}
        old = launch(REDIS_7_0, config="".join(f"{name} {value}\n" for name, value in directives.items()))
        old.run("SET a 1", f"ACL SETUSER old on >one {one_server.RULES}", "CONFIG SET requirepass other")
        # The import can do without these two commands.
        rules = f"{IMPORT_RULES} -cluster|migration -cluster|myshardid"
        primary.call("ACL", "SETUSER", "new", "on", ">two", *rules.split())
        files = f"ssl_ca_certs={tls.ca_file}&ssl_certfile={tls.certificate}&ssl_keyfile={tls.key}"
        rest = [target.address, "--yes", "--user", "new", "-a", "two", *tls.cli_args()]
        assert "Give SOURCE as" in starling("import", f"redis://{old.address}", *rest, code=1)
        starling("import", f"rediss://old:one@{HOST}:{port}?{files}", *rest)
        primary.call("INCR", "a")
        until("the way back", lambda: old.do("GET", "a") == b"$1\r\n2\r\n")


@pytest.mark.skipif("STARLING_IMPORT_KEYS" not in os.environ, reason="set STARLING_IMPORT_KEYS")
@pytest.mark.timeout(3600)
@pytest.mark.release
def test_a_large_import(launch, target, capsys):
    old, keys = launch("redis-8.8", config=""), int(os.environ["STARLING_IMPORT_KEYS"])
    old.run(f"DEBUG POPULATE {keys} key 64")
    fill(old, "redis-7.2")
    # The way back would overwrite the source before it is compared.
    nowhere = ("--replicate-from", f"{HOST}:{launch('redis-8.8', '--requirepass', 'closed').port}")
    with writer(old.port) as times, capsys.disabled():
        assert main(["import", old.address, target.address, "--yes", *nowhere]) == 0
        print(f"{len(times)} writes were acknowledged")
    primary = target.admin()
    assert int(primary.call("GET", "counter")) == len(times)
    with closing(Client((HOST, old.port), timeout_s=600)) as client:
        for start in range(0, keys, 2000):
            names = [f"key:{number}" for number in range(start, min(keys, start + 2000))]
            assert primary.call("MGET", *names) == client.call("MGET", *names)
        assert primary.call("DBSIZE") == client.call("DBSIZE")


def test_the_ports_for_applications_are_explained(old, target, starling):
    primary = target.admin()
    standalone, sentinel = (
        f"{HOST}:{config(primary, name)}" for name in ("standalone-port", "sentinel-port")
    )
    assert f"such as {primary.address[1]}" in starling("import", old.address, standalone, code=1)
    for args in (("import", old.address), ("status",), ("check",)):
        assert f"{sentinel} is a Sentinel port" in starling(*args, sentinel, code=1)


def test_users_and_settings_are_shown_and_copied_on_request(old, starling, before, tmp_path):
    old.run(
        "ACL SETUSER app on >pw ~* +@all -@dangerous",
        "CONFIG SET maxmemory-policy allkeys-lru appendfsync no",
    )
    with Target(tmp_path / "target", password="first", replicas=0) as target, closing(target.clients):
        args, primary = (
            ["import", f"redis://:hunter2@{old.address}", target.address, "-a", "first"],
            target.admin(),
        )
        shown = starling(*args, code=1)
        policy = "maxmemory-policy differs: allkeys-lru on the source; noeviction on the target"
        assert f"{policy} (will not be copied)" in shown
        old.run("CONFIG SET maxmemory 1gb")
        assert f"{policy}\n" in starling(*args, code=1)
        assert all(text in shown for text in ("user app differs", "user default differs", "--with-settings"))
        assert primary.call("ACL", "USERS") == [b"default"]
        seen = []
        before(
            "CLIENT PAUSE",
            lambda: seen.extend(config(primary, each) for each in ("maxmemory-policy", "appendfsync")),
        )
        assert "would remove the target's password" in starling(*args, "--yes", "--with-settings")
        assert seen == ["allkeys-lru", "everysec"]
        until("the way back", lambda: b"link_status:up" in old.do("INFO"))
        old.run("CONFIG SET requirepass hunter2", "AUTH hunter2")
        assert "hunter2" not in starling(*args, "--yes", "--with-settings")
        old.run("CLIENT KILL TYPE master")
        primary.call_all([("AUTH", "hunter2"), ("AUTH", "app", "pw"), ("INCR", "a")])
        until("the way back", lambda: old.do("GET", "a") == b"$1\r\n2\r\n")
