"""The bounded configurations of failover.pml and lists.pml, and the outcome that each must have.

- Each `without-` configuration turns off one rule, and must lose a write or elect two winners. Every rule has
  one. Three rules are second safeguards, which matter only if a replica's acks count in any epoch.
- The `reaches-` configurations show that the rules do not block everything, such as a successor's write.

To save states, `search.pml` sorts interchangeable voters, clears state that no rule reads again, lets idle
voters adopt a list early, and without restarts skips the writes of the last epoch's primary.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import ClassVar, Self

from tests.model.spin import HOLDS

RULES = (
    "NUMBERED_ANSWERS", "FREEZE", "MERGED_RECORDS", "MERGED_FENCES", "MERGED_CLAIMS", "LIST_WITH_KNOWLEDGE",
    "EPOCH_FLOOR", "NO_REPEATED_VOTE", "OWN_FENCE", "KNOWN_RECORD_FENCE", "SHARD_RECORD", "SHARD_FENCE",
    "NEW_TERM_RECORD", "NO_RIVAL_DATA", "OWN_GRANT_FENCE", "NEWER_FORWARDED", "FINAL_WITHDRAWAL",
    "NEEDED_VOTE",
    # Unsharded clusters of release 2.0
    "SINGLE_CHANGE", "AGREED_LIST", "LIST_FENCE", "NEW_TERM_LIST", "CURRENT_LIST", "RECORD_BEFORE_CHANGE",
    # Restarts
    "SAVED_EPOCH", "SAVED_RECORDS", "SAVED_FENCES", "SAVED_FREEZE", "SAVED_LIST", "SAVED_SOURCE",
    "SAVED_FAILED_CHECK", "PROVEN_CANDIDATE", "COMPARISON", "NO_EARLY_SYNC", "IN_SYNC_WITNESS",
    "PROVEN_WITNESS", "LAST_IN_SYNC", "WINNER_RECORDS", "NO_RIVAL_BRANCH", "KNOWN_EPOCH", "FRESH_ACKS",
    # cluster-write-acks auto
    "AGREED_SET_ACKS", "PROPOSED_SET_ACKS", "CAUGHT_UP", "LATE_FORGETTING", "LONE_DATA_KEPT",
    # Writes that are on their way to a disk
    "STORED_BEFORE_REPLY", "STORED_BEFORE_ACK", "STORED_SUCCESSOR", "ACKED_MEMBERS",
)  # fmt: skip
ANY_EPOCH_ACKS = tuple(each for each in RULES if each not in ("KNOWN_EPOCH", "FRESH_ACKS"))
"""The second safeguards must hold without these two rules, because a crash can make a replica forget the
epoch.
"""
GOALS = (
    "WRITE_ON_SUCCESSOR", "WRITE_AFTER_REELECTION", "OVERTAKEN_WINNER", "THIRD_ELECTION",
    "ELECTION_BY_LAST_LIST", "ELECTION_BY_STALE_LIST", "ELECTION_BY_NEW_MEMBERS", "HAND_OVER",
    "LONE_WRITE", "LONE_WRITE_ON_SUCCESSOR", "SUCCESSOR_OF_LONE_PRIMARY", "LONE_RESTART",
    "WRITE_THAT_ITS_PRIMARY_LOST",
)  # fmt: skip
LIST_RULES = (
    "KEPT_PROMISE", "ONE_PROMISE", "ACCEPTED_LIST", "LIST_FREEZE", "ALL_OWNERS", "NEW_SERIES",
    "SAME_OLD_LIST", "FENCED_ACKS",
)  # fmt: skip
LIST_GOALS = ("LIST_OF_ANOTHER_ROUND", "RECORD_BY_NEXT_LIST", "LOSS_AFTER_TAKEOVER")
LOST = "write lost"
TWO_LISTS = "two lists"


@dataclass(frozen=True, kw_only=True)
class Search:
    model: ClassVar[str]
    rules: tuple[str, ...]
    goal: str = ""
    outcome: str = HOLDS

    def needs(self, *rules: str, outcome: str = LOST) -> dict[str, Self]:
        """Returns, by name, a configuration without each of these rules."""
        return {
            _name("without", rule): replace(self, rules=tuple({*self.rules} - {rule}), outcome=outcome)
            for rule in rules
        }

    def reaches(self, *goals: str) -> dict[str, Self]:
        return {_name("reaches", goal): replace(self, goal=goal, outcome="goal reached") for goal in goals}


@dataclass(frozen=True)
class Configuration(Search):
    """Nodes are written as digits: 0 is the primary of shard a, and 1 and 2 are its replicas."""

    model = "search.pml"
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
    withdrawals: bool = False
    """Whether candidates may give up and have their votes withdrawn."""
    unsharded: tuple[int, str] | None = None
    """How often the voters of release 2.0 may change, and which of nodes 0 to 4 may join or leave."""
    restarts: str = ""
    """For each of up to three successive restarts, the nodes that it may hit."""
    auto: bool = False
    """Whether a primary whose agreed record names only itself acknowledges writes."""
    disks: bool = False
    """Whether each node's fsync is a step of its own, before which a restart loses the write."""
    rules: tuple[str, ...] = field(default=RULES, kw_only=True)

    def constants(self) -> dict[str, int]:
        lists = _bitmaps(self.lists)
        member_changes, changing = self.unsharded or (0, "")
        return {
            "NODES": max(0b111, *lists, *_bitmaps(changing)).bit_length(),
            "PROPOSERS": self.proposers * (len(lists) - 1),
            "CHANGES": len(lists) - 1,
            **{f"LIST_{number}": each for number, each in enumerate([*lists, 0, 0][:3])},
            "CANDIDATES": sum(each << 3 * index for index, each in enumerate(_bitmaps(self.candidates))),
            "RECORDS": self.records,
            "INTERLEAVED": self.interleaved,
            "GRANT": self.grant,
            "SAME_EPOCH": self.same_epoch,
            "STRAY_RECORDS": self.stray_records,
            "WITHDRAWALS": self.withdrawals,
            "UNSHARDED": self.unsharded is not None,
            "MEMBER_CHANGES": member_changes,
            "CHANGING": sum(_bitmaps(changing)),
            "RESTARTS": sum(each << 10 * index for index, each in enumerate(_bitmaps(self.restarts))),
            "AUTO": self.auto,
            "DISKS": self.disks,
            "ALL_RULES": self.rules == RULES,
            **{each: each in self.rules for each in RULES},
            **{each: each == self.goal for each in GOALS},
        }


@dataclass(frozen=True)
class ListChange(Search):
    """Nodes are written as digits. Node 1 proposes in the first round, node 2 in the second, and so on."""

    model = "lists.pml"
    views: str
    """The voters at the start. For a first list, each proposer's view; for a conversion, successive lists."""
    wanted: str
    """The list that each round wants."""
    ballots: tuple[int, ...]
    kind: str = ""
    """FIRST_LIST, CONVERSION or TAKEOVER."""
    failed: str = ""
    rules: tuple[str, ...] = field(default=LIST_RULES, kw_only=True)

    def constants(self) -> dict[str, int]:
        sets = {"VIEWS": _bitmaps(self.views), "WANTED": _bitmaps(self.wanted), "BALLOTS": self.ballots}
        return {
            "NODES": max(0b111, *sets["VIEWS"], *sets["WANTED"]).bit_length(),
            "ROUNDS": len(self.ballots),
            "FAILED": sum(_bitmaps(self.failed)),
            **{name: sum(each << 5 * at for at, each in enumerate(values)) for name, values in sets.items()},
            **{each: each == self.kind for each in ("FIRST_LIST", "CONVERSION", "TAKEOVER")},
            **{each: each in self.rules for each in LIST_RULES},
            **{each: each == self.goal for each in LIST_GOALS},
        }


def _name(prefix: str, constant: str) -> str:
    return f"{prefix}-{constant.lower().replace('_', '-')}"


def _bitmaps(sets: str) -> list[int]:
    return [sum(1 << int(node) for node in each) for each in sets.split()]


_ONE_FAILOVER = Configuration("1", 1, "345 567")
_REELECTION = Configuration("1 0 2", 1, "34567")
_REELECTION_ANY_EPOCH = replace(_REELECTION, rules=ANY_EPOCH_ACKS)
_STALE_LISTS = Configuration("1", 1, "34567 56789", interleaved=True)
_WITHDRAWALS = Configuration("1 0 2", 1, "345", withdrawals=True)
_GROWING = Configuration("1", 1, "012", unsharded=(2, "34"))
_RIVAL_LISTS = Configuration("1 2", 2, "34", unsharded=(2, "34"))
_VOTER_REPLACED = Configuration("1", 1, "3", unsharded=(2, "34"), restarts="3")
_TWO_RESTARTS = Configuration("1 02", 1, "3", restarts="012 012")
_THREE_RESTARTS = Configuration("12", 0, "3", restarts="012 012 012")
_RESTART_AND_RIVAL = Configuration("1 0 2", 1, "3", restarts="012")
_REPLICA_RESTARTS_ANY_EPOCH = replace(_RESTART_AND_RIVAL, restarts="2", rules=ANY_EPOCH_ACKS)
_VOTER_RESTARTS = replace(_ONE_FAILOVER, restarts="34567")
_RESTART_IN_EPOCH = Configuration("1 0 2", 0, "345", same_epoch=True, restarts="345")
_AUTO = Configuration("1", 2, "034", auto=True)
_AUTO_REELECTION = Configuration("1 0 2", 1, "345", auto=True)
_AUTO_ONLY_VOTER = Configuration("1 0", 2, "0 1", auto=True)
_AUTO_RESTARTS = Configuration("1", 2, "3", restarts="012 012", auto=True)
_AUTO_RESTART_AND_RIVAL = replace(_RESTART_AND_RIVAL, auto=True)
_DISKS = Configuration("1 0", 1, "3", restarts="012", disks=True)
_AUTO_DISKS = replace(_AUTO_RESTARTS, disks=True)
_BALLOTS = ListChange("012", "013 23", (1, 2))
_EQUAL_BALLOTS = replace(_BALLOTS, ballots=(1, 1))
_FIRST_LIST = ListChange("012 234", "012 234", (1, 2), "FIRST_LIST")
_GIVING_UP = replace(_BALLOTS, kind="TAKEOVER")
_CONVERSION = ListChange("012 0123 01234", "124", (1,), "CONVERSION")

QUICK = {
    "interleaved-reelection": Configuration("1 0", 1, "34567", interleaved=True),
    "overtaken-winner": _REELECTION,
    "same-epoch": Configuration("1 02 02", 0, "03456 13456", same_epoch=True),
    "grant": Configuration("1 2 1", 1, "13456", grant=3),
    "stale-lists": _STALE_LISTS,
    "three-to-five": Configuration("1 02", 1, "034 03456"),
    "five-to-three": Configuration("1 02", 1, "03456 034"),
    "all-voters-replaced": Configuration("1 02", 1, "03456 12789"),
    **Configuration("1", 1, "345 456").needs("NUMBERED_ANSWERS"),
    **_ONE_FAILOVER.needs("FREEZE", "MERGED_RECORDS", "MERGED_FENCES", "LIST_WITH_KNOWLEDGE"),
    **Configuration("1 0", 1, "034 5", grant=2).needs("MERGED_CLAIMS"),
    **Configuration("1 0", 1, "3 4", grant=2).needs("EPOCH_FLOOR"),
    **Configuration("1", 1, "345 3", interleaved=True).needs("NO_REPEATED_VOTE"),
    **Configuration("1", 1, "034").needs("OWN_FENCE"),
    **Configuration("1 2 1", 1, "134", grant=3).needs("OWN_GRANT_FENCE"),
    **Configuration("1", 1, "034 345").needs("KNOWN_RECORD_FENCE"),
    **Configuration("1 2", 2, "034").needs("SHARD_RECORD"),
    **Configuration("1 2", 1, "3 4").needs("SHARD_FENCE"),
    **_REELECTION_ANY_EPOCH.needs("NEW_TERM_RECORD", "NO_RIVAL_DATA"),
    **_REELECTION.reaches(
        "WRITE_ON_SUCCESSOR", "WRITE_AFTER_REELECTION", "OVERTAKEN_WINNER", "THIRD_ELECTION"
    ),
    **_STALE_LISTS.reaches("ELECTION_BY_LAST_LIST", "ELECTION_BY_STALE_LIST"),
    "unsharded-three-to-five": _GROWING,
    **_GROWING.needs("AGREED_LIST", "RECORD_BEFORE_CHANGE"),
    "three-restarts": _THREE_RESTARTS,
    **_THREE_RESTARTS.needs("COMPARISON", "PROVEN_CANDIDATE"),
    "auto": _AUTO,
    **_AUTO.needs("AGREED_SET_ACKS", "PROPOSED_SET_ACKS", "CAUGHT_UP"),
    **_AUTO.reaches("LONE_WRITE", "SUCCESSOR_OF_LONE_PRIMARY"),
    "members": Configuration("1", 1, "012 013"),
    "two-voters": Configuration("1 0", 2, "01 012", auto=True),
    **_AUTO.needs("NEEDED_VOTE"),
    "ballots": _BALLOTS,
    **_BALLOTS.needs("KEPT_PROMISE", "ACCEPTED_LIST", outcome=TWO_LISTS),
    **_BALLOTS.needs("LIST_FREEZE"),
    **_BALLOTS.reaches("LIST_OF_ANOTHER_ROUND"),
    "equal-ballots": _EQUAL_BALLOTS,
    **_EQUAL_BALLOTS.needs("ONE_PROMISE", outcome=TWO_LISTS),
    "first-list": _FIRST_LIST,
    **_FIRST_LIST.needs("ALL_OWNERS", outcome=TWO_LISTS),
    "giving-up": _GIVING_UP,
    **_GIVING_UP.needs("NEW_SERIES", outcome=TWO_LISTS),
    **_GIVING_UP.reaches("LOSS_AFTER_TAKEOVER"),
    "conversion": _CONVERSION,
    **_CONVERSION.needs("SAME_OLD_LIST", "FENCED_ACKS"),
    **_CONVERSION.reaches("RECORD_BY_NEXT_LIST"),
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
    **Configuration("1", 1, "3", stray_records=True).needs("NEWER_FORWARDED"),
    "withdrawals": _WITHDRAWALS,
    **_WITHDRAWALS.needs("FINAL_WITHDRAWAL"),
    # Members that vote
    "members-three-to-five": Configuration("1 02", 1, "012 01234"),
    "members-replaced": Configuration("1 0", 2, "012 134"),
    "members-and-primaries": Configuration("1 0", 1, "012 013 034"),
    "members-restart": Configuration("1", 1, "012 013", restarts="012"),
    # Unsharded clusters of release 2.0
    **_GROWING.needs("SINGLE_CHANGE", "LIST_FENCE", "CURRENT_LIST"),
    "unsharded-any-change": Configuration("1", 1, "012", unsharded=(2, "0123")),
    "unsharded-interleaved": Configuration("1", 1, "012", unsharded=(1, "23"), interleaved=True),
    "unsharded-reelection": Configuration("1 0", 1, "012", unsharded=(1, "3")),
    "unsharded-three-elections": Configuration("1 0 2", 1, "012", unsharded=(0, "")),
    "unsharded-rival-lists": _RIVAL_LISTS,
    **_RIVAL_LISTS.needs("NEW_TERM_LIST"),
    "unsharded-restart": Configuration("1", 1, "012", unsharded=(0, ""), restarts="012"),
    "unsharded-voter-replaced": _VOTER_REPLACED,
    **_VOTER_REPLACED.needs("SAVED_LIST"),
    **_VOTER_REPLACED.reaches("ELECTION_BY_NEW_MEMBERS"),
    # Restarts
    **_THREE_RESTARTS.needs("SAVED_FAILED_CHECK", "NO_EARLY_SYNC", "PROVEN_WITNESS"),
    **_THREE_RESTARTS.reaches("HAND_OVER"),
    "two-restarts": _TWO_RESTARTS,
    **_TWO_RESTARTS.needs("IN_SYNC_WITNESS", "LAST_IN_SYNC", "WINNER_RECORDS"),
    "restart-and-rival": _RESTART_AND_RIVAL,
    "overtaken-winner-any-epoch": _REELECTION_ANY_EPOCH,
    "replica-restarts-any-epoch": _REPLICA_RESTARTS_ANY_EPOCH,
    **_REPLICA_RESTARTS_ANY_EPOCH.needs("SAVED_SOURCE"),
    **_RESTART_AND_RIVAL.needs("NO_RIVAL_BRANCH", "KNOWN_EPOCH", "FRESH_ACKS"),
    "voter-restarts": _VOTER_RESTARTS,
    **_VOTER_RESTARTS.needs("SAVED_RECORDS", "SAVED_FENCES", "SAVED_FREEZE"),
    "restart-in-epoch": _RESTART_IN_EPOCH,
    **_RESTART_IN_EPOCH.needs("SAVED_EPOCH", outcome="two winners"),
    # cluster-write-acks auto
    "auto-two-elections": Configuration("01 012", 2, "034", auto=True),
    "auto-interleaved": Configuration("1 02", 2, "034", interleaved=True, auto=True),
    "auto-reelection": _AUTO_REELECTION,
    **_AUTO_REELECTION.reaches("LONE_WRITE_ON_SUCCESSOR"),
    "auto-stray-records": Configuration("01 012 012", 2, "3", stray_records=True, auto=True),
    "auto-withdrawals": replace(_WITHDRAWALS, auto=True),
    "auto-grant": Configuration("1 2 1", 1, "134", grant=3, auto=True),
    "auto-voters-replaced": Configuration("1 0", 2, "034 145", auto=True),
    # The primary's own vote is needed here, as in a manual failover in a cluster of one or two shards.
    "auto-only-voter": _AUTO_ONLY_VOTER,
    "auto-two-voters": Configuration("1 02", 2, "03 13", interleaved=True, auto=True),
    "auto-unsharded": Configuration("1", 2, "012", unsharded=(1, "123"), auto=True),
    "auto-unsharded-pair": Configuration("1 0", 2, "01", unsharded=(1, "12"), auto=True),
    "auto-unsharded-restart": Configuration("1", 1, "012", unsharded=(0, ""), restarts="012", auto=True),
    "auto-restarts": _AUTO_RESTARTS,
    **_AUTO_RESTARTS.needs("LATE_FORGETTING"),
    **_AUTO_RESTARTS.reaches("LONE_RESTART"),
    "auto-only-voter-restarts": replace(_AUTO_RESTARTS, lists="0"),
    "auto-restart-and-rival": _AUTO_RESTART_AND_RIVAL,
    **_AUTO_RESTART_AND_RIVAL.needs("LONE_DATA_KEPT"),
    # Writes that are on their way to a disk
    "disks": _DISKS,
    **_DISKS.needs("STORED_BEFORE_REPLY", "STORED_BEFORE_ACK"),
    **replace(_DISKS, restarts="0").needs("ACKED_MEMBERS"),
    **_DISKS.reaches("WRITE_THAT_ITS_PRIMARY_LOST"),
    "disks-three-restarts": replace(_THREE_RESTARTS, disks=True),
    "auto-disks": _AUTO_DISKS,
    **_AUTO_DISKS.needs("STORED_SUCCESSOR"),
    "auto-disks-two-elections": replace(_DISKS, auto=True),
    # Two voters, of which a primary needs only itself
    "two-voters-interleaved": Configuration("1 0", 2, "01", interleaved=True, auto=True),
    "two-voters-of-three": Configuration("1 02", 2, "012 01", auto=True),
    "two-voters-restart": Configuration("1", 2, "03", restarts="012", auto=True),
    # Choosing a list
    "three-ballots": ListChange("012", "013 23 1", (1, 2, 3)),
    "first-list-without-an-owner": ListChange("0123 1234", "0123 1234", (1, 2), "FIRST_LIST", failed="3"),
    "conversion-shrinking": ListChange("0123 012 01", "123 23", (1, 2), "CONVERSION"),
}
