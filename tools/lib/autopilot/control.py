"""Changes the settings of a self-managing cluster, and waits for the result.

The nodes do the work, so the tool can be interrupted or run twice at any point. Every request is repeated
through restarts, failovers and changes of coordinator, on another member if necessary.
"""

from __future__ import annotations

import math
import re
from collections import deque
from collections.abc import Callable
from contextlib import suppress

from starling.protocol.error_texts import (
    without_countdown,
)
from starling.protocol.spread import Spread
from starling.tools.lib.client.connection import (
    NO_AUTH,
    Access,
    Address,
    Arg,
    Client,
    ServerError,
    numeric,
    show,
)
from starling.tools.lib.client.waiting import clock_s, sleep_unless
from starling.tools.lib.errors import AdminError, WaitTimeoutError
from starling.tools.lib.health.autopilot_status import (
    NODE_TIMEOUT_S,
    AutopilotStatus,
    parse_status,
    read_status,
)
from starling.tools.lib.nodes.retry import UnstableClusterError, is_transient

HOW_TO_TURN_ON = "To turn the autopilot on, set cluster-shards and cluster-replicas on every node"
PATIENCE_S = 60.0
"""Without a timeout, a change must be agreed within this time, and a wait ends after this long without an
answer from the cluster.
"""
_CHANGE_TIMEOUT_S = 8.0
"""A node answers a change within 5 s, if only with an error."""
_POLL_S = 0.2
_SURVEY_POLL_S = 0.5
"""The pause after a poll that has asked every member."""
_REACTION_S = 2.0
_DIAGNOSE_S = 5.0
_FALLBACKS_MAX = 16
_REPEAT_AFTER_S = 30.0
"""A progress line is not printed again for this long, even if other lines come in between."""
_KEY_COUNT = re.compile(r"[\d,]+ keys?\b")
_LASTING_S = 2.0
"""The exception is a line that has applied for this long. Otherwise a long wait would show a stale reason."""


class Control:
    """One administrator's session. `timeout_s` limits all its calls together, and `report` receives progress.

    `status` is the latest reply. If `expects_node` is set, an `entry` that does not answer at first is an
    error, instead of a node that has yet to start. `diagnose` asks a node for the problems that need an
    operator, which are reported instead of the reason for a long wait.
    """

    def __init__(
        self,
        entry: Address,
        access: Access = NO_AUTH,
        *,
        timeout_s: float | None = None,
        report: Callable[[str], None] = lambda _line: None,
        expects_node: bool = False,
        diagnose: Callable[[Address], str] = lambda _address: "",
    ) -> None:
        self.status = AutopilotStatus()
        self.before: AutopilotStatus | None = None
        """The status before the first change."""
        self._entry, self._access, self._timeout_s, self.report = entry, access, timeout_s, report
        self._expects_node, self._diagnose = expects_node, diagnose
        self._answered_at = entry
        self._problem, self._diagnosed_s = "", clock_s()
        self._started_s = self._answered_s = clock_s()
        self.client = Client(entry, access, timeout_s=NODE_TIMEOUT_S)
        self._untried: list[Address] = []
        self._fallbacks: deque[Address] = deque()
        self._is_new_client = True
        self._cluster_id = ""
        self._revision = 0
        self._reported_s: dict[str, float] = {}
        self._line = self._reported_line = self._objection = ""
        self._line_since_s = self._started_s

    def close(self) -> None:
        self.client.close()

    def scale(
        self,
        shards: int | None = None,
        replicas: int | None = None,
        nodes: int | None = None,
        spread: Spread | None = None,
    ) -> None:
        """Sets the given parts of the shape."""
        given = {"SHARDS": shards, "REPLICAS": replicas, "NODES": nodes, "SPREAD": spread}
        options = [(name, str(value)) for name, value in given.items() if value is not None]
        self._change("SHAPE", "SET", *(arg for option in options for arg in option))

    def drain(self, node_id: str) -> None:
        self._change("DRAIN", node_id)

    def undrain(self, node_id: str) -> None:
        self._change("UNDRAIN", node_id)

    def pause(self) -> None:
        self._change("AUTOPILOT", "PAUSE")

    def resume(self) -> None:
        self._change("AUTOPILOT", "RESUME")

    def read_members(self) -> AutopilotStatus:
        """Returns the status with the members, from a node that knows the coordinator."""
        self._until("the cluster", lambda: self._read(with_members=True).is_managed, is_brief=True)
        return self.status

    def first_reaction(self) -> str:
        """Returns what the coordinator does or waits for after our change, or "" if it is slow to say."""
        end_s = clock_s() + _REACTION_S
        with suppress(AdminError):
            while clock_s() < end_s:
                if self._is_current() and (self.status.is_stable or _progress_line(self.status)):
                    break
                sleep_unless(lambda: False, _POLL_S)
        return _progress_line(self.status)

    def wait_stable(
        self, check: Callable[[], None] = lambda: None, fault: Callable[[Client], str] = lambda _client: ""
    ) -> None:
        """Waits until the cluster has its shape and nothing is left to do. `check` runs before each poll, and
        can end the wait with an AdminError. The wait also lasts while `fault` returns a sentence.
        """

        def is_stable() -> bool:
            check()
            if not (self._is_current() and self.status.is_stable):
                return False
            self._objection = fault(self.client)
            return not self._objection

        self._until("a stable cluster", is_stable)

    def wait_for(self, what: str, ask: Callable[[Client], tuple[AutopilotStatus, str]]) -> None:
        """Waits until `ask` returns no objection with the status. This needs no autopilot."""

        def attempt() -> bool:
            status, objection = ask(self.client)
            self._require_same_cluster(status)
            self._accept(status)
            self._objection = objection
            if objection and status.cluster_state != "ok":
                self._switch_node()
            return not objection

        self._until(what, attempt)

    def wait_idle(self) -> None:
        """Waits until no step is open."""
        self._until("the current step to end", lambda: self._is_current() and self.status.step is None)

    def wait_drained(self, node_id: str = "") -> None:
        """Waits until this leaving member, or every one, is out of its shard."""

        def is_drained() -> bool:
            if not self._is_current(with_members=bool(node_id)):
                return False
            member, step = self.status.member(node_id), self.status.step
            if member is not None and not member.leaving:
                raise AdminError(f"{member.name} is no longer to be drained: somebody has undone that")
            if not node_id:
                return not self.status.draining
            is_in_step = step is not None and node_id in (step.node, step.peer)
            return member is None or (member.role == "spare" and not is_in_step)

        self._until("the drain", is_drained)

    def _change(self, *args: Arg) -> None:
        def attempt() -> bool:
            status = self._read()
            if not status.revision and status.reason:
                # The coordinator would leave the change unanswered, and the timeout would hide the cause.
                raise UnstableClusterError(f"the cluster has no shape yet: {status.reason}")
            self.before = self.before or status
            requests = [("CLUSTER", *args), ("CLUSTER", "AUTOPILOT", "STATUS")]
            replies = self.client.pipeline(requests, timeout_s=_CHANGE_TIMEOUT_S)
            for reply in replies:
                if isinstance(reply, ServerError):
                    raise AdminError(reply.reply.removeprefix("ERR ")) if reply.code == "ERR" else reply
            self.status = parse_status(replies[1])
            self._revision = self.status.revision
            return True

        self._until("the change to be agreed", attempt, is_brief=True)

    def _is_current(self, *, with_members: bool = False) -> bool:
        """Reads the status. Returns whether it takes our change into account, which another node than the one
        that accepted it may not know yet.
        """
        status = self._read(with_members=with_members)
        return status.is_current and status.revision >= self._revision

    def _read(self, *, with_members: bool = False) -> AutopilotStatus:
        """Raises UnstableClusterError if another node, or the same one later, may know more."""
        status = read_status(self.client, with_members=with_members or self._is_new_client)
        self._expects_node = False
        self._require_same_cluster(status)
        if not status.is_managed:
            where = show(self.client.address)
            raise AdminError(f"the cluster of {where} does not manage itself. {HOW_TO_TURN_ON}")
        self._accept(status)
        if status.state in ("founding", "no-coordinator"):
            raise UnstableClusterError(status.summary)
        return status

    def _require_same_cluster(self, status: AutopilotStatus) -> None:
        if self._cluster_id and status.cluster_id != self._cluster_id:
            raise UnstableClusterError(f"{show(self.client.address)} is not a member of this cluster")

    def _accept(self, status: AutopilotStatus) -> None:
        self.status, self._answered_s, self._answered_at = status, clock_s(), self.client.address
        # An attempt at founding can be abandoned, together with its cluster id.
        if self._is_new_client and status.state != "founding" and (status.is_managed or status.shards):
            self._cluster_id, self._is_new_client = status.cluster_id, False
            usable = [each for each in status.members if each.ip and each.health == "ok" and not each.leaving]
            self._fallbacks = deque(each.address for each in usable[:_FALLBACKS_MAX])

    def _switch_node(self) -> None:
        """Alternates between the given name, which may lead to another node each time, and known members."""
        if not self._untried:
            found = numeric(self._entry)
            same_family = [each for each in found if (":" in each[0]) == (":" in found[0][0])]
            self._untried = same_family if len(same_family) > 1 else [self._entry]
            if self._fallbacks:
                self._fallbacks.rotate(-1)
                self._untried.append(self._fallbacks[0])
        self.client.close()
        self.client = Client(self._untried.pop(), self._access, timeout_s=NODE_TIMEOUT_S)
        self._is_new_client = True

    def _until(self, what: str, attempt: Callable[[], bool], *, is_brief: bool = False) -> None:
        """Repeats `attempt` until it returns True. Raises WaitTimeoutError, and errors that will not pass."""
        begun_s = clock_s()
        while True:
            self._objection = ""
            try:
                if attempt():
                    return
                line = self._objection or _progress_line(self.status)
            except AdminError as error:
                if self._expects_node or not is_transient(error):
                    raise
                line = str(error)
                self._switch_node()
            line = self._lasting_problem() or line
            if self._timeout_s is not None:
                limit_s, since_s = self._timeout_s, self._started_s
            else:
                limit_s, since_s = PATIENCE_S, begun_s if is_brief else self._answered_s
            if clock_s() - since_s >= limit_s:
                reason = line or (
                    self.status.state if self.status.is_current else "the coordinator is planning"
                )
                raise WaitTimeoutError(f"timed out after {limit_s:g} s waiting for {what} ({reason})")
            self._progress(line)
            sleep_unless(lambda: False, _SURVEY_POLL_S if self._objection else _POLL_S)

    def _lasting_problem(self) -> str:
        if self.status.state not in ("founding", "no-coordinator", "waiting"):
            return ""
        if clock_s() - self._diagnosed_s >= _DIAGNOSE_S:
            self._problem = self._diagnose(self._answered_at)
            self._diagnosed_s = clock_s()
        return self._problem

    def _progress(self, text: str) -> None:
        now_s, line = clock_s(), _KEY_COUNT.sub("keys", without_countdown(text))
        if line != self._line:
            self._line, self._line_since_s = line, now_s
        is_lasting = line != self._reported_line and now_s - self._line_since_s >= _LASTING_S
        if line and (is_lasting or now_s - self._reported_s.get(line, -math.inf) >= _REPEAT_AFTER_S):
            recent = {each: at_s for each, at_s in self._reported_s.items() if now_s - at_s < _REPEAT_AFTER_S}
            self._reported_s, self._reported_line = recent | {line: now_s}, line
            self.report(f"{now_s - self._started_s:5.0f} s  {text}")


def _progress_line(status: AutopilotStatus) -> str:
    if status.state == "paused" and status.step is None:
        return "paused: nothing changes until `starling resume`"
    return status.summary if status.is_current and (status.step or status.reason) else ""
