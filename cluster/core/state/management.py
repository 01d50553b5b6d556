"""This node's place in a self-managing cluster: its cluster id, the founding, and the autopilot's records."""

from __future__ import annotations

from collections.abc import Iterable

from starling.cluster.core.data.saved_autopilot import SavedAutopilot
from starling.cluster.core.effects import SpreadChanged
from starling.cluster.core.state.environment import Environment
from starling.cluster.core.state.members import Members
from starling.cluster.core.state.outbox import Outbox
from starling.protocol.gossip.autopilot_state import ClusterConfig, Record
from starling.protocol.spread import DatedSpread, Spread


class Management:
    """Invariant: until CLUSTER RESET, the cluster id never changes, and terms and steps never fall.

    - `cluster_id`: keeps clusters apart that reuse addresses. It is "" in a cluster formed by CLUSTER MEET.
    - `is_founding`: the cluster's first layout is not final, so no client is served (discovery/).
    - `founding_seeds`: the node ids of the seeds of that founding attempt, the founder's first.
    - `is_committed`: this seed never leaves that attempt.
    - `seed_ids`: the nodes that last answered at the entries of cluster-seeds, however long ago.
    - `retired_id`: the id under which this node was removed, until its data has been set aside.
    - `has_keys`: the server holds keys, as of its last ReplicationStatus.
    - `saved`: the autopilot's part of nodes.conf.
    - `removed`: the ids in `config.removed`, which never become members again.
    - `dated_spread`: the databases that are spread over the shards (docs/internals/growth.md).
    """

    def __init__(self, env: Environment, outbox: Outbox, members: Members) -> None:
        self._env = env
        self._outbox = outbox
        self._members, self._me = members, members.me
        self.has_keys = False
        self.seed_ids: frozenset[str] = frozenset()
        self.restore("", "", (), is_committed=False)
        self.restore_autopilot(SavedAutopilot())
        self.dated_spread = DatedSpread(spread=env.settings.first_spread)

    def restore(
        self, cluster_id: str, retired_id: str, seeds: tuple[str, ...], *, is_committed: bool
    ) -> None:
        self.cluster_id, self.retired_id = cluster_id, retired_id
        self.founding_seeds, self.is_founding, self.is_committed = seeds, bool(seeds), is_committed

    def restore_autopilot(self, saved: SavedAutopilot) -> None:
        self.saved, self.removed = saved, frozenset(saved.config.removed)

    @property
    def config(self) -> ClusterConfig:
        """The latest agreed settings of a self-managing cluster."""
        return self.saved.config

    @property
    def allows_replica_migration(self) -> bool:
        """Whether this node may move to another shard by itself. That would compete with the autopilot."""
        return self._env.settings.allow_replica_migration and not self.is_managed

    @property
    def is_managed(self) -> bool:
        """Whether the autopilot runs this cluster, or this node's directives ask for that."""
        return bool(self.saved.config.shape.shards or self._env.settings.shards)

    @property
    def is_blank(self) -> bool:
        """Whether this node has no members, slots, keys or cluster id, so that any cluster may take it in."""
        return not (
            self._members.others or self._me.claims or self.has_keys or self.cluster_id or self.retired_id
        )

    @property
    def refuses_members(self) -> bool:
        """Whether this node is founding a cluster, or still has the data of one that has removed it."""
        return self.is_founding or bool(self.retired_id)

    # Joining and leaving

    def join(self, cluster_id: str, *, durable: bool = True) -> None:
        assert not self.cluster_id
        self.cluster_id = cluster_id
        self._outbox.save(now=True, durable=durable)

    def leave(self) -> None:
        self.cluster_id = ""
        self.end_founding()

    def begin_founding(self, cluster_id: str, seed_ids: tuple[str, ...]) -> None:
        self.join(cluster_id)
        self.founding_seeds, self.is_founding = seed_ids, True

    def commit(self) -> None:
        if self.is_founding and not self.is_committed:
            self.is_committed = True
            self._outbox.save(durable=True)

    def end_founding(self) -> None:
        self.is_founding, self.is_committed, self.founding_seeds = False, False, ()
        self._outbox.save(durable=True)

    def retire(self) -> None:
        self.retired_id = self.retired_id or self._me.node_id
        self._outbox.save(durable=True)

    def data_set_aside(self) -> None:
        if self.retired_id:
            self.retired_id, self.has_keys = "", False
            self._outbox.save(durable=True)

    def note_keys(self, has_keys: bool) -> None:
        self.has_keys = has_keys

    def note_seeds(self, ids: Iterable[str]) -> None:
        self.seed_ids = frozenset(ids)

    # Whole and spread databases

    @property
    def spread(self) -> Spread:
        return self.dated_spread.spread

    def restore_spread(self, dated: DatedSpread) -> None:
        before, self.dated_spread = self.spread, dated
        if dated.spread != before:
            self._outbox.emit(SpreadChanged())

    def adopt_spread(self, dated: DatedSpread) -> None:
        """Takes over an agreed value, unless this node has a newer one."""
        if dated.version <= self.dated_spread.version:
            return
        if is_new := dated.spread != self.spread:
            self._outbox.trace("notice", f"The spread databases are now: {dated.spread}")
        self.restore_spread(dated)
        self._outbox.save(durable=is_new)

    def assume_spread(self, spread: Spread) -> None:
        """Sets the value of the cluster that this node founds or enters, until a coordinator states it."""
        if not self.dated_spread.term and spread != self.spread:
            self.restore_spread(DatedSpread(spread=spread))
            self._outbox.save(durable=True)

    # The autopilot

    def see_term(self, term: int) -> None:
        """Notes a term that this node has promised to nobody, and so need not save."""
        self.saved.term = max(self.saved.term, term)

    def promise_term(self, term: int) -> None:
        assert term > self.saved.term
        self.saved.term = term
        self._outbox.save(durable=True)

    def store_record(self, record: Record) -> None:
        self.saved.record = record
        self._outbox.save(durable=True)

    def inherit(self, term: int, record: Record | None, *, durable: bool = True) -> None:
        """Takes over another node's term and record where they are newer."""
        if record is not None and record.version > self.saved.record.version:
            self.store_record(record)
        if (term := max(term, record.term if record is not None else 0)) > self.saved.term:
            self.saved.term = term
            self._outbox.save(durable=durable)

    def apply_config(self, config: ClusterConfig) -> None:
        assert config.revision > self.config.revision
        self.saved.config, self.removed = config, frozenset(config.removed)
        if not self.cluster_id:
            self.join(config.cluster_id, durable=False)
        self._outbox.save(now=True)

    def start_step(self, number: int) -> None:
        assert number > self.saved.last_step
        self.saved.last_step = number
        self._outbox.save(durable=True)

    def attached(self, step: int) -> None:
        self.saved.attached_step = step
        self._outbox.save(durable=True)

    def set_released(self, *, is_released: bool) -> None:
        self.saved.is_released = is_released
        self._outbox.save(durable=True)
