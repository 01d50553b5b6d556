"""The service keeps every accepted order and stays available when its cluster fails or reshards."""

import pytest
from orders import create_app


@pytest.fixture
def shop(starling_cluster):
    return create_app(starling_cluster.url).test_client()


def order(shop, numbers):
    tea = {"item": "tea"}
    return [one for one in numbers if shop.put(f"/orders/{one}", json=tea).status_code == 204]


def check(shop, cluster, accepted):
    cluster.wait_ok()
    assert len(order(shop, range(100, 120))) == 20
    assert [one for one in accepted if not shop.get(f"/orders/{one}").json] == []


def test_a_primary_dies(shop, starling_cluster):
    starling_cluster.primary_of("order:1").kill()
    accepted = order(shop, range(40))
    check(shop, starling_cluster, accepted)


def test_a_primary_is_partitioned(shop, starling_cluster):
    accepted = order(shop, range(40))
    starling_cluster.partition([starling_cluster.primary_of("order:1")])
    starling_cluster.wait_failover()
    check(shop, starling_cluster, accepted)


def test_slots_move(shop, starling_cluster):
    accepted = order(shop, range(40))
    starling_cluster.move_slots(100, *map(starling_cluster.primary_of, ("order:1", "order:2")))
    check(shop, starling_cluster, accepted)
