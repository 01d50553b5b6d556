"""Describes what `failover` and `del-node` would lose, for confirm_loss(). No lines mean no loss.

Every number is one that a node has just reported. What a silent node has is called unknown.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import closing

from starling.tools.lib.client.connection import Client, ServerError, config, info, key_count, show
from starling.tools.lib.client.waiting import when_loaded
from starling.tools.lib.console.units import counted
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.topology import Cluster, Member, cluster_info, view

Fields = Mapping[str, str]


def of_failover(
    client: Client, option: str, connect: Callable[[Member], Client], report: Callable[[str], None]
) -> list[str]:
    """`option` is the argument of CLUSTER FAILOVER: "", "FORCE" or "TAKEOVER"."""
    if not option:
        return []
    loss = f"The shard would lose every write that {show(client.address)} lacks, even acknowledged ones."
    try:
        me, *members = when_loaded(lambda: view(client), report)
        own = _fields(client)
    except ServerError as error:
        return [loss, f"How much it lacks is unknown: {error}"]
    primary_id = me.primary_id or me.id
    others = [(one, _ask(one, connect)) for one in members if primary_id in (one.id, one.primary_id)]
    if me.is_primary:
        # It refuses the command, unless it waits for a replica or a majority.
        if option == "FORCE" or (own.get("cluster_state") == "ok" and all(fields for _, fields in others)):
            return []
    elif option == "FORCE":
        primary = next((fields for one, fields in others if one.id == primary_id), {})
        if "write_acks" in primary if primary else _has_write_acks(client):
            return []  # The voters elect only a replica that has every acknowledged write.
    state = own.get("cluster_failover_blocked")
    reason = f", and reports cluster_failover_blocked:{state}" if state else ""
    lines = [loss, f"{me.title} has {counted(key_count(own), 'key')}{reason}."]
    return lines + [_compared(one, fields, own) for one, fields in others]


def _fields(client: Client) -> Fields:
    return info(client) | cluster_info(client)


def _ask(member: Member, connect: Callable[[Member], Client]) -> Fields:
    """Returns no fields unless the member itself answers, and has loaded its data."""
    if not all(member.address):
        return {}
    try:
        with closing(connect(member)) as client:
            fields = info(client) if client.text("CLUSTER", "MYID") == member.id else {}
    except AdminError:
        return {}
    return {} if fields.get("loading") == "1" else fields


def _has_write_acks(replica: Client) -> bool:
    return config(replica, "cluster-write-acks") not in (None, "0")


def _compared(member: Member, fields: Fields, own: Fields) -> str:
    name = f"The {'primary' if member.is_primary else 'replica'} {member.title}"
    if not fields:
        return f"{name} does not report its data, so how many writes only it has is unknown."
    text = f"{name} has {counted(key_count(fields), 'key')}"
    # The offsets of different histories cannot be compared.
    if (history := own.get("master_replid")) and history == fields.get("master_replid"):
        ahead = int(fields.get("master_repl_offset", 0)) - int(own.get("master_repl_offset", 0))
        text += f", and is {counted(ahead, 'byte')} ahead" if ahead > 0 else ", and is not ahead right now"
    return f"{text}."


def of_removal(cluster: Cluster, member: Member) -> list[str]:
    """A replica's data is only a copy while its primary serves. Otherwise it may be the best one left."""
    if member.is_primary:
        replicas = cluster.replicas_of(member) if member.id in cluster.absent else []
        return [
            f"{one.title} would replace its {counted(keys, 'key')} with another shard's. Its primary "
            "does not answer, so they may be the last copy."
            for one in replicas
            if (keys := key_count(info(cluster.client(one))))
        ]
    known = (*cluster.members, *cluster.absent.values())
    primary = next((one for one in known if one.id == member.primary_id), None)
    if primary is None or (member.id in cluster.absent and not primary.slots):
        return []
    if primary.id in cluster.absent:
        reason = "Its primary does not answer"
    elif _has_restarted(cluster.client(primary)):
        reason = "Its primary has restarted and does not serve yet"
    else:
        return []
    reason += ", so it may have acknowledged writes that no other node has."
    if member.id in cluster.absent:
        return [f"{member.title} does not answer, and its number of keys is unknown. {reason}"]
    keys = key_count(info(cluster.client(member)))
    return [f"{member.title} would delete its {counted(keys, 'key')}. {reason}"] if keys else []


def _has_restarted(primary: Client) -> bool:
    return cluster_info(primary).get("cluster_data_state", "current") != "current"
