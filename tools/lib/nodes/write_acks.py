"""Parses `cluster-write-acks`, as CONFIG GET, a config file and the INFO field `write_acks` give it."""

from __future__ import annotations

from dataclasses import dataclass

AUTO = "auto"


@dataclass(frozen=True)
class WriteAcks:
    """If `is_on`, a write waits for all in-sync replicas, and is refused with fewer than `required`."""

    is_on: bool = False
    required: int = 0


def parse_write_acks(text: str | None) -> WriteAcks:
    """A server without the directive or the field replicates asynchronously."""
    if text and text.lower() == AUTO:
        return WriteAcks(is_on=True)
    required = int(text) if text and text.isdecimal() else 0
    return WriteAcks(required > 0, required)
