"""A number that interpreted code keeps, and compiled code checks around every request."""

from __future__ import annotations


class Count:
    """Compiled code reads `value` without a lookup by name, which would cost as much as finding a key."""

    def __init__(self, value: int = 0) -> None:
        self.value = value
