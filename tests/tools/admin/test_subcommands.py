from __future__ import annotations

import json

import pytest

from starling.tools.admin import subcommands
from starling.tools.admin.common import progress
from starling.tools.cli import main
from tests.tools.admin.fake_cluster import HOST, FakeCluster, FakeNode, three_primaries

pytestmark = pytest.mark.slow


@pytest.fixture
def fake(monkeypatch: pytest.MonkeyPatch) -> FakeCluster:
    """Makes the subcommands talk to a fake cluster instead of the network."""
    found = three_primaries()
    monkeypatch.setattr(
        subcommands, "Cluster", lambda address, access, **more: found.cluster(address[1], **more)
    )
    monkeypatch.setattr(subcommands, "Client", lambda address, access: found.client(address))
    return found


def test_check_lists_the_nodes_of_a_healthy_cluster(
    fake: FakeCluster, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(["check", "127.0.0.1:1"]) == 0
    text = capsys.readouterr().out
    assert f"primary {fake.nodes[2].id} 127.0.0.1:2 5462 slots [5461-10922]" in text
    assert "[OK] All 16384 slots covered." in text


def test_check_of_an_unhealthy_cluster_exits_with_1(
    fake: FakeCluster, capsys: pytest.CaptureFixture[str]
) -> None:
    fake.nodes[1].slots.discard(7)
    assert main(["check", "127.0.0.1:1"]) == 1
    assert "[7]" in capsys.readouterr().out


def test_info_shows_slot_and_key_counts(fake: FakeCluster, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["info", "127.0.0.1:1"]) == 0
    text = capsys.readouterr().out
    assert "5461" in text
    assert "15 keys in 3 primaries" in text


def test_events_are_printed_as_text_or_json(fake: FakeCluster, capsys: pytest.CaptureFixture[str]) -> None:
    fake.add_event(1, 1000, "fail", node=fake.nodes[3].id)
    fake.add_event(2, 1001, "fail", node=fake.nodes[3].id)
    assert main(["events", "127.0.0.1:1"]) == 0
    day, line = capsys.readouterr().out.splitlines()
    assert day.endswith("  seen by")
    assert line.endswith(".000      2  127.0.0.1:3 is FAIL")
    assert main(["events", "127.0.0.1:1", "--json"]) == 0
    event = json.loads(capsys.readouterr().out)
    assert event == {
        "time": 1000,
        "epoch": 7,
        "event": "fail",
        "node": fake.nodes[3].id,
        "seen-by": [fake.nodes[1].id, fake.nodes[2].id],
        "text": "127.0.0.1:3 is FAIL",
    }


def test_ctrl_c_ends_events_follow_cleanly(
    fake: FakeCluster, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    def interrupt(_: float) -> None:
        raise KeyboardInterrupt

    fake.add_event(1, 1000, "cluster-ok")
    monkeypatch.setattr("starling.tools.admin.monitoring.events.time.sleep", interrupt)
    assert main(["events", "127.0.0.1:1", "--follow"]) == 0
    captured = capsys.readouterr()
    assert captured.out.endswith("(cluster_state:ok)\n")
    assert captured.err == ""


def test_reshard_refuses_a_target_that_would_reject_writes(
    fake: FakeCluster, capsys: pytest.CaptureFixture[str]
) -> None:
    fake.nodes[2].write_acks = 1
    args = ["reshard", "127.0.0.1:1", "--to", f"{HOST}:2", "--slots", "3", "--yes"]
    assert main(args) == 1
    assert "as cluster-write-acks is 1 and it has no replica: add a replica" in capsys.readouterr().err
    assert not fake.sent("CLUSTER SETSLOT")
    fake.nodes[4] = FakeNode(4, primary_id=fake.nodes[2].id, known={1, 2, 3, 4})
    fake.nodes[1].known.add(4)
    assert main(args) == 0


def test_reshard_moves_the_lowest_slots_of_the_source(
    fake: FakeCluster, capsys: pytest.CaptureFixture[str]
) -> None:
    args = ["reshard", "127.0.0.1:1", "--from", f"{HOST}:1", "--to", f"{HOST}:2", "--slots", "3", "--yes"]
    assert main(args) == 0
    text = capsys.readouterr().out
    assert "[0-2]" in text
    assert "[OK] 3 slots moved" in text
    assert {0, 1, 2} <= fake.nodes[2].slots


def test_reshard_takes_slots_from_all_other_primaries_by_default(fake: FakeCluster) -> None:
    assert main(["reshard", "127.0.0.1:1", "--to", fake.nodes[2].id, "--slots", "100", "-y"]) == 0
    assert [len(fake.nodes[port].slots) for port in (1, 2, 3)] == [5411, 5562, 5411]


def test_reshard_of_an_unhealthy_cluster_changes_nothing(
    fake: FakeCluster, capsys: pytest.CaptureFixture[str]
) -> None:
    fake.nodes[1].migrating[0] = fake.nodes[2].id
    assert main(["reshard", "127.0.0.1:1", "--to", f"{HOST}:2", "--slots", "1", "-y"]) == 1
    assert "Nothing was changed" in capsys.readouterr().err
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
    fake: FakeCluster, capsys: pytest.CaptureFixture[str], args: list[str], message: str
) -> None:
    assert main(["reshard", "127.0.0.1:1", *args]) == 1
    error = capsys.readouterr().err
    assert message in error
    assert error.count("\n") == 1


def test_yes_is_required_without_a_terminal(
    fake: FakeCluster, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("sys.stdin.isatty", lambda: False, raising=False)
    assert main(["reshard", "127.0.0.1:1", "--to", f"{HOST}:2", "--slots", "1"]) == 1
    assert "--yes" in capsys.readouterr().err
    assert fake.sent("CLUSTER SETSLOT") == []


def test_rebalance_applies_weights_and_skips_a_balanced_cluster(
    fake: FakeCluster, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(["rebalance", "127.0.0.1:1", "--weight", f"{HOST}:1=0", "--yes"]) == 0
    assert [len(fake.nodes[port].slots) for port in (1, 2, 3)] == [0, 8192, 8192]
    assert len(fake.keys(2)) + len(fake.keys(3)) == 15
    assert main(["rebalance", "127.0.0.1:2", "--yes"]) == 0
    assert "Nothing to do" in capsys.readouterr().out


def test_weight_0_drains_a_primary_below_the_threshold(fake: FakeCluster) -> None:
    assert main(["rebalance", "127.0.0.1:1", "--weight", f"{HOST}:1=0", "--threshold", "500", "--yes"]) == 0
    assert not fake.nodes[1].slots


@pytest.mark.parametrize("weight", ["", "x", "-1", "nan", "inf", "1e308"])
def test_rebalance_rejects_invalid_weights(
    fake: FakeCluster, weight: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(["rebalance", "127.0.0.1:1", "--weight", f"{HOST}:1={weight}", "--yes"]) == 1
    assert capsys.readouterr().err.count("\n") == 1
    assert main(["rebalance", "127.0.0.1:1", "--weight", "1", "--yes"]) == 1


def test_fix_resumes_an_interrupted_migration(fake: FakeCluster, capsys: pytest.CaptureFixture[str]) -> None:
    fake.nodes[1].migrating[0] = fake.nodes[2].id
    fake.nodes[2].importing[0] = fake.nodes[1].id
    assert main(["fix", "127.0.0.1:1"]) == 0
    assert "resuming the migration" in capsys.readouterr().out


def test_fix_reports_progress(
    fake: FakeCluster, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(progress, "_LINE_EVERY_S", 0)
    fake.nodes[2].slots -= {6000, 6001}
    assert main(["fix", "127.0.0.1:1"]) == 0
    assert "moved 2/2 slots" in capsys.readouterr().out


def test_add_node_failover_and_del_node(fake: FakeCluster, capsys: pytest.CaptureFixture[str]) -> None:
    fake.nodes[9] = FakeNode(9, known={9})
    assert main(["add-node", f"{HOST}:9", f"{HOST}:1", "--replica"]) == 0
    assert fake.nodes[9].primary_id == fake.nodes[1].id
    assert main(["failover", f"{HOST}:9", "--force"]) == 0
    assert main(["del-node", f"{HOST}:2", f"{HOST}:1"]) == 0
    assert fake.nodes[1].known == {1}
    assert main(["failover", f"{HOST}:9", "--force", "--takeover"]) == 1
    assert "mutually exclusive" in capsys.readouterr().err


def test_create_forms_a_cluster_only_from_empty_nodes(
    fake: FakeCluster, capsys: pytest.CaptureFixture[str]
) -> None:
    for port, node in fake.nodes.items():
        fake.nodes[port] = FakeNode(node.port, known={port})
    assert main(["create", f"{HOST}:1", f"{HOST}:2", f"{HOST}:3", "--yes"]) == 0
    assert "[OK] 3 nodes, cluster_state:ok" in capsys.readouterr().out
    assert main(["create", f"{HOST}:1", f"{HOST}:2", f"{HOST}:3", "--yes"]) == 1
    assert "is not empty" in capsys.readouterr().err


def test_a_host_with_two_names_is_one_host(fake: FakeCluster, capsys: pytest.CaptureFixture[str]) -> None:
    for port in range(1, 7):
        fake.nodes[port] = FakeNode(port, known={port})
    addresses = [f"{'localhost' if port % 2 else HOST}:{port}" for port in fake.nodes]
    assert main(["create", *addresses, f"{HOST}:1", "--yes"]) == 1
    assert "an address is given twice" in capsys.readouterr().err
    assert main(["create", *addresses, "--replicas", "1", "--yes"]) == 0
    assert capsys.readouterr().out.count("is on the same host as its primary") == 3


def test_call_runs_on_every_node_and_exits_with_1_on_any_failure(
    fake: FakeCluster, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(["call", "127.0.0.1:1", "DBSIZE"]) == 0
    assert capsys.readouterr().out.splitlines() == ["127.0.0.1:1: 15", "127.0.0.1:2: 0", "127.0.0.1:3: 0"]
    fake.fail_once[(2, "DBSIZE")] = "ERR no"
    assert main(["call", "127.0.0.1:1", "DBSIZE", "--only-primaries"]) == 1
    assert "127.0.0.1:2: (error) ERR no" in capsys.readouterr().out
    fake.nodes[3].is_down = True
    assert main(["call", "127.0.0.1:1", "DBSIZE"]) == 1, "a node that did not get the command is no success"
    assert "not sent: cannot talk to 127.0.0.1:3: Connection refused" in capsys.readouterr().out


def add_empty_node(fake: FakeCluster, port: int) -> None:
    fake.nodes[port] = FakeNode(port, known={port})


def test_replica_goes_to_a_new_primary_that_has_none(fake: FakeCluster) -> None:
    for port in range(4, 9):
        add_empty_node(fake, port)
    assert main(["add-node", f"{HOST}:4", f"{HOST}:1"]) == 0
    for port in range(5, 9):
        assert main(["add-node", f"{HOST}:{port}", f"{HOST}:4", "--replica"]) == 0
    # Primaries with slots come first among those with equally few replicas.
    assert [int(fake.nodes[port].primary_id) for port in range(5, 9)] == [1, 2, 3, 4]


def test_add_node_and_check_warn_of_different_settings(
    fake: FakeCluster, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main(["check", f"{HOST}:1"]) == 0
    assert "WARNING" not in capsys.readouterr().out
    add_empty_node(fake, 4)
    fake.nodes[4].write_acks = 1
    for args in (["add-node", f"{HOST}:4"], ["check"]):
        assert main([*args, f"{HOST}:1"]) == 0
        (warning,) = [line for line in capsys.readouterr().out.splitlines() if "WARNING" in line]
        assert warning.startswith("[WARNING] cluster-write-acks differs")
        assert f": 1 on {HOST}:4; 0 on {HOST}:1, " in warning


def test_rebalance_names_the_flag_for_empty_primaries(
    fake: FakeCluster, capsys: pytest.CaptureFixture[str]
) -> None:
    add_empty_node(fake, 4)
    assert main(["add-node", f"{HOST}:4", f"{HOST}:1"]) == 0
    assert main(["rebalance", f"{HOST}:1", "--yes"]) == 0
    assert f"unless you pass --use-empty: {HOST}:4\n" in capsys.readouterr().out
    assert main(["rebalance", f"{HOST}:1", "--weight", f"{HOST}:4=1", "--yes"]) == 0
    assert len(fake.nodes[4].slots) == 4096


def test_check_and_call_go_on_past_a_busy_node(fake: FakeCluster, capsys: pytest.CaptureFixture[str]) -> None:
    fake.before = lambda _port, _line: fake.fail_once.update({(2, ""): "BUSY Redis is busy running a script"})
    assert main(["check", "127.0.0.1:1"]) == 1
    text = capsys.readouterr().out
    assert "[OK] All 16384 slots covered." in text
    assert "[ERR] Node 127.0.0.1:2 (00000000...) is sick: a script" in text
    main(["call", "127.0.0.1:1", "SCRIPT", "KILL"])
    assert fake.sent("SCRIPT KILL") == [1, 2, 3]
    assert main(["check", "127.0.0.1:2"]) == 1
    assert "pass another node" in capsys.readouterr().err
    assert main(["fix", "127.0.0.1:1", "--with-unreachable-primaries"]) == 1
    assert not fake.sent("CLUSTER SETSLOT")
