"""Tests for the default listpack and intset limits."""

from __future__ import annotations

from dataclasses import fields

from starling.cluster.spec.options import ServerOptions
from starling.cluster.store.values.limits import DEFAULT_LIMITS, Limits


def test_default_limits_equal_the_default_options() -> None:
    options: Limits = ServerOptions()
    for field in fields(DEFAULT_LIMITS):
        assert getattr(options, field.name) == getattr(DEFAULT_LIMITS, field.name)
