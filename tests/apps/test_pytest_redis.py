"""Runs pytest-redis with `starling-server` in place of redis-server, as the testing guide says."""

import os
import sys
from pathlib import Path

import pytest

from tests.apps.packages import python_environment
from tests.support.manual import code_blocks, section
from tests.support.process import output_of

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("apps"), pytest.mark.timeout(900)]

TESTS = """
import pytest

@pytest.mark.parametrize("run", range(2))
def test_each_test_gets_an_empty_server(redisdb, run):
    assert "starling_version" in redisdb.info()
    assert redisdb.incr("visits") == 1
"""


def test_the_recipe_runs_as_written(tmp_path):
    (tmp_path / "test_app.py").write_text(TESTS)
    recipe = code_blocks(section("testing.md", "Replace redis-server in other tools"), "")[0]
    environment = python_environment(["pytest-redis==5.0.1"])
    environment["PATH"] = os.pathsep.join([str(Path(sys.executable).parent), environment["PATH"]])
    assert "2 passed" in output_of("bash", "-ec", recipe, cwd=tmp_path, env=environment)
