"""Tests that the configuration of Redis 7.2 to 8.8 and Valkey 9.1 carries over to a node."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
import redis

from starling.cluster.node.config import file as config_file
from starling.cluster.session.acl.users import UserError, Users
from starling.cluster.spec.directives import STARLING_ONLY
from starling.cluster.spec.no_effect import DEFAULT_ONLY
from starling.cluster.spec.options import BY_NAME, DIRECTIVES, ChangeRefused, OptionError, ServerOptions
from starling.tools.lib.local.ports import free_port
from tests.e2e.cluster import RunningCluster
from tests.support.local import Local
from tests.support.oracle import Oracle
from tests.support.peers import PEERS, peer_program
from tests.support.process import Start

pytestmark = pytest.mark.slow

GIVEN_TO_THE_PEER = {"port", "bind", "dir", "save", "enable-debug-command"}
LAZY_FREE = {name for name in BY_NAME if "-lazy-" in name}
OTHER_DEFAULTS = {
    "redis-8.8": {"loading-process-events-interval-bytes"},
    "valkey-9.1": {"hide-user-data-from-log", "repl-backlog-size", "syslog-ident", *LAZY_FREE},
}


def config_of(server: Oracle) -> dict[str, str]:
    """Returns a server's directives, including the hidden ones among ours."""
    texts = [child.text.decode() for child in server.call("CONFIG", "GET", "*", *BY_NAME).children]
    return dict(zip(texts[::2], texts[1::2], strict=True))


@pytest.fixture(scope="module")
def peers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, Oracle]]:
    servers = {name: Oracle(tmp_path_factory.mktemp(name), peer_program(name)) for name in PEERS}
    with ExitStack() as stack:
        yield {name: stack.enter_context(server) for name, server in servers.items()}


@pytest.mark.parametrize("peer", PEERS)
def test_every_directive_of_a_peer_is_known_and_takes_its_default(
    peers: dict[str, Oracle], peer: str
) -> None:
    theirs, ours = config_of(peers[peer]), ServerOptions().get(BY_NAME)
    assert not theirs.keys() - ours.keys()
    unequal = {name for name in theirs if ours[name] != theirs[name]} - GIVEN_TO_THE_PEER
    assert unequal == {"repl-diskless-sync-delay", "appendonly", "appendfsync"} | OTHER_DEFAULTS.get(
        peer, set()
    )


def test_no_directive_is_made_up(peers: dict[str, Oracle]) -> None:
    theirs = {name for server in peers.values() for name in config_of(server)}
    theirs |= {name for name in BY_NAME if name.startswith("search-")}  # The peers lack Redis 8's modules.
    assert ServerOptions().get(BY_NAME).keys() - theirs == STARLING_ONLY - {"load-library"}


@pytest.mark.parametrize("peer", PEERS)
def test_acl_rules_can_name_every_command_and_category_of_a_peer(peers: dict[str, Oracle], peer: str) -> None:
    commands = [child.text for child in peers[peer].call("COMMAND", "LIST").children]
    categories = [b"@" + child.text for child in peers[peer].call("ACL", "CAT").children]
    local = Local()
    for name in commands + categories:
        assert local.call("ACL", "SETUSER", "app", b"+" + name, b"-" + name) == b"OK", name
    assert b"+" not in local.call("ACL", "LIST")[0]


@pytest.mark.parametrize(
    ("peer", "has_acl_file"), [*((peer, False) for peer in PEERS), ("valkey-9.1", True), ("redis-8.8", True)]
)
def test_the_files_that_a_peer_ships_and_rewrites_start_a_node(
    start: Start, tmp_path: Path, peer: str, has_acl_file: bool
) -> None:
    program, port, config = peer_program(peer), free_port(), tmp_path / "redis.conf"
    shipped = Path(program).parents[1] / "etc" / "redis.conf"
    text = shipped.read_text() if shipped.exists() else ""
    config_file.load(ServerOptions(), text, str, lambda _: None)
    text = re.sub(r"(?m)^dir .*", "", text)
    text += f"\nport {port}\nbind 127.0.0.1\ndir {tmp_path}\npidfile ''\nlogfile ''\ndaemonize no\n"
    config.write_text(text + "enable-debug-command yes\n" + ("aclfile users.acl\n" if has_acl_file else ""))
    (tmp_path / "users.acl").write_text("user default on nopass ~* &* +@all")
    writer = start(str(config), command=[program])
    writer.wait_for("Ready to accept connections")
    with redis.Redis("127.0.0.1", port) as client:
        client.execute_command("ACL SETUSER app on >secret ~app:* +@read -keys (+set ~tmp:*)")
        client.config_set("masterauth", "upstream", "slowlog-max-len", 7)
        if has_acl_file:
            client.acl_save()
        # Unlike CONFIG REWRITE, this also writes the directives that have their defaults.
        client.execute_command("DEBUG", "CONFIG-REWRITE-FORCE-ALL")
    writer.kill()
    start(str(config)).wait_for("Ready to accept connections")
    with redis.Redis("127.0.0.1", port, decode_responses=True) as client:
        assert client.config_get("masterauth", "slowlog-max-len") == {
            "masterauth": "upstream",
            "slowlog-max-len": "7",
        }
    with redis.Redis("127.0.0.1", port, username="app", password="secret") as app:
        assert (app.get("app:1"), app.set("tmp:1", "x")) == (None, True)
        with pytest.raises(redis.exceptions.NoPermissionError):
            app.set("app:1", "x")


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("hash-seed", "shared"),
        ("import-mode", "yes"),
        ("rdma-port", "6379"),
        ("tls-auth-clients-user", "CN"),
    ],
)
def test_a_setting_that_must_not_be_ignored_is_refused(name: str, value: str) -> None:
    options = ServerOptions()
    with pytest.raises(OptionError, match=f"supports only {name} .*{DEFAULT_ONLY[name]}"):
        options.set(name, [value])
    with pytest.raises(ChangeRefused):
        options.change({name: value})
    assert options.value(DIRECTIVES[name]) == DIRECTIVES[name].default


@pytest.mark.parametrize("rules", ["db=0,1", "resetdbs", "(+get db=1)"])
def test_a_user_that_is_limited_to_some_databases_is_refused(rules: str) -> None:
    with pytest.raises(UserError, match="cannot limit a user to some databases"):
        Users().replace(f"user app on nopass {rules}", "users.acl")


def test_valkey_names_and_obsolete_directives_are_read() -> None:
    options = ServerOptions()
    text = "primaryauth a\nprimaryuser b\nlist-max-ziplist-entries 512\nlua-replicate-commands yes\n"
    config_file.load(options, text + "replicaof 127.0.0.1 0\nloglevel nothing", str, lambda _: None)
    assert (options.masterauth, options.masteruser, options.replicaof) == ("a", "b", ("127.0.0.1", 0))


def test_the_availability_zone_is_reported_once_it_is_set() -> None:
    local = Local()
    assert b"availability_zone" not in local.raw("INFO", "server")
    local.call("CONFIG", "SET", "availability-zone", "eu-1b")
    assert b"\r\navailability_zone:eu-1b\r\n" in local.raw("INFO", "server")


@pytest.mark.e2e
def test_valkey_cli_reshards_a_cluster(tmp_path: Path) -> None:
    cli = peer_program("valkey-9.1", "cli")
    options = {"cluster-node-timeout": "5000"}
    with RunningCluster(tmp_path, replicas=0, **options) as cluster, cluster.redis() as client:
        keys = [f"key{number}" for number in range(3000)]
        client.mset_nonatomic(dict.fromkeys(keys, "value"))
        source, target = (client.nodes_manager.get_node_from_slot(slot) for slot in (0, 16383))
        before = client.dbsize(target_nodes=target)
        command = [cli, "--cluster", "reshard", source.name, "--cluster-slots", "50", "--cluster-yes"]
        command += [
            "--cluster-from",
            client.cluster_myid(source),
            "--cluster-to",
            client.cluster_myid(target),
        ]
        subprocess.run(command, check=True, capture_output=True, timeout=120)
        assert client.dbsize(target_nodes=target) > before
        assert all(client.get(key) == b"value" for key in keys if client.keyslot(key) < 100)
        assert client.dbsize(target_nodes=client.PRIMARIES) == len(keys)
