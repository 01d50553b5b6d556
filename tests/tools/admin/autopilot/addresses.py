"""The addresses of simulated nodes, as subcommands take them."""

from __future__ import annotations

from starling.tools.sim.nodes.cluster import PORT, SimHost

FIRST = f"10.0.0.1:{PORT}"


def at(host: SimHost) -> str:
    return f"{host.host}:{PORT}"
