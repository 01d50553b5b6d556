"""Compares random transactions with redis-server: two clients watch the same keys, and a third receives the
keyspace events.
"""

from __future__ import annotations

import pytest

from tests.parity.drive import Drive
from tests.parity.families.transactions import FAMILY

pytestmark = pytest.mark.parity


def test_transactions(drive: Drive) -> None:
    drive(FAMILY)
