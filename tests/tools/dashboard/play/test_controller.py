from __future__ import annotations

import threading
from collections.abc import Iterator
from unittest.mock import Mock

import pytest

from starling.testing import Cluster
from starling.tools.dashboard.play.controller import ClusterPlay, course
from starling.tools.dashboard.play.load import Load
from starling.tools.faults.page import Page, Part
from starling.tools.faults.scenario import read_scenario
from starling.tools.lib.client.connection import show
from starling.tools.lib.errors import AdminError
from tests.support.platforms import HAS_OTHER_LOOPBACKS, needs_other_loopbacks

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("testing")]
PAGES = course()


@pytest.fixture
def play(starling_cluster: Cluster) -> Iterator[ClusterPlay]:
    with ClusterPlay(starling_cluster, PAGES) as playing:
        yield playing


def test_scene_names_in_the_http_api_are_stable() -> None:
    assert [page.name for page in PAGES] == [
        "1-a-primary-dies",
        "2-a-network-parts",
        "3-a-node-sleeps",
        "4-slots-move",
        "5-two-die-at-once",
    ]


@pytest.mark.parametrize("name", [page.name for page in PAGES])
@pytest.mark.ci_cases(2)
def test_each_scene_of_the_course_plays_without_losing_writes(play: ClusterPlay, name: str) -> None:
    """Plays each of the dashboard's step-by-step failure demos. A step fails if the outcome that it waits for
    does not happen, so this also checks what the demo's text claims.
    """
    if name == "2-a-network-parts" and not HAS_OTHER_LOOPBACKS:
        pytest.skip("a partition needs more loopback addresses")
    play.act("scene", {"name": name})
    while (scene := play.state()["scene"]) and not scene["is_over"]:
        play.act("next", {})
    assert scene is not None
    load = play.state()["load"]
    assert load is not None
    assert load["writes"] > 100
    assert load["lost"] == 0
    assert load["late"] or name == "4-slots-move"
    assert "## Why it happens" in scene["text"]
    assert play.state()["faults"] == []


@needs_other_loopbacks
def test_manual_faults_are_listed_and_healed(play: ClusterPlay, starling_cluster: Cluster) -> None:
    one, other, *rest = starling_cluster.nodes
    play.act("partition", {"nodes": ",".join(show(node.admin.address) for node in (one, other))})
    play.act("delay", {"ms": "20"})
    play.act("drop", {"percent": "5"})
    ports = " ".join(str(node.port) for node in rest)
    assert play.state()["faults"] == [
        f"network partition: {one.port} {other.port} | {ports}",
        "traffic between nodes is delayed by 20 ms",
        "5% of the traffic between nodes is dropped",
    ]
    play.act("heal", {})
    assert play.state()["faults"] == []
    play.act("add-shard", {})
    assert len(play.state()["offers"]) == 11


@pytest.mark.parametrize(
    ("name", "arguments", "reason"),
    [
        ("fly", {}, "there is no action 'fly'"),
        ("kill", {"node": "127.0.0.1:1"}, "'127.0.0.1:1' is not a node of this cluster"),
        ("partition", {}, "choose a node first"),
        ("delay", {"ms": "-1"}, "'-1' is not an integer from 0 to 10000"),
        ("drop", {"percent": "200"}, "'200' is not an integer from 0 to 100"),
        ("scene", {"name": "6"}, "there is no scene '6'"),
        ("next", {}, "no scene is in progress"),
    ],
)
@needs_other_loopbacks
def test_invalid_actions_are_rejected(
    play: ClusterPlay, name: str, arguments: dict[str, str], reason: str
) -> None:
    with pytest.raises(AdminError, match=reason):
        play.act(name, arguments)


@needs_other_loopbacks
def test_action_waits_for_the_periodic_write_check(
    starling_cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    has_begun, has_timed_out = threading.Event(), threading.Event()
    play, lock = ClusterPlay(starling_cluster, []), threading.Lock()

    def acquire(timeout: float) -> bool:
        if not (has_lock := lock.acquire(timeout=timeout)):
            has_timed_out.set()
        return has_lock

    def check_for_long(_: Load) -> None:
        """Lasts beyond the time after which an action is refused if another action is running."""
        has_begun.set()
        has_timed_out.wait(60)

    monkeypatch.setattr("starling.tools.dashboard.play.controller._CHECK_EVERY_S", 0.1)
    monkeypatch.setattr(Load, "check", check_for_long)
    monkeypatch.setattr(play, "_lock", Mock(acquire=acquire, release=lock.release))
    with play:
        assert has_begun.wait(30)
        play.act("delay", {"ms": "20"})
        assert has_timed_out.is_set()
        assert play.state()["faults"] == ["traffic between nodes is delayed by 20 ms"]


def test_failing_step_ends_the_scene(starling_cluster: Cluster) -> None:
    steps = read_scenario(["kill primary-of a", "no-failover 30"])
    page = Page("wrong", "Wrong", [Part("Nobody takes over.", steps)] * 2, ["## Why"])
    with ClusterPlay(starling_cluster, [page]) as play:
        with pytest.raises(AdminError, match="unexpected failover of"):
            play.act("scene", {"name": "wrong"})
        scene = play.state()["scene"]
        assert scene is not None
        assert scene["is_over"]
        assert scene["text"][-2].startswith("The step failed: unexpected failover of")
        play.act("stop", {})
        assert play.state()["scene"] is None
        assert play.state()["faults"] == []


def test_the_writers_end_only_after_a_running_write_check(monkeypatch: pytest.MonkeyPatch) -> None:
    events, has_begun, may_finish = [], threading.Event(), threading.Event()

    def check() -> None:
        has_begun.set()
        may_finish.wait(60)
        events.append("checked")

    def join(thread: threading.Thread, join=threading.Thread.join) -> None:
        may_finish.set()
        join(thread)

    load = Mock(check=check, end=lambda: events.append("ended"))
    monkeypatch.setattr("starling.tools.dashboard.play.controller._CHECK_EVERY_S", 0.01)
    monkeypatch.setattr("starling.tools.dashboard.play.controller.Load", lambda _: load)
    monkeypatch.setattr(ClusterPlay, "_faults", lambda _: [])
    monkeypatch.setattr(threading.Thread, "join", join)
    with ClusterPlay(Mock(Cluster, network=None, autopilot=Mock()), []):
        assert has_begun.wait(30)
    assert events == ["checked", "ended"]
