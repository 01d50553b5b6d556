"""Lets hosts stand in for zones in a cluster that has no availability-zone."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from starling.cluster.core.autopilot.snapshot import Member


def hosts_as_zones(members: Sequence[Member]) -> tuple[Member, ...]:
    """The members with their hosts as zones, so that a replica stays off its primary's host.

    Returns () if a member has a zone, or if the hosts give no choice because all are equal or all differ.
    """
    if any(member.zone for member in members):
        return ()
    hosts = [member.address.rpartition(":")[0] for member in members]
    if len(set(hosts)) in (1, len(hosts)):
        return ()
    return tuple(replace(member, zone=host) for member, host in zip(members, hosts, strict=True))
