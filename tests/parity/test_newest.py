"""Runs the random requests of every command family against Redis 8.8 and Valkey 9.1.

STARLING_NEWEST_CASES sets the number of test cases per family, each of about a hundred requests.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from random import Random

import pytest

from tests.parity import lua_programs
from tests.parity.drive import ATTEMPTS, FIRST_SEED, Case, Differs, Family
from tests.parity.drive_clients import MultiClientFamily
from tests.parity.families import families, pubsub, tracking
from tests.parity.newest import vote
from tests.support.multi_client import compare_with_redis
from tests.support.oracle import Oracle

pytestmark = pytest.mark.parity

CASES = int(os.environ.get("STARLING_NEWEST_CASES", "6"))

FAMILIES = families() | {
    "tracking": tracking.TRACKING,
    "events": pubsub.EVENTS,
    "scripts": lua_programs.SCRIPTS,
}


def vote_with_clients(peers: Sequence[Oracle], family: MultiClientFamily, case: Case) -> int:
    """Plays a case with several clients, and returns the number of requests. Raises Differs unless Starling
    behaves as one of the peers.
    """
    steps = [step for step in (*case.options, *case.script) if step.argv[0] not in ("@SOON", b"@LATER")]
    differences = []
    for peer in peers:
        try:
            return len(compare_with_redis(peer, steps, clients=family.clients, protocol=case.protocol))
        except AssertionError as difference:
            differences.append(str(difference))
    raise Differs("\n\n".join(differences))


def repeated(play: Callable[[], int]) -> int:
    """Plays a case again if it fails, because some differences are due to timing."""
    for _ in range(ATTEMPTS - 1):
        try:
            return play()
        except Differs:
            continue
    return play()


@pytest.mark.parametrize("name", FAMILIES)
def test_starling_agrees_where_both_peers_do(newest: Sequence[Oracle], name: str) -> None:
    family, agreed = FAMILIES[name], 0
    judge = vote if isinstance(family, Family) else vote_with_clients
    for seed in range(FIRST_SEED, FIRST_SEED + CASES):
        case = family.cases().draw(Random(seed))
        agreed += repeated(lambda case=case: judge(newest, family, case))
    assert agreed > 5 * CASES
