"""Compares Pub/Sub and keyspace events with a real redis-server, using several clients."""

from __future__ import annotations

import pytest

from tests.parity.drive import Drive
from tests.parity.families.pubsub import EVENTS, FAMILY

pytestmark = pytest.mark.parity


def test_random_pubsub_commands(drive: Drive) -> None:
    drive(FAMILY)


def test_keyspace_events(drive: Drive) -> None:
    drive(EVENTS)
