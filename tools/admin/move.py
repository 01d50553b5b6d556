"""Moves slots with their keys from one primary to another while clients go on using them."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from itertools import groupby

from starling.tools.admin.client import AdminError, Client, ServerError, Word
from starling.tools.admin.exclusion import undisturbed
from starling.tools.admin.plan import Move
from starling.tools.admin.progress import MoveProgress
from starling.tools.admin.slots import show_ranges
from starling.tools.admin.topology import Cluster, Member
from starling.tools.admin.waiting import wait_until

BATCH_KEYS = 100
SLOTS_AT_ONCE = 32
"""How many slots are open together: their commands share round trips, and the nodes' writes to nodes.conf."""
TIMEOUT_MS = 60_000
_PATIENCE_S = TIMEOUT_MS / 1000 + 5
_DRAIN_TRIES = 5
_REPLICAS_S = 10.0


class MoveError(AdminError):
    """Slots could not be moved; they may stay open."""


class NotOpenedError(AdminError):
    """Some of these slots may not go, so all have stayed as they were."""


def count_keys(cluster: Cluster, moves: Sequence[Move]) -> int:
    """How many keys the slots of these moves have at their sources."""
    total = 0
    for source_id in {move.source_id for move in moves}:
        requests = [
            ("CLUSTER", "COUNTKEYSINSLOT", move.slot) for move in moves if move.source_id == source_id
        ]
        replies = cluster.client(cluster.find(source_id)).pipeline(requests)
        total += sum(reply for reply in replies if isinstance(reply, int))
    return total


def move_slots(
    cluster: Cluster, moves: Sequence[Move], progress: MoveProgress, batch: int = BATCH_KEYS
) -> None:
    """Moves the slots, some at once. Raises MoveError, naming those on their way and the way on, and
    AdminError while the cluster is being repaired."""
    with undisturbed(cluster, "move"):
        _move_all(cluster, moves, progress, batch)


def _move_all(cluster: Cluster, moves: Sequence[Move], progress: MoveProgress, batch: int) -> None:
    by_id = {member.id: member for member in cluster.members}
    done = 0
    for (source_id, target_id), going in groupby(moves, lambda move: (move.source_id, move.target_id)):
        source, target = by_id[source_id], by_id[target_id]
        slots = [move.slot for move in going]
        while slots:
            # Nobody takes over from a primary without slots: it gets the first one alone.
            count = SLOTS_AT_ONCE if target.slots else 1
            some, slots = slots[:count], slots[count:]
            try:
                move_together(cluster, some, source, target, progress, batch)
            except NotOpenedError as error:
                raise MoveError(
                    f"{error}. Is somebody else moving slots? {done} of {len(moves)} have moved, and the "
                    "others are as they were."
                ) from error
            except AdminError as error:
                where = f"{cluster.entry[0]}:{cluster.entry[1]}"
                raise MoveError(
                    f"slots {show_ranges(some)} stopped on their way from {source.title} to {target.title}: "
                    f"{str(error).rstrip('.')}. {done} of {len(moves)} slots have moved. To go on: "
                    f"`starling fix {where}`, then move the rest."
                ) from error
            source.slots.difference_update(some)
            target.slots.update(some)
            done += len(some)


def move_together(
    cluster: Cluster,
    slots: Sequence[int],
    source: Member,
    target: Member,
    progress: MoveProgress,
    batch: int = BATCH_KEYS,
) -> None:
    """Opens the slots, moves their keys, closes them. Raises NotOpenedError, ServerError and
    UnreachableError."""
    _open(cluster, slots, source, target)
    drain(cluster, slots, source, target, progress, batch)
    hand_over(cluster, slots, source, target, progress)


def _open(cluster: Cluster, slots: Sequence[int], source: Member, target: Member) -> None:
    """The target opens first: once the source sends clients on with ASK, they must find an open door there.

    Where somebody else moves the same slots, one of the two refuses: the source knows whom it gives them to.
    """
    opened: list[tuple[Client, int]] = []
    for member, words in ((target, ("IMPORTING", source.id)), (source, ("MIGRATING", target.id))):
        client = cluster.client(member)
        replies = client.pipeline([("CLUSTER", "SETSLOT", slot, *words) for slot in slots])
        refusals = [reply for reply in replies if isinstance(reply, ServerError)]
        opened += [
            (client, slot) for slot, reply in zip(slots, replies, strict=True) if reply not in refusals
        ]
        if refusals:
            for each, slot in opened:
                each.call("CLUSTER", "SETSLOT", slot, "STABLE")
            raise NotOpenedError(str(refusals[0]))


def _set_slots(client: Client, slots: Sequence[int], *words: str) -> None:
    client.call_all([("CLUSTER", "SETSLOT", slot, *words) for slot in slots])


def drain(
    cluster: Cluster,
    slots: Sequence[int],
    source: Member,
    target: Member,
    progress: MoveProgress,
    batch: int = BATCH_KEYS,
) -> None:
    """Moves all keys of open slots, a batch of each at a time.

    Until the source says that a slot is empty: what it still has when it hears of the new owner, it deletes.
    """
    client = cluster.client(source)
    while slots:
        found = client.call_all([("CLUSTER", "GETKEYSINSLOT", slot, batch) for slot in slots])
        slots = [slot for slot, keys in zip(slots, found, strict=True) if keys]
        moving = [keys for keys in found if keys]
        _migrate_or_replace(cluster, source, target, moving)
        progress.add(keys=sum(map(len, moving)))


def _migrate_or_replace(
    cluster: Cluster, source: Member, target: Member, moving: Sequence[Sequence[bytes]]
) -> None:
    """Keys of several slots. One that is at the target already is replaced: it is a leftover of a MIGRATE
    whose reply was lost.

    That loses nothing: as long as a key exists at the source, clients are served there and nowhere else, so
    the source's value is the newest.

    Where writes need replicas, one that falls behind for a moment does not end the move.
    """
    left = list(moving)

    def refusal() -> str:
        requests = [_migrate_words(cluster, source, target, keys) for keys in left]
        replies = cluster.client(source).pipeline(requests, timeout_s=_PATIENCE_S)
        behind = []
        for keys, reply in zip(left, replies, strict=True):
            if isinstance(reply, ServerError):
                if "NOREPLICAS" in reply.reply:
                    behind.append(keys)
                elif "BUSYKEY" in reply.reply:
                    migrate(cluster, source, target, keys, "REPLACE")
                else:
                    raise reply
        left[:] = behind
        return "writes are refused without them" if left else ""

    wait_until(f"replicas of {source.title} and {target.title} to be in step", refusal, _REPLICAS_S)


def migrate(cluster: Cluster, source: Member, target: Member, keys: Sequence[bytes], *options: str) -> None:
    """One MIGRATE of these keys. Raises ServerError and UnreachableError."""
    words = _migrate_words(cluster, source, target, keys, *options)
    cluster.client(source).call(*words, timeout_s=_PATIENCE_S)


def _migrate_words(
    cluster: Cluster, source: Member, target: Member, keys: Sequence[bytes], *options: str
) -> list[Word]:
    # Ours may be another host's there, as localhost is.
    known = [one.address for one in cluster.views[source.id] if one.id == target.id and one.address[0]]
    login = cluster.access.login
    auth = (("AUTH", "AUTH2")[len(login) - 1], *login) if login else ()
    return ["MIGRATE", *(known or [target.address])[0], "", 0, TIMEOUT_MS, *options, *auth, "KEYS", *keys]


def hand_over(
    cluster: Cluster, slots: Sequence[int], source: Member, target: Member, progress: MoveProgress
) -> None:
    """Closes slots: the target, the source, then the other primaries learn the new owner.

    The target is first. Were the source first and the target then lost, nobody would own the slots; in this
    order there is at worst an owner too many for a moment, and the target's new config epoch wins. The others
    would learn it by gossip; telling them saves clients a redirect, so a failure there is no failure of the
    move.
    """
    _set_slots(cluster.client(target), slots, "NODE", target.id)
    left = list(slots)
    for tries in range(_DRAIN_TRIES):
        replies = cluster.client(source).pipeline(
            [("CLUSTER", "SETSLOT", slot, "NODE", target.id) for slot in left]
        )
        refused = [
            (slot, reply) for slot, reply in zip(left, replies, strict=True) if isinstance(reply, ServerError)
        ]
        for _, reply in refused:
            if "still hold keys" not in reply.reply or tries == _DRAIN_TRIES - 1:
                raise reply
        left = [slot for slot, _ in refused]
        if not left:
            break
        drain(cluster, left, source, target, progress)
    progress.add(slots=len(slots))
    for member in cluster.primaries:
        if member.id not in (source.id, target.id):
            with contextlib.suppress(AdminError):
                _set_slots(cluster.client(member), slots, "NODE", target.id)
