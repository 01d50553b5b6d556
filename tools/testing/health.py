"""Whether all nodes of a cluster that run agree that it is well; nodes are named by their ports."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import NamedTuple

from starling.tools.admin.client import Client, ServerError, UnreachableError
from starling.tools.admin.replicas import missing
from starling.tools.admin.slots import SLOT_COUNT, ranges, show_ranges
from starling.tools.admin.topology import Member, parse_nodes

_RANGES_MAX = 3


class Opinion(NamedTuple):
    """What one node says of itself and of all. `lacks` is why by its own word it is not well; "" if it is."""

    members: dict[str, Member]
    me: Member
    lacks: str = ""

    def role(self, node_id: str) -> str:
        """What a node is, in this one's eyes."""
        member = self.members[node_id]
        if member.primary_id is None:
            return f"a primary with {len(member.slots)} slots"
        primary = self.members.get(member.primary_id)
        return f"a replica of {_port(primary) if primary else 'an unknown node'}"


def ask(client: Client) -> Opinion:
    """Raises ServerError and UnreachableError."""
    nodes, cluster, replication = client.call_all(
        [("CLUSTER", "NODES"), ("CLUSTER", "INFO"), ("INFO", "replication")]
    )
    members = {member.id: member for member in parse_nodes(nodes.decode(), client.address)}
    found = Opinion(members, next(iter(members.values())))
    if b"master_link_status:down" in replication:
        return found._replace(lacks=f"{found.role(found.me.id)}, but not in step with it")
    return found if b"cluster_state:ok" in cluster else found._replace(lacks="cluster_state:fail")


def closed_slots(me: Member) -> set[int]:
    """The slots that a node owns and is not migrating: in the others it answers ASK for a new key."""
    return me.slots - me.migrating.keys()


def write(client: Client, key: str) -> None:
    """Tries whether a node takes writes; the key is gone afterwards. To delete one that is not there changes
    nothing, and would succeed without replicas. Raises ServerError and UnreachableError."""
    client.call_all([("SET", key, ""), ("DEL", key)])


def unserved(clients: Iterable[Client], key: str) -> str:
    """Why none of these nodes takes writes to this key, which nobody has; "" when one does."""
    reason = "nobody else serves it"
    for client in clients:
        with suppress(UnreachableError):
            try:
                write(client, key)
                return ""
            except ServerError as error:
                if error.code != "MOVED":
                    reason = refusal(client, error)
    return reason


def refusal(client: Client, error: ServerError) -> str:
    """Why a primary takes no writes, after it has refused one with this error."""
    port = client.address[1]
    if error.code != "NOREPLICAS":
        return f"{port} takes no writes: {error.reply}"
    return f"{port} takes no writes (NOREPLICAS): {missing(client) or 'its replicas have just got in step'}"


def ailment(opinions: Sequence[Opinion]) -> str:
    """What keeps these nodes from being a cluster that is well, and who says so; "" for nothing. There may be
    others, dead ones, that own no slots any more."""
    found: dict[str, list[str]] = {}
    for opinion in opinions:
        for complaint in _complaints(opinion, opinions):
            found.setdefault(complaint, []).append(str(_port(opinion.me)))
    told = [f"{', '.join(ports)}: {complaint}" for complaint, ports in found.items()]
    served = {slot for opinion in opinions for slot in opinion.me.slots}
    if len(served) < SLOT_COUNT:
        missing = set(range(SLOT_COUNT)) - served
        some = [slot for first, last in ranges(missing)[:_RANGES_MAX] for slot in range(first, last + 1)]
        more = " and others" if len(some) < len(missing) else ""
        told.append(f"{len(missing)} slots are served by nobody: {show_ranges(some)}{more}")
    return "; ".join(told)


def _complaints(opinion: Opinion, others: Sequence[Opinion]) -> list[str]:
    """Of one node about itself and the others."""
    found = [opinion.lacks] if opinion.lacks else []
    for other in others:
        port, seen = _port(other.me), opinion.members.get(other.me.id)
        if seen is None or seen.flags & {"handshake", "noaddr"}:
            found.append(f"{port} is not known")
        elif seen.flags & {"fail", "fail?"}:
            found.append(f"{port} does not answer")
        elif (seen.primary_id, seen.slots) != (other.me.primary_id, other.me.slots):
            here, there = opinion.role(other.me.id), other.role(other.me.id)
            found.append(
                f"{port} is {here}, and by its own word {there if here != there else 'one with other slots'}"
            )
    return found


def _port(member: Member) -> int:
    return member.address[1]
