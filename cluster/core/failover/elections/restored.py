"""Lets a replica stand for election with the data that it has loaded from disk, as after a power cut.

Such a replica is *restored* until it syncs again. With cluster-write-acks, its files must be proven to hold
every write that it has acknowledged (data/saved_data.py). It is then as good as a replica that was only
paused.

The nodes of a shard rarely start at the same moment, so the first one gives the others time to return with
better data. No guarantee of cluster-write-acks depends on these waits.
"""

from __future__ import annotations

from starling.cluster.core.failover.elections.ranking import siblings
from starling.cluster.core.membership.probe import Prober
from starling.cluster.core.peers import Peer
from starling.cluster.core.server_reports import DataLoaded
from starling.cluster.core.state import parts
from starling.protocol.values import component

HEAD_START_MS = 1000
"""How long a replica with more data gets to win, once its own wait has ended."""


@component
class RestoredReplica:
    """Adopts the loaded data, and wakes the candidate when its waits end."""

    _env: parts.Environment
    _members: parts.Members
    _local_copy: parts.LocalCopy
    _prober: Prober

    def __post_init__(self) -> None:
        self._must_probe = False

    def data_loaded(self, report: DataLoaded) -> None:
        self._local_copy.data_loaded(report.data.state, report.verified)
        if report.lacks_aof:  # A primary that has never had a replica has no proof that could fail.
            self._local_copy.note_short_files()
        self._must_probe |= self._local_copy.restored_ms is not None

    def member_returned(self, peer: Peer) -> None:
        """Notes for how long a returning replica has missed its primary's writes. The replica's own files do
        not show whether the primary kept running while it was down.
        """
        if peer.pong_received_ms or self._local_copy.restored_ms is not None:
            peer.returned_ms = self._env.now_ms
        if peer.failed and (primary := self._members.get(peer.primary_id or "")) is not None:
            peer.note_missed(primary if primary.owned else self._members.current_primary(primary))

    def deadline_ms(self) -> int | None:
        primary = self._members.my_primary()
        if primary is None or (self._local_copy.restored_ms is None and not primary.failed):
            return None
        ends = (
            grace_ends_ms(self._env, self._local_copy),
            _wait_ends_ms(self._env, self._members, self._local_copy) if primary.failed else 0,
        )
        return min((each for each in ends if each > self._env.now_ms), default=None)

    def tick(self) -> None:
        if self._must_probe and (primary := self._members.my_primary()) is not None:
            # The probes start the primary's timeout, and exchange the offsets.
            self._must_probe = False
            self._prober.probe_all((primary, *siblings(self._members)))


def grace_ends_ms(env: parts.Environment, local_copy: parts.LocalCopy) -> int:
    """Returns until when a restored replica expects its primary to be starting too."""
    return 0 if local_copy.restored_ms is None else local_copy.restored_ms + env.settings.node_timeout_ms // 2


def awaits_better_data(
    env: parts.Environment, members: parts.Members, local_copy: parts.LocalCopy, primary: Peer
) -> bool:
    """Returns whether this replica of a FAIL primary leaves the shard to a node that may have more data."""
    if local_copy.restored_ms is not None and not primary.fail_holds():
        return True  # The primary is back, and compares the copies itself (restart.py).
    return env.now_ms < _wait_ends_ms(env, members, local_copy)


def _wait_ends_ms(env: parts.Environment, members: parts.Members, local_copy: parts.LocalCopy) -> int:
    timeout_ms, restored_ms = env.settings.node_timeout_ms, local_copy.restored_ms
    if restored_ms is None and env.settings.write_acks:
        return 0
    ends = [grace_ends_ms(env, local_copy)]
    for each in siblings(members):
        if each.no_failover:
            continue
        if restored_ms is not None and each.pong_received_ms < restored_ms and not env.settings.write_acks:
            ends.append(restored_ms + timeout_ms)
        since_ms = max(each.returned_ms, restored_ms or 0)
        if since_ms and each.replication_offset > local_copy.offset and not (each.failing or each.is_loading):
            ends.append(since_ms + timeout_ms + HEAD_START_MS)
    return max(ends)
