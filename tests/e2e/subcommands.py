"""Runs subcommands against a self-managing cluster of real processes."""

from __future__ import annotations

from starling.tools.cli import main
from tests.e2e.managed import TIMEOUT_S

INTERVAL_S = 0.02


def run(cluster, subcommand, *args):
    """Runs a subcommand in this process, which saves a second of CPU time."""
    tls = cluster.local.tls.cli_args() if cluster.local.tls else []
    assert main([subcommand, cluster.address, *args, *tls, "--timeout", str(TIMEOUT_S)]) == 0
