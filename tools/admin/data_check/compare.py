"""Compares the replicas of one shard with their primary, and names the keys that differ."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import accumulate

from starling.cluster.session.monitors import quoted
from starling.protocol.data_check import (
    BUCKET,
    LIBRARIES,
    LISTED_KEYS_MAX,
    NAME_BYTES_MAX,
    KeyDigest,
    parse_listing,
)
from starling.tools.admin.data_check.digests import DigestRound, Problem
from starling.tools.lib.client.connection import Access, Address, show
from starling.tools.lib.console.units import counted
from starling.tools.lib.nodes.layout import Shard

NAMED_KEYS_MAX = 100


@dataclass
class Comparison:
    """The result for one replica. `differing` is a lower bound on the number of keys that differ."""

    primary: Address
    replica: Address
    replication_id: str
    problem: Problem | None
    keys: int
    differing: int = 0
    details: list[str] = field(default_factory=list)

    @property
    def is_equal(self) -> bool:
        return self.problem is None and not self.differing

    def lines(self) -> list[str]:
        replica, primary = f"Replica {show(self.replica)}", f"its primary {show(self.primary)}"
        if self.problem is not None:
            return [f"[ERR] {replica} could not be compared with {primary}: {self.problem.text}"]
        if self.is_equal:
            return [f"[OK] {replica} has the same data as {primary} ({counted(self.keys, 'key')})."]
        heading = f"[ERR] {replica} differs from {primary} in at least {counted(self.differing, 'key')}:"
        return [heading, *(f"  {line}" for line in self.details)]


def compare(shard: Shard, access: Access, timeout_s: float) -> Iterator[Comparison]:
    summaries = DigestRound(shard, access, timeout_s)
    summaries.run()
    for replica in shard.replicas:
        problem = summaries.problems.get(replica)
        result = Comparison(shard.primary, replica, summaries.replication_id, problem, summaries.keys_total)
        sizes = {}
        if problem is None:
            pairs = zip(
                *(BUCKET.iter_unpack(summaries.results[each]) for each in (shard.primary, replica)),
                strict=True,
            )
            for bucket, ((our_count, our_digest), (their_count, their_digest)) in enumerate(pairs):
                if (our_count, our_digest) != (their_count, their_digest):
                    sizes[bucket] = max(our_count, their_count)
                    result.differing += max(1, abs(our_count - their_count))
        if sizes:
            _name_keys(result, sizes, DigestRound(Shard(shard.primary, [replica]), access, timeout_s))
        yield result


def _name_keys(result: Comparison, sizes: dict[int, int], listings: DigestRound) -> None:
    """Adds the details to a result. `sizes` has the number of keys in each bucket that differs."""
    # Leave room for the keys that clients add meanwhile.
    fitting = sum(total <= LISTED_KEYS_MAX // 4 for total in accumulate(sizes.values()))
    listings.run(list(sizes)[: max(fitting, 1)])
    if problem := listings.problems.get(result.replica):
        result.details = [f"The keys could not be named: {problem.text}"]
        return
    ours, theirs = (
        {key.id: key for key in parse_listing(listings.results[each])}
        for each in (result.primary, result.replica)
    )
    lines = sorted(
        f"{_title(key)}: {_difference(ours.get(id_), theirs.get(id_))}"
        for id_, key in (ours | theirs).items()
        if ours.get(id_) != theirs.get(id_)
    )
    result.differing = max(result.differing, len(lines))
    result.details = lines[:NAMED_KEYS_MAX]
    if not lines:
        result.details = ["The keys were overwritten or deleted before they could be named. Check again."]
    elif result.differing > len(result.details):
        result.details.append(f"and {result.differing - len(result.details):,} more")


def _title(key: KeyDigest) -> str:
    name = quoted(key.name).decode() + ("..." if len(key.name) == NAME_BYTES_MAX else "")
    return f"function library {name}" if key.database == LIBRARIES else f"db {key.database} {name}"


def _difference(ours: KeyDigest | None, theirs: KeyDigest | None) -> str:
    if ours is None:
        return "only on the replica"
    if theirs is None:
        return "missing on the replica"
    return "the TTL differs" if ours.value_digest == theirs.value_digest else "the value differs"
