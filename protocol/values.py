"""The `@value` decorator, for immutable dataclasses that are cheap to create."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TypeVar, dataclass_transform

T = TypeVar("T")


@dataclass_transform(frozen_default=True, field_specifiers=(field,))
def value(cls: type[T]) -> type[T]:
    """Like `dataclass(frozen=True, slots=True)`, but only the type checker enforces immutability.

    Instances are created four times as fast, and the class twice as fast.
    """
    return dataclass(slots=True, unsafe_hash=True)(cls)
