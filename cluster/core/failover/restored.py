"""Lets a replica stand for election with the data that it has loaded from disk, as after a power cut.

Such a replica is *restored* until it syncs again. With cluster-write-acks, its files must be proven to hold
every write that it has acknowledged (saved_data.py). It is then as good as a replica that was only paused.

The nodes of a shard rarely start at the same moment, so the first one gives the others time to return with
better data. No guarantee of cluster-write-acks depends on these waits.
"""

from __future__ import annotations

from starling.cluster.core.data.saved_data import SavedData
from starling.cluster.core.failover.ranking import siblings
from starling.cluster.core.membership.probe import Prober
from starling.cluster.core.peers import Peer
from starling.cluster.core.state.shards import current_primary
from starling.cluster.core.state.state import State

HEAD_START_MS = 1000
"""How long a replica with more data gets to win, once its own wait has ended."""


class RestoredReplica:
    """Adopts the loaded data, and wakes the candidate when its waits end."""

    def __init__(self, state: State, prober: Prober) -> None:
        self._state = state
        self._prober = prober
        self._must_probe = False

    def data_loaded(self, verified: SavedData | None) -> None:
        state = self._state
        state.has_proven_data = verified is not None and verified.is_complete
        if verified is not None and state.me.is_replica:
            state.restored_ms, state.data_source = state.now_ms, verified.source
            state.synced, self._must_probe = verified.is_complete, True

    def member_returned(self, peer: Peer) -> None:
        """Notes what a replica has missed. Its files cannot tell its own downtime from that of its shard."""
        state = self._state
        if peer.pong_received_ms or state.restored_ms is not None:
            peer.returned_ms = state.now_ms
        if peer.failed and (primary := state.member(peer.primary_id or "")) is not None:
            primary = primary if primary.owned else current_primary(state, primary)
            peer.missed_ms = max(peer.missed_ms, primary.pong_received_ms - peer.failed_since_ms)
            peer.missed_offset = primary.replication_offset

    def deadline_ms(self) -> int | None:
        state, primary = self._state, self._state.primary()
        if primary is None:
            return None
        ends = grace_ends_ms(state), _wait_ends_ms(state) if primary.failed else 0
        return min((each for each in ends if each > state.now_ms), default=None)

    def tick(self) -> None:
        if self._must_probe and (primary := self._state.primary()) is not None:
            # The probes start the primary's timeout, and exchange the offsets.
            self._must_probe = False
            self._prober.probe_all((primary, *siblings(self._state)))


def grace_ends_ms(state: State) -> int:
    """Returns until when a restored replica expects its primary to be starting too."""
    return 0 if state.restored_ms is None else state.restored_ms + state.settings.node_timeout_ms // 2


def awaits_better_data(state: State, primary: Peer) -> bool:
    """Returns whether this replica of a FAIL primary leaves the shard to a node that may have more data."""
    if state.restored_ms is not None and not primary.fail_holds():
        return True  # The primary is back, and compares the copies itself (restart.py).
    return state.now_ms < _wait_ends_ms(state)


def _wait_ends_ms(state: State) -> int:
    timeout_ms, restored_ms = state.settings.node_timeout_ms, state.restored_ms
    if restored_ms is None and state.settings.write_acks:
        return 0
    ends = [grace_ends_ms(state)]
    for each in siblings(state):
        if each.no_failover:
            continue
        if restored_ms is not None and each.pong_received_ms < restored_ms and not state.settings.write_acks:
            ends.append(restored_ms + timeout_ms)
        since_ms = max(each.returned_ms, restored_ms or 0)
        if since_ms and each.replication_offset > state.offset and not (each.failing or each.is_loading):
            ends.append(since_ms + timeout_ms + HEAD_START_MS)
    return max(ends)
