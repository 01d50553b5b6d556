"""Injects an exception into a method that a command calls."""

import pytest

from starling.hot_path import IS_COMPILED

needs_patching = pytest.mark.skipif(IS_COMPILED, reason="compiled methods cannot be replaced")


def fail_once(monkeypatch, owner, method, skipped=0, error=MemoryError):
    """Makes a method raise an error once, after `skipped` successful calls."""
    real, failures = getattr(owner, method), iter([False] * skipped + [True])

    def call(*args):
        if next(failures, False):
            raise error
        return real(*args)

    monkeypatch.setattr(owner, method, call)
