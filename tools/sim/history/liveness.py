"""The liveness rule after the faults: a shard replaces a dead primary without an operator, whenever
a majority of the voters and a node with every acknowledged write are alive.

A node that has restarted counts if its files prove that it lost nothing, as with `appendfsync always`. A
voter does not count if a node that is gone may have won the election to replace it.
"""

from __future__ import annotations

from starling.tools.sim.history.machines import Machine
from starling.tools.sim.history.redundancy import is_reliable
from starling.tools.sim.history.state import RunState


def holders(state: RunState, primary: Machine) -> list[Machine]:
    """Returns the running nodes without which `primary` could not have acknowledged its last write."""
    core = primary.core
    awaited = {*(core.agreed_in_sync or ())} & {*(core.proposed_in_sync or ())}
    found = [host for host in state.members() if host.node_id in awaited] + state.held_up.get(primary, [])
    return [host for host in found if host is not primary and has_its_data(state, host, primary)]


def has_its_data(state: RunState, host: Machine, primary: Machine) -> bool:
    """Returns whether a node still has the data that it shared with `primary`, as its replica or as a former
    primary that has yet to learn of it.
    """
    core = host.core
    if host not in state.members() or not is_reliable(state, host) or core.local_copy.syncing:
        return False
    if core.me.is_replica:
        return core.local_copy.data.state.is_complete and core.me.primary_id == primary.node_id
    return bool(core.me.owned & primary.core.me.owned) and not core.local_copy.is_comparing_data


def must_be_replaced(state: RunState, dead: Machine) -> bool:
    """Returns whether the rule applies to a node that is down."""
    core = dead.core
    alive = {host.node_id for host in state.members()}
    in_doubt = {
        vote.primary_id
        for voter in (each.core for each in state.members())
        for vote in voter.votes.open_votes()
        if vote.candidate_id not in alive and (peer := voter.members.get(vote.primary_id))
        if vote.epoch > peer.config_epoch
    }
    has_majority = core.voters.is_majority(dict.fromkeys(alive - core.voters.replaced(in_doubt), ()))
    return bool(state.cluster.write_acks and core.me.owned and has_majority and holders(state, dead))


def unserved(state: RunState, dead: Machine) -> str:
    """Describes what keeps the slots of a dead primary from being read, or returns ""."""
    if not must_be_replaced(state, dead):
        return ""
    slots = dead.core.me.owned
    for host in state.members():
        core = host.core
        if (peer := core.peers.get(dead.node_id)) is not None and peer.owned:
            return f"{dead.host} is not replaced in the view of {host.host}"
        if core.me.owned & slots and core.agreed_in_sync is None:
            return f"{host.host} has replaced {dead.host}, but has no in-sync set"
    return ""
