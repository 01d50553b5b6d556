"""Tests for the library that makes each fsync take 1 ms."""

from __future__ import annotations

import subprocess
import sys

import pytest

from starling.tools.bench.harness.servers import Program
from starling.tools.bench.harness.slow_disk import with_slow_disks
from starling.tools.lib.errors import AdminError
from tests.tools.bench.conftest import needs_cc


@pytest.mark.slow
@needs_cc
@pytest.mark.parametrize("call", ["fsync", "fdatasync"])
def test_a_sleep_replaces_the_call(call):
    # The real call would fail, because the descriptor is not open.
    code = f"import os, timeit; print(min(timeit.repeat(lambda: os.{call}(999), number=1)))"
    with with_slow_disks([Program("Python", (sys.executable, "-c", code))]) as (program,):
        assert float(subprocess.check_output(program.command)) >= 0.001


def test_a_missing_compiler_is_reported(monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(AdminError, match=r"skipped: .* need a C compiler"), with_slow_disks([]):
        pass
