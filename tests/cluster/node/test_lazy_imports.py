"""A node loads at its start what its mode needs. Files that it loaded later could be of a newer release."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from starling.tools.lib.local.ports import free_port

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[3]
PROGRAM = """
import os, sys
from starling.cluster.node import process
process.OsWorld.run = lambda _: os._exit(print("modules:", *sys.modules, flush=True) or 0)
process.main(sys.argv[1:])
"""
ON_DEMAND = (
    "starling.cluster.search.",
    "starling.cluster.commands.timeseries.",
    "starling.cluster.node.monitoring.http",
)


def loaded_modules(tmp_path, *args):
    arguments = "--port", str(free_port()), "--dir", tmp_path, *args
    done = subprocess.run([sys.executable, "-c", PROGRAM, *arguments], capture_output=True, text=True)
    return set(done.stdout.partition("modules:")[2].split())


def test_a_standalone_node_does_not_load_the_cluster(tmp_path):
    loaded = loaded_modules(tmp_path)
    assert "starling.cluster.node.server" in loaded
    assert not loaded & {"starling.cluster.core.components", "starling.cluster.node.bus.bus", "cryptography"}


@pytest.mark.parametrize("unsharded", ["yes", "no"])
def test_a_cluster_node_postpones_only_search_types_and_the_metrics(tmp_path, unsharded):
    options = "--cluster-enabled", "yes", "--cluster-unsharded", unsharded, "--cluster-seeds", "127.0.0.1:1"
    loaded = loaded_modules(tmp_path, *options)
    texts = (path.read_text() for path in (ROOT / "cluster").rglob("*.py"))
    lists = (re.search(r"__lazy_modules__ = \[(.*?)\]", text, re.DOTALL) for text in texts)
    lazy = {name for each in lists if each for name in re.findall(r'"(starling\.\S+)"', each[1])}
    assert "starling.cluster.core.components" in lazy
    assert {name for name in lazy - loaded if not name.startswith(ON_DEMAND)} == set()
