"""Work that can grow with the data is a generator, so that its caller can serve other clients in between."""

from __future__ import annotations

from collections.abc import Generator
from typing import TypeAlias, TypeVar

_T = TypeVar("_T")

Steps: TypeAlias = Generator[None, None, _T]
"""Yields after at most about a millisecond of work, and returns its result."""
