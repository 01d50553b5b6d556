"""Reads and parses CLUSTER AUTOPILOT STATUS, for the subcommands, the dashboard and the simulator."""

from __future__ import annotations

from dataclasses import asdict, dataclass, fields
from typing import Any

from starling.protocol.gossip.autopilot_state import NO_SHAPE, Shape
from starling.tools.lib.client.connection import Address, Client, ServerError, numeric, parse_address, show
from starling.tools.lib.client.refusals import Refusal, not_a_cluster_node, sentinel_port
from starling.tools.lib.errors import AdminError
from starling.tools.lib.health.findings import Finding, Severity
from starling.tools.lib.nodes.index_usage import IndexUsage

_LISTED_MAX = 4
NODE_TIMEOUT_S = 3.0
"""How long one node may take to report its status."""


class UnsupportedError(AdminError):
    """The server has no autopilot: it is Redis or Valkey, or not in cluster mode."""


@dataclass(frozen=True)
class StepStatus:
    """The open step. `kind` is attach, release, remove, failover or move, and `text` describes the step."""

    number: int = 0
    kind: str = ""
    node: str = ""
    peer: str = ""
    reason: str = ""
    text: str = ""


@dataclass(frozen=True)
class MemberStatus:
    """One member. `role` is primary, replica or spare, and `health` is ok, loading, pfail or fail.

    A primary that was replaced while it was down is a spare with its successor's `shard` id.
    Only the coordinator knows the fields from `zone` on for all members; elsewhere they are None. `leaving`
    says that the member is drained, by its id or, where that is known, by its ordinal.

    The fields from `answers` on are set only in a ClusterReport, from the member's own answers. `link` is up,
    syncing or down for a replica, `failover_blocked` is the member's cluster_failover_blocked, and `sickness`
    says why it is sick. `condition` is loading, cut off, or the code of the error with which it answers.
    """

    id: str = ""
    ip: str = ""
    port: int = 0
    hostname: str = ""
    role: str = "spare"
    primary: str = ""
    shard: str = ""
    slots: int = 0
    health: str = "ok"
    leaving: bool = False
    zone: str | None = None
    ordinal: int | None = None
    in_sync: bool | None = None
    keys: int | None = None
    data_bytes: int | None = None
    answers: bool | None = None
    link: str = ""
    failover_blocked: str = ""
    sickness: str = ""
    version: str = ""
    condition: str = ""
    indexes: IndexUsage | None = None

    @property
    def address(self) -> Address:
        return self.ip, self.port

    @property
    def name(self) -> str:
        """The announced hostname or else the IP address, with the port."""
        host = self.hostname or self.ip
        return show((host, self.port)) if host else self.id[:8]

    def is_called(self, host: str) -> bool:
        return bool(host) and host in (self.ip, self.hostname, self.hostname.partition(".")[0])


@dataclass(frozen=True)
class ArchiveStatus:
    """The archiver's latest report. The lag and the age are None if `state` is "no-report"."""

    state: str
    max_lag_seconds: int
    lag_seconds: float | None
    report_age_seconds: float | None

    @property
    def is_reporting(self) -> bool:
        return self.report_age_seconds is not None and self.report_age_seconds < min(10, self.max_lag_seconds)

    @property
    def summary(self) -> str:
        if self.lag_seconds is None or self.report_age_seconds is None:
            return "no archiver has reported"
        lag = f"{self.lag_seconds:,.1f} s"
        text = (
            f"the newest restore point is {lag} old" if self.state == "ok" else f"no restore point for {lag}"
        )
        if self.is_reporting:
            return text
        return f"{text}, and the archiver has not reported for {self.report_age_seconds:,.0f} s"


@dataclass(frozen=True)
class AutopilotStatus:
    """One node's reply, to which read_overview() adds the last two fields (docs/reference/monitoring.md)."""

    state: str = "off"
    reason: str = ""
    warnings: tuple[str, ...] = ()
    myself: str = ""
    cluster_id: str = ""
    cluster_state: str = "ok"
    coordinator: str = ""
    term: int = 0
    revision: int = 0
    planned_revision: int = 0
    paused: bool = False
    shape: Shape = NO_SHAPE
    spread: str = ""
    shards: int = 0
    spares: int = 0
    draining: int = 0
    drained: tuple[str, ...] = ()
    voters: tuple[str, ...] = ()
    step: StepStatus | None = None
    members: tuple[MemberStatus, ...] = ()
    findings: tuple[Finding, ...] = ()
    archive: ArchiveStatus | None = None

    @property
    def problems(self) -> list[Finding]:
        """The findings that need an operator."""
        return [each for each in self.findings if each.severity is Severity.CRITICAL]

    @property
    def is_managed(self) -> bool:
        return self.state != "off"

    @property
    def is_current(self) -> bool:
        """Whether the coordinator's summary takes the latest change of the settings into account."""
        return self.state in ("stable", "working", "waiting", "paused") and (
            self.planned_revision >= self.revision
        )

    @property
    def is_stable(self) -> bool:
        return self.state == "stable" and self.is_current

    @property
    def summary(self) -> str:
        """The state with the current step or the reason, such as "waiting: needs 2 more nodes"."""
        detail = self.step.text if self.step else self.reason
        if detail.startswith(self.state):
            return detail
        return f"{self.state}: {detail}" if detail else self.state

    def member(self, node_id: str) -> MemberStatus | None:
        return next((each for each in self.members if each.id == node_id), None)

    def matching(self, name: str) -> list[MemberStatus]:
        """Returns the members that `name` may mean: an id, an id prefix, HOST:PORT with any name of the host,
        or an announced hostname or its first label.
        """
        members = self.members
        if ":" in name:
            host, port = parse_address(name)
            found = [each for each in members if each.port == port and each.is_called(host)]
            addresses = [] if found else numeric((host, port))
            found = found or [each for each in members if each.address in addresses]
        else:
            # A bare port must not select another node whose id happens to start with those digits.
            is_prefix = len(name) >= 4 and all(str(each.port) != name for each in members)
            found = [
                each for each in members if each.is_called(name) or (is_prefix and each.id.startswith(name))
            ]
        return found

    def find(self, name: str) -> MemberStatus:
        """Raises AdminError unless exactly one member matches `name`."""
        found = self.matching(name)
        if not found:
            raise AdminError(f"'{name}' matches no node of this cluster; pass an id, HOST:PORT or a hostname")
        if len(found) > 1:
            ids = ", ".join(f"{each.id[:8]} ({each.name}, {each.health})" for each in found[:_LISTED_MAX])
            raise AdminError(
                f"'{name}' matches {len(found)} nodes of this cluster; pass an id, such as {ids}"
            )
        return found[0]

    def as_json(self) -> dict[str, Any]:
        return asdict(self) | {
            "findings": [each.as_json() for each in self.findings],
            "problems": [_as_problem(each) for each in self.problems],
            "needs_operator": bool(self.problems),
        }


def _as_problem(finding: Finding) -> dict[str, Any]:
    """Returns an entry of `problems`, whose fields docs/reference/monitoring.md lists."""
    remedies = [
        {"action": each.action, "command": each.full_command, "may_lose": each.may_lose}
        for each in finding.remedies
    ]
    return {"kind": finding.kind.code, "nodes": finding.nodes, "text": finding.text, "remedies": remedies}


def read_status(client: Client, *, with_members: bool = False) -> AutopilotStatus:
    """Asks one node. Raises UnsupportedError, and the errors of Client.call()."""
    try:
        return parse_status(client.call("CLUSTER", "AUTOPILOT", "STATUS", *["MEMBERS"] * with_members))
    except ServerError as error:
        if Refusal.NO_CLUSTER_MODE.matches(error):
            raise UnsupportedError(not_a_cluster_node(client)) from error
        if Refusal.UNKNOWN_COMMAND.matches(error) and (text := sentinel_port(client)):
            raise UnsupportedError(text) from error
        if Refusal.UNKNOWN_SUBCOMMAND.matches(error):
            raise UnsupportedError(
                f"{show(client.address)} has no autopilot, which needs Starling; "
                "`starling check` works with any cluster"
            ) from error
        raise


def parse_status(reply: Any) -> AutopilotStatus:
    """Parses a RESP2 or RESP3 reply. Fields that a later release adds are ignored."""
    found = _mapping(reply)
    found["warnings"] = tuple(map(_decoded, found["warnings"]))
    found["drained"] = tuple(map(_decoded, found["drained"]))
    found["voters"] = tuple(map(_decoded, found.get("voters", ())))
    shape = _mapping(found["shape"])
    found["shape"], found["spread"] = _build(Shape, shape), shape.get("spread", "")
    found["step"] = _build(StepStatus, _mapping(found["step"])) if found["step"] else None
    found["members"] = tuple(_build(MemberStatus, _mapping(each)) for each in found.get("members", ()))
    return _build(AutopilotStatus, found)


def _mapping(reply: Any) -> dict[str, Any]:
    pairs = reply.items() if isinstance(reply, dict) else zip(reply[::2], reply[1::2], strict=True)
    found = {_decoded(name).replace("-", "_"): _decoded(value) for name, value in pairs}
    return found | {name: bool(found[name]) for name in ("paused", "leaving", "in_sync") if name in found}


def _decoded(value: Any) -> Any:
    return value.decode(errors="replace") if isinstance(value, bytes) else value


def _build[T: ("Shape", "StepStatus", "MemberStatus", "AutopilotStatus")](
    kind: type[T], found: dict[str, Any]
) -> T:
    return kind(**{each.name: found[each.name] for each in fields(kind) if each.name in found})
