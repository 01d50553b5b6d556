from __future__ import annotations

from starling.cluster.core.data.statistics import GossipStats


def test_a_mismatch_lasts_until_a_view_hash_matches() -> None:
    stats = GossipStats()
    stats.compared(1000, equal=True)
    assert stats.mismatch_ms(1500) == 0
    stats.compared(2000, equal=False)
    stats.compared(2100, equal=False)
    assert stats.mismatch_ms(2150) == 150
    stats.compared(2200, equal=True)
    stats.compared(5000, equal=False)
    assert stats.mismatch_ms(5001) == 201
