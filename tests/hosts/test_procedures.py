"""Follows docs/production.md and docs/procedures/ on the config files in deploy/."""

import json
import shlex
from contextlib import suppress

import pytest

from starling.cluster.spec.version import STARLING_VERSION
from starling.protocol.keyslot import key_slot
from starling.tools.up.processes import NODE_COMMAND
from tests.apps.snippets import snippet
from tests.hosts.site import ADDRESSES, Site
from tests.support import manual, releases
from tests.support.process import output_of
from tests.support.waiting import until

pytestmark = [pytest.mark.release, pytest.mark.timeout(900), pytest.mark.xdist_group("procedures")]

BACK_UP = "procedures/restore.md", "Back up and restore"
LOST_SHARD = "procedures/lost-shard.md"
REPLACE = "procedures/replace.md"
STOP_AND_START = "procedures/restart.md", "Stop and start the whole cluster"


def on(*deployments):
    """Runs a test on each of these config files and numbers of hosts. Three hosts are unsharded."""
    return pytest.mark.parametrize("blank_site", deployments, indirect=True)


@pytest.fixture
def blank_site(network, request):
    config, count = request.param.split("-")
    with Site(network, config, int(count)) as made:
        yield made


@pytest.fixture
def site(blank_site):
    blank_site.deploy()
    assert all(blank_site.write() for _ in range(10))
    return blank_site


def info(site, name):
    return dict(line.split(":", 1) for line in site.call(name, "INFO", port=7000) if ":" in line)


def primary_of(site, name):
    address = info(site, name).get("master_host", ADDRESSES[name])
    return next(each for each in site.names if ADDRESSES[each] == address)


def member_ids(site):
    return {line.split()[0] for line in site.call("a", "CLUSTER", "NODES", port=7000) if line}


def wait_for_finding(site, code):
    until(code, lambda: code in site.shell("starling status a:7000"), pause_s=1)


def fill_disks(site, names):
    for name in names:
        with suppress(OSError):
            (site.disk(name) / "filler").write_bytes(bytes(16 << 20))


def enlarge_disks(site):
    for name in site.names:
        output_of("mount", "-o", "remount,size=32m", site.disk(name))


@on("durable-3", "cache-6")
def test_clients_that_find_the_primaries_connect(site):
    sharded = len(site.names) > 3
    code = snippet("Cluster client" if sharded else "Sentinel client", sharded=sharded)
    code = code.replace("PASSWORD", site.shell("cat password").strip()) + "print(client.get('greeting'))"
    assert site.shell(f'"$SITE_PYTHON" -c {shlex.quote(code)}') == "b'hello'\n"


@on("durable-3", "cache-6")
def test_restart_all_nodes(site):
    before = {info(site, name)["run_id"] for name in site.names}
    with site.losing_nothing():
        for name in site.names:
            site.follow("procedures/restart.md", "Restart all nodes", host=name)
    assert before.isdisjoint(info(site, name)["run_id"] for name in site.names)


@on("durable-3", "cache-3", "cache-6", "durable-9")
def test_stop_and_start_the_whole_cluster(site):
    before = {info(site, name)["run_id"] for name in site.names}
    site.follow(*STOP_AND_START)
    assert site.write()
    assert not site.missing()
    assert before.isdisjoint(info(site, name)["run_id"] for name in site.names)


@on("durable-3", "cache-6")
def test_upgrade_all_nodes(blank_site):
    site, procedure = blank_site, ("procedures/restart.md", "Upgrade all nodes")
    site.deploy(releases.node_command(releases.LATEST))
    site.shell(f"echo {shlex.quote(shlex.join(NODE_COMMAND))} > starling_kv-new.whl")
    before = {info(site, name)["run_id"] for name in site.names}
    with site.losing_nothing():
        site.follow(*procedure, 1)
        for name in sorted(site.names, key=lambda name: primary_of(site, name) == name):
            site.follow(*procedure, 2, 3, 4, host=name)
        site.follow(*procedure, 5)
    assert before.isdisjoint(info(site, name)["run_id"] for name in site.names)
    assert {info(site, name)["starling_version"] for name in site.names} == {STARLING_VERSION}


@on("durable-3", "cache-6")
def test_replace_a_disk_and_then_every_disk(site):
    before = member_ids(site)
    with site.losing_nothing():
        site.follow(REPLACE, "Replace a disk")
        assert len(member_ids(site) - before) == len(before - member_ids(site)) == 1
        (script,) = manual.code_blocks(manual.section(REPLACE, "Replace every disk"), "sh")
        site.shell(script.replace("a:7000 b:7000 c:7000", " ".join(f"{name}:7000" for name in site.names)))
    assert before.isdisjoint(member_ids(site))


@on("durable-3", "cache-3")
def test_replace_a_full_disk(site):
    before = member_ids(site)
    fill_disks(site, "b")
    site.follow(REPLACE, "Replace a disk")
    assert len(member_ids(site) - before) == 1
    assert not site.missing()


@pytest.mark.parametrize(
    ("blank_site", "state"), [("durable-3", "dead"), ("cache-6", "running")], indirect=["blank_site"]
)
def test_replace_a_machine(site, state):
    before = member_ids(site)
    site.add_host("x")
    site.names[site.names.index("c")] = "x"
    with site.losing_nothing():
        if state == "dead":
            site.destroy("c")
            wait_for_finding(site, "node-failed")
        site.follow(REPLACE, "Replace a machine")
    assert len(member_ids(site) - before) == len(before - member_ids(site)) == 1
    assert "db0" in info(site, "x")


@on("durable-3", "cache-6")
def test_rehearse_a_restore_and_then_restore_the_whole_cluster(site):
    site.shell("starling acl setuser a:7000 app on '>secret' +get")
    site.follow(*BACK_UP, 1, 2, 3, 4)
    assert int(site.shell("redis-cli -p 8000 DBSIZE")) == len(site.acknowledged) + 1
    site.follow(*BACK_UP, 5)
    site.destroy(*site.names)
    site.follow(LOST_SHARD, "Restore the whole cluster")
    assert not site.missing()
    assert site.call("b", "AUTH", "app", "secret") == ["OK"]


@on("durable-3")
def test_promote_a_replica(site):
    if primary_of(site, "a") == "a":
        site.shell("starling failover b:7000; starling status a:7000 --wait")
    site.destroy("b", "c")
    wait_for_finding(site, "no-majority")
    site.follow(LOST_SHARD, "Promote a replica")
    assert site.write()
    assert not site.missing()


@on("durable-9", "cache-6")
def test_restore_one_shard(site):
    site.follow(*BACK_UP, 1)
    primaries = {name: primary_of(site, name) for name in site.names}
    primary = next(each for each in primaries.values() if each != primaries["a"])
    lost = [name for name in site.names if primaries[name] == primary]
    shards = json.loads(site.shell("cat backups/monday/manifest.json"))["shards"]
    (shard,) = (
        each for each in shards if [each["node_id"]] == site.call(primary, "CLUSTER", "MYID", port=7000)
    )
    ((first, last),) = shard["slots"]
    assert site.write()
    not_backed_up = {key for key in site.acknowledged[-10:] if first <= key_slot(key.encode()) <= last}
    site.destroy(*lost)
    wait_for_finding(site, "no-successor")
    site.follow(LOST_SHARD, "Restore one shard", lost=" ".join(lost), file=shard["file"])
    assert site.write()
    assert site.missing() == not_backed_up


@on("durable-3", "cache-3")
def test_free_the_space_of_full_disks(site):
    procedure = "procedures/full-disk.md", "Free the space"
    with site.losing_nothing():
        fill_disks(site, site.names)
        if site.config == "cache":
            site.shell("starling call a:7000 BGSAVE")
            wait_for_finding(site, "persistence-failing")
        until("a disk error", lambda: any("No space left" in site.log(name) for name in site.names))
        assert site.write() == (site.config == "cache")
        site.follow(*procedure, 1, 2)
        enlarge_disks(site)
        site.follow(*procedure, 3, 4)


@on("durable-3")
def test_accept_writes_while_all_disks_are_full(site):
    procedure = "procedures/full-disk.md", "Accept writes while all disks are full"
    site.shell("starling config set a:7000 appendfsync everysec")
    with site.losing_nothing():
        fill_disks(site, site.names)
        until("MISCONF", lambda: "MISCONF" in str(site.call("a", "SET", "large", "x" * 5000)))
        site.follow(*procedure, 1)
        until("a write", site.write)
        enlarge_disks(site)
        site.follow(*procedure, 3, 4)
    assert {info(site, name)["aof_enabled"] for name in site.names} == {"1"}


@on("durable-3", "cache-6")
def test_move_a_redis_cluster_in(blank_site):
    site, ports, procedure = blank_site, (6379, 6380, 6381), ("migration.md", "Move in")
    site.deploy()
    folder, old = site.add_host("old").folder, "REDISCLI_AUTH=secret redis-cli -h old"
    for port in ports:
        settings = f"port {port}\ncluster-enabled yes\ncluster-config-file {port}.nodes\nrequirepass secret\n"
        (folder / f"{port}.conf").write_text(settings)
        site.shell(f"ssh old redis-server {port}.conf --daemonize yes")
    until("Redis", lambda: all("PONG" in site.shell(f"{old} -p {port} PING || true") for port in ports))
    members = " ".join(f"{ADDRESSES['old']}:{port}" for port in ports)
    site.shell(f"OLD_PASSWORD=secret; {old} --cluster create {members} --cluster-yes")
    until("writes", lambda: all(site.shell(f"{old} -c SET {key} {key}") == "OK\n" for key in "abc"))
    site.follow(*procedure, 1, 2)
    site.follow(*procedure, 4, 5, typed="y\ny")
    assert site.call("b", "MGET", *"abc") == [*"abc"]
    assert site.write()
    assert "NOREPLICAS" in site.shell(f"{old} -c SET a 1")
