"""Failure reports: bitmaps of the voters (slot-owning primaries) that consider a member PFAIL, merged by OR.

A report set is about one suspected member at one SWIM incarnation number. Bit i of its bitmap stands for the
i-th member in id order. Merging two sets is commutative and idempotent, so after a few exchanges every voter
knows nearly all reports. Suspects with the same voters share one bitmap in a message, so the failure of a
whole rack costs a single bitmap.

A voter cannot remove its bit from copies that other nodes hold. Instead the whole set ends, when the suspect
announces a higher incarnation or the set expires. Voters that still suspect the member then start a new set
with the next *round* number, which replaces the previous one on every node that sees both.
"""

from __future__ import annotations

from collections.abc import Iterator

from starling.protocol.gossip.messages import FailureReport, FailureReportGroup
from starling.protocol.values import mutable

ROUND_MAX = 0xFFFFFFFF


@mutable
class _ReportSet:
    """A bitmap of the primaries that report one member as PFAIL. The reports expire together, counted from
    `opened_ms`, and the set that replaces them has the next `round` number.
    """

    incarnation: int
    round: int
    opened_ms: int
    voters: int


class ReportTable:
    """The failure reports against each suspected member, as a bitmap of the primaries that report it.

    `own` is this node's bit in those bitmaps, which received reports cannot change.
    """

    def __init__(self) -> None:
        self.own = 0
        self._sets: dict[str, _ReportSet] = {}
        self._own_reports: dict[str, int] = {}

    def __bool__(self) -> bool:
        return bool(self._sets)

    def add_own(self, suspect: str, incarnation: int, now_ms: int) -> None:
        """Adds our failure report against a member. It is renewed on expiry until it is withdrawn."""
        self._own_reports[suspect] = incarnation
        reports = self._sets.get(suspect)
        if reports is None or reports.incarnation < incarnation:
            reports = self._sets[suspect] = _ReportSet(incarnation, 0, now_ms, 0)
        reports.voters |= self._own_bit(suspect, reports.incarnation)

    def _own_bit(self, suspect: str, incarnation: int) -> int:
        """Returns our bit among the reporters if `suspect` is still PFAIL at this incarnation, else 0."""
        return self.own if self._own_reports.get(suspect, -1) >= incarnation else 0

    def withdraw(self, suspect: str) -> None:
        """Withdraws this node's failure report against a member, because the member has answered a probe."""
        self._own_reports.pop(suspect, None)
        reports = self._sets.get(suspect)
        if reports is not None:
            reports.voters &= ~self.own

    def close(self, suspect: str) -> None:
        """Drops all failure reports against a member that is now FAIL, alive or removed."""
        self._own_reports.pop(suspect, None)
        self._sets.pop(suspect, None)

    def merge(self, suspect: str, report: FailureReport, voters: int, now_ms: int) -> bool:
        """Merges the reports of the bitmap `voters` against `suspect`, and returns whether any was new."""
        voters &= ~self.own
        reports = self._sets.get(suspect)
        if reports is not None:
            if (report.incarnation, report.round) < (reports.incarnation, reports.round):
                return False
            if (report.incarnation, report.round) == (reports.incarnation, reports.round):
                news = voters & ~reports.voters != 0
                reports.voters |= voters
                reports.opened_ms = min(reports.opened_ms, now_ms - report.age_ms)
                return news
        voters |= self._own_bit(suspect, report.incarnation)
        self._sets[suspect] = _ReportSet(report.incarnation, report.round, now_ms - report.age_ms, voters)
        return True

    def voters(self, suspect: str, incarnation: int) -> int:
        """Returns the bitmap of the primaries that report `suspect` at this incarnation or later."""
        reports = self._sets.get(suspect)
        return reports.voters if reports is not None and reports.incarnation >= incarnation else 0

    def expire(self, before_ms: int, now_ms: int) -> bool:
        """Drops each member's failure reports if their collection began before `before_ms`, and returns
        whether any expired.

        If this node still suspects the member, a new collection starts with its own report.
        """
        old = [suspect for suspect, reports in self._sets.items() if reports.opened_ms < before_ms]
        for suspect in old:
            reports = self._sets[suspect]
            if own := self._own_bit(suspect, reports.incarnation):
                # Only a bogus message can reach ROUND_MAX. Wrap around: that round expires like any other.
                next_round = reports.round + 1 if reports.round < ROUND_MAX else 0
                self._sets[suspect] = _ReportSet(reports.incarnation, next_round, now_ms, own)
            else:
                del self._sets[suspect]
        return bool(old)

    def groups(self, now_ms: int) -> tuple[FailureReportGroup, ...]:
        """Returns all reports for a bus message. Members with the same reporters share one bitmap."""
        by_voters: dict[int, list[FailureReport]] = {}
        for suspect, reports in self._sets.items():
            age_ms = min(max(0, now_ms - reports.opened_ms), 0xFFFFFFFF)
            report = FailureReport(suspect, reports.incarnation, reports.round, age_ms)
            by_voters.setdefault(reports.voters, []).append(report)
        return tuple(
            FailureReportGroup(voters, tuple(group)) for voters, group in by_voters.items() if voters
        )

    def renumber(self, before: tuple[str, ...], after: tuple[str, ...], own: int) -> None:
        """Renumbers the bitmaps of reporting primaries after nodes have joined or left. A bit's position is
        an index into the sorted member ids, which have changed from `before` to `after`.
        """
        indexes = {node_id: index for index, node_id in enumerate(after)}
        for reports in self._sets.values():
            ids = (before[index] for index in bits(reports.voters) if index < len(before))
            reports.voters = sum(1 << indexes[node_id] for node_id in ids if node_id in indexes)
        self.own = own


def bits(bitmap: int) -> Iterator[int]:
    """Yields the indexes of the set bits. It works bytewise, as shifting per bit would be quadratic."""
    for at, byte in enumerate(bitmap.to_bytes((bitmap.bit_length() + 7) // 8, "little")):
        while byte:
            yield 8 * at + (byte & -byte).bit_length() - 1
            byte &= byte - 1
