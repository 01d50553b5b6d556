"""The text forms in nodes.conf of the in-sync records and of the votes that fence them."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from starling.cluster.core.data.migration_records import is_id
from starling.cluster.core.state.voters import SavedVoterList
from starling.protocol.gossip.messages import VERSION_MAX, OpenVote, SyncRecord, VoterList


def to_text(records: Iterable[SyncRecord]) -> str:
    """Formats the primaries' lists of in-sync replicas as the value of the inSync variable in nodes.conf."""
    return ";".join(
        f"{record.primary_id}:{record.config_epoch}:{record.version}:{record.vote_fence}:{','.join(record.members)}"
        for record in records
    )


def shards_to_text(records: Iterable[SyncRecord]) -> str:
    """Formats the inSyncShards variable. The fields of inSync are fixed."""
    return ";".join(f"{each.primary_id},{each.shard_id}" for each in records if each.shard_id)


def from_text(text: str, shards_text: str = "") -> dict[str, SyncRecord]:
    """Parses the inSync variable of nodes.conf into each primary's list of in-sync replicas, by primary id.

    Raises ValueError if the text is malformed.
    """
    records = {}
    for part in text.split(";") if text else ():
        primary_id, epoch, version, fence, members = part.split(":")
        ids_from_text(primary_id)
        ids = ids_from_text(members)
        records[primary_id] = SyncRecord(primary_id, _number(epoch), _number(version), _number(fence), ids)
    for primary_id, shard_id in map(ids_from_text, shards_text.split(";") if shards_text else ()):
        if primary_id in records:
            records[primary_id] = replace(records[primary_id], shard_id=shard_id)
    return records


def votes_to_text(votes: Iterable[OpenVote]) -> str:
    return ";".join(f"{vote.primary_id},{vote.candidate_id}:{vote.epoch}" for vote in votes)


def votes_from_text(text: str) -> list[OpenVote]:
    """Parses the openVotes variable of nodes.conf. Raises ValueError."""
    votes = []
    for part in text.split(";") if text else ():
        ids, epoch = part.split(":")
        primary_id, candidate_id = ids_from_text(ids)
        votes.append(OpenVote(primary_id, candidate_id, _number(epoch)))
    return votes


def voters_to_text(voters: VoterList) -> str:
    return f"{voters.ballot}:{voters.version}:{','.join(voters.ids)}"


def voters_from_text(text: str) -> VoterList:
    """Parses the voters variable of nodes.conf. Raises ValueError."""
    ballot, version, ids = text.split(":")
    return VoterList(_number(ballot), _number(version), tuple(sorted({*ids_from_text(ids)})))


def voter_list_to_text(saved: SavedVoterList) -> str:
    accepted = voters_to_text(saved.accepted) if saved.accepted is not None else ""
    return f"{voters_to_text(saved.agreed)};{saved.ballot};{accepted}"


def voter_list_from_text(text: str) -> SavedVoterList:
    """Parses the voterList variable of nodes.conf. Raises ValueError."""
    agreed, ballot, accepted = text.split(";")
    return SavedVoterList(
        voters_from_text(agreed), _number(ballot), voters_from_text(accepted) if accepted else None
    )


def _number(text: str) -> int:
    if not (text.isascii() and text.isdigit()) or int(text) >= VERSION_MAX:
        raise ValueError("invalid number")
    return int(text)


def ids_from_text(text: str) -> tuple[str, ...]:
    """Parses a comma-separated list of node ids. Raises ValueError."""
    ids = tuple(text.split(",")) if text else ()
    if not all(map(is_id, ids)):
        raise ValueError("invalid node id")
    return ids
