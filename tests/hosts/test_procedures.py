"""Follows docs/production.md and docs/procedures/ on the config files in deploy/."""

import json
import random
import re
import shlex

import pytest

from tests.apps.snippets import snippet
from tests.hosts import procedures
from tests.hosts.application import Application
from tests.hosts.procedures import STOP_AND_START
from tests.support import manual, releases
from tests.support.waiting import until

pytestmark = [pytest.mark.release, pytest.mark.timeout(900), pytest.mark.xdist_group("procedures")]


def on(*deployments):
    """Runs a test on each of these config files and numbers of hosts. Three hosts are unsharded."""
    return pytest.mark.parametrize("blank_site", deployments, indirect=True)


@pytest.fixture
def site(blank_site):
    blank_site.deploy()
    assert all(blank_site.write() for _ in range(10))
    return blank_site


@on("durable-3", "cache-6")
def test_clients_that_find_the_primaries_connect(site):
    code = snippet("Cluster client" if site.is_sharded else "Sentinel client", sharded=site.is_sharded)
    code = code.replace("PASSWORD", site.shell("cat password").strip()) + "print(client.get('greeting'))"
    assert site.shell(f'"$SITE_PYTHON" -c {shlex.quote(code)}') == "b'hello'\n"


@on("durable-3", "cache-6")
def test_clients_that_verify_host_names_connect_with_tls(site):
    flags = procedures.turn_on_tls(site)
    options = "ssl=True, ssl_ca_certs='ca.crt', ssl_certfile='node.crt', ssl_keyfile='node.key'"
    if not site.is_sharded:
        options += f", sentinel_kwargs=dict({options})"
    code = snippet("Cluster client" if site.is_sharded else "Sentinel client", sharded=site.is_sharded)
    code = re.sub(r"(= (RedisCluster|Sentinel)\(.*)\)", rf"\1, {options})", code)
    code = code.replace("PASSWORD", site.shell("cat password").strip())
    code += "print([client.incr(key) for key in 'abc'], client.get('greeting'))"
    assert site.shell(f'"$SITE_PYTHON" -c {shlex.quote(code)}') == "[1, 1, 1] b'hello'\n"
    site.shell(f"starling backup a:7000 copy {flags}; starling restore a:7000 copy --replace --yes {flags}")


@on("durable-3", "cache-6")
def test_undo_a_bad_deploy(site):
    with site.losing_nothing():
        procedures.undo_a_deploy(site)


@on("cache-6")
def test_undo_a_flush_and_a_mass_deletion(site):
    procedures.undo_a_flush_and_a_mass_deletion(site)
    assert not site.missing()


@on("durable-3")
def test_the_restricted_archiver_works_with_tls(site):
    flags = procedures.turn_on_tls(site)
    with procedures.archiving(site, flags):
        cli = f"redis-cli -h a {flags}"
        assert site.shell(f"{cli} DEL greeting") == "1\n"
        period = json.loads(site.shell("starling archive list archive --json"))["periods"][0]
        site.shell(f"starling restore a:7000 archive --at {period['from']} --match 'greet*' --yes {flags}")
        assert site.shell(f"{cli} GET greeting") == "hello\n"


@on("durable-3", "cache-6")
def test_restart_all_nodes(site):
    with site.losing_nothing():
        procedures.restart_all_nodes(site)


@on("durable-3", "cache-3", "cache-6", "durable-9")
def test_stop_and_start_the_whole_cluster_with_long_delays(site):
    """Each node stays away for long enough to be replaced, and the oldest files return first."""

    def stay_for_two_node_timeouts(name):
        start_s = int(site.info(name)["uptime_in_seconds"])
        until("the delay", lambda: int(site.info(name)["uptime_in_seconds"]) > start_s + 10, pause_s=1)

    (spare,) = procedures.add_spares(site, 1)
    site.shell("starling config set a:7000 cluster-replace-after-ms 1000")
    members = site.member_ids()
    site.follow(*STOP_AND_START, 1, 2)
    for name in site.names:
        site.follow(*STOP_AND_START, 3, hosts=name)
        if name != spare:
            stay_for_two_node_timeouts(spare)
    for name in (spare, *site.names[:-1]):
        site.follow(*STOP_AND_START, 5, hosts=name)
        stay_for_two_node_timeouts(name)
    site.follow(*STOP_AND_START, 6, 7)
    assert site.write()
    assert not site.missing()
    assert site.member_ids() == members
    assert "db0" not in site.info(spare)


@on("durable-3")
def test_starting_the_whole_cluster_waits_for_a_failed_replica(site):
    (condition,) = re.findall(r"until (starling .*?); do", manual.section(*STOP_AND_START))
    site.follow(*STOP_AND_START, 1, 2, 3)
    site.follow(*STOP_AND_START, 5, hosts="a b")
    until(
        "the check to pass",
        lambda: "node-failed" in site.shell("starling check a:7000"),
        despite=(AssertionError,),
    )
    assert site.shell(f"{condition} || echo waits").endswith("waits\n")
    site.follow(*STOP_AND_START, 5, 6, hosts="c")
    assert not site.missing()


@on("cache-3")
def test_stopping_the_whole_cluster_spares_nodes_that_cannot_save(site):
    site.follow(*STOP_AND_START, 1, 2)
    site.fill_disks(*site.names)
    with pytest.raises(AssertionError, match="has stopped"):
        site.follow(*STOP_AND_START, 3)
    assert all("db0" in site.info(name) for name in site.names)
    site.free_disks(*site.names)
    site.follow(*STOP_AND_START, 3, 4, 5, 6, 7)
    assert not site.missing()


@on("durable-3", "cache-6")
def test_upgrade_all_nodes_under_load(blank_site):
    site = blank_site
    site.deploy(releases.node_command())
    application = Application(site, random.Random(1))

    def write_json():
        """Writes through each node to each shard."""
        replies = {site.call(name, "JSON.SET", key, "$", "[1]")[0] for name in site.names for key in "abc"}
        assert replies == {"OK"}

    with application.working():
        procedures.upgrade_all_nodes(site, before_each=write_json)
    application.check()
    assert [site.call("b", "JSON.GET", key) for key in "abc"] == [["[1]"]] * 3


@on("durable-3")
def test_grow_in_place_and_return_to_one_shard(site):
    site.shell("for key in a b c; do redis-cli -h a -n 1 SET $key $key; done")
    with site.losing_nothing():
        site.follow("growing.md", "Add shards", 1)
        procedures.add_spares(site, 6)
        site.follow("growing.md", "Add shards", 3)
        assert [sum(db in site.info(name) for name in site.names) for db in ("db0", "db1")] == [3, 9]
        assert site.shell("redis-cli -h i -n 1 MGET a b c").split() == ["a", "b", "c"]
        site.follow("growing.md", "Return to one shard", 1)
    assert site.shell("redis-cli -h i -n 1 RENAME a b") == "OK\n"


@on("durable-3", "cache-6")
def test_replace_a_disk_and_then_every_disk(site):
    with site.losing_nothing():
        procedures.replace_a_disk(site)
        procedures.replace_every_disk(site)


@on("durable-3", "cache-3")
def test_replace_a_full_disk(site):
    site.fill_disks("b")
    procedures.replace_a_disk(site)
    assert not site.missing()


@pytest.mark.parametrize(
    ("blank_site", "state"), [("durable-3", "dead"), ("cache-6", "running")], indirect=["blank_site"]
)
def test_replace_a_machine(site, state):
    with site.losing_nothing():
        if state == "dead":
            site.destroy("c")
            site.wait_for_finding("node-failed")
        procedures.replace_a_machine(site)


@on("durable-3", "cache-6")
def test_change_the_schema_by_the_name_of_the_index_and_then_by_its_alias(site):
    searcher = Application(site, random.Random(1)).searcher(build_cpu_s=0.1)
    with searcher.searching():
        procedures.change_the_schema(site)
        procedures.change_the_schema(site)
    searcher.check()
    for request in re.findall(r"-h a (FT\..*)", (manual.DOCS / procedures.SCHEMA).read_text()):
        assert site.call("a", "ACL", "DRYRUN", "app", *request.split(), port=7000) == ["OK"]


@on("durable-3", "cache-6")
def test_rehearse_a_restore_and_then_restore_the_whole_cluster(site):
    site.shell("starling acl setuser a:7000 app on '>secret' +get")
    assert procedures.rehearse_a_restore(site) == len(site.acknowledged) + 1
    procedures.restore_the_whole_cluster(site)
    assert not site.missing()
    assert site.call("b", "AUTH", "app", "secret") == ["OK"]


@on("durable-3")
def test_promote_a_replica(site):
    procedures.promote_a_replica(site)
    assert site.write()
    assert not site.missing()


@on("durable-9", "cache-6")
def test_restore_one_shard(site):
    procedures.restore_one_shard(site)
    assert site.write()


@on("durable-3", "cache-3")
def test_free_the_space_of_full_disks(site):
    with site.losing_nothing():
        procedures.free_the_space(site)


@on("durable-3")
def test_accept_writes_while_all_disks_are_full(site):
    with site.losing_nothing():
        procedures.accept_writes_on_full_disks(site)


@on("durable-3", "cache-6")
def test_move_a_redis_cluster_in(blank_site):
    blank_site.deploy()
    procedures.move_a_redis_cluster_in(blank_site)
