"""The bounded configurations of failover.pml, and the outcome that each must have."""

from __future__ import annotations

from dataclasses import dataclass, replace

from tests.model.spin import HOLDS

RULES = (
    "NUMBERED_ANSWERS", "FREEZE", "MERGED_RECORDS", "MERGED_FENCES", "MERGED_CLAIMS", "LIST_WITH_KNOWLEDGE",
    "EPOCH_FLOOR", "NO_REPEATED_VOTE", "OWN_FENCE", "KNOWN_RECORD_FENCE", "SHARD_RECORD", "SHARD_FENCE",
    "NEW_TERM_RECORD", "NO_RIVAL_DATA", "OWN_GRANT_FENCE",
)  # fmt: skip
OLD_RULES = "MERGED_RECORDS", "MERGED_FENCES"
"""Release ffe939d4 had only these, for the winner of an election."""
GOALS = (
    "WRITE_ON_SUCCESSOR", "WRITE_AFTER_REELECTION", "OVERTAKEN_WINNER", "THIRD_ELECTION",
    "ELECTION_BY_LAST_LIST", "ELECTION_BY_STALE_LIST",
)  # fmt: skip
LOST = "write lost"


@dataclass(frozen=True)
class Configuration:
    """Nodes are written as digits: 0 is the primary of shard a, and 1 and 2 are its replicas."""

    candidates: str
    """For each of up to three epochs, the nodes that may ask for it."""
    records: int
    """How many in-sync sets may be proposed. Repeating a set in a new term is free."""
    lists: str = "03456"
    """Up to three successive voter lists."""
    interleaved: bool = False
    """Whether the answers of different rounds can alternate. Otherwise one round runs at a time."""
    proposers: int = 1
    grant: int = 0
    """The epoch, if any, that a primary asks for by an epoch grant instead of an election."""
    same_epoch: bool = False
    """Whether the third election uses the epoch of the second."""
    stray_records: bool = False
    """Whether a voter may merge any record that was ever proposed, at any time."""
    b_fails_over: bool = False
    """Under the old rules: whether the second list results from the election of node 4 to replace node 3."""
    rules: tuple[str, ...] = RULES
    goal: str = ""
    outcome: str = HOLDS

    def without(self, rule: str) -> Configuration:
        return replace(self, rules=tuple(each for each in RULES if each != rule), outcome=LOST)

    def reaching(self, goal: str) -> Configuration:
        return replace(self, goal=goal, outcome="goal reached")

    def constants(self) -> dict[str, int]:
        lists, is_old = _bitmaps(self.lists), self.rules == OLD_RULES
        return {
            "NODES": max(lists).bit_length(),
            "PROPOSERS": 0 if is_old else self.proposers * (len(lists) - 1),
            "CHANGES": len(lists) - 1,
            **{f"LIST_{number}": each for number, each in enumerate([*lists, 0, 0][:3])},
            "CANDIDATES": sum(each << 3 * index for index, each in enumerate(_bitmaps(self.candidates))),
            "RECORDS": self.records,
            "INTERLEAVED": self.interleaved,
            "GRANT": self.grant,
            "SAME_EPOCH": self.same_epoch,
            "STRAY_RECORDS": self.stray_records,
            "B_FAILS_OVER": self.b_fails_over,
            "ALL_RULES": self.rules == RULES,
            "OLD_RULES": is_old,
            **{each: each in self.rules for each in RULES},
            **{each: each == self.goal for each in GOALS},
        }


def _bitmaps(sets: str) -> list[int]:
    return [sum(1 << int(node) for node in each) for each in sets.split()]


_ONE_FAILOVER = Configuration("1", 1, "345 567")
_REELECTION = Configuration("1 0 2", 1, "34567")
_STALE_LISTS = Configuration("1", 1, "34567 56789", interleaved=True)
_OLD = Configuration("1", 1, rules=OLD_RULES)

QUICK = {
    "interleaved-reelection": Configuration("1 0", 1, "34567", interleaved=True),
    "overtaken-winner": _REELECTION,
    "same-epoch": Configuration("1 02 02", 0, "03456 13456", same_epoch=True),
    "grant": Configuration("1 2 1", 1, "13456", grant=3),
    "stale-lists": _STALE_LISTS,
    "three-to-five": Configuration("1 02", 1, "034 03456"),
    "five-to-three": Configuration("1 02", 1, "03456 034"),
    "all-voters-replaced": Configuration("1 02", 1, "03456 12789"),
    # The two holes of the old rules, and the nearest configurations that lack their causes.
    "old-two-failovers": replace(
        _OLD, candidates="1 0", lists="03567 04567", b_fails_over=True, outcome=LOST
    ),
    "old-one-failover": replace(_OLD, candidates="1 0"),
    "old-two-voters-join": replace(_OLD, lists="034 03456", outcome=LOST),
    "old-two-voters-leave": replace(_OLD, lists="03456 034", outcome=LOST),
    "old-one-voter-joins": replace(_OLD, lists="0345 03456"),
    **{
        "without-" + rule.lower().replace("_", "-"): configuration.without(rule)
        for configuration, rule in (
            (Configuration("1", 1, "345 456"), "NUMBERED_ANSWERS"),
            (_ONE_FAILOVER, "FREEZE"),
            (_ONE_FAILOVER, "MERGED_RECORDS"),
            (_ONE_FAILOVER, "MERGED_FENCES"),
            (_ONE_FAILOVER, "LIST_WITH_KNOWLEDGE"),
            (Configuration("1 0", 1, "034 5", grant=2), "MERGED_CLAIMS"),
            (Configuration("1 0", 1, "3 4", grant=2), "EPOCH_FLOOR"),
            (Configuration("1", 1, "345 3", interleaved=True), "NO_REPEATED_VOTE"),
            (Configuration("1", 1, "034"), "OWN_FENCE"),
            (Configuration("1 2 1", 1, "134", grant=3), "OWN_GRANT_FENCE"),
            (Configuration("1", 1, "034 345"), "KNOWN_RECORD_FENCE"),
            (Configuration("1 2", 2, "034"), "SHARD_RECORD"),
            (Configuration("1 2", 1, "3 4"), "SHARD_FENCE"),
            (_REELECTION, "NEW_TERM_RECORD"),
            (_REELECTION, "NO_RIVAL_DATA"),
        )
    },
    **{
        "reaches-" + goal.lower().replace("_", "-"): (
            _STALE_LISTS if goal.endswith("LIST") else _REELECTION
        ).reaching(goal)
        for goal in GOALS
    },
}
"""What the tests run."""

ALL = {
    **QUICK,
    "two-elections": Configuration("01 012", 2),
    "interleaved-rivals": Configuration("1 02", 1, interleaved=True),
    "interleaved-change": Configuration("1 0", 1, "34567 56789", interleaved=True),
    "interleaved-successors": Configuration("1", 1, "03456 14567", interleaved=True),
    "two-records": Configuration("1 0 2", 2, "34567"),
    "successor-listed": Configuration("1 0 2", 1, "03456 13456"),
    "two-failovers": Configuration("1 0", 2, "03456 14567"),
    "grant-and-change": Configuration("1 0", 1, "03456 14567", grant=2),
    "two-changes": Configuration("1 0", 1, "03456 14567 16789"),
    "two-proposers": Configuration("1", 1, "34567 56789", proposers=2),
    "stray-records": Configuration("1 02", 2, "34567", stray_records=True),
    "three-elections": Configuration("01 012 012", 1, "34567"),
    "one-voter": Configuration("01 012 012", 2, "3", stray_records=True),
}
