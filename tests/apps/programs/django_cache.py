"""Exercises Django's cache, locks and sessions through django-redis. Arguments: the port, and `node` or
`cluster`.
"""

import sys

import django
from django.conf import settings
from django.core.cache import cache
from django_redis.pool import ConnectionFactory
from redis.cluster import RedisCluster

port, kind = sys.argv[1:]


class ClusterConnections(ConnectionFactory):
    """A custom connection factory, because django-redis has no cluster support of its own."""

    def connect(self, url: str) -> RedisCluster:
        return RedisCluster.from_url(url)


options = {"CONNECTION_FACTORY": "__main__.ClusterConnections"} if kind == "cluster" else {}
settings.configure(
    CACHES={
        "default": {
            "BACKEND": "django_redis.cache.RedisCache",
            "LOCATION": f"redis://127.0.0.1:{port}/0",
            "OPTIONS": options,
        }
    },
    SESSION_ENGINE="django.contrib.sessions.backends.cache",
)
django.setup()


def values_and_times() -> None:
    cache.set("colour", {"name": "red"}, timeout=30)
    assert cache.get("colour") == {"name": "red"}
    assert 0 < cache.ttl("colour") <= 30
    assert cache.persist("colour")
    assert cache.ttl("colour") is None
    assert cache.expire("colour", timeout=20)
    assert 1000 < cache.pttl("colour") <= 20_000
    assert cache.touch("colour", 40)
    assert cache.ttl("colour") > 20
    assert not cache.add("colour", "blue")
    assert cache.get_or_set("size", lambda: 3, timeout=30) == 3
    assert cache.get_or_set("size", 4) == 3
    assert cache.incr("size") == 4
    assert cache.decr("size", 3) == 1
    try:
        cache.incr("nothing")
    except ValueError:
        pass
    else:
        raise AssertionError("a missing key was incremented")
    assert cache.incr_version("size") == 2
    assert (cache.get("size"), cache.get("size", version=2)) == (None, 1)


def matching(pattern: str) -> list[str]:
    """Lists keys with SCAN, because redis-py sends KEYS to only one node of a cluster."""
    return list(cache.iter_keys(pattern))


def many_keys() -> None:
    """Checks django-redis's multi-key operations. The keys that are read together share a hash tag, as a
    cluster requires.
    """
    cache.set_many({f"{{user}}:{number}": number for number in range(50)}, timeout=30)
    assert cache.get_many(["{user}:1", "{user}:2", "{user}:none"]) == {"{user}:1": 1, "{user}:2": 2}
    cache.set_many({f"page:{number}": "text" for number in range(50)})
    assert len(matching("page:*")) == 50
    assert cache.delete_pattern("page:*") == 50
    assert matching("page:*") == []
    assert cache.delete_many(["{user}:1", "colour"]) == 2
    assert len(matching("{user}:*")) == 49


def locks() -> None:
    with cache.lock("work", timeout=10) as lock:
        assert lock.owned()
        assert not cache.lock("work", timeout=10).acquire(blocking=False)
    assert cache.lock("work", timeout=10).acquire(blocking_timeout=1)


def sessions() -> None:
    from django.contrib.sessions.backends.cache import SessionStore

    session = SessionStore()
    session["user"] = 7
    session.set_expiry(60)
    session.save()
    assert SessionStore(session.session_key)["user"] == 7
    old_key = session.session_key
    session.cycle_key()
    session.save()
    assert not SessionStore().exists(old_key)
    assert SessionStore(session.session_key)["user"] == 7
    session.flush()
    assert session.session_key is None


values_and_times()
many_keys()
locks()
sessions()
cache.clear()
assert matching("*") == []
