"""Builds the output of `starling sim history --timeline`: faults, admin commands, node logs and the client
operations on the failing keys, in time order.
"""

from __future__ import annotations

import re
from collections.abc import Collection

from starling.tools.lib.histories.linearizability import NEVER_US, Operation
from starling.tools.sim.clock import START_US
from starling.tools.sim.history.state import RunState

_LOG_LINE = re.compile(r"(\d+) (\S+) \d+:(\w) \d+ \w+ \d+ [\d:.]+ (.*)")
_NODE_ID = re.compile(r"\b[0-9a-f]{40}\b")


def timeline(state: RunState, keys: Collection[str], violations: Collection[Operation]) -> list[str]:
    """Returns a run's faults, admin commands, node logs and client operations on `keys` as lines in time
    order.

    Each line starts with the elapsed seconds. Node ids become names or addresses, as in `<10.0.0.1>`.
    """
    entries = [
        entry
        for entry in state.timeline or ()
        if not entry[1].startswith("client") or any(key in entry[2] for key in keys)
    ]
    logged = filter(None, map(_LOG_LINE.match, state.cluster.simulation.trace or ()))
    entries += [(int(match[1]) - START_US, f"{match[2]} {match[3]}", match[4]) for match in logged]
    for each in state.operations:
        if each.key in keys:
            took_ms = (each.returned_us - each.called_us) / 1000
            took = "outcome unknown" if each.returned_us == NEVER_US else f"{took_ms:.1f} ms"
            mark = "  <<<<< NOT LINEARIZABLE" if each in violations else ""
            entries.append(
                (each.called_us - START_US, f"client {each.client}", f"{each.summary} ({took}){mark}")
            )
    names = {each.node_id: each.host for each in state.machines()} | state.names
    names |= {node_id: f"former {host}" for node_id, (_, host) in state.lost.items()}
    shown = {node_id: f"<{name}>" for node_id, name in names.items()}
    entries.sort(key=lambda entry: entry[0])
    lines = (f"{at_us / 1e6:8.4f} {source:<12} {text}" for at_us, source, text in entries)
    return [_NODE_ID.sub(lambda found: shown.get(found[0], found[0][:8]), line) for line in lines]
