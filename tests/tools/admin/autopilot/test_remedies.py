"""Follows the advice of `starling status` and `check` for sick nodes and for replicas that cannot sync."""

import pytest

from tests.cluster.node.lifecycle.durable import running
from tests.cluster.node.lifecycle.sickness import (
    COUNTER,
    ENDLESS,
    SETTINGS,
    await_replacement,
    fail_saves,
    repair,
)
from tests.cluster.node.replication.shard import AOF, TIMEOUT_MS, Shard
from tests.cluster.node.replication.unsharded import Unsharded
from tests.tools.admin.autopilot.addresses import at
from tests.tools.admin.autopilot.problems import status_of, with_yes

pytestmark = pytest.mark.slow

LIBRARY = "#!lua name=lib\nredis.register_function('spin', function() while true do end end)"


def remedy(starling, cluster, part):
    remedies = [each for problem in status_of(starling, cluster)["problems"] for each in problem["remedies"]]
    return next(each for each in remedies if part in each["action"] + each["command"])


def follow(starling, cluster, advice):
    program, *args = advice["command"].split()
    if program == "redis-cli":
        cluster.send(args[1], *args[4:])
    else:
        done = starling(cluster, with_yes(" ".join(args)))
        assert done.code == 0, done
    cluster.run(1500)


def assert_solved(starling, cluster):
    cluster.run(3 * TIMEOUT_MS)
    cluster.write()
    cluster.assert_nothing_lost()
    assert not status_of(starling, cluster)["problems"]
    assert starling(cluster, f"check {at(cluster.owner())}").code == 0


def needs_full_sync(shard):
    shard.replica.crash()
    shard.primary.call("CONFIG", "SET", "repl-backlog-size", "16384")
    for _ in range(3):
        shard.primary.call("SET", COUNTER, "x" * 100_000)
        shard.run(100)
    shard.replica.start()


def refuse_sync(host):
    host.call("CONFIG", "SET", "masterauth", "wrong")
    host.call("CLIENT", "KILL", "TYPE", "master")


@pytest.mark.parametrize("cause", ["masterauth", "may not replicate", "can reach", "full syncs failed"])
@pytest.mark.ci_cases(2)
def test_check_fails_until_a_replica_can_sync(starling, cause):
    shard = Shard()
    shard.write()
    if cause == "masterauth":
        refuse_sync(shard.replica)
    elif cause == "can reach":
        shard.network.cut([shard.primary.host], [shard.replica.host])
    elif cause == "may not replicate":
        shard.primary.call("ACL", "SETUSER", "default", "-psync")
    else:
        shard.primary.call("CONFIG", "SET", "repl-diskless-sync-delay", "2")
        shard.primary.disk.errors.fail("ENOMEM", ["fork_save", "fork_stream"])
        needs_full_sync(shard)
    shard.replica.call("CLIENT", "KILL", "TYPE", "master")
    shard.run(10_000)
    done = starling(shard, f"check {at(shard.hosts[1])}")
    (line,) = (each for each in done.out.splitlines() if each.startswith("[ERR]"))
    assert (done.code, at(shard.replica) in line, cause in line) == (1, True, True)
    shard.network.heal()
    repair(shard.primary)
    for problem in status_of(starling, shard)["problems"]:
        follow(starling, shard, {"command": problem["remedies"][0]["command"].replace(" USER ", " default ")})
    assert_solved(starling, shard)


def test_check_only_warns_of_a_replica_that_waits_for_its_sync(starling):
    shard = Shard()
    shard.write()
    shard.primary.call("CONFIG", "SET", "repl-diskless-sync-delay", "5")
    needs_full_sync(shard)
    shard.run(1500)
    assert "is under way" in starling(shard, f"check {at(shard.primary)}", code=0).out


@pytest.mark.parametrize("has_script", [False, True])
def test_a_takeover_by_a_demoted_primary_keeps_what_status_says(starling, has_script):
    shard = Shard(**SETTINGS)
    shard.write()
    refuse_sync(shard.primary)
    if has_script:
        shard.send(shard.primary.host, *ENDLESS)
        await_replacement(shard, shard.primary)
    else:
        starling(shard, f"failover {at(shard.replica)}", code=0)
    shard.primary.call("CONFIG", "SET", "cluster-replica-no-failover", "yes")
    shard.run(1000)
    shard.replica.crash()
    shard.run(4 * TIMEOUT_MS)
    advice = remedy(starling, shard, "--takeover")
    follow(starling, shard, advice)
    assert f"keeps the {shard.primary.call('DBSIZE')} key" in advice["may_lose"]
    assert ("partial writes" in advice["may_lose"]) == has_script
    assert shard.held_by(shard.primary) == shard.written


def test_a_takeover_by_an_empty_node_is_said_to_lose_everything(starling):
    shard = Shard()
    shard.write()
    shard.primary.crash()
    shard.restart(shard.replica)
    shard.run(4 * TIMEOUT_MS)
    assert "all keys of the shard" in remedy(starling, shard, "--takeover")["may_lose"]


@pytest.mark.parametrize("kind", [Unsharded, Shard])
@pytest.mark.parametrize("dead", [1, 2])
@pytest.mark.ci_cases(2)
def test_starting_the_named_nodes_ends_an_outage(starling, kind, dead):
    cluster = kind(cluster_replica_no_failover="yes", **AOF)
    cluster.write()
    hosts = [cluster.primary, *(each for each in cluster.hosts if each is not cluster.primary)][:dead]
    for host in hosts:
        host.crash()
    cluster.run(4 * TIMEOUT_MS)
    action = remedy(starling, cluster, "Start")["action"]
    for host in cluster.hosts:
        if at(host) in action:
            host.start()
    assert_solved(starling, cluster)


@pytest.mark.parametrize("kind", [Unsharded, Shard])
@pytest.mark.parametrize(
    ("script", "command"),
    [
        (("EVAL", "while true do end", "0"), "SCRIPT KILL"),
        (("FCALL", "spin", "0"), "FUNCTION KILL"),
        (ENDLESS, "SHUTDOWN NOSAVE"),
    ],
)
@pytest.mark.ci_cases(3)
def test_a_busy_node_is_checked_and_its_script_ends_as_advised(starling, kind, script, command):
    cluster = kind(cluster_sick_failover="no", busy_reply_threshold="50")
    cluster.write()
    cluster.primary.call("FUNCTION", "LOAD", LIBRARY)
    cluster.send(cluster.primary.host, *script)
    cluster.run(100)
    for entry in (cluster.primary, cluster.replica):
        checked, shown = (starling(cluster, f"{name} {at(entry)}") for name in ("check", "status"))
        assert (checked.code, "All 16384 slots covered" in checked.out, shown.code) == (1, True, 0)
        assert ["KILL" in each.out for each in (checked, shown)] == ["KILL" in command] * 2
    follow(starling, cluster, remedy(starling, cluster, command))
    if not cluster.primary.world.alive:
        cluster.primary.start()
    assert_solved(starling, cluster)
    assert cluster.owner().call("GET", COUNTER) is None


@pytest.mark.parametrize("kind", [Unsharded, Shard])
@pytest.mark.parametrize("fault", ["save", "full", "hanging-fsync"])
@pytest.mark.parametrize("part", ["Hand over", "Repair", "without the disk"])
@pytest.mark.ci_cases(6)
def test_each_remedy_for_a_disk_brings_writes_back(starling, kind, fault, part):
    cluster = kind(cluster_sick_failover="no", appendonly="no" if fault == "save" else "yes")
    cluster.run(2000)
    hosts = [cluster.primary] if part == "Hand over" else [cluster.primary, *cluster.replicas]
    if fault == "save":
        fail_saves(cluster, *hosts)
    else:
        for host in hosts:
            host.disk.fault = fault
        cluster.send(cluster.primary.host, "INCR", COUNTER)
    cluster.until(lambda: all(host.node.server.sickness for host in hosts), 10_000)
    advice = remedy(starling, cluster, part)
    for host in hosts if part == "Repair" else ():
        repair(host)
    if advice["command"]:
        follow(starling, cluster, advice)
    cluster.run(2000)
    cluster.write()
    still_hangs = cluster.owner().disk.fault == "hanging-fsync"
    assert still_hangs or not status_of(starling, cluster)["problems"]


def test_first_aid_brings_writes_back_while_all_disks_hang_with_the_defaults(starling):
    cluster = running()
    for host in cluster.hosts:
        host.disk.fault = "hanging-fsync"
    cluster.send(cluster.primary.host, "INCR", COUNTER)
    cluster.until(lambda: cluster.primary.node.server.sickness, 10_000)
    follow(starling, cluster, remedy(starling, cluster, "without the disk"))
    cluster.write()
    assert cluster.owner().disk.fault == "hanging-fsync"


def test_one_sick_replica_is_no_reason_to_run_without_the_disks(starling):
    cluster = running()
    cluster.replica.disk.fault = "hanging-fsync"
    cluster.write()
    cluster.until(lambda: cluster.replica.node.server.sickness, 10_000)
    shown = starling(cluster, f"status {at(cluster.primary)}").out
    assert "Repair its disk" in shown
    assert "without the disk" not in shown


def test_resuming_the_named_replica_ends_an_outage(starling):
    shard = Shard(cluster_write_acks="1")
    shard.write()
    shard.replica.world.pause()
    shard.primary.crash()
    shard.run(4 * TIMEOUT_MS)
    assert at(shard.replica) in remedy(starling, shard, "Resume")["action"]
    shard.replica.world.resume()
    shard.until(lambda: shard.replica.node.core.me.owned, 10_000)
    shard.run(3 * TIMEOUT_MS)
    assert f"Start {at(shard.primary)} again" in starling(shard, f"status {at(shard.replica)}").out
    shard.primary.start()
    assert_solved(starling, shard)


@pytest.mark.parametrize("kind", [Unsharded, Shard])
def test_protected_mode_is_lifted_as_advised(starling, kind):
    cluster = kind()
    # Protected mode spares established connections, as it does local ones.
    local = [cluster.client(host.host) for host in cluster.hosts]
    assert [each.call("PING") for each in local] == [b"PONG"] * len(local)
    cluster.primary.node.options.protected_mode = True  # As its files would; a command is refused.
    cluster.replica.call("CLIENT", "KILL", "TYPE", "master")
    cluster.run(1500)
    assert "protected mode" in starling(cluster, f"check {at(cluster.replica)}", code=1).out
    (problem,) = status_of(starling, cluster, cluster.replica)["problems"]
    command = problem["remedies"][0]["command"]
    assert command.startswith("redis-cli -p PORT ")
    for client in local:
        assert client.call(*command.split()[3:]) == b"OK"
    cluster.settle()
    starling(cluster, f"check {at(cluster.replica)} --password PASSWORD", code=0)


def test_adding_replicas_ends_the_warnings_about_write_acks(starling):
    shard = Shard(cluster_write_acks="1")
    shard.write()
    shard.primary.crash()
    shard.run(4 * TIMEOUT_MS)
    for code in ("too-few-replicas", "no-extra-replica", None):
        findings = status_of(starling, shard, shard.replica)["findings"]
        found = [each for each in findings if shard.replica.node_id in each["nodes"]]
        assert [each["code"] for each in found] == [code] * bool(code)
        if code:
            command = next(
                each["command"] for each in found[0]["remedies"] if shard.replica.node_id in each["command"]
            )
            follow(starling, shard, {"command": command.replace("NEW-HOST:PORT", at(shard.add_host()))})
            shard.write()


@pytest.mark.parametrize("role", ["primary", "replica"])
def test_adding_a_node_to_a_self_managing_cluster_brings_writes_back(starling, role):
    cluster = Unsharded(cluster_write_acks="2", cluster_replace_after_ms="60000")
    cluster.write()
    getattr(cluster, role).crash()
    cluster.send(cluster.primary.host, "INCR", COUNTER)
    cluster.run(4 * TIMEOUT_MS)
    assert remedy(starling, cluster, "Start a new node")
    cluster.add_host()
    cluster.until(lambda: not cluster.owner().node.server.lacks_in_sync_replicas, 10_000)
    cluster.write()


@pytest.mark.parametrize("kind", [Unsharded, Shard])
def test_check_reports_a_loading_primary(starling, kind):
    cluster = kind()
    node = cluster.primary.node
    node.persistence.loading.begin(iter([False]), node.persistence.rdb, lambda _: None)
    done = starling(cluster, f"check {at(cluster.replica)}")
    (line,) = (each for each in done.out.splitlines() if each.startswith("[ERR]"))
    assert (done.code, at(cluster.primary) in line, "is loading" in line, done.err) == (1, True, True, "")
