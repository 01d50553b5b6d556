from __future__ import annotations

from collections.abc import Iterator
from itertools import islice

import pytest

from starling.tools.admin.client import AdminError
from starling.tools.admin.events import EventReader, stream_events
from tests.tools.admin.fake_cluster import FakeCluster, FakeNode, three_primaries


@pytest.fixture
def fake(monkeypatch: pytest.MonkeyPatch) -> FakeCluster:
    """Nothing is waited for."""
    monkeypatch.setattr("starling.tools.admin.events.time.sleep", lambda _: None)
    return three_primaries()


def told(fake: FakeCluster, port: int = 1) -> Iterator[tuple[str, int]]:
    """What is told of a cluster that is followed from a node, and by how many it was seen."""
    reader = EventReader(fake.cluster(port))
    return ((event.fields["event"], len(event.seen_by)) for event in stream_events(reader, follow=True))


def test_each_node_is_read_on_from_where_it_was(fake: FakeCluster) -> None:
    for port in (1, 2, 3):
        fake.add_event(port, 1000, "cluster-ok")
    news = told(fake)
    assert next(news) == ("cluster-ok", 3)
    for port in (1, 2):
        fake.add_event(port, 2000, "cluster-fail")
    assert next(news) == ("cluster-fail", 2)
    assert {line for _, line in fake.log if "EVENTS" in line} == {
        "CLUSTER EVENTS SINCE 0",
        "CLUSTER EVENTS SINCE 1",
        "CLUSTER EVENTS SINCE 2",
    }


def test_a_node_that_dies_is_complained_of_once_and_goes_on_when_it_is_back(
    fake: FakeCluster, capsys: pytest.CaptureFixture[str]
) -> None:
    fake.add_event(1, 1000, "cluster-ok")
    fake.add_event(3, 1000, "cluster-ok")
    news = told(fake)
    next(news)
    fake.nodes[3].is_down = True
    fake.add_event(1, 2000, "pfail", node=fake.nodes[3].id)
    assert next(news) == ("pfail", 1)
    fake.nodes[3].is_down = False
    fake.add_event(3, 3000, "started", node=fake.nodes[3].id)
    assert next(news) == ("started", 1)
    assert capsys.readouterr().err == "[WARNING] cannot talk to 127.0.0.1:3: Connection refused\n"


def test_the_first_node_may_die_as_well(fake: FakeCluster) -> None:
    fake.add_event(1, 1000, "cluster-ok")
    news = told(fake)
    next(news)
    fake.nodes[1].is_down = True
    fake.add_event(2, 2000, "cluster-fail")
    assert next(news) == ("cluster-fail", 1)


def test_who_joins_is_asked_too(fake: FakeCluster) -> None:
    fake.add_event(1, 1000, "cluster-ok")
    news = told(fake)
    next(news)
    fake.nodes[4] = FakeNode(4, known={1, 2, 3, 4})
    for port in (1, 2, 3):
        fake.nodes[port].known.add(4)
    fake.add_event(4, 1500, "started", node=fake.nodes[4].id)
    fake.add_event(1, 2000, "joined", node=fake.nodes[4].id, address="127.0.0.1:4")
    assert sorted(islice(news, 2)) == [("joined", 1), ("started", 1)]


def test_a_cluster_that_knows_no_events(fake: FakeCluster) -> None:
    for port in (1, 2, 3):
        fake.fail_once[(port, "CLUSTER EVENTS")] = "ERR unknown subcommand 'EVENTS'. Try CLUSTER HELP."
    with pytest.raises(AdminError, match="no node tells of events"):
        next(told(fake))
