"""The fast path is closed whenever a check could fail. tests/propagation/ tries that on whole clusters."""

from operator import attrgetter
from random import Random

import pytest

from starling.cluster.engine import checks
from starling.cluster.session.session import Kind
from starling.cluster.spec.client_origin import ClientOrigin, StreamState
from starling.protocol.resp.types import LATER
from tests.support.engine_harness import Client
from tests.support.fast_path import skipped_checks, takes_fast_path

COMMANDS = [
    *("GET k", "SET k v", "MULTI", "EXEC", "DISCARD", "RESET", "MONITOR", "SUBSCRIBE c", "UNSUBSCRIBE"),
    *("HELLO 3", "AUTH p", "AUTH reader p", "CLIENT PAUSE 20 WRITE", "CLIENT UNPAUSE", "CLIENT REPLY SKIP"),
    *("CONFIG SET requirepass p", "ACL SETUSER default nopass", "ACL SETUSER reader on >p ~* +get"),
    *("CONFIG SET min-replicas-to-write 1", "CONFIG SET min-replicas-to-write 0"),
]


@pytest.mark.parametrize(
    ("path", "value"),
    [
        ("session.authenticated", False),
        ("session.asking", True),
        ("session.replies_on", False),
        ("session.skips_next", True),
        ("session.monitors", True),
        ("session.has_deferred_pushes", True),
        ("session.kind", Kind.PUBSUB),
        ("session.origin", ClientOrigin(is_sentinel=True)),
        ("session.origin", ClientOrigin(router=object())),
        ("session.origin", ClientOrigin(stream=StreamState(is_local=True, is_loopback=True))),
        ("server.loading", True),
        ("server.save_failed", True),
        ("server.lacks_shared_state", True),
        ("server.lacks_in_sync_replicas", True),
        ("server.aof_buffer.error", "No space left on device"),
        ("server.scripting.is_suspended", True),
        ("server.replication.primary", ("10.0.0.1", 6379)),
    ],
)
def test_a_change_of_state_needs_no_report(local, path, value):
    owner, name = path.rsplit(".", 1)
    for each, is_fast in ((value, False), (attrgetter(path)(local), True)):
        setattr(attrgetter(owner)(local), name, each)
        assert takes_fast_path(local.server, local.session) == is_fast


@pytest.mark.parametrize("seed", range(3))
def test_it_agrees_with_the_checks_after_each_command(harness, seed):
    rng, clients, outcomes = Random(seed), [harness.client, Client(harness)], set()
    for _ in range(500):
        if rng.choice(clients).call(*rng.choice(COMMANDS).split()) is LATER:
            harness.clock.now_ms += 100
            harness.engine.tick()
        for each in clients:
            assert not skipped_checks(harness.server, each.session)
            outcomes.add(takes_fast_path(harness.server, each.session))
    assert outcomes == {True, False}


def test_a_check_that_the_fast_path_lacks_is_found(local, monkeypatch):
    def check_new(server, request):
        return LATER if request.any("write") else None

    monkeypatch.setattr(checks, "CHECKS", (*checks.CHECKS, check_new))
    assert "set skips check_new" in skipped_checks(local.server, local.session)
