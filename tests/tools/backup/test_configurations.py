"""Runs import, backup, restore and reshard on servers that are set up as charts and hardening guides do."""

import os
from contextlib import ExitStack, closing, contextmanager

import pytest

from starling.testing import Cluster
from starling.tools.importing.copying import Copy
from starling.tools.lib.client.connection import Access, Client, UnreachableError, info
from starling.tools.lib.local.ports import free_port
from starling.tools.lib.migration import rehearsal
from starling.tools.lib.nodes import retry
from starling.tools.lib.nodes.topology import view
from starling.tools.restore import subcommands
from tests.support.server_process import ServerProcess
from tests.support.waiting import until
from tests.tools.backup.helpers import LIBRARY, at

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

REDIS, STARLING = "redis-server", "starling"
ACCESS = Access(("admin", "secret"))
LOGIN = ("--user", "admin", "-a", "secret")
WEAK = ("--user", "weak", "-a", "secret")
USERS = """
user admin on >secret ~* &* +@all
user weak on >secret ~* &* +@all -@dangerous +info +cluster +migrate +config|get
"""
CLOSED = "user default off\nmasteruser admin\nmasterauth secret\n"
LIMITS = """
timeout 2
maxmemory 200mb
maxmemory-policy volatile-lru
client-query-buffer-limit 1mb
client-output-buffer-limit normal 1mb 0 0
proto-max-bulk-len 1mb
replica-serve-stale-data no
replica-read-only no
repl-diskless-sync no
repl-diskless-load swapdb
rdbchecksum no
sanitize-dump-payload yes
protected-mode yes
databases 2
"""
DANGEROUS = (
    "FLUSHALL FLUSHDB DEBUG KEYS SAVE BGSAVE BGREWRITEAOF SHUTDOWN DEL PEXPIRE SPOP SREM RENAME CLIENT"
)
TAG = "{06S}"
"""Keys with this tag are in slot 0."""
VALUE = os.urandom(10_000)


def without(commands):
    return "".join(f'rename-command {name} ""\n' for name in commands.split())


class Admin(Client):
    """Uses a new connection for each request, so that the test does not depend on what it tests."""

    def __init__(self, port):
        super().__init__(("127.0.0.1", port), ACCESS, timeout_s=60)
        self.where = at(port)

    def pipeline(self, requests, **options):
        with closing(self):
            return super().pipeline(requests, **options)

    def fill(self):
        self.call_all([("SET", f"{TAG}{number}", VALUE) for number in range(300)])
        self.call_all([("RPUSH", f"{TAG}list", os.urandom(10_000)) for _ in range(150)])
        self.call_all([("HSET", f"{TAG}hash", "a", 1), ("FUNCTION", "LOAD", LIBRARY)])
        return self

    def assert_filled(self):
        assert self.call_all([("DBSIZE",), ("GET", f"{TAG}299"), ("LLEN", f"{TAG}list")]) == [302, VALUE, 150]

    def outlast_timeout(self):
        """Waits until the server has closed a connection that became idle after all others."""
        with closing(Client(self.address, self._access)) as idle:
            idle.call("PING")
            idle._socket.settimeout(60)
            assert not idle._socket.recv(1)

    @contextmanager
    def configured(self, name, value):
        old = self.call("CONFIG", "GET", name)[1]
        with closing(Client(self.address, self._access, timeout_s=60)) as client:
            client.call("CONFIG", "SET", name, value)
            yield
            client.call("CONFIG", "SET", name, old)


@pytest.fixture
def launch(tmp_path):
    """Returns a function that starts a server, or an unsharded cluster, with more lines of configuration."""
    with ExitStack() as stack:

        def start(kind, config=""):
            folder = tmp_path / str(free_port())
            if kind == "unsharded":
                (path := folder.with_suffix(".conf")).write_text(USERS + config)
                options = {"node_timeout_ms": 60_000, "cluster_settle_ms": 200, "write_acks": 0}
                cluster = Cluster(folder, unsharded=True, replicas=1, include=path, **options)
                return Admin(stack.enter_context(cluster).primary().port)
            server = ServerProcess(kind, folder, config=USERS + CLOSED + config)
            stack.callback(server.kill)
            server.client.close()
            client = Admin(server.port)
            client.folder = folder
            return client

        yield start


def test_import_between_hardened_servers(launch, starling, monkeypatch):
    old = launch(REDIS, LIMITS + without(f"{DANGEROUS} MIGRATE")).fill()
    new = launch("unsharded", LIMITS + without(f"{DANGEROUS} MIGRATE RESTORE"))
    copy = Copy.write
    monkeypatch.setattr(Copy, "write", lambda *a: (old.outlast_timeout(), new.outlast_timeout(), copy(*a)))
    output = starling("import", old.where, new.where, "--yes", *LOGIN)
    assert "does not allow CLIENT PAUSE" in output
    assert "closed" not in output
    new.assert_filled()


def test_a_replaced_connection_keeps_its_setup_but_never_loses_its_database(launch):
    server = launch(REDIS, "timeout 2")
    with ExitStack() as stack:
        named, pinned = (stack.enter_context(closing(Client(server.address, ACCESS))) for _ in range(2))
        named.setup = [("CLIENT", "SETNAME", "mine")]
        named.call("PING")
        pinned.call("SELECT", 1)
        until("both to be closed", lambda: info(server)["connected_clients"] == "1")
        assert named.call("CLIENT", "GETNAME") == b"mine"
        with pinned.pinned(), pytest.raises(UnreachableError):
            pinned.call("SET", "a", 1)


def test_hosted_sources_are_told_a_way_that_works(launch, starling, tmp_path):
    new = launch("unsharded", without("CONFIG") + "proto-max-bulk-len 1mb")
    (wide := launch(REDIS)).call("SADD", "wide", VALUE * 110)
    assert "proto-max-bulk-len" in starling("import", wide.where, new.where, "--yes", *LOGIN, code=1)
    for command in ("REPLICAOF", "CONFIG", "PSYNC"):
        old, files = launch(REDIS, without(command)), tmp_path / command
        old.call("SET", command, 1)
        output = starling("import", old.where, new.where, "--yes", *LOGIN, code=1)
        assert f"does not allow {command}" in output
        assert "rename-command" in output
        assert "ACL" not in output
        if command == "PSYNC":
            assert "export an RDB file" in output
            assert "export an RDB file" in starling("backup", old.where, files, *LOGIN, code=1)
            old.call("SAVE")
            files = old.folder / "dump.rdb"
        else:
            flags = "--user admin --askpass"
            assert f"`starling backup {flags} {old.where} DIR` and `starling restore {flags}" in output
            starling("backup", old.where, files, *LOGIN)
        starling("restore", new.where, files, "--yes", *LOGIN)
        assert new.call("GET", command) == b"1"


def test_an_unfit_target_is_left_as_it_was(launch, starling, tmp_path, monkeypatch):
    old, new = launch(REDIS, "rename-command FLUSHDB WIPE").fill(), launch("unsharded", "databases 2")
    old.call("SADD", "wide", VALUE * 110)
    starling("backup", old.where, tmp_path / "files", *LOGIN)
    importing = ("import", f"redis://admin:secret@{old.where}", new.where, "--yes")
    restoring = ("restore", new.where, tmp_path / "files", "--yes")
    monkeypatch.setattr(retry, "RETRY_S", 0.2)
    for name, value in {
        "maxmemory": "4mb",
        "min-replicas-to-write": 2,
        "proto-max-bulk-len": "1mb",
        "client-query-buffer-limit": "1mb",
        "client-output-buffer-limit": "normal 1mb 0 0",
        "maxclients": 1,
    }.items():
        with new.configured(name, value):
            for args in (importing, restoring):
                assert name in starling(*args, *LOGIN, code=1)
    for args in (importing, restoring):
        assert "does not allow RESTORE" in starling(*args, *WEAK, code=1)
    old.call_all([("SELECT", 2), ("SET", "a", 1)])
    assert "`databases`" in starling(*importing, *LOGIN, code=1)
    old.call_all([("SELECT", 2), ("WIPE",)])
    assert not new.call("DBSIZE")
    assert "import_stage" not in info(new)

    copy = Copy.write
    monkeypatch.setattr(Copy, "write", lambda *args: (copy(*args), old.call("WIPE")))
    assert "rename-command" in starling(*importing, *LOGIN, code=3)
    assert new.call_all([("DBSIZE",), ("FUNCTION", "LIST"), ("SET", "a", 1)]) == [0, [], b"OK"]


@pytest.mark.parametrize("kind", [REDIS, STARLING])
def test_backup_and_restore_between_hardened_servers(kind, launch, starling, tmp_path, monkeypatch):
    old = launch(kind, LIMITS + without(f"{DANGEROUS} CONFIG")).fill()
    launch(REDIS, f"replicaof 127.0.0.1 {old.address[1]}\nreplica-announce-port {free_port()}")
    until("the replica", lambda: "state=online" in old.text("INFO", "replication"))
    assert "a replica was not used" in starling("backup", old.where, tmp_path / "files", *LOGIN)
    new = launch(kind, LIMITS + without(DANGEROUS))
    args = ("restore", new.where, tmp_path / "files", *LOGIN)
    assert "RENAME (disabled by rename-command" in starling(*args, "--yes", "--replace", code=1)
    monkeypatch.setattr(subcommands, "confirm", lambda *_, **__: new.outlast_timeout())
    starling(*args)
    new.assert_filled()


def two_shards(launch, kind, *configs):
    """Returns two primaries. The first has the keys, and the arguments move them to the second."""
    ports = free_port(), free_port()
    shared = "cluster-enabled yes\ncluster-node-timeout 60000\ncluster-port"
    old, new = (launch(kind, f"{shared} {port}\n{more}") for port, more in zip(ports, configs, strict=True))
    old.call_all([("CLUSTER", "ADDSLOTSRANGE", 0, 9), ("CLUSTER", "SET-CONFIG-EPOCH", 1)])
    new.call_all([("CLUSTER", "ADDSLOTSRANGE", 10, 16383), ("CLUSTER", "SET-CONFIG-EPOCH", 2)])
    old.call("CLUSTER", "MEET", *new.address, ports[1])
    until("the cluster", lambda: all("state:ok" in each.text("CLUSTER", "INFO") for each in (old, new)))
    return old.fill(), new, ("reshard", old.where, "--to", new.where, "--slots", 1, "--yes")


@pytest.mark.parametrize("kind", [REDIS, STARLING])
def test_a_move_by_keys_opens_no_slot_that_it_cannot_finish(kind, launch, starling, monkeypatch):
    config = without(f"{DANGEROUS} REPLCONF")
    old, new, args = two_shards(launch, kind, config, config + without("MIGRATE"))
    monkeypatch.setattr(rehearsal, "PATIENCE_S", 0)
    for node, name, value in (
        (old, "min-replicas-to-write", 1),
        (new, "min-replicas-to-write", 1),
        (new, "maxmemory", "4mb"),
        (new, "proto-max-bulk-len", "1mb"),
        (new, "client-query-buffer-limit", "1mb"),
    ):
        with node.configured(name, value):
            assert name in starling(*args, "--method", "keys", *LOGIN, code=1)
    assert "restore-asking" in starling(*args, *WEAK, code=1)
    assert (view(old)[0].migrating, view(new)[0].importing, new.call("DBSIZE")) == ({}, {}, 0)
    starling(*args, *LOGIN)
    new.assert_filled()
    until("the new owner", lambda: 0 not in view(old)[0].slots)
    back = ("reshard", old.where, "--to", old.where, "--slots", 1, "--yes", *LOGIN)
    assert "MIGRATE (disabled by rename-command" in starling(*back, code=1)
    assert not view(new)[0].migrating


def test_an_atomic_move_between_hardened_nodes(launch, starling):
    config = without(f"{DANGEROUS} CONFIG MIGRATE RESTORE RESTORE-ASKING")
    old, new, args = two_shards(launch, STARLING, config + "timeout 2", config + LIMITS)
    old.call("SET", f"{TAG}0", VALUE * 300)
    starling(*args, *LOGIN)
    new.assert_filled()
