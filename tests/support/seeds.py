"""Shortens the searches for planted faults, by trying first the seed that last found each fault.

A change to the simulated code can make a seed miss. The search then goes through all its seeds, so the test
only becomes slower. With STARLING_REWRITE=1, each search stores the seed at which it ends.
"""

from __future__ import annotations

import fcntl
import json
import os
from collections.abc import Iterator
from pathlib import Path

KNOWN_SEEDS = Path(__file__).with_name("known_seeds.json")


def known_first(seeds: range) -> Iterator[int]:
    """Yields each seed once, beginning with the one that is stored for the running test."""
    test = os.environ["PYTEST_CURRENT_TEST"].removesuffix(" (call)")
    with KNOWN_SEEDS.open() as file:
        fcntl.flock(file, fcntl.LOCK_SH)
        known = json.load(file).get(test)
    for seed in sorted(seeds, key=lambda each: each != known):
        if os.environ.get("STARLING_REWRITE") and (known is not None or seed != seeds[0]):
            _store(test, seed)
        yield seed


def _store(test: str, seed: int) -> None:
    with KNOWN_SEEDS.open() as file:
        fcntl.flock(file, fcntl.LOCK_EX)  # Other workers update the file too.
        KNOWN_SEEDS.write_text(json.dumps(json.load(file) | {test: seed}, indent=1, sort_keys=True) + "\n")
