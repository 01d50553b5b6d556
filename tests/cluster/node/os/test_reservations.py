"""Tests both kinds of lock against a second process."""

import os
import sys

import pytest

from starling.cluster.node.os.reservations import LOCK_FILE, Reservations


def is_free(name):
    if not (pid := os.fork()):
        os._exit(Reservations().reserve(name) is None)
    return os.waitpid(pid, 0)[1] == 0


@pytest.mark.parametrize("platform", sorted({sys.platform, "darwin"}))
def test_a_name_is_reserved_until_it_is_released(platform, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "platform", platform)
    reservations = Reservations()
    release = reservations.reserve("a")
    reservations.reserve("b")()
    assert [is_free("a"), is_free("b")] == [False, True]
    release()
    assert is_free("a")
    assert [each.name for each in tmp_path.iterdir()] == ([] if platform == "linux" else [LOCK_FILE])
