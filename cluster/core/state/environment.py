"""What the core takes from outside, instead of asking the operating system."""

from __future__ import annotations

import random
from typing import Final

from starling.cluster.core.settings import Settings


class Environment:
    def __init__(self, settings: Settings, rng: random.Random, now_ms: int) -> None:
        self.settings: Final = settings
        self.rng: Final = rng
        self.now_ms = now_ms
        """The time of the current input. It never falls."""

    def advance(self, now_ms: int) -> None:
        self.now_ms = max(now_ms, self.now_ms)
