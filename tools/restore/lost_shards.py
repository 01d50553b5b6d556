"""Implements `starling restore --lost-shards`, which restores the slots of lost shards into the other shards.

Each surviving primary imports a part of the slots from itself. Only the tool can then reach their keys,
with ASKING, even while the cluster is down. After the verification, `fix` gives each slot to the node that
has its keys. The IMPORTING states are replicated, so they show a successor and a later run what goes where.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection
from dataclasses import replace

from starling.protocol.rdb.errors import UnsupportedKey
from starling.protocol.rdb.file_records import KeyRecord
from starling.protocol.spread import HOME_SLOT
from starling.tools.lib.bulk.indexes import definitions as indexes
from starling.tools.lib.bulk.reading.inputs import Inputs
from starling.tools.lib.bulk.writing import values
from starling.tools.lib.bulk.writing.passes import Comparison, Passes
from starling.tools.lib.bulk.writing.router import Router
from starling.tools.lib.client.connection import Access, Address, show
from starling.tools.lib.console.output import out, say
from starling.tools.lib.console.progress import RepairProgress
from starling.tools.lib.console.units import counted
from starling.tools.lib.errors import AdminError
from starling.tools.lib.health import outages
from starling.tools.lib.health.reading import read_report
from starling.tools.lib.migration import lost_shards
from starling.tools.lib.migration.exclusion import exclusive_operation
from starling.tools.lib.migration.fix import fix
from starling.tools.lib.migration.resharding import wait_for_agreement
from starling.tools.lib.migration.transfer import set_slots
from starling.tools.lib.nodes.keyspace import count_in_slots
from starling.tools.lib.nodes.layout import Layout, Nodes, Shard
from starling.tools.lib.nodes.migrations import cluster_migrations
from starling.tools.lib.nodes.replicas import shortage
from starling.tools.lib.nodes.retry import UnstableClusterError, await_target
from starling.tools.lib.nodes.slots import ALL_SLOTS, show_slots
from starling.tools.lib.nodes.spread import slot_in
from starling.tools.lib.nodes.topology import Cluster, own_view
from starling.tools.restore.restore import Restore, RestoreOptions


class Survivors(Nodes):
    """The running nodes of a cluster. In its layout, the lost `slots` already have their next owners."""

    def __init__(self, entry: Address, access: Access) -> None:
        self.cluster = cluster = Cluster(entry, access, report=say)
        super().__init__(entry, access, say)
        self.lost_ids = lost_shards.find_lost(cluster, say)
        if reason := lost_shards.owner_down(cluster, lost_shards.unreachable(cluster), self.lost_ids):
            advice = reason.partition(" To give up")[0].removesuffix(".")
            raise AdminError(f"a shard with a running node is not lost. {advice}")
        self._uncovered = ALL_SLOTS.difference(*(each.slots for each in cluster.primaries))
        self.slots = self._uncovered - lost_shards.in_hand_over(cluster)
        if any(each.slots & self.slots for each in cluster_migrations(cluster)):
            raise AdminError("an atomic migration of the lost slots has not ended yet. Try again in a minute")
        if self.slots and self._lacks_majority():
            raise AdminError(
                "with cluster-write-acks, the other shards take no keys without a majority. Stop the "
                f"application, and run `starling fix {show(entry)} --with-unreachable-primaries`. Then "
                "repeat this command, which prints the one that adds the keys"
            )
        self.is_importing = False
        """Once this is set, each layout makes the primaries import their parts, also after a failover."""

    def _lacks_majority(self) -> bool:
        report = read_report(self.cluster.client(self.entry), self.cluster.access)
        has_acks = any("write_acks" in each.fields for each in report.nodes.values())
        return has_acks and any(each.kind is outages.NO_MAJORITY for each in outages.find(report))

    def close(self) -> None:
        self.cluster.close()
        super().close()

    def require_member(self, node_ids: Collection[str]) -> None:
        if not any(each.id in node_ids for each in self.cluster.seed_view):
            raise AdminError(
                "the archive or backup is of another cluster: none of its nodes is a member of this one"
            )

    def layout(self) -> Layout:
        layout = super().layout()
        if self.slots - layout.uncovered:
            raise AdminError(
                f"the slots {show_slots(self.slots - layout.uncovered)} have a running owner again. "
                f"`starling fix {show(self.entry)}` deletes any keys that were restored for them"
            )
        if layout.uncovered != self._uncovered:
            raise UnstableClusterError(layout.describe_uncovered())
        layout.shards = [*map(self._with_part, layout.shards, self._parts(layout.shards), strict=False)]
        return layout

    def _parts(self, shards: list[Shard]) -> list[set[int]]:
        """A slot stays with a shard that imports it. The others are split among those that accept writes."""
        parts, left = [], set(self.slots)
        for shard in shards:
            parts.append(left & shard.open_slots)
            left -= shard.open_slots
        if left:
            fit = [
                part
                for shard, part in zip(shards, parts, strict=True)
                if shard.slots and not shortage(self.client(shard.primary), len(shard.replicas))
            ]
            if not fit:
                raise AdminError("no other shard accepts writes; `starling status` says why")
            for index, slot in enumerate(sorted(self.slots)):
                if slot in left:
                    fit[index * len(fit) // len(self.slots)].add(slot)
        return parts

    def _with_part(self, shard: Shard, part: set[int]) -> Shard:
        if self.is_importing and part:
            primary = self.client(shard.primary)
            unmarked = part.difference(lost_shards.restoring(own_view(primary)))
            set_slots(primary, sorted(unmarked), "IMPORTING", shard.id)
        return replace(shard, slots=shard.slots | part)


class LostShardsRestore(Restore):
    _are_keys_hidden = True

    def __init__(self, survivors: Survivors, inputs: Inputs, options: RestoreOptions) -> None:
        super().__init__(survivors, inputs, options)
        self._survivors = survivors

    def run(self, confirm: Callable[[str], None]) -> None:
        with exclusive_operation(self._survivors.cluster, "repair"):
            super().run(confirm)

    def _prepare(self, router: Router, passes: Passes, confirm: Callable[[str], None]) -> None:
        survivors, layout = self._survivors, await_target(self._nodes.layout)
        held: Counter[int] = Counter()
        for shard in layout.serving:
            if part := sorted(shard.slots & survivors.slots):
                say(f"The lost slots {show_slots(part)} go to {show(shard.primary)}.")
                held.update(
                    dict(zip(part, count_in_slots(self._nodes.client(shard.primary), part), strict=True))
                )
        self._target.require_memory(layout, self._growth(held), adds=True)
        self._warn_of_leftovers(held.total())
        say("Any later writes to these slots are lost, even if the lost nodes return.")
        confirm(f"Restore {self._describe(sum(self._survey.keys.values()))}, and give up the lost nodes?")
        self.has_written = survivors.is_importing = True
        for shard in await_target(survivors.layout).serving if self._options.replace else ():
            lost_shards.delete_restored(
                self._nodes.client(shard.primary), sorted(shard.slots & survivors.slots)
            )
        await_target(router.reload)
        if held.total():
            self._question(passes)  # It refuses keys that differ from the files'.

    def _warn_of_leftovers(self, held: int) -> None:
        if held:
            fate = "are deleted first" if self._options.replace else "stay, unless you pass --replace"
            say(f"An interrupted restore or slot move has left {counted(held, 'key')} there. They {fate}.")
        cluster, lost_ids = self._survivors.cluster, self._survivors.lost_ids
        if moving := [
            slot for each in cluster.primaries for slot, to in each.migrating.items() if to in lost_ids
        ]:
            say(
                f"warning: the slots {show_slots(moving)} lack the keys that had moved to a lost shard. "
                "Restore those afterwards, with --at, --slots and --skip-existing"
            )

    def _growth(self, held: Counter[int]) -> dict[int, int]:
        """Estimates the memory of the missing keys. A shard that runs out of it may evict its own."""
        found, keys = Comparison(self._target.spread), Counter[int]()
        for slot, key in self._survey.selected_keys():
            if not (isinstance(key, UnsupportedKey) or 0 < key.expire_ms <= self._target.now_ms()):
                pieces = [key.record] if isinstance(key, KeyRecord) else key.pieces()
                found.add_growth(key.database, key.key, sum(map(values.growth, pieces)), exists=False)
                keys[slot_in(found.spread, key.database, slot)] += 1
        return {
            slot: found.growth[slot] * max(count - held[slot], 0) // count for slot, count in keys.items()
        }

    def _write_and_verify(self, passes: Passes) -> int:
        keys, survivors = super()._write_and_verify(passes), self._survivors
        cluster = survivors.cluster
        with RepairProgress(out, len(survivors.slots)) as progress:
            fix(cluster, progress, lambda _: None, may_give_up=survivors.lost_ids)
        cluster.reload()
        if any(each.slots for each in cluster.primaries if each.id in survivors.lost_ids):
            raise AdminError("a lost node has returned, and keeps the slots that had not been reassigned yet")
        wait_for_agreement(cluster)
        if HOME_SLOT in survivors.slots and 0 not in self._target.spread:
            self._restore_home_indexes()
        return keys

    def _restore_home_indexes(self) -> None:
        """The indexes of a whole database are lost with the home shard."""
        sources = [file.definitions() for file in self._inputs.files if HOME_SLOT in file.slots]
        if requests := indexes.merged(sources):
            home = self._survivors.cluster.owner(HOME_SLOT)
            assert home is not None
            client, skips = self._survivors.cluster.client(home), self._options.skip_unsupported
            if count := await_target(lambda: indexes.create(client, requests, skips=skips)):
                say(f"Created {counted(count, 'search index', 'search indexes')}.")
