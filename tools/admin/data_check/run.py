"""Checks and repairs all shards, one after another, and prints the results."""

from __future__ import annotations

import math
import time
from contextlib import closing

from starling.tools.admin.data_check.compare import Comparison, compare
from starling.tools.admin.data_check.digests import DigestRound
from starling.tools.admin.data_check.repair import resync, rewrite_aof
from starling.tools.admin.data_check.shards import connect, find_shards
from starling.tools.lib.client.connection import Access, Address, Clients, show
from starling.tools.lib.console.arguments import ConfirmLoss
from starling.tools.lib.console.output import say
from starling.tools.lib.console.units import counted
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.layout import Shard
from starling.tools.lib.nodes.topology import Cluster

_RETRY_S = 0.5


def check_data(entry: Address, access: Access, timeout_s: float, confirm_repair: ConfirmLoss | None) -> bool:
    """Returns whether all replicas are known to have their primaries' data. Raises AdminError.

    With `confirm_repair`, it also repairs those that differ.
    """
    with closing(connect(entry, access)) as cluster:
        return _Run(cluster, timeout_s).run(confirm_repair)


class _Run:
    def __init__(self, cluster: Cluster, timeout_s: float) -> None:
        self._cluster = cluster
        self._access = cluster.access
        self._timeout_s = timeout_s
        self._shards = find_shards(cluster)
        self._first_primaries = {shard.primary for shard in self._shards}
        self._results: dict[tuple[Address, Address], Comparison] = {}
        """The final results, by primary and replica."""

    def run(self, confirm_repair: ConfirmLoss | None) -> bool:
        self._compare_all()
        is_ok = self._report_unreplicated()
        if confirm_repair is not None:
            self._repair_all(confirm_repair)
        elif any(result.differing for result in self._results.values()):
            say("If the primaries have the right data, --repair replaces that of the replicas that differ.")
        return is_ok and all(result.is_equal for result in self._results.values())

    def _compare_all(self) -> None:
        """Compares each replica once, and waits for a while for those that are syncing or failing over."""
        deadline_s, reported = math.inf, ""
        while postponed := [result for shard in self._shards for result in self._compare(shard)]:
            deadline_s = min(deadline_s, time.monotonic() + self._timeout_s)
            if time.monotonic() >= deadline_s:
                break
            if (problem := postponed[0].problem) and problem.text != reported:
                reported = problem.text
                say(f"waiting to compare {show(postponed[0].replica)}: {reported}")
            time.sleep(_RETRY_S)
            self._cluster.close()  # The nodes may have closed idle connections.
            try:
                if not self._cluster.is_standalone:
                    self._cluster.reload()
                shards = find_shards(self._cluster)
            except AdminError:
                continue
            # A plain primary stops listing a replica whose link is down.
            if self._cluster.is_standalone and shards[0].primary == self._shards[0].primary:
                continue
            self._shards = shards
        for result in postponed:
            self._record(result)

    def _compare(self, shard: Shard) -> list[Comparison]:
        """Compares the replicas that have no result yet, and returns the results that are not final."""
        replicas = [each for each in shard.replicas if (shard.primary, each) not in self._results]
        postponed = []
        for result in (
            compare(Shard(shard.primary, replicas), self._access, self._timeout_s) if replicas else ()
        ):
            if result.problem is not None and result.problem.is_temporary:
                postponed.append(result)
            else:
                self._record(result)
        return postponed

    def _record(self, result: Comparison) -> None:
        self._results[result.primary, result.replica] = result
        say(*result.lines())

    def _report_unreplicated(self) -> bool:
        """Reports the nodes that are in no result. Returns whether that is harmless."""
        cluster, is_ok = self._cluster, True
        for member in cluster.absent.values():
            if member.is_primary:
                has_data = any(shard.primary == member.address for shard in self._shards)
                say(f"[{'ERR' if has_data else 'WARNING'}] Not compared: {cluster.lost[member.id]}")
                is_ok &= not has_data
        for shard in self._shards:
            if not shard.replicas and cluster.is_standalone:  # Its replicas may all be down.
                say(f"[ERR] No replica is connected to {show(shard.primary)}, so nothing was compared.")
                is_ok = False
            elif not shard.replicas:
                say(f"[WARNING] The primary {show(shard.primary)} has no replica to compare with.")
        return is_ok

    def _repair_all(self, confirm: ConfirmLoss) -> None:
        repairs: dict[Address, list[Comparison]] = {}
        for shard in self._shards:
            results = [self._results[shard.primary, each] for each in shard.replicas]
            # Redis cannot compare, so any of its replicas may differ.
            is_redis = self._is_redis(shard.primary)
            suspects = [each for each in results if each.differing or is_redis]
            if suspects or is_redis:
                repairs[shard.primary] = suspects
        losses = [_describe_loss(each) for suspects in repairs.values() for each in suspects]
        confirm(losses, "Replace the data of these replicas?")
        for primary, suspects in repairs.items():
            try:
                self._repair(primary, suspects)
            except AdminError as error:
                raise AdminError(f"the repair has stopped: {error}") from error

    def _is_redis(self, primary: Address) -> bool:
        probe = DigestRound(Shard(primary, []), self._access, self._timeout_s)
        probe.run()
        return any(problem.is_unsupported for problem in probe.problems.values())

    def _repair(self, primary: Address, suspects: list[Comparison]) -> None:
        if primary not in self._first_primaries:
            raise AdminError(f"{show(primary)} became a primary during the check, and may be the wrong copy")
        with closing(Clients(self._access, self._timeout_s)) as clients:
            rewrite_aof(clients[primary])
        for suspect in suspects:
            with closing(Clients(self._access, self._timeout_s)) as clients:
                resync(clients[primary], clients[suspect.replica], suspect.replication_id, self._timeout_s)
            if suspect.differing:
                (result,) = compare(Shard(primary, [suspect.replica]), self._access, self._timeout_s)
                self._record(result)
                if not result.is_equal:
                    raise AdminError(f"{show(suspect.replica)} did not pass the check after its full sync")


def _describe_loss(suspect: Comparison) -> str:
    keys = f"at least {counted(suspect.differing, 'key')}" if suspect.differing else "any keys that differ"
    return (
        f"{show(suspect.replica)} would lose its version of {keys}, "
        f"even where that of {show(suspect.primary)} is wrong or missing."
    )
