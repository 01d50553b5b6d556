"""The label of a member's state in `status`, `top` and the dashboard."""

from __future__ import annotations

from starling.tools.lib.health.autopilot_status import MemberStatus

_LINKS = {"down": "no link", "syncing": "syncing"}


def node_state(member: MemberStatus) -> str:
    """Returns the member's worst problem, or `ok`."""
    if member.health in ("fail", "pfail"):
        return member.health.upper()
    if member.answers is False:
        return "no answer"
    if member.failover_blocked and member.condition != "loading":
        return f"blocked ({member.failover_blocked})"
    if member.sickness:
        return "sick"
    is_behind = member.health == "loading" or member.in_sync is False
    return _LINKS.get(member.link) or member.condition or ("syncing" if is_behind else "ok")
