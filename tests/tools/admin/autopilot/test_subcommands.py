"""Runs `starling status`, `scale`, `drain`, `pause` and `resume` against simulated nodes."""

from __future__ import annotations

import json
import re
from unittest.mock import Mock

import pytest

from starling.tools.cli import main
from starling.tools.lib.autopilot.control import Control
from starling.tools.sim.nodes.cluster import PORT, SimCluster
from tests.support.managed import blank_nodes, coordinator_of, core_of, id_of, spare_of, stable_cluster
from tests.tools.admin.autopilot.addresses import FIRST, at

pytestmark = pytest.mark.slow


def test_status_explains_a_wait_before_founding_and_can_wait_for_it(starling) -> None:
    cluster = blank_nodes(4, replicas=1, availability_zone="eu-1a")
    timed_out = starling(cluster, f"status {FIRST} --wait --timeout 5", code=1)
    assert "timed out after 5 s" in timed_out.err
    assert "needs 2 more nodes" in timed_out.err
    early = starling(cluster, f"status {FIRST}", code=0)
    assert all(
        text in early.out for text in ("founding", "needs 2 more nodes", "3 shards with 1 replica", FIRST)
    )
    for _ in range(3):
        cluster.add_host()
    starling(cluster, f"status {FIRST} --wait", code=0)
    cluster.until(lambda: all(len(core_of(host).peers) == 7 for host in cluster.hosts), 20_000)
    done = starling(cluster, f"status {at(spare_of(cluster))} --wait")
    assert "3 shards, 3 replicas, 1 spare (7 nodes)" in done.out
    assert "Coordinator: " + at(coordinator_of(cluster)) in done.out


def test_status_of_an_unmanaged_cluster_lists_its_zones(starling) -> None:
    cluster = SimCluster(1, 3, availability_zone="eu-1a")
    cluster.form(3)
    shown = starling(cluster, f"status {FIRST}")
    assert (shown.code, shown.out.count("eu-1a")) == (0, 3)
    for line in (f"status {FIRST} --wait", f"scale {FIRST} --shards 4 --timeout 1000", f"pause {FIRST}"):
        assert "set cluster-shards" in starling(cluster, line, code=1).err


def test_without_a_majority_status_works_and_a_change_times_out(starling) -> None:
    cluster = stable_cluster(3)
    for host in cluster.hosts[1:]:
        host.crash()
    refused = starling(cluster, f"scale {FIRST} --shards 4 --timeout 20", code=1)
    assert "waiting for the change to be agreed" in refused.err
    shown = starling(cluster, f"status {FIRST}")
    assert all(text in shown.out for text in ("no coordinator", "cluster_state:fail", "PFAIL"))


def test_scale_waits_through_the_death_of_the_coordinator_that_it_talks_to(starling) -> None:
    cluster = stable_cluster(9, replicas=1, cluster_replace_after_ms="1000")
    coordinator = coordinator_of(cluster)

    def kill() -> None:
        cluster.until(lambda: core_of(coordinator).autopilot.state == "working", 20_000)
        coordinator.crash()

    done = starling(cluster, f"scale {at(coordinator)} --shards 4 --wait --json", kill, code=0)
    status = json.loads(done.out)
    assert (status["state"], status["shards"]) == ("stable", 4)
    assert status["shape"] == {"shards": 4, "replicas": 1, "nodes": 0}
    assert "working: " in done.err


def test_wait_drained_returns_when_the_high_ordinals_are_empty(starling) -> None:
    cluster = stable_cluster(4, cluster_shards="4")
    for ordinal, host in enumerate(cluster.hosts):
        host.call("CONFIG", "SET", "cluster-ordinal", str(ordinal))
    cluster.until(
        lambda: all(each.ordinal >= 0 for each in core_of(coordinator_of(cluster)).autopilot.members()), 5000
    )
    starling(cluster, f"scale {FIRST} --shards 3 --nodes 3 --wait-drained", code=0)
    assert not core_of(cluster.hosts[3]).me.owned
    assert "--nodes 0 lifts it" in starling(cluster, f"scale {FIRST} --shards 4").err
    assert "stays drained" in starling(cluster, f"drain {FIRST} 10.0.0.4 --undo").err
    starling(cluster, f"scale {FIRST} --shards 6 --nodes 6 --wait-drained --timeout 10", code=0)


def test_drain_waits_until_the_node_is_empty_and_can_be_undone(starling) -> None:
    cluster = stable_cluster(4)
    leaving = coordinator_of(cluster)
    for _ in range(2):
        starling(cluster, f"drain {at(leaving)} {id_of(leaving)[:6]}", code=0)
        assert not core_of(leaving).me.owned
    assert "1 drained" in starling(cluster, f"status {FIRST} --wait").out
    starling(cluster, f"drain {FIRST} {at(leaving)} --undo", code=0)
    assert "1 spare" in starling(cluster, f"status {FIRST} --wait").out
    assert "matches no node" in starling(cluster, f"drain {FIRST} 10.0.0.9:{PORT}").err


def test_a_paused_cluster_accepts_a_shape_but_waits_for_resume(starling) -> None:
    cluster = stable_cluster(4)
    starling(cluster, f"pause {FIRST}", code=0)
    assert "paused" in starling(cluster, f"scale {FIRST} --shards 4").out
    assert "starling resume" in starling(cluster, f"status {FIRST} --wait --timeout 3").err
    starling(cluster, f"resume {FIRST}", code=0)
    assert "4 shards, 0 replicas, 0 spares" in starling(cluster, f"status {FIRST} --wait").out


def test_a_refusal_ends_the_command_at_once(starling) -> None:
    cluster = stable_cluster(3)
    assert "needs 2 more nodes" in starling(cluster, f"scale {FIRST} --shards 5").out
    for options, reason in (("--shards 0", "must be from 1"), ("--shards 5 --nodes 4", "5 nodes")):
        assert reason in starling(cluster, f"scale {FIRST} {options} --wait --timeout 1000", code=1).err


def test_a_wrong_address_fails_at_once_unless_there_is_a_timeout(starling) -> None:
    cluster = SimCluster(1, 0)
    assert starling(cluster, f"pause {FIRST}").err.startswith("starling: cannot talk to")
    assert "timed out after 10 s" in starling(cluster, f"pause {FIRST} --timeout 10").err
    assert "timed out after 60 s" in starling(cluster, f"status {FIRST} --wait").err


@pytest.mark.parametrize(
    ("line", "error"),
    [
        ("scale 127.0.0.1:1", "pass --shards"),
        ("scale 127.0.0.1:1 --shards 3 --wait --wait-drained", "mutually exclusive"),
        ("pause 127.0.0.1:1 --timeout nan", "must be above 0"),
        ("status 127.0.0.1:1 --timeout 1", "requires --wait"),
        ("resume nowhere", "is not an address"),
    ],
)
def test_bad_options_are_refused(line: str, error: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(line.split()) == 1
    assert error in capsys.readouterr().err


def test_ctrl_c_says_that_the_cluster_carries_on(monkeypatch, capsys) -> None:
    def interrupted(_control: Control, **_options: object) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr(Control, "wait_stable", interrupted)
    assert main(["status", "127.0.0.1:1", "--wait"]) == 130
    assert "carries on" in capsys.readouterr().err


def test_a_change_says_why_the_cluster_has_no_shape_yet(starling) -> None:
    refused = starling(
        blank_nodes(3, cluster_write_acks="1"), f"scale {FIRST} --replicas 1 --timeout 15", code=1
    )
    assert "no shape yet" in refused.out
    assert "cluster-write-acks is 1" in refused.err


def test_a_countdown_is_not_printed_every_second() -> None:
    printed: list[str] = []
    control = Control(("10.0.0.1", PORT), report=printed.append)
    for left_s in (300, 299, 298):
        control._progress(f"a is down; replacing it in {left_s} s")
    assert [line.partition(" s  ")[2] for line in printed] == ["a is down; replacing it in 300 s"]


def test_a_wait_that_returns_and_lasts_is_printed_again(monkeypatch: pytest.MonkeyPatch) -> None:
    now_s, printed = [0.0], []
    monkeypatch.setattr("starling.tools.lib.autopilot.control.clock_s", lambda: now_s[0])
    control = Control(("10.0.0.1", PORT), report=printed.append)
    for line in ("settling", "electing", "settling", "electing", *["settling"] * 10):
        control._progress(line)
        now_s[0] += 1
    assert [line.split()[::2] for line in printed] == [
        ["0", "settling"],
        ["1", "electing"],
        ["6", "settling"],
    ]


@pytest.mark.parametrize("ending", ["ctrl-c", "timeout", "no-wait"])
def test_a_drain_without_a_spare_names_its_undo_until_that_is_run(starling, monkeypatch, ending) -> None:
    cluster = stable_cluster(3)
    nodes = f"{FIRST} {at(cluster.hosts[2])}"
    undo = f"drain --undo {nodes}"
    if ending == "ctrl-c":
        monkeypatch.setattr(Control, "wait_drained", Mock(side_effect=KeyboardInterrupt))
    flag, code = {"ctrl-c": ("", 130), "timeout": ("--timeout 3", 1), "no-wait": ("--no-wait", 0)}[ending]
    ended = starling(cluster, f"drain {nodes} {flag}", code=code)
    assert (ended.out + ended.err).count(undo) == 1
    assert undo in starling(cluster, f"status {FIRST} --wait --timeout 2", code=1).err
    longer = starling(cluster, f"status {FIRST} --wait --timeout 8", code=1)
    assert longer.out.count(undo) == longer.err.count(undo) == 1
    assert undo in starling(cluster, f"status {FIRST}").out
    starling(cluster, undo, code=0)
    assert "--undo" not in starling(cluster, f"status {FIRST} --wait", code=0).out


@pytest.mark.parametrize("flag", ["--shards", "--replicas"])
def test_a_scale_that_times_out_names_the_way_back(starling, flag) -> None:
    cluster = stable_cluster(3)
    ended = starling(cluster, f"scale {FIRST} {flag} 4 --wait --timeout 3", code=1)
    assert f"scale {FIRST} {flag}" in starling(cluster, f"status {FIRST}").out
    (undo,) = re.findall("`starling (.*?)`", ended.err)
    starling(cluster, undo, code=0)
    starling(cluster, f"status {FIRST} --wait --timeout 20", code=0)


def test_an_interrupted_pause_names_resume(starling, monkeypatch) -> None:
    monkeypatch.setattr(Control, "wait_idle", Mock(side_effect=KeyboardInterrupt))
    assert f"starling resume {FIRST}" in starling(stable_cluster(3), f"pause {FIRST}", code=130).err


def test_an_interrupted_create_or_add_node_names_the_next_command(starling, monkeypatch) -> None:
    cluster = SimCluster(1, 4)
    *founders, new = map(at, cluster.hosts)
    for module, line in (
        ("form", f"create {' '.join(founders)} --yes"),
        ("membership", f"add-node {new} {FIRST}"),
    ):
        monkeypatch.setattr(
            f"starling.tools.lib.members.{module}.save_views", Mock(side_effect=KeyboardInterrupt)
        )
        (command,) = re.findall("`starling (.*?)`", starling(cluster, line, code=130).err)
        monkeypatch.undo()
        starling(cluster, command, code=0)
    assert "(3 nodes)" in starling(cluster, f"status {FIRST}").out
