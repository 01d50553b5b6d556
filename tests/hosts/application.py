"""An application with a job queue and a counter, which logs in as the user of docs/applications.md."""

import itertools
from contextlib import closing, contextmanager

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from tests.hosts.site import ADDRESSES
from tests.support import manual
from tests.support.waiting import repeating, until

_PASSWORD = "password-of-the-app"
_BATCH = 10
"""Jobs arrive in batches, so that the worker has a backlog at some times, and blocks at others."""


class _Client:
    """Keeps a connection until it fails, and then takes any host, as behind a load balancer."""

    def __init__(self, site, choices):
        self._site, self._choices, self._connection = site, choices, None

    def call(self, *args):
        """Returns the reply, or None if the request has failed. It never repeats a request."""
        if self._connection is None:
            self._site.enter_network()
            self._connection = redis.Connection(
                host=ADDRESSES[self._choices.choice([*self._site.names])],
                username="app",
                password=_PASSWORD,
                socket_timeout=120,
                retry=Retry(NoBackoff(), 0),
            )
        try:
            self._connection.send_command(*args)
            return self._connection.read_response()
        except redis.RedisError as error:
            if "Connection refused" not in str(error):
                print(f"{args[0]} through {self._connection.host}: {error}")
            self.close()
            return None

    def close(self):
        if self._connection is not None:
            self._connection.disconnect()
            self._connection = None


class Application:
    def __init__(self, site, choices):
        self._site, self._choices, self._numbers = site, choices, itertools.count()
        self._pushed, self._delivered = [], []
        self._count = self._unanswered = 0
        commands = manual.code_blocks((manual.DOCS / "applications.md").read_text(), "sh")[0]
        site.shell(commands.replace("PASSWORD", _PASSWORD))

    def _produce(self, client):
        jobs = [*itertools.islice(self._numbers, _BATCH)]
        if client.call("RPUSH", "jobs", *jobs):
            self._pushed += jobs

    def _work(self, client):
        if reply := client.call("BLPOP", "jobs", 1):
            self._delivered.append(int(reply[1]))

    def _increment(self, client):
        count = client.call("INCR", "counter")
        if count is None:
            self._unanswered += 1
        else:
            assert self._count < count <= self._count + self._unanswered + 1, f"{count} after {self._count}"
            self._count, self._unanswered = count, 0

    @contextmanager
    def _running(self, step, pause_s, progress):
        with closing(_Client(self._site, self._choices)) as client, repeating(lambda: step(client), pause_s):
            yield
            before = progress()
            until(f"{step.__name__} to succeed", lambda: progress() > before)

    @contextmanager
    def writing(self):
        """Writes keys, pushes jobs and increments the counter during the block."""
        with (
            self._site.losing_nothing(),
            self._running(self._produce, 0.2, lambda: len(self._pushed)),
            self._running(self._increment, 0.02, lambda: self._count),
        ):
            yield

    @contextmanager
    def working(self):
        """Writes during the block, and also takes jobs from the queue."""
        with self.writing(), self._running(self._work, 0.005, lambda: len(self._delivered)):
            yield

    def check(self):
        """Checks that the stopped application has lost nothing, got no job twice, and can log in anywhere."""
        site = self._site
        jobs = self._delivered + [int(each) for each in site.call("a", "LRANGE", "jobs", "0", "-1") if each]
        lost = {*self._pushed} - {*jobs}
        assert not lost, f"neither delivered nor queued: {sorted(lost)}"
        assert len(jobs) == len({*jobs})
        assert 0 <= int(site.call("a", "GET", "counter")[0]) - self._count <= self._unanswered
        assert not site.missing()
        for name in site.names:
            assert site.call(name, "AUTH", "app", _PASSWORD) == ["OK"], name
