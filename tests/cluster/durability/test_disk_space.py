"""Tests for the write limit that keeps space for an AOF rewrite."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from starling.cluster.durability.disk_space import DiskSpace, Rewrites, SpacePlan

MB = 1 << 20
IDLE, RUNNING, SCHEDULED = Rewrites(), Rewrites(is_running=True), Rewrites(is_scheduled=True)


@pytest.mark.parametrize(
    ("free_mb", "aof_mb", "base_mb", "rewrites", "keeps_limit", "allowed_mb", "starts_rewrite"),
    [
        pytest.param(901, 10, 1, IDLE, False, 300, False, id="ample space"),
        pytest.param(19, 31, 1, IDLE, False, 6, True, id="a rewrite frees more than is spare"),
        pytest.param(19, 31, 1, SCHEDULED, True, 6, False, id="it is scheduled"),
        pytest.param(19, 31, 1, RUNNING, True, 6, False, id="it is running"),
        pytest.param(901, 10, 1, RUNNING, False, 300, False, id="a rewrite on a large disk"),
        pytest.param(19, 31, 1, Rewrites(has_failed=True), False, None, True, id="rewrites fail"),
        pytest.param(9, 40, 10, IDLE, False, None, False, id="no base file fits"),
        pytest.param(103, 105, 100, IDLE, False, 1, False, id="a rewrite frees little"),
    ],
)
def test_plan(free_mb, aof_mb, base_mb, rewrites, keeps_limit, allowed_mb, starts_rewrite):
    plan = DiskSpace(free_mb * MB, aof_mb * MB, base_mb * MB).plan(rewrites, has_limit=True)
    assert plan == SpacePlan(keeps_limit, allowed_mb and allowed_mb * MB, starts_rewrite)


@given(
    base_mb=st.integers(1, 1000),
    factor=st.integers(3, 50),
    steps=st.lists(st.tuples(st.floats(0, 1), st.booleans()), min_size=20, max_size=200),
)
def test_overwrites_never_fill_a_disk_of_three_times_the_data(base_mb, factor, steps):
    """In each step, clients use a share of their limit, and a running rewrite may end."""
    base, disk = base_mb * MB, (base_mb * factor + 4) * MB
    aof, since_fork, allowed = base, None, None
    for share, ends in steps:
        is_running = since_fork is not None
        used = aof + (base if is_running else 0)
        plan = DiskSpace(disk - used, aof, base).plan(
            Rewrites(is_running=is_running), has_limit=allowed is not None
        )
        allowed = allowed if plan.keeps_limit else plan.allowed_bytes
        assert allowed is not None
        written = int(allowed * share)
        aof, allowed = aof + written, allowed - written
        if is_running or plan.starts_rewrite:
            since_fork = (since_fork or 0) + written
            assert aof + base + since_fork <= disk
            if ends:
                aof, since_fork = base + since_fork, None
