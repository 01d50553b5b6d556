"""Stages each answer of `status --can-stop`, follows its remedy, and stops the node after the yes."""

import json

import pytest

from starling.cluster.server.memory_accounting import Allocated
from tests.cluster.node.autopilot.managed import KEYS, Managed
from tests.cluster.node.autopilot.stability import stable
from tests.cluster.node.lifecycle.sickness import fail_saves, repair
from tests.cluster.node.replication.shard import KEY, TIMEOUT_MS, Shard
from tests.cluster.node.shared.configured import CONF, Configured
from tests.cluster.node.simulated import Cluster, config_set, formed_cluster, hold_children, is_error
from tests.support.managed import SEEDS, spare_of, wait_stable
from tests.tools.admin.autopilot.addresses import at

pytestmark = pytest.mark.slow

HANDS_OVER = {"shutdown_on_sigterm": "failover"}
ACKS = {"cluster_write_acks": "1", **HANDS_OVER}
WAIT = "--wait --timeout 60"


class Operator:
    def __init__(self, starling, cluster):
        self._starling, self._cluster = starling, cluster

    def ask(self, host, flags="", via=None):
        """Returns the findings by code. The exit code must match them."""
        entry = via or (host if host.world.alive else self._cluster.alive()[0])
        done = self._starling(self._cluster, f"status {at(entry)} --can-stop {at(host)} --json {flags}")
        assert done.out, done
        self.answer = json.loads(done.out)
        is_yes = all(each["severity"] == "warning" for each in self.answer["findings"])
        assert (done.code, self.answer["can_stop"]) == (0 if is_yes else 3, is_yes)
        return {each["code"]: each for each in self.answer["findings"]}

    def never(self, host, code):
        began_ms = self._cluster.simulation.now_ms
        finding = self.ask(host, WAIT)[code]
        assert self.answer["needs_operator"]
        assert self._cluster.simulation.now_ms - began_ms < 500
        return finding

    def not_now(self, host, code, text="", **options):
        finding = self.ask(host, **options)[code]
        assert text in finding["text"]
        assert (self.answer["can_stop"], self.answer["needs_operator"]) == (False, False)
        return finding

    def follow(self, finding):
        command = next(each["command"] for each in finding["remedies"] if each["command"])
        if "NEW-HOST:PORT" in command:
            command = command.replace("NEW-HOST:PORT", at(self._cluster.add_host()))
        program, *args = command.split()
        if program == "redis-cli":
            assert self._cluster.client(args[1]).call(*args[4:]) == b"OK"
        else:
            self._starling(self._cluster, " ".join(args), code=0)

    def stop(self, host, *warnings, via=None):
        """Waits for a yes, and stops the node as SIGTERM would."""
        assert [*self.ask(host, WAIT, via)] == [*warnings], self.answer
        modes = host.node.options.shutdown_on_sigterm.replace("default", "").split()
        self._cluster.send(host.host, "SHUTDOWN", *modes)
        self._cluster.until(lambda: not host.world.alive, 20_000)

    def stop_for_good(self, host, *warnings):
        self.stop(host, *warnings)
        self._cluster.run(3 * TIMEOUT_MS)
        if isinstance(self._cluster, Shard):
            self._cluster.write()
            assert self._cluster.held_by(self._cluster.owner()) == self._cluster.written
        for key in "abc":  # Each is on another of three shards.
            self._cluster.set(key, "written")


@pytest.fixture
def operate(starling):
    def begin(cluster):
        if isinstance(cluster, Shard):
            cluster.write()
        cluster.run(1200)
        return cluster, Operator(starling, cluster)

    return begin


def new_disk(host):
    host.crash()
    host.restore_directory({})
    host.start()


def managed(count=6, replicas=1, **settings):
    shape = {"cluster_shards": "3", "cluster_replicas": str(replicas), "cluster_seeds": SEEDS}
    timing = {"cluster_node_timeout": "3000", "cluster_settle_ms": "500", "repl_diskless_sync_delay": "0"}
    cluster = Cluster(1, count, **shape | timing | HANDS_OVER | settings)
    wait_stable(cluster)
    return cluster


def pair_in(cluster):
    replica = next(each for each in cluster.hosts if each.core.me.is_replica)
    return next(each for each in cluster.hosts if each.node_id == replica.core.me.primary_id), replica


def test_a_primary_cannot_stop_while_its_only_replica_is_empty(operate):
    cluster, operator = operate(managed())
    for key in KEYS:
        cluster.set(key, key)
    primary, replica = pair_in(cluster)
    config_set([primary], "repl-diskless-sync-delay", "10")
    new_disk(replica)
    operator.not_now(primary, "stop-no-successor", "does not answer")
    cluster.until(lambda: replica.core.me.is_replica, 10_000)
    cluster.run(1000)
    operator.not_now(primary, "stop-no-successor", "sync")
    assert operator.ask(replica) == {}
    assert (operator.answer["node"], len(primary.core.peers)) == (replica.node_id, 7)
    operator.stop_for_good(primary)
    Managed.assert_keys_kept(cluster)


def test_no_voter_can_stop_until_the_node_with_the_new_disk_votes(operate, monkeypatch):
    cluster, operator = operate(stable(**HANDS_OVER))
    new, other = cluster.replicas
    with monkeypatch.context() as patch:
        patch.setattr(
            "starling.cluster.core.failover.voter_lists.wanted.WantedVoters.ids",
            lambda self: self._voters.ids,
        )
        new_disk(new)
        cluster.until(lambda: new.node_id in cluster.primary.core.agreed_in_sync, 30_000)
        for host in (cluster.primary, other):
            operator.not_now(host, "stop-no-majority", f"{at(new)} does not vote yet")
    operator.stop_for_good(cluster.primary)


@pytest.mark.ci_cases(2)
@pytest.mark.parametrize("shape", ["unsharded", "sharded", "write-acks"])
def test_all_disks_are_replaced_by_asking_the_node_that_was_just_wiped(operate, shape):
    shapes = {
        "unsharded": lambda: stable(**HANDS_OVER),
        "sharded": managed,
        "write-acks": lambda: managed(9, 2, **ACKS),
    }
    cluster, operator = operate(shapes[shape]())
    for key in KEYS:
        cluster.set(key, key)
    for index, host in enumerate(cluster.hosts):
        operator.stop(host, via=cluster.hosts[index - 1])
        new_disk(host)
    cluster.run(3 * TIMEOUT_MS)
    Managed.assert_keys_kept(cluster)


def test_a_node_that_has_not_joined_gives_no_yes(operate):
    cluster, operator = operate(stable(**HANDS_OVER))
    cluster.isolate(cluster.replica)
    new_disk(cluster.replica)
    for host in cluster.hosts:
        operator.not_now(host, "stop-no-cluster", via=cluster.replica)
    cluster.network.heal()
    operator.stop_for_good(cluster.replica)


def test_a_member_that_has_just_died_counts(operate):
    shard, operator = operate(Shard(**HANDS_OVER))
    dead = shard.hosts[1]
    dead.crash()
    operator.not_now(shard.primary, "stop-no-majority", f"{at(dead)} does not answer")
    operator.not_now(dead, "stop-shard-unwritable")
    assert operator.ask(dead, WAIT) == {}
    operator.stop_for_good(shard.primary)


def test_a_successor_must_reach_the_voters_directly(operate):
    shard, operator = operate(Shard(**ACKS, replicas=2))
    shard.network.cut([each.host for each in shard.replicas], [shard.hosts[1].host])
    shard.run(2 * TIMEOUT_MS)
    operator.not_now(shard.primary, "stop-no-majority", f"cannot reach {at(shard.hosts[1])}")
    shard.network.heal()
    operator.stop_for_good(shard.primary)


@pytest.mark.parametrize("is_managed", [False, True])
def test_a_primary_without_a_replica_can_never_stop(operate, is_managed):
    cluster, operator = operate(managed(6, 0) if is_managed else formed_cluster(3, primaries=3, **HANDS_OVER))
    cluster.set(KEY, "kept")
    primary = Shard.owner(cluster)
    finding = operator.never(primary, "stop-only-copy")
    assert "its 1 key may be lost" in finding["text"]
    operator.follow(finding)
    operator.stop_for_good(primary)
    assert cluster.get(KEY) == b"kept"


@pytest.mark.parametrize("setting", ["replica-priority 0", "cluster-replica-no-failover yes"])
def test_a_replica_that_may_not_fail_over_is_no_successor(operate, setting):
    shard, operator = operate(stable(**HANDS_OVER))
    config_set(shard.replicas, *setting.split())
    operator.follow(operator.never(shard.primary, "stop-failover-off"))
    operator.stop_for_good(shard.primary)


def test_the_data_must_fit_into_the_successor_and_the_primary(operate):
    shard, operator = operate(Shard(**HANDS_OVER))
    for host in (shard.primary, shard.replica):
        host.world.allocated = lambda force=False: Allocated(0, 1 << 30)
    config_set([shard.primary], "maxmemory", "1")
    shard.run(200)
    assert is_error(shard.primary.call("RPUSH", KEY, "more"), b"OOM")
    shard.run(200)
    operator.not_now(shard.replica, "stop-shard-unwritable", "maxmemory")
    config_set([shard.primary], "maxmemory", "0")
    config_set([shard.replica], "maxmemory", "1", "maxmemory-policy", "allkeys-lru")
    operator.follow(operator.not_now(shard.primary, "stop-successor-too-small"))
    operator.stop_for_good(shard.primary)


def test_unassigned_slots_end_the_wait(operate):
    shard, operator = operate(Shard(**HANDS_OVER))
    for host in shard.hosts:
        host.call("CLUSTER", "DELSLOTS", "1")
    operator.follow(operator.never(shard.replica, "slots-unassigned"))
    operator.stop_for_good(shard.replica)


def test_a_sick_replica_is_no_successor(operate):
    shard, operator = operate(Shard(**HANDS_OVER))
    fail_saves(shard, shard.replica)
    shard.run(1000)
    operator.not_now(shard.primary, "stop-no-successor", "is sick")
    assert [*operator.ask(shard.replica)] == ["stop-disk-failing"]
    assert operator.answer["can_stop"]
    repair(shard.replica)
    shard.replica.call("BGSAVE")
    operator.stop_for_good(shard.primary)


def test_a_replica_whose_link_has_gone_silent_is_no_successor(operate):
    shard, operator = operate(Shard(**HANDS_OVER))
    shard.network.cut([shard.primary.host], [shard.replica.host])
    shard.write()
    shard.run(3000)
    operator.not_now(shard.primary, "stop-no-successor", "is not in sync")
    shard.network.heal()
    operator.stop_for_good(shard.primary)


@pytest.mark.parametrize("shards", [1, 2])
def test_one_or_two_shards_need_a_hand_over_without_write_acks(operate, shards):
    shard, operator = operate(Shard(shards, 2, cluster_write_acks="1"))
    assert operator.ask(shard.replica) == {}
    operator.follow(operator.never(shard.primary, "stop-too-few-voters"))
    operator.follow(operator.never(shard.primary, "stop-needs-handover"))
    operator.stop_for_good(shard.primary)


def test_neither_of_two_unsharded_voters_can_stop(operate):
    cluster, operator = operate(stable(cluster_replicas="1", cluster_write_acks="0", **HANDS_OVER))
    operator.never(cluster.replica, "stop-too-few-voters")
    operator.follow(operator.never(cluster.primary, "stop-too-few-voters"))
    operator.stop_for_good(cluster.primary)


def test_any_member_of_two_shards_can_stop_but_no_second_voter(operate):
    cluster, operator = operate(managed(4, cluster_shards="2", cluster_write_acks="0"))
    for host in cluster.hosts:
        assert operator.ask(host, WAIT) == {}
    voters = [each for each in cluster.hosts if each.node.core.me.node_id in each.node.core.voters.ids]
    home, other = (
        next(
            each
            for each in voters
            if bool(each.node.core.me.owned & 1) is is_home and each.node.core.me.owned
        )
        for is_home in (True, False)
    )
    operator.stop_for_good(home)
    operator.not_now(other, "stop-no-majority", "1 of 3 voters would be left")


def test_a_stop_without_a_hand_over_costs_an_election_or_the_last_writes(operate):
    shard, operator = operate(Shard(replicas=2))
    operator.stop_for_good(shard.primary, "stop-waits-for-election")
    shard.primary.start()
    shard.settle()
    warning = operator.ask(shard.owner())["stop-waits-for-election"]
    config_set([shard.owner()], "shutdown-timeout", "0")
    assert "last writes would be lost" in operator.never(shard.owner(), "stop-needs-handover")["text"]
    operator.follow(warning)
    operator.stop_for_good(shard.owner())


@pytest.mark.parametrize("directive", ["cluster_write_acks", "min_replicas_to_write"])
def test_writes_need_their_replicas_after_the_stop(operate, directive):
    shard, operator = operate(Shard(**HANDS_OVER, **{directive: "1"}))
    assert directive.replace("_", "-") in operator.never(shard.replica, "stop-too-few-replicas")["text"]
    operator.follow(operator.never(shard.primary, "stop-too-few-replicas"))
    operator.stop(shard.primary)
    operator.not_now(shard.owner(), "stop-replicas-not-ready")
    shard.primary.start()
    operator.stop_for_good(shard.owner())


@pytest.mark.parametrize("role", [0, 1], ids=["primary", "replica"])
@pytest.mark.ci_cases(1)
def test_a_spare_restores_writes_only_under_a_running_autopilot(starling, operate, role):
    cluster, operator = operate(managed(7, **ACKS))
    host = pair_in(cluster)[role]
    starling(cluster, f"pause {at(host)}", code=0)
    operator.follow(operator.never(host, "stop-too-few-replicas"))
    operator.stop_for_good(host, "stop-waits-for-spare")
    warning = operator.answer["findings"][0]
    host.start()
    for _ in range(2):
        cluster.add_host()
    cluster.run(TIMEOUT_MS)
    operator.follow(warning)
    starling(cluster, f"status {at(host)} {WAIT}", code=0)
    assert operator.ask(host) == {}


def test_a_spare_that_could_not_log_in_does_not_count(operate):
    cluster, operator = operate(managed(7, **ACKS))
    host, spare = pair_in(cluster)[1], spare_of(cluster)
    spare.call("CONFIG", "SET", "masterauth", "wrong")
    operator.not_now(host, "stop-replicas-not-ready", "masterauth")
    spare.call("CONFIG", "SET", "masterauth", "")
    operator.stop_for_good(host, "stop-waits-for-spare")


def test_a_spare_with_keys_cannot_stop(operate):
    shard, operator = operate(Shard(**HANDS_OVER))
    shard.primary.call("SAVE")
    spare = shard.add_host()
    shard.primary.call("CLUSTER", "MEET", spare.host, str(spare.port))
    shard.run(TIMEOUT_MS)
    spare.call("CLUSTER", "SETSLOT", "0", "IMPORTING", shard.primary.node_id)
    client = shard.client(spare.host)
    assert [client.call("ASKING"), client.call("SET", KEY + "2", "stray")] == [b"OK"] * 2
    spare.call("CLUSTER", "SETSLOT", "0", "STABLE")
    operator.follow(operator.not_now(spare, "stop-holds-keys", "has 1 key"))
    operator.stop_for_good(spare)


def test_open_slots_keep_both_shards_from_stopping(operate):
    shard, operator = operate(Shard(**HANDS_OVER))
    shard.hosts[1].call("CLUSTER", "SETSLOT", "1", "IMPORTING", shard.primary.node_id)
    assert operator.ask(shard.hosts[2]) == {}
    operator.not_now(shard.hosts[1], "stop-during-change", "open slots")
    operator.follow(operator.not_now(shard.primary, "stop-during-change", "open slots"))
    operator.stop_for_good(shard.primary)


def test_an_atomic_migration_and_its_step_are_waited_for(operate):
    cluster, operator = operate(Managed(2, cluster_write_acks="0", **HANDS_OVER))
    for key in KEYS:
        cluster.set(f"{{{key}}}large", "x" * 50_000)
    cluster.configure("cluster-slot-migration-max-bandwidth", "50000")
    cluster.scale(4)
    cluster.until(lambda: any(each.core.slot_map.own_migrations for each in cluster.hosts[:3]), 30_000)
    source = next(each for each in cluster.hosts[:3] if each.core.slot_map.own_migrations)
    operator.not_now(source, "stop-during-change", "slot migration")
    assert "The autopilot is at work" in str(operator.answer)
    operator.stop(source)
    cluster.run(3 * TIMEOUT_MS)
    cluster.assert_keys_kept()


def test_an_import_is_waited_for(operate):
    cluster, operator = operate(stable(**HANDS_OVER))
    cluster.primary.call("FLUSHALL")
    cluster.primary.call("CLUSTER", "IMPORT", "START")
    operator.not_now(cluster.primary, "stop-shard-unwritable", "starling import")
    cluster.primary.call("CLUSTER", "IMPORT", "END", "FORCE")
    operator.stop(cluster.primary)


def test_a_node_that_is_shutting_down_is_not_counted_on(operate):
    shard, operator = operate(Shard(**HANDS_OVER))
    shard.send(shard.primary.host, "SHUTDOWN", "FAILOVER")
    shard.until(lambda: shard.primary.core.me.is_replica, 5000)
    shard.run(200)
    operator.not_now(shard.replica, "stop-no-successor", "is shutting down")
    operator.not_now(shard.primary, "stop-during-change", "already shutting down")


def test_a_node_that_would_refuse_to_exit_is_waited_for(operate):
    shard, operator = operate(Shard(**HANDS_OVER))
    release = hold_children(shard.replica)
    config_set([shard.replica], "appendonly", "yes")
    operator.not_now(shard.replica, "stop-during-change", "AOF")
    assert is_error(shard.replica.call("SHUTDOWN"), b"ERR")
    release()
    operator.stop_for_good(shard.replica)


def test_a_user_who_may_not_read_a_fact_gets_a_no(operate):
    shard, operator = operate(Shard(**HANDS_OVER))

    def ask_with(*rules):
        for host in shard.hosts:
            host.call("ACL", "SETUSER", "ops", "reset", "on", ">secret", *rules)
        return operator.ask(shard.primary, "--user ops --password secret --wait")

    for command in ("info", "config|get", "cluster|info", "cluster|nodes"):
        finding = ask_with("+@all", f"-{command}")["stop-not-permitted"]
    assert ask_with(*finding["remedies"][0]["action"].split("`")[1].split()) == {}


def test_arguments_output_and_exit_codes(starling, operate):
    shard, _ = operate(Shard(**HANDS_OVER))
    primary = shard.primary
    ask, title = f"status {at(shard.hosts[1])} --can-stop", f"{at(primary)} ({primary.node_id[:8]})"
    assert starling(shard, f"{ask} {primary.node_id}", code=0).out == f"[OK] {title} can stop\n"
    for name in ("10.0.0.99:7000", "''", "'' --wait"):
        assert "matches no node" in starling(shard, f"{ask} {name}", code=1).err
    assert "mutually exclusive" in starling(shard, f"{ask} {at(primary)} --check", code=1).err
    shard.replica.crash()
    done = starling(shard, f"{ask} {at(primary)} --wait --timeout 2", code=3)
    assert "timed out after 2 s" in done.err
    assert done.out.endswith(f"[ERR] {title} cannot stop now\n")
    for flags in ("", "--wait --timeout 2"):
        starling(shard, f"status {at(shard.replica)} --can-stop {at(primary)} {flags}", code=1)

    def lose_the_entry_node():
        shard.run(1000)
        shard.hosts[1].crash()
        shard.replica.start()

    starling(shard, f"{ask} {at(primary)} {WAIT}", lose_the_entry_node, code=0)


def test_status_waits_for_a_member_that_has_just_died(starling):
    cluster = managed(cluster_node_timeout="15000")
    primary, replica = pair_in(cluster)
    replica.crash()
    assert at(replica) in starling(cluster, f"status {at(primary)} --wait --timeout 0.3", code=1).err
    starling(cluster, f"status {at(primary)} {WAIT}", replica.start, code=0)


def test_a_yes_warns_of_a_user_that_the_successor_lacks(operate):
    shard, operator = operate(Shard(**HANDS_OVER))
    shard.primary.call("ACL", "SETUSER", "app", "on", ">secret")
    assert operator.ask(shard.primary)["stop-users-differ"]["text"].endswith(": app")
    assert operator.answer["can_stop"]
    shard.replica.call("ACL", "SETUSER", "app", "on", ">secret")
    assert operator.ask(shard.primary) == {}


def test_a_yes_warns_of_files_with_which_the_node_would_not_start(operate):
    cluster, operator = operate(Configured(**HANDS_OVER))
    broken, other = (each for each in cluster.hosts if each is not cluster.owner())
    cluster.edit("replica-priority ", "high", CONF, [broken])
    assert [*operator.ask(broken, WAIT)] == ["stop-files-unreadable"]
    assert operator.answer["can_stop"]
    assert operator.ask(other) == {}
    cluster.edit("replica-priority ", None, CONF, [broken])
    assert operator.ask(broken) == {}


def test_a_yes_warns_of_a_failed_save_that_stops_no_writes(operate):
    shard, operator = operate(Shard(stop_writes_on_bgsave_error="no", **HANDS_OVER))
    config_set(shard.hosts, "save", "3600 1")
    for host in (shard.replica, shard.primary):
        host.disk.errors.fail("ENOSPC", ["child"])
        host.call("BGSAVE")
        shard.run(500)
        assert "disk seems full" in operator.ask(host)["stop-disk-failing"]["text"]
        assert operator.answer["can_stop"]
        repair(host)
        host.call("SAVE")
        assert operator.ask(host) == {}


def test_a_yes_warns_of_a_full_disk_before_any_save_has_failed(operate):
    cluster, operator = operate(Configured(**HANDS_OVER))
    for host in cluster.hosts:
        host.disk.fault = "full"
        assert "0 bytes free" in operator.ask(host)["stop-disk-failing"]["text"]
        host.disk.fault = None
        assert operator.ask(host) == {}


def test_a_changing_key_count_does_not_repeat_the_progress_line(starling, operate):
    shard, _ = operate(Shard(**HANDS_OVER))
    shard.replica.crash()
    shard.run(3 * TIMEOUT_MS)

    def add_keys():
        for index in range(8):
            assert shard.primary.call("SET", f"{KEY}{index}", "x") == b"OK"
            shard.run(400)

    node = at(shard.primary)
    done = starling(shard, f"status {node} --can-stop {node} --wait --timeout 4", add_keys, code=3)
    assert (done.out + done.err).count(" s  No replica can take over") == 1
