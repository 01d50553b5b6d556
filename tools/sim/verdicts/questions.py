"""Runs the code of `starling status` on the simulated cluster."""

from __future__ import annotations

import re
from collections.abc import Callable
from contextlib import closing

from starling.tools.lib.autopilot.can_stop import read_answer
from starling.tools.lib.autopilot.overview import read_overview
from starling.tools.lib.client.connection import NO_AUTH, Client
from starling.tools.lib.errors import AdminError
from starling.tools.sim.history.machines import ADMIN_HOST, Machine
from starling.tools.sim.history.state import NotRecovered, RunState
from starling.tools.sim.nodes.process import SimProcess

_TOOL_MS = 120_000
_FACTS = re.compile(
    r"^(?:role:|master_(?:host|link|last)|slave\d|write_acks_(?:status|in)|min_slaves|\w+_status:err"
    r"|cluster_(?:state|slots_p?fail:[^0]|failover_blocked|node_health|data_state|in|succ))[^\r]*",
    re.MULTILINE,
)
"""The fields of INFO and CLUSTER INFO that a timeline shows."""

Objections = dict[str, str]
"""The sentences that make the tool exit with a code other than 0, by their codes."""


def needs_operator(client: Client) -> Objections:
    return {each.kind.code: each.text for each in read_overview(client, NO_AUTH, with_sizes=False).problems}


def against_stop(node: str, client: Client) -> Objections:
    answer = read_answer(client, NO_AUTH, node)
    return {} if answer.is_yes else {each.kind.code: each.text for each in answer.findings}


def ask(state: RunState, entry: Machine, what: str, question: Callable[[Client], Objections]) -> Objections:
    """Runs the simulation until the tool has its answer."""
    answer: Objections = {}

    def run(_: SimProcess) -> None:
        try:
            with closing(Client(entry.address)) as client:
                answer.update(question(client))
        except AdminError as error:
            answer["tool-error"] = str(error)

    state.note("CHECK", f"status {what} at", [entry])
    tool = state.spawn(run, host=ADMIN_HOST)
    if state.timeline is not None:
        tool.after_receive = lambda host, data: _show_facts(state, host, data)
    if not state.cluster.simulation.run_until(lambda: not tool.alive, _TOOL_MS):
        raise NotRecovered(f"tool hangs: status {what}")
    state.note("CHECK", f"objections: {answer or 'none'}")
    return answer


def _show_facts(state: RunState, host: str, data: bytes) -> None:
    if facts := _FACTS.findall(data.decode(errors="replace")):
        state.detail("REPORT", f"{host} {' '.join(facts)}")
