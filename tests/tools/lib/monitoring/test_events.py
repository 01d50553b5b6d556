from __future__ import annotations

from collections.abc import Iterator
from itertools import islice

import pytest

from starling.tools.lib.errors import AdminError
from starling.tools.lib.monitoring.events import EventReader, stream_events
from tests.tools.lib.fake_cluster import FakeCluster, FakeNode, three_primaries


@pytest.fixture
def fake(monkeypatch: pytest.MonkeyPatch) -> FakeCluster:
    """Returns a fake cluster of three primaries, with the sleep between polls disabled."""
    monkeypatch.setattr("starling.tools.lib.monitoring.events.time.sleep", lambda _: None)
    return three_primaries()


def follow(fake: FakeCluster, port: int = 1) -> Iterator[tuple[str, int]]:
    """Streams the fake cluster's events like `starling events --follow`, yielding each event's type and how
    many nodes reported it.
    """
    reader = EventReader(fake.cluster(port))
    return ((event.fields["event"], len(event.seen_by)) for event in stream_events(reader, follow=True))


def test_each_poll_resumes_after_the_nodes_last_event(fake: FakeCluster) -> None:
    for port in (1, 2, 3):
        fake.add_event(port, 1000, "cluster-ok")
    events = follow(fake)
    assert next(events) == ("cluster-ok", 3)
    for port in (1, 2):
        fake.add_event(port, 2000, "cluster-fail")
    assert next(events) == ("cluster-fail", 2)
    assert {line for _, line in fake.log if "EVENTS" in line} == {
        "CLUSTER EVENTS SINCE 0",
        "CLUSTER EVENTS SINCE 1",
        "CLUSTER EVENTS SINCE 2",
    }


def test_dead_node_is_warned_about_once_and_polled_again_when_it_returns(
    fake: FakeCluster, capsys: pytest.CaptureFixture[str]
) -> None:
    fake.add_event(1, 1000, "cluster-ok")
    fake.add_event(3, 1000, "cluster-ok")
    events = follow(fake)
    next(events)
    fake.nodes[3].is_down = True
    fake.add_event(1, 2000, "pfail", node=fake.nodes[3].id)
    assert next(events) == ("pfail", 1)
    fake.nodes[3].is_down = False
    fake.add_event(3, 3000, "started", node=fake.nodes[3].id)
    assert next(events) == ("started", 1)
    assert capsys.readouterr().err == "[WARNING] cannot talk to 127.0.0.1:3: Connection refused\n"


def test_following_survives_the_death_of_the_entry_node(fake: FakeCluster) -> None:
    fake.add_event(1, 1000, "cluster-ok")
    events = follow(fake)
    next(events)
    fake.nodes[1].is_down = True
    fake.add_event(2, 2000, "cluster-fail")
    assert next(events) == ("cluster-fail", 1)


def test_joining_node_is_polled_too(fake: FakeCluster) -> None:
    fake.add_event(1, 1000, "cluster-ok")
    events = follow(fake)
    next(events)
    fake.nodes[4] = FakeNode(4, known={1, 2, 3, 4})
    for port in (1, 2, 3):
        fake.nodes[port].known.add(4)
    fake.add_event(4, 1500, "started", node=fake.nodes[4].id)
    fake.add_event(1, 2000, "joined", node=fake.nodes[4].id, address="127.0.0.1:4")
    assert sorted(islice(events, 2)) == [("joined", 1), ("started", 1)]


def test_cluster_without_cluster_events_is_an_error(fake: FakeCluster) -> None:
    for port in (1, 2, 3):
        fake.fail_once[(port, "CLUSTER EVENTS")] = "ERR unknown subcommand 'EVENTS'. Try CLUSTER HELP."
    with pytest.raises(AdminError, match="no node answers CLUSTER EVENTS"):
        next(follow(fake))
