"""Histories that are full of restarts leave all copies equal, mostly without a full sync.

STARLING_RESTART_HISTORIES sets their number, and STARLING_PROPAGATION_SEED the first seed.
"""

import os
from collections import Counter

import pytest

from tests.propagation.histories import draw_restart_history
from tests.propagation.run import Run

HISTORIES = int(os.environ.get("STARLING_RESTART_HISTORIES", "12"))
FIRST_SEED = int(os.environ.get("STARLING_PROPAGATION_SEED", "0"))


@pytest.mark.slow
@pytest.mark.timeout(1800 + 10 * HISTORIES)
def test_restarts_leave_all_copies_equal() -> None:
    counts = Counter()
    for seed in range(FIRST_SEED, FIRST_SEED + HISTORIES):
        try:
            Run(draw_restart_history(seed), counts).play()
        except Exception as error:
            error.add_note(f"STARLING_PROPAGATION_SEED={seed}")
            raise
    print(f"{HISTORIES} histories from seed {FIRST_SEED}: {dict(sorted(counts.items()))}")
    assert counts["partial resyncs"] > 3 * counts["full syncs"]
    assert counts["partial resyncs from the AOF"]
