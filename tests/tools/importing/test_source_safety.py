"""An import changes no server before its switch, and no tool leaves one unable to start."""

import re
import shlex
import shutil
import subprocess
import sys
from contextlib import closing, contextmanager
from unittest.mock import Mock

import pytest

from starling.testing import Cluster
from starling.tools.importing.copying import Copy
from starling.tools.lib.client.connection import Client, as_dict
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.ports import free_port
from tests.support.server_process import REDIS_7_0, STARLING
from tests.support.waiting import until
from tests.tools.importing.sides import HOST, KILLED_AT, Side, redis_cluster

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("source-safety"), pytest.mark.timeout(900)]

KINDS = [REDIS_7_0, "redis-7.4", "redis-8.8", "valkey-9.1"]
SWITCHES = {"limit": ("--database", "0"), "replication": ()}
HARMLESS = {
    *("psync", "replconf", "ping", "info", "role", "config|get", "acl|list", "command|info", "function|list"),
    *("pubsub|numsub", "cluster|nodes", "cluster|shards", "cluster|myid", "cluster|info"),
}
MODULE = """
int RedisModule_OnLoad(void **context) {
    int (*find)(const char *, void *) = context[0], (*is_taken)(const char *);
    void (*declare)(void *, const char *, int, int);
    find("RedisModule_IsModuleNameBusy", &is_taken);
    find("RedisModule_SetModuleAttribs", &declare);
    if (is_taken("empty")) return 1;
    declare(context, "empty", 1, 1);
    return 0;
}
"""
USER = "user app on >pw ~* +@all\n"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    options = {"replicas": 0, "write_acks": 0, "cluster_settle_ms": 200}
    with Cluster(tmp_path_factory.mktemp("target"), unsharded=True, **options) as started:
        yield started


@pytest.fixture
def new(cluster):
    side = Side(cluster.nodes)
    side.run("CLUSTER IMPORT END FORCE", "FLUSHALL")
    return side


@pytest.fixture
def configured(launch, tmp_path):
    """Returns a function that starts a server whose users or modules are not in its main config file."""

    def start(kind, setup):
        users, module = tmp_path / "users", tmp_path / "empty.so"
        users.write_text("user default on nopass ~* &* +@all\n" if setup == "included default" else USER)
        if setup == "module flag":
            if not shutil.which("gcc"):
                pytest.skip("gcc is not installed")
            subprocess.run(
                ["gcc", "-shared", "-fPIC", "-xc", "-o", module, "-"], input=MODULE.encode(), check=True
            )
            return launch(kind, "--loadmodule", str(module), config=f"aclfile {users}\n")
        if setup == "include flag":
            return launch(kind, "--include", str(users), config="")
        return launch(kind, config=f"{'aclfile' if setup == 'acl file' else 'include'} {users}\n")

    return start


@contextmanager
def only_read(servers):
    """The statistics have refused and administrative commands too, which MONITOR leaves out."""
    files = [each.config.read_bytes() for each in servers]
    for each in servers:
        each.run("CONFIG RESETSTAT")
    yield
    for each in servers:
        calls = dict(re.findall(r"cmdstat_(\S+):calls=(\d+)", each.do("INFO", "commandstats").decode()))
        assert calls.pop("config|resetstat") == "1"
        assert {*calls} - HARMLESS == set()
    assert [each.config.read_bytes() for each in servers] == files


def interrupt(*_):
    raise KeyboardInterrupt


@pytest.mark.parametrize("switch", ["cluster", "replication", "limit"])
@pytest.mark.ci_cases(2)
def test_servers_are_only_read_before_the_switch(switch, launch, new, starling, before):
    if switch == "cluster":
        old = redis_cluster(launch, REDIS_7_0)
    else:
        old = Side([launch(REDIS_7_0, config="") for _ in range(2)])
        old.nodes[1].replicate(old.nodes[0])
    assert old.run("SET a 1", "WAIT 1 0") == 1
    bystander = launch(REDIS_7_0, config="")
    if switch != "cluster":  # The source lists the bystander's address as that of a replica.
        launch(REDIS_7_0, "--replica-announce-port", str(bystander.port)).replicate(old.nodes[0])
        bystander.replicate(launch(REDIS_7_0))
    args = ["import", old.address, new.address, *SWITCHES.get(switch, ())]
    with only_read([*old.nodes, bystander]):
        starling(*args, "--rehearse")
        starling(*args, code=1)
        new.run("SET mine 1")
        assert "not empty" in starling(*args, "--yes", code=1)
        new.run("DEL mine")
        before("CLUSTER IMPORTAPPLY", interrupt)
        starling(*args, "--yes", code=130)
        killed = [
            sys.executable,
            "-c",
            KILLED_AT,
            "CLUSTER IMPORTAPPLY+1",
            *args,
            "--yes",
            "--rewrite-config",
        ]
        assert subprocess.run(killed, timeout=120).returncode == -9


@pytest.mark.release
def test_sentinels_are_not_changed_before_the_switch(launch, start, new, starling, monkeypatch, tmp_path):
    old, port, path, log = launch(REDIS_7_0, config=""), free_port(), tmp_path / "s.conf", tmp_path / "s.log"
    path.write_text(f"port {port}\nbind {HOST}\nlogfile {log}\nsentinel monitor app {HOST} {old.port} 1\n")
    start(path, "--sentinel", command=old.command)
    with closing(Client((HOST, port))) as client:
        until(
            "the Sentinel",
            lambda: as_dict(client.call("SENTINEL", "MASTER", "app"))[b"runid"],
            despite=AdminError,
        )
    monkeypatch.setattr(Copy, "catch_up", Mock(side_effect=[None, KeyboardInterrupt]))
    starling("import", old.address, new.address, "--yes", code=130)
    assert "+set" not in log.read_text()


@pytest.mark.parametrize("switch", SWITCHES)
@pytest.mark.parametrize("setup", ["include", "module flag", "included default", "include flag", "acl file"])
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.ci_cases(1)
def test_the_source_restarts_after_an_import(kind, setup, switch, configured, new, starling):
    old, is_safe = configured(kind, setup), setup == "acl file"
    old.run("SET a 1")
    text = old.config.read_bytes()
    output = starling("import", old.address, new.address, "--yes", *SWITCHES[switch])
    assert not Side([old]).accepts_writes()
    old.kill()
    old.start()
    assert ("accept writes again if it restarts" in output) == Side([old]).accepts_writes() == (not is_safe)
    if switch == "limit":
        starling(*shlex.split(output.splitlines()[-1])[1:])
        old.kill()
        old.start()
        assert Side([old]).accepts_writes()
    assert is_safe or old.config.read_bytes() == text


@pytest.mark.parametrize("switch", SWITCHES)
@pytest.mark.ci_cases(1)
def test_a_file_that_cannot_be_written_does_not_stop_the_switch(switch, launch, new, starling):
    old = launch(REDIS_7_0, config="")
    old.run("SET a 1")
    old.config.unlink()
    old.config.symlink_to(old.config)
    assert "again if it restarts" in starling("import", old.address, new.address, "--yes", *SWITCHES[switch])
    assert new.run("INCR a") == 2


@pytest.mark.parametrize("kind", [*KINDS, STARLING])
@pytest.mark.ci_cases(1)
def test_saving_a_setting_leaves_the_server_able_to_start(kind, configured, starling):
    server = configured(kind, "include")
    outputs = [
        starling("config", "set", server.address, "timeout", "999", "--save", code=1),
        starling("acl", "setuser", server.address, "other", "--save", code=1),
    ]
    server.kill()
    server.start()
    assert all("Not saved" in each for each in outputs)


@pytest.mark.parametrize("kind", KINDS[::-1])
@pytest.mark.ci_cases(1)
def test_a_server_without_modules_or_users_is_saved_on_request(kind, launch, starling):
    server = launch(kind, config="")
    starling("config", "set", server.address, "timeout", "999", "--save")
    starling("acl", "setuser", server.address, "app", "--save")
    assert all(each in server.config.read_text() for each in ("timeout 999", "user app"))


@pytest.mark.parametrize("kind", KINDS[::-1])
@pytest.mark.ci_cases(1)
def test_a_local_config_file_shows_whether_a_save_is_safe(kind, launch, configured, starling):
    plain, including = launch(kind, config=USER), configured(kind, "included default")
    starling("acl", "deluser", plain.address, "app", "--save")
    assert "user app" not in plain.config.read_text()
    before = including.config.read_text()
    assert "Not saved" in starling("config", "set", including.address, "timeout", "9", "--save", code=1)
    assert including.config.read_text() == before


def test_a_server_without_the_acl_command_is_saved(launch, starling):
    server = launch(REDIS_7_0, config='rename-command ACL ""\n')
    starling("config", "set", server.address, "timeout", "999", "--save")
    assert "timeout 999" in server.config.read_text()


def test_a_rewrite_can_be_requested(launch, starling):
    server = launch(REDIS_7_0, config="")
    server.do("ACL", "SETUSER", "app")
    starling("config", "set", server.address, "timeout", "999", "--rewrite-config")
    assert "timeout 999" in server.config.read_text()


@pytest.mark.parametrize(
    ("rules", "is_allowed"),
    [
        ("-replicaof (+replicaof)", True),
        ("-config|set", False),
        ("-@admin +acl +psync +replconf +config", False),
    ],
)
def test_permissions_are_looked_up(rules, is_allowed, launch, new, starling):
    old = launch(REDIS_7_0, config=f"user mover on >pw &* +@all {rules}\n")
    output = starling("import", f"redis://mover:pw@{old.address}", new.address, code=1)
    assert ("does not allow" not in output) == is_allowed


def test_a_withheld_save_hides_no_warning(configured, starling):
    server = configured(REDIS_7_0, "include")
    server.do("CONFIG", "SET", "requirepass", "pw")
    output = starling("config", "unset", server.address, "requirepass", "--save", "-a", "pw", code=1)
    assert "need no password" in output


def test_an_include_withholds_the_save_if_the_users_cannot_be_listed(launch, starling, tmp_path):
    (tmp_path / "users").write_text(USER)
    server = launch(REDIS_7_0, config=f'rename-command ACL ""\ninclude {tmp_path / "users"}\n')
    assert "Not saved" in starling("config", "set", server.address, "timeout", "9", "--save", code=1)
