"""The remedies that `starling status` offers for a sick primary. `synced` has its connected replicas."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from starling.tools.admin.autopilot.status import MemberStatus
from starling.tools.admin.client import show
from starling.tools.admin.health.findings import Remedy

_FIRST_AID = {
    "save-failed": ("stop-writes-on-bgsave-error no", "the writes since the last save"),
    "aof-failed": ("appendonly no", "the writes since the last save"),
    "disk-stalled": ("appendfsync no", "the writes that have not reached the disk"),
}


def disk_remedies(primary: MemberStatus, health: str, synced: Sequence[MemberStatus]) -> Iterator[Remedy]:
    if healthy := [each for each in synced if not each.sickness]:
        action = "Hand over to a healthy replica, unless cluster-sick-failover does so first"
        yield Remedy(action, f"starling failover {show(healthy[0].address)}")
    if health == "save-failed":
        yield Remedy("Repair its disk or free some space, and save again", _on(primary, "BGSAVE"))
    else:
        yield Remedy("Repair its disk or free some space; the node then recovers by itself")
    if health in _FIRST_AID:
        setting, loss = _FIRST_AID[health]
        command = f"starling config set {show(primary.address)} {setting}"
        yield Remedy("Accept writes without the disk", command, f"{loss}, if a whole shard restarts")


def script_remedies(primary: MemberStatus, ended_by: str, synced: Sequence[MemberStatus]) -> Iterator[Remedy]:
    if ended_by.endswith("KILL"):
        yield Remedy("End the script, which has not written", _on(primary, ended_by))
        return
    if not ended_by:  # Release 1.0 does not say whether the script has written.
        yield Remedy("If the script has not written, end it with SCRIPT KILL or FUNCTION KILL")
    if any(not each.sickness for each in synced):
        yield Remedy(
            "With cluster-sick-failover yes, wait for it to hand over after cluster-script-timeout-ms"
        )
    others = (
        "any that no replica has received" if synced else "all that are neither in its files nor on a replica"
    )
    action = "If the script will not end, stop the node, and then start it again"
    yield Remedy(action, _on(primary, "SHUTDOWN NOSAVE"), f"the script's writes, and {others}")


def _on(member: MemberStatus, command: str) -> str:
    host, port = member.address
    return f"redis-cli -h {host} -p {port} {command}"
