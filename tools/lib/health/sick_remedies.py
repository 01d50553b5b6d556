"""The remedies that `starling status` offers for a sick primary. `synced` has its connected replicas."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from starling.tools.lib.client.connection import show
from starling.tools.lib.health.autopilot_status import MemberStatus
from starling.tools.lib.health.findings import Remedy
from starling.tools.lib.health.reports import NodeReport

_STOP_WRITES = "stop-writes-on-bgsave-error"
WRITE_ACKS = "cluster-write-acks"
FIRST_AID = {"appendonly": "yes", _STOP_WRITES: "yes", "appendfsync": "always"}
"""The directives that first aid sets to `no`, with the values to assume if they cannot be read."""
_NO_DISK_FAULTS = ("allocate memory", "by signal")


def is_protecting(name: str, values: Mapping[str, str | None]) -> bool:
    """Whether a directive of FIRST_AID is on and has an effect. What is unknown counts as on."""
    has_effect = values.get("save") != "" if name == _STOP_WRITES else values.get("appendonly") != "no"
    return has_effect and values.get(name) != "no"


def as_first_aid(name: str) -> str:
    return f"{name} {0 if name == WRITE_ACKS else 'no'}"


def way_back(entry: str, values: Mapping[str, str]) -> Iterator[Remedy]:
    """Ends first aid. A node whose last save has failed would refuse writes again, so a save comes first."""
    command = f"starling config set {entry} {' '.join(f'{name} {value}' for name, value in values.items())}"
    if _STOP_WRITES in values:
        yield Remedy("Once the disks work, save on all nodes", f"starling call {entry} BGSAVE SCHEDULE")
        yield Remedy("When rdb_last_bgsave_status is ok on all, restore the settings", command, follows=True)
    else:
        yield Remedy("Once the disks work, restore the settings", command)


def disk_remedies(
    primary: MemberStatus, node: NodeReport, synced: Sequence[MemberStatus]
) -> Iterator[Remedy]:
    health = node.fields.get("cluster_node_health", "")
    if healthy := [each for each in synced if not each.sickness]:
        healthy.sort(key=lambda each: each.indexes.building if each.indexes else 0)
        action = "Hand over to a healthy replica, unless cluster-sick-failover does so first"
        yield Remedy(action, f"starling failover {show(healthy[0].address)}")
    yield disk_repair(primary, needs_save=health == "save-failed")
    if primary.slots:  # A replica's disk holds up no write for long.
        yield from _first_aid(primary, node, health)


def disk_repair(member: MemberStatus, *, needs_save: bool) -> Remedy:
    if needs_save:
        return Remedy("Repair its disk or free some space, and save again", on_node(member, "BGSAVE"))
    return Remedy("Repair its disk or free some space; the node then recovers by itself")


def _first_aid(primary: MemberStatus, node: NodeReport, health: str) -> Iterator[Remedy]:
    """Covers snapshots and the AOF at once. They share a disk, so the one that still works fails next."""
    values = {name: node.directive(name) for name in (*FIRST_AID, "save")}
    if node.fields.get("aof_enabled") == "0":
        values["appendonly"] = "no"
    names = ["appendonly", _STOP_WRITES]
    loss = "all writes from now on" if values["save"] == "" else "the writes since the last save"
    if health == "disk-stalled" and values["appendfsync"] == "always":
        names = ["appendonly"]  # Under any policy, writes would pile up behind the batch that hangs.
    elif health == "disk-stalled":
        names, loss = ["appendfsync"], "the writes that have not reached the disk"
    elif health == "save-failed" and any(each in primary.sickness for each in _NO_DISK_FAULTS):
        names = [_STOP_WRITES]
    before = {name: values[name] or FIRST_AID[name] for name in names if is_protecting(name, values)}
    if not before:
        return
    entry, event = show(primary.address), "a whole shard restarts"
    if health == "disk-stalled" and (acks := node.directive(WRITE_ACKS) or "0") != "0":
        # With write acks, a node would first record on its disk that its files are no longer complete.
        before, event = {WRITE_ACKS: acks} | before, "a whole shard restarts, and the latest in a failover"
    command = f"starling config set {entry} {' '.join(map(as_first_aid, before))}"
    yield Remedy("Accept writes without the disk", command, f"{loss}, if {event}")
    yield from (replace(each, follows=True) for each in way_back(entry, before))


def script_remedies(primary: MemberStatus, ended_by: str, synced: Sequence[MemberStatus]) -> Iterator[Remedy]:
    if ended_by.endswith("KILL"):
        yield Remedy("End the script, which has not written", on_node(primary, ended_by))
        return
    if not ended_by:  # Redis does not say whether the script has written.
        yield Remedy("If the script has not written, end it with SCRIPT KILL or FUNCTION KILL")
    if any(not each.sickness for each in synced):
        yield Remedy(
            "With cluster-sick-failover yes, wait for it to hand over after cluster-script-timeout-ms"
        )
    others = (
        "any that no replica has received" if synced else "all that are neither in its files nor on a replica"
    )
    action = "If the script will not end, stop the node, and then start it again"
    yield Remedy(action, on_node(primary, "SHUTDOWN NOSAVE"), f"the script's writes, and {others}")


def on_node(member: MemberStatus, command: str) -> str:
    host, port = member.address
    return f"redis-cli -h {host} -p {port} {command}"
