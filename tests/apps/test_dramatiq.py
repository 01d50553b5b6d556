"""Dramatiq recovers the messages of a dead process through one address. Its script calls KEYS for that."""

import sys
from subprocess import PIPE, Popen

import pytest

from starling.testing import Cluster
from tests.apps.javascript import PROGRAMS
from tests.apps.packages import python_environment
from tests.apps.queues import LIBRARIES
from tests.support.waiting import repeating, until

pytestmark = [pytest.mark.release, pytest.mark.xdist_group("apps"), pytest.mark.timeout(300)]

NAMESPACE = "{dramatiq}"


def test_enqueues_succeed_after_a_process_has_exited_and_while_the_slot_moves():
    environment = python_environment(LIBRARIES["dramatiq"].packages.split())
    command = [sys.executable, PROGRAMS / "dramatiq_maintenance.py", NAMESPACE]
    with (
        Cluster(one_address=True, replicas=0, spares=1, cluster_settle_ms=100) as cluster,
        Popen(
            command, stdin=PIPE, stdout=PIPE, text=True, env=environment | {"REDIS_URL": cluster.url}
        ) as app,
    ):
        lengths, first = [], cluster.primary_of(NAMESPACE)

        def enqueue():
            print(file=app.stdin, flush=True)
            lengths.append(int(app.stdout.readline()))

        enqueue()
        with repeating(enqueue, 0.005):
            cluster.autopilot.drain(first)
            until("the slot to move", lambda: cluster.primary_of(NAMESPACE) is not first, 120)
        enqueue()
        assert lengths == list(range(2, len(lengths) + 2))
