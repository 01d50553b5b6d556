from __future__ import annotations

import json

import pytest

from starling.tools.admin import subcommands
from starling.tools.cli import main
from starling.tools.lib.console import progress
from starling.tools.lib.health import reading
from tests.tools.lib.fake_cluster import HOST, FakeCluster, FakeNode, three_primaries

pytestmark = pytest.mark.slow


@pytest.fixture
def fake(monkeypatch: pytest.MonkeyPatch) -> FakeCluster:
    """Makes the subcommands talk to a fake cluster instead of the network."""
    found = three_primaries()
    monkeypatch.setattr(
        subcommands, "Cluster", lambda address, access, **more: found.cluster(address[1], **more)
    )
    monkeypatch.setattr(subcommands, "Client", lambda address, access: found.client(address))
    monkeypatch.setattr(reading, "Client", lambda address, access, **_: found.client(address))
    monkeypatch.setattr(reading, "RECHECK_S", 0)
    return found


def test_check_lists_the_nodes_of_a_healthy_cluster(fake: FakeCluster, starling) -> None:
    text = starling("check", "127.0.0.1:1").out
    assert f"primary {fake.nodes[2].id} 127.0.0.1:2 5462 slots [5461-10922]" in text
    assert "[OK] All 16384 slots covered." in text


def test_check_of_an_unhealthy_cluster_exits_with_1(fake: FakeCluster, starling) -> None:
    fake.nodes[1].slots.discard(7)
    assert "[7]" in starling("check", "127.0.0.1:1", code=1).out


def test_info_shows_slot_and_key_counts(fake: FakeCluster, starling) -> None:
    text = starling("info", "127.0.0.1:1").out
    assert "5461" in text
    assert "15 keys in 3 primaries" in text


def test_events_are_printed_as_text_or_json(fake: FakeCluster, starling) -> None:
    fake.add_event(1, 1000, "fail", node=fake.nodes[3].id)
    fake.add_event(2, 1001, "fail", node=fake.nodes[3].id)
    day, line = starling("events", "127.0.0.1:1").out.splitlines()
    assert day.endswith("  seen by")
    assert line.endswith(".000      2  127.0.0.1:3 is FAIL")
    event = json.loads(starling("events", "127.0.0.1:1", "--json").out)
    assert event == {
        "time": 1000,
        "epoch": 7,
        "event": "fail",
        "node": fake.nodes[3].id,
        "seen-by": [fake.nodes[1].id, fake.nodes[2].id],
        "text": "127.0.0.1:3 is FAIL",
    }


def test_ctrl_c_ends_events_follow_cleanly(
    fake: FakeCluster, starling, monkeypatch: pytest.MonkeyPatch
) -> None:
    def interrupt(_: float) -> None:
        raise KeyboardInterrupt

    fake.add_event(1, 1000, "cluster-ok")
    monkeypatch.setattr("starling.tools.lib.monitoring.events.time.sleep", interrupt)
    captured = starling("events", "127.0.0.1:1", "--follow")
    assert captured.out.endswith("(cluster_state:ok)\n")
    assert captured.err == ""


def test_reshard_refuses_a_target_that_would_reject_writes(fake: FakeCluster, starling) -> None:
    fake.nodes[2].write_acks = 1
    args = ["reshard", "127.0.0.1:1", "--to", f"{HOST}:2", "--slots", "3", "--yes"]
    assert "as cluster-write-acks is 1 and it has no replica: add a replica" in starling(*args, code=1).err
    assert not fake.sent("CLUSTER SETSLOT")
    fake.nodes[4] = FakeNode(4, primary_id=fake.nodes[2].id, known={1, 2, 3, 4})
    fake.nodes[1].known.add(4)
    starling(*args)


def test_reshard_moves_the_lowest_slots_of_the_source(fake: FakeCluster, starling) -> None:
    args = ["reshard", "127.0.0.1:1", "--from", f"{HOST}:1", "--to", f"{HOST}:2", "--slots", "3", "--yes"]
    text = starling(*args).out
    assert "[0-2]" in text
    assert "[OK] 3 slots moved" in text
    assert {0, 1, 2} <= fake.nodes[2].slots


def test_reshard_takes_slots_from_all_other_primaries_by_default(fake: FakeCluster) -> None:
    assert main(["reshard", "127.0.0.1:1", "--to", fake.nodes[2].id, "--slots", "100", "-y"]) == 0
    assert [len(fake.nodes[port].slots) for port in (1, 2, 3)] == [5411, 5562, 5411]


def test_reshard_of_an_unhealthy_cluster_changes_nothing(fake: FakeCluster, starling) -> None:
    fake.nodes[1].migrating[0] = fake.nodes[2].id
    text = starling("reshard", "127.0.0.1:1", "--to", f"{HOST}:2", "--slots", "1", "-y", code=1).err
    assert "Nothing was changed" in text
    assert fake.sent("CLUSTER SETSLOT") == []


@pytest.mark.parametrize(
    ("args", "message"),
    [
        (["--to", f"{HOST}:9", "--slots", "1", "-y"], "matches no node of this cluster"),
        (["--to", f"{HOST}:2", "--from", f"{HOST}:2", "--slots", "1", "-y"], "cannot give slots to itself"),
        (["--to", f"{HOST}:2", "--slots", "16384", "-y"], "the sources have 10922"),
    ],
)
def test_reshard_rejects_invalid_arguments_in_one_line(
    fake: FakeCluster, starling, args: list[str], message: str
) -> None:
    error = starling("reshard", "127.0.0.1:1", *args, code=1).err
    assert message in error
    assert error.count("\n") == 1


def test_yes_is_required_without_a_terminal(
    fake: FakeCluster, starling, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("sys.stdin.isatty", lambda: False, raising=False)
    assert "--yes" in starling("reshard", "127.0.0.1:1", "--to", f"{HOST}:2", "--slots", "1", code=1).err
    assert fake.sent("CLUSTER SETSLOT") == []


def test_rebalance_applies_weights_and_skips_a_balanced_cluster(fake: FakeCluster, starling) -> None:
    starling("rebalance", "127.0.0.1:1", "--weight", f"{HOST}:1=0", "--yes")
    assert [len(fake.nodes[port].slots) for port in (1, 2, 3)] == [0, 8192, 8192]
    assert len(fake.keys(2)) + len(fake.keys(3)) == 15
    assert "Nothing to do" in starling("rebalance", "127.0.0.1:2", "--yes").out


def test_weight_0_drains_a_primary_below_the_threshold(fake: FakeCluster) -> None:
    assert main(["rebalance", "127.0.0.1:1", "--weight", f"{HOST}:1=0", "--threshold", "500", "--yes"]) == 0
    assert not fake.nodes[1].slots


@pytest.mark.parametrize("weight", ["", "x", "-1", "nan", "inf", "1e308"])
def test_rebalance_rejects_invalid_weights(fake: FakeCluster, weight: str, starling) -> None:
    text = starling("rebalance", "127.0.0.1:1", "--weight", f"{HOST}:1={weight}", "--yes", code=1).err
    assert text.count("\n") == 1
    starling("rebalance", "127.0.0.1:1", "--weight", "1", "--yes", code=1)


def test_fix_resumes_an_interrupted_migration(fake: FakeCluster, starling) -> None:
    fake.nodes[1].migrating[0] = fake.nodes[2].id
    fake.nodes[2].importing[0] = fake.nodes[1].id
    assert "resuming the migration" in starling("fix", "127.0.0.1:1").out


def test_fix_reports_progress(fake: FakeCluster, starling, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(progress, "_LINE_EVERY_S", 0)
    fake.nodes[2].slots -= {6000, 6001}
    assert "assigned 2 slots" in starling("fix", "127.0.0.1:1").out


def test_add_node_failover_and_del_node(fake: FakeCluster, starling) -> None:
    fake.add_empty(9)
    starling("add-node", f"{HOST}:9", f"{HOST}:1", "--replica")
    assert fake.nodes[9].primary_id == fake.nodes[1].id
    starling("failover", f"{HOST}:9", "--force", "--yes")
    starling("del-node", f"{HOST}:2", f"{HOST}:1")
    assert fake.nodes[1].known == {1}
    assert "mutually exclusive" in starling("failover", f"{HOST}:9", "--force", "--takeover", code=1).err


def test_create_forms_a_cluster_only_from_empty_nodes(fake: FakeCluster, starling) -> None:
    fake.add_empty(*fake.nodes)
    text = starling("create", f"{HOST}:1", f"{HOST}:2", f"{HOST}:3", "--yes").out
    assert "[OK] 3 nodes, cluster_state:ok" in text
    assert "is not empty" in starling("create", f"{HOST}:1", f"{HOST}:2", f"{HOST}:3", "--yes", code=1).err


def test_a_host_with_two_names_is_one_host(fake: FakeCluster, starling) -> None:
    fake.add_empty(*range(1, 7))
    addresses = [f"{'localhost' if port % 2 else HOST}:{port}" for port in fake.nodes]
    assert "an address is given twice" in starling("create", *addresses, f"{HOST}:1", "--yes", code=1).err
    text = starling("create", *addresses, "--replicas", "1", "--yes").out
    assert text.count("is on the same host as its primary") == 3


def test_call_runs_on_every_node_and_exits_with_1_on_any_failure(fake: FakeCluster, starling) -> None:
    text = starling("call", "127.0.0.1:1", "DBSIZE").out
    assert text.splitlines() == ["127.0.0.1:1: 15", "127.0.0.1:2: 0", "127.0.0.1:3: 0"]
    fake.fail_once[(2, "DBSIZE")] = "ERR no"
    text = starling("call", "127.0.0.1:1", "DBSIZE", "--only-primaries", code=1).out
    assert "127.0.0.1:2: (error) ERR no" in text
    fake.nodes[3].is_down = True
    text = starling("call", "127.0.0.1:1", "DBSIZE", code=1).out
    assert "not sent: cannot talk to 127.0.0.1:3: Connection refused" in text


def test_replica_goes_to_a_new_primary_that_has_none(fake: FakeCluster) -> None:
    fake.add_empty(*range(4, 9))
    assert main(["add-node", f"{HOST}:4", f"{HOST}:1"]) == 0
    for port in range(5, 9):
        assert main(["add-node", f"{HOST}:{port}", f"{HOST}:4", "--replica"]) == 0
    # Primaries with slots come first among those with equally few replicas.
    assert [int(fake.nodes[port].primary_id) for port in range(5, 9)] == [1, 2, 3, 4]


def test_add_node_and_check_warn_of_different_settings(fake: FakeCluster, starling) -> None:
    assert "WARNING" not in starling("check", f"{HOST}:1").out
    fake.add_empty(4)
    fake.nodes[4].write_acks = 1
    for args in (["add-node", f"{HOST}:4"], ["check"]):
        (warning,) = [line for line in starling(*args, f"{HOST}:1").out.splitlines() if "WARNING" in line]
        assert warning.startswith("[WARNING] cluster-write-acks differs")
        assert f": 1 on {HOST}:4; 0 on {HOST}:1, " in warning


def test_rebalance_names_the_flag_for_empty_primaries(fake: FakeCluster, starling) -> None:
    fake.add_empty(4)
    starling("add-node", f"{HOST}:4", f"{HOST}:1")
    assert f"unless you pass --use-empty: {HOST}:4\n" in starling("rebalance", f"{HOST}:1", "--yes").out
    starling("rebalance", f"{HOST}:1", "--weight", f"{HOST}:4=1", "--yes")
    assert len(fake.nodes[4].slots) == 4096


def test_check_and_call_go_on_past_a_busy_node(fake: FakeCluster, starling) -> None:
    fake.before = lambda _port, _line: fake.fail_once.update({(2, ""): "BUSY Redis is busy running a script"})
    text = starling("check", "127.0.0.1:1", code=1).out
    assert "[OK] All 16384 slots covered." in text
    assert "[ERR] 127.0.0.1:2 is sick: a script" in text
    main(["call", "127.0.0.1:1", "SCRIPT", "KILL"])
    assert fake.sent("SCRIPT KILL") == [1, 2, 3]
    assert "Pass another node" in starling("check", "127.0.0.1:2", code=1).err
    starling("fix", "127.0.0.1:1", "--with-unreachable-primaries", code=1)
    assert not fake.sent("CLUSTER SETSLOT")
